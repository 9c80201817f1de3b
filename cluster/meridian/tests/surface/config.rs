//! The keys of the configuration file, of `pair.toml` and of plan files.

use std::{collections::BTreeMap, path::Path};

use cluster_server::{
    Role,
    config::{self, DatastoreConfig},
};

use crate::{
    page::{self, code, codes, duration},
    process::repository,
    serde_types::{Definition, Field, Types, required},
    snapshot::Surface,
};

const INTRODUCTION: &str = "# Configuration

`meridian server --config FILE` reads this YAML file at startup. Add `--check` to validate it without starting.
Keys match Temporal's wherever the feature is the same, and an unknown key is an error. `NAME` stands for a name that
you choose. Start from the [samples](../samples). For values that change without a restart, see [live settings](settings.md).

- Durations are written like `500ms`, `1m30s` or `3d`. Relative paths start at the working directory.
- `${VARIABLE}` and `${VARIABLE:-default}` are replaced with environment variables, except in comments. A variable's
  value is used exactly, without escaping. Write `$$` for a literal `$`; the server reports each use.
- If a comment near the top contains `enable-template`, template actions such as `{{ env \"NAME\" | quote }}` work too.
  A line that starts with `{{ if` has the same effect. Templates can use `if`, `else`, `with`, `range`, variables, `.Env.NAME`, and the functions
  `env`, `default`, `coalesce`, `quote`, `lower`, `upper`, `trim`, `print`, `split`, `splitList`, `eq`, `ne`, `and`, `or` and `not`. `{{-` and `-}}` trim nothing.
- A blank value is the same as a missing key. A key without a default is unset or empty unless you set it.

";

/// Types that several keys share, with the title of their section.
const SHARED: [(&str, &str); 3] = [
    ("TlsGroup", "TLS group"),
    ("TlsServer", "TLS server"),
    ("TlsClient", "TLS client"),
];

/// The TOML files of the CLI: the prefix of their entries, their type, and its file.
const CLI_FILES: [(&str, &str, &str); 2] = [
    ("pair-file", "Description", "pair/description.rs"),
    ("plan-file", "Document", "plans/file.rs"),
];

type Visitor<'a> = dyn FnMut(&str, &Field) -> bool + 'a;

/// Calls `visit` with the dotted key of each field, and descends where it returns true.
fn walk(types: &Types, owner: &Definition, prefix: &str, visit: &mut Visitor<'_>) {
    for field in &owner.fields {
        let key = format!("{prefix}{}", field.key);
        if visit(&key, field)
            && let Some(inner) = types.find(field.shape.innermost(), &owner.file)
        {
            let prefix = format!("{key}{}.", field.shape.suffix());
            walk(types, inner, &prefix, visit);
        }
    }
}

/// Splits a doc comment from the "Default: `VALUE`." at its end.
fn split_default(doc: &str) -> (&str, Option<&str>) {
    match doc.split_once(" Default: `") {
        Some((text, default)) => (text, default.strip_suffix("`.")),
        None => (doc, None),
    }
}

pub fn add_keys(folder: &Path, surface: &mut Surface) {
    let types = Types::read(&[folder.to_owned()], "Deserialize");
    let near = folder.join("file.rs");
    let root = types.find("ConfigFile", &near).expect("ConfigFile");
    walk(&types, root, "", &mut |key, field| {
        let parent = key.strip_suffix(&field.key).expect("a dotted key");
        for name in field.aliases.iter().chain([&field.key]) {
            let key = format!("config {parent}{name}");
            surface.set(&key, "type", types.describe(&field.shape, &near));
        }
        let inner = types.find(field.shape.innermost(), &near);
        let choices = inner.filter(|inner| inner.name != "Scalar");
        for choice in choices.iter().flat_map(|inner| &inner.variants) {
            surface.entry(format!("config-choice {key} {}", choice.key));
        }
        true
    });
}

/// Adds the keys and choices of the CLI's files, which `folder` has the source of.
pub fn add_cli_file_keys(folder: &Path, surface: &mut Surface) {
    let types = Types::read(&[folder.to_owned()], "Deserialize");
    for (prefix, name, file) in CLI_FILES {
        let near = folder.join(file);
        let root = types.find(name, &near).expect(name);
        surface.set(prefix, "requires", required(&root.fields));
        walk(&types, root, "", &mut |key, field| {
            let key = format!("{prefix} {key}");
            surface.entry(&key);
            let inner = types.find(field.shape.innermost(), &near);
            // A database is written as one URL, so its fields are not keys.
            let Some(inner) = inner.filter(|inner| inner.name != "Database") else {
                return false;
            };
            surface.set(&key, "requires", required(&inner.fields));
            for choice in &inner.variants {
                surface.entry(format!("{key} = {}", choice.key));
            }
            true
        });
    }
}

pub fn add_defaults(surface: &mut Surface) {
    for (key, value) in effective_defaults() {
        surface.set(&format!("config-default {key}"), "value", value);
    }
}

/// The values that the server uses for keys that a file leaves out.
fn effective_defaults() -> BTreeMap<String, String> {
    let text = "
persistence: { datastores: { default: { sql: { pluginName: postgres12, connectAddr: db } } } }
dynamicConfigClient: { filepath: settings.yaml }";
    let node = config::parse(text, Path::new("minimal.yaml"), &|_| None).expect("a valid file");
    let DatastoreConfig::Postgres(postgres) = &node.datastore else {
        panic!("the datastore is not PostgreSQL");
    };
    let mut defaults = BTreeMap::new();
    let mut add = |key: &str, value: &dyn ToString| {
        defaults.insert(key.to_owned(), value.to_string());
    };
    let (cluster, tls, membership) = (&node.cluster, &node.tls, &node.membership);
    add(
        "log.format",
        &if node.log_json { "json" } else { "console" },
    );
    add("persistence.numHistoryShards", &cluster.shards);
    add(
        "persistence.datastores.NAME.sql.maxConns",
        &postgres.pool_size,
    );
    let announced = membership.announced(node.roles[&Role::Frontend].grpc);
    add("global.membership.broadcastAddress", &announced.ip());
    add("clusterMetadata.currentClusterName", &cluster.name);
    add(
        "clusterMetadata.enableGlobalNamespace",
        &cluster.global_namespaces,
    );
    add(
        "clusterMetadata.failoverVersionIncrement",
        &cluster.failover_version_increment,
    );
    let policy = format!("{:?}", node.redirection);
    add("dcRedirectionPolicy.policy", &heck::AsKebabCase(policy));
    add(
        "services.NAME.rpc.bindOnIP",
        &node.roles[&Role::Frontend].grpc.ip(),
    );
    for (role, address) in &node.roles {
        add(
            &format!("services.{role}.rpc.grpcPort"),
            &address.grpc.port(),
        );
        add(
            &format!("services.{role}.rpc.membershipPort"),
            &address.membership.port(),
        );
    }
    let settings = node.dynamic.as_ref().expect("live settings");
    let refresh = tls.refresh.unwrap_or(certs::Store::LOOK_EVERY);
    for (key, value) in [
        ("global.membership.maxJoinDuration", membership.join_within),
        ("global.tls.refreshInterval", refresh),
        (
            "global.tls.expirationChecks.warningWindow",
            tls.expiration.warning,
        ),
        (
            "global.tls.expirationChecks.errorWindow",
            tls.expiration.error,
        ),
        (
            "global.tls.expirationChecks.checkInterval",
            tls.expiration.every,
        ),
        ("dynamicConfigClient.pollInterval", settings.interval),
    ] {
        add(key, &duration(value));
    }
    defaults
}

struct Reference {
    types: Types,
    defaults: BTreeMap<String, String>,
}

impl Reference {
    fn default(&self, key: &str, field: &Field) -> String {
        let by_role = Role::ALL.iter().filter_map(|role| {
            let value = self.defaults.get(&key.replace("NAME", role.as_str()))?;
            Some(format!("{role} `{value}`"))
        });
        let by_role: Vec<_> = by_role.collect();
        let declared = self.types.default_of(field, Path::new(""));
        match (self.defaults.get(key), split_default(&field.doc).1) {
            (Some(value), _) => code(value),
            (None, Some(value)) => code(value),
            _ if !by_role.is_empty() => by_role.join(", "),
            _ => code(&declared.filter(|value| value != "0").unwrap_or_default()),
        }
    }

    /// The table of a type's keys. Adds the keys that have no effect to `ignored`.
    fn table(&self, owner: &Definition, prefix: &str, ignored: &mut Vec<String>) -> String {
        let mut rows = Vec::new();
        walk(&self.types, owner, prefix, &mut |key, field| {
            let name = field.shape.innermost();
            let mut kind = self.types.describe(&field.shape, &owner.file);
            if kind == "ignored" {
                ignored.push(key.to_owned());
                return false;
            }
            let shared = SHARED.iter().find(|(shared, _)| *shared == name);
            if let Some((_, title)) = shared {
                let anchor = title.to_lowercase().replace(' ', "-");
                kind = kind.replace("table", &format!("[{title}](#{anchor})"));
            }
            let mut text = split_default(&field.doc).0.to_owned();
            let inner = self
                .types
                .find(name, &owner.file)
                .filter(|_| name != "Scalar");
            for choice in inner.iter().flat_map(|inner| &inner.variants) {
                text += &format!(" `{}`: {}", choice.key, choice.doc);
            }
            rows.push([code(key), kind, self.default(key, field), text]);
            shared.is_none()
        });
        page::table(["Key", "Type", "Default", "Description"], &rows)
    }
}

pub fn page() -> String {
    let folder = repository().join("cluster/config/src");
    let reference = Reference {
        types: Types::read(std::slice::from_ref(&folder), "Deserialize"),
        defaults: effective_defaults(),
    };
    let find = |name: &str| reference.types.find(name, &folder.join("file.rs"));
    let (mut text, mut ignored) = (INTRODUCTION.to_owned(), Vec::new());
    for field in &find("ConfigFile").expect("ConfigFile").fields {
        let Some(inner) = find(field.shape.innermost()) else {
            ignored.push(field.key.clone());
            continue;
        };
        let prefix = format!("{}{}.", field.key, field.shape.suffix());
        text += &format!("## {}\n\n{}\n\n", field.key, field.doc);
        text += &reference.table(inner, &prefix, &mut ignored);
    }
    for (name, title) in SHARED {
        text += &format!("## {title}\n\n");
        text += &reference.table(find(name).expect(name), "", &mut ignored);
    }
    format!(
        "{text}## Ignored keys\n\nThese Temporal keys are accepted and have no effect. The server \
         logs them once at startup. It also ignores and logs\nSQLite tuning attributes such as \
         `busy_timeout`, and PostgreSQL's `connect_timeout`.\n\n{}",
        codes(&ignored)
    )
}

//! Derives `pair.toml` from the files that release 0.5.0 generated.
//!
//! That release kept no state. Its templates give the base of the merge, so that an operator's edits
//! of the configuration survive.

use anyhow::{Context, bail, ensure};
use serde_json::Value;

use super::{
    authorities::{Authorities, CLUSTERS, holder_of},
    description::{Database, Description, Namespace, Protection, Site, WITNESS_PORT, host_of},
    directory::{Directory, FileChange},
    disk,
    files::{self, BALANCER, Files, PROFILES},
    observed::Observed,
    render::{self, SETTINGS_HEADER, Values},
    sites::Sites,
};
use crate::certificates::Operator;

const SERVER: &str = include_str!("templates/0.5.0/meridian.yaml");
const VALUES: &str = include_str!("templates/0.5.0/values.yaml");
const AUTHORIZATION: &str = include_str!("templates/0.5.0/authorization.yaml");
/// Has the files as they were found. Release 0.5.0 rejects the new ones, so a rollback needs these.
const BACKUP: &str = "before-0.6.0";

/// The parsed files of one site.
struct Folder {
    name: String,
    is_helm: bool,
    config: Value,
    settings: Value,
}

/// Writes `pair.toml` and the state, and changes no other file.
pub(super) async fn run(
    directory: &mut Directory,
    authorities: &Authorities,
    operator: &Operator,
) -> anyhow::Result<FileChange> {
    let mut description =
        describe(directory, authorities).context("cannot derive pair.toml from this directory")?;
    let observed = Sites::new(&description, &directory.root, operator)
        .observe()
        .await;
    add_running_state(&mut description, &observed);
    description.check()?;
    let mut base = as_generated(&description);
    for (path, new) in files::generate(&description, authorities, &[])? {
        let Some(found) = directory.read(&path)? else {
            continue;
        };
        disk::write(&directory.root.join(BACKUP).join(&path), &found)?;
        // Both releases write the same lists of CAs, so any difference is an operator's CA. Scripts
        // and the other files are replaced.
        let is_ca_list = path.ends_with("/ca.pem") || path.ends_with("/client-cas.pem");
        base.entry(path)
            .or_insert(if is_ca_list { new } else { found });
    }
    directory.state.generated = base;
    directory.state.has_run = true;
    tell!(
        "adopting a pair from release 0.5.0; its files are kept in {}",
        directory.shown(BACKUP)
    );
    directory.describe(&description)
}

fn describe(directory: &Directory, authorities: &Authorities) -> anyhow::Result<Description> {
    let mut folders = Vec::new();
    for name in disk::names_in(&directory.root)? {
        folders.extend(Folder::read(directory, &name).with_context(|| directory.shown(&name))?);
    }
    ensure!(
        folders.len() == 2,
        "it needs the folders of exactly two sites; copy a missing one back from its host"
    );
    folders
        .sort_by_key(|folder| folder.config["clusterMetadata"]["masterClusterName"] != folder.name);
    let master = &folders[0];
    let sites = folders.iter().map(|folder| {
        folder
            .site(authorities)
            .with_context(|| directory.shown(&folder.name))
    });
    let mut sites = sites.collect::<anyhow::Result<Vec<_>>>()?;
    let profiles = directory
        .read(PROFILES)?
        .with_context(|| format!("{PROFILES} is missing"))?;
    // The parser's own message would show a line of the key.
    let profiles: Value = toml::from_str(&profiles)
        .ok()
        .with_context(|| format!("{PROFILES} is not valid TOML"))?;
    let namespace = text(&profiles, &format!("/profile/{}/namespace", master.name))?;
    let mut description = Description {
        clients: Vec::new(),
        issuers: Vec::new(),
        neighbours: Vec::new(),
        witness_port: None,
        gateway_ports: Default::default(),
        failover_version_increment: number(
            &master.config,
            "/clusterMetadata/failoverVersionIncrement",
        )?,
        witness: None,
        gateway: None,
        etcd: Vec::new(),
        balancer: directory
            .read(BALANCER)?
            .and_then(|_| take_shared_name(&mut sites)),
        helm: master.is_helm,
        kubernetes: None,
        namespaces: vec![Namespace::new(namespace, Protection::Asynchronous)],
        sites,
        backups: None,
        temporal: None,
    };
    if let Some(address) = master.settings["system.witnessAddress"][0]["value"].as_str() {
        match address.strip_suffix(&format!(":{WITNESS_PORT}")) {
            Some(host) => description.witness = Some(host.to_owned()),
            None => {
                description.etcd = address
                    .split(',')
                    .map(|member| member.trim().to_owned())
                    .collect()
            }
        }
    }
    description.check()?;
    Ok(description)
}

/// Only the certificates of the sites name the balancer.
fn take_shared_name(sites: &mut [Site]) -> Option<String> {
    let is_shared = |name: &&String| sites.iter().all(|site| site.other_names.contains(name));
    let shared = sites.first()?.other_names.iter().find(is_shared)?.clone();
    for site in sites {
        site.other_names.retain(|name| *name != shared);
    }
    Some(shared)
}

/// If no site responds, the protection stays asynchronous. A later run then refuses to lower it.
fn add_running_state(description: &mut Description, observed: &Observed) {
    for namespace in &mut description.namespaces {
        if let Some(running) = observed.namespace(&namespace.name) {
            namespace.protection = running.protection();
        }
    }
    for site in &mut description.sites {
        let stored = observed
            .clusters
            .values()
            .find_map(|cluster| cluster.peers.get(&site.name));
        site.peer_address = stored
            .map(|record| record.cluster_address.clone())
            .filter(|address| *address != site.frontend());
    }
}

/// Returns the configuration that release 0.5.0 generates for this description.
fn as_generated(description: &Description) -> Files {
    let settings = render::witness_setting(description).unwrap_or_default();
    let mut files = Files::new();
    for (site, peer) in description.sites.iter().zip(description.sites.iter().rev()) {
        let values = Values::of_site(description, site)
            .with("peer", &peer.name)
            .with("settings", &settings);
        let values = values
            .clone()
            .with("authorization", values.fill(AUTHORIZATION));
        let name = &site.name;
        if description.helm {
            files.insert(format!("{name}/values.yaml"), values.fill(VALUES));
        } else {
            files.insert(format!("{name}/meridian.yaml"), values.fill(SERVER));
            files.insert(
                format!("{name}/settings.yaml"),
                format!("{SETTINGS_HEADER}{settings}\n"),
            );
        }
    }
    files
}

impl Folder {
    /// Returns `None` unless the folder is a site's.
    fn read(directory: &Directory, name: &str) -> anyhow::Result<Option<Self>> {
        let yaml = |file: &str| -> anyhow::Result<Option<Value>> {
            let Some(text) = directory.read(&format!("{name}/{file}"))? else {
                return Ok(None);
            };
            // The parser's own message could show a password.
            let value = serde_saphyr::from_str(&text).ok();
            value
                .map(Some)
                .with_context(|| format!("{file} is not plain YAML; see `meridian server --check`"))
        };
        if let Some(values) = yaml("values.yaml")? {
            let server = &values["server"];
            return Ok(Some(Self {
                name: name.to_owned(),
                is_helm: true,
                config: server["config"].clone(),
                settings: server["dynamicConfig"].clone(),
            }));
        }
        let Some(config) = yaml("meridian.yaml")? else {
            return Ok(None);
        };
        Ok(Some(Self {
            name: name.to_owned(),
            is_helm: false,
            config,
            settings: yaml("settings.yaml")?.unwrap_or_default(),
        }))
    }

    fn site(&self, authorities: &Authorities) -> anyhow::Result<Site> {
        let name = &self.name;
        let own = format!("/clusterMetadata/clusterInformation/{name}");
        let address = host_of(text(&self.config, &format!("{own}/rpcAddress"))?);
        let certificate = holder_of(&authorities.folder(CLUSTERS).join(format!("{name}.pem")))?;
        let mut other_names = certificate.dns_names;
        other_names.extend(certificate.addresses.iter().map(ToString::to_string));
        other_names.retain(|host| {
            !["localhost", "127.0.0.1", "::1", name, address].contains(&host.as_str())
        });
        Ok(Site {
            name: name.clone(),
            address: address.to_owned(),
            ports: Default::default(),
            peer_address: None,
            other_names,
            database: database(&self.config["persistence"]["datastores"]["default"]["sql"])
                .context("the SQL datastore")?,
            shards: number(&self.config, "/persistence/numHistoryShards")?.try_into()?,
            initial_failover_version: number(
                &self.config,
                &format!("{own}/initialFailoverVersion"),
            )?,
            hosts: Vec::new(),
        })
    }
}

fn database(sql: &Value) -> anyhow::Result<Database> {
    let name = text(sql, "/databaseName")?;
    let scheme = match text(sql, "/pluginName")? {
        "sqlite" => return Database::parse(&format!("sqlite:{name}")),
        "postgres12" | "postgres12_pgx" => "postgres",
        "mysql8" => "mysql",
        other => bail!("unknown pluginName {other}"),
    };
    let attributes = sql["connectAttributes"].as_object().into_iter().flatten();
    let options = Vec::from_iter(
        attributes.filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?))),
    );
    Database::parse(&format!(
        "{scheme}://{}@{}/{name}?{}",
        text(sql, "/user")?,
        text(sql, "/connectAddr")?,
        options.join("&")
    ))
}

fn text<'a>(value: &'a Value, pointer: &str) -> anyhow::Result<&'a str> {
    value
        .pointer(pointer)
        .and_then(Value::as_str)
        .with_context(|| format!("expected text at {pointer}"))
}

fn number(value: &Value, pointer: &str) -> anyhow::Result<i64> {
    value
        .pointer(pointer)
        .and_then(Value::as_i64)
        .with_context(|| format!("expected a number at {pointer}"))
}

//! Fills in the templates of a pair's configuration files and scripts. Pure.

use std::collections::BTreeMap;

use serde_json::json;

use super::description::{Backups, Database, Description, GatewayPorts, Site, Temporal, host_of};

const SCRIPT: &str = include_str!("templates/start.sh.in");
const UNIT: &str = include_str!("templates/meridian.service");
const HAPROXY: &str = include_str!("../../../../deploy/haproxy/haproxy.cfg");

pub(super) const SETTINGS_HEADER: &str = "# Live settings. See docs/reference/settings.md.\n";

/// The values of the `@NAME@` placeholders.
#[derive(Clone, Default)]
pub(super) struct Values(BTreeMap<&'static str, String>);

impl Values {
    pub(super) fn of_site(description: &Description, site: &Site) -> Self {
        // A balancer reads the health checks, and a site with several frontends has its own.
        let is_checked = description.balancer.is_some() || !site.hosts.is_empty();
        Self::default()
            .with("name", &site.name)
            .with("host", &site.address)
            .with("grpc_port", site.ports.grpc)
            .with("http_port", site.ports.http)
            .with("metrics_port", site.ports.metrics)
            .with("master", &description.master().name)
            .with("version", site.initial_failover_version)
            .with("increment", description.failover_version_increment)
            .with("namespace", description.first_namespace())
            .with("shards", site.shards)
            .with("sql", datastore(description, &site.database))
            .with("settings", settings(description).join(", "))
            .with(
                "metrics_ip",
                if is_checked { "0.0.0.0" } else { "127.0.0.1" },
            )
            .with_backups(description.backups.as_ref())
            .with_hosts(site)
            .with_temporal(site, description.temporal_of(site))
    }

    pub(super) fn with(mut self, name: &'static str, value: impl std::fmt::Display) -> Self {
        self.0.insert(name, value.to_string());
        self
    }

    /// A value's later lines get the indentation of its placeholder's line. A placeholder without a
    /// value is dropped, together with its line if nothing else is on it.
    pub(super) fn fill(&self, template: &str) -> String {
        let mut text = String::new();
        for line in template.lines() {
            let indent = &line[..line.len() - line.trim_start().len()];
            let mut filled = String::new();
            for (index, part) in line.split('@').enumerate() {
                if index % 2 == 0 {
                    filled += part;
                } else if let Some(value) = self.0.get(part) {
                    filled += &value.replace('\n', &format!("\n{indent}"));
                }
            }
            if line.is_empty() || !filled.trim().is_empty() {
                text += filled.trim_end();
                text.push('\n');
            }
        }
        text
    }

    fn with_backups(self, backups: Option<&Backups>) -> Self {
        // The description's check has rejected a section without a provider.
        let Some((backups, Ok(provider))) = backups.map(|one| (one, one.provider())) else {
            return self;
        };
        let root = &backups.storage;
        let history =
            format!("state: enabled, allowedRoots: [\"{root}\"], provider: {{ {provider} }}");
        self.with(
            "archival",
            format!("archival:    # the storage of backups\n  history: {{ {history} }}"),
        )
    }

    /// Internal ports accept only certificates with the site's name, so they need no CA of their own.
    fn with_hosts(self, site: &Site) -> Self {
        if site.hosts.is_empty() {
            return self;
        }
        let name = &site.name;
        let files = format!("certFile: {name}.pem, keyFile: {name}.key, crlFiles: [ca.crl]");
        let internode = format!(
            "internode:\n  server: {{ {files}, clientCaFiles: [ca.pem], requireClientAuth: true }}\n  \
             client: {{ {files}, rootCaFiles: [ca.pem], serverName: \"{name}\" }}"
        );
        // The default lets commands such as `meridian schema` read the file without start.sh.
        let ip = "\"${HOST_IP:-127.0.0.1}\"";
        let services = ["history", "matching", "worker"]
            .map(|service| format!("{service}: {{ rpc: {{ bindOnIP: {ip} }} }}"));
        self.with(
            "membership",
            format!("membership: {{ broadcastAddress: {ip} }}    # start.sh sets it"),
        )
        .with("internode", internode)
        .with("internal_services", services.join("\n"))
    }

    fn with_temporal(self, site: &Site, temporal: Option<&Temporal>) -> Self {
        let Some(temporal) = temporal else {
            return self;
        };
        let host = host_of(&temporal.address);
        // Temporal forwards the completions of Nexus operations to this address.
        let values = self.with(
            "http_address",
            format!(", httpAddress: \"{}:{}\"", site.address, site.ports.http),
        );
        if temporal.ca_file.is_none() {
            return values.with(
                "plaintext_temporal",
                format!("plaintextRemoteClusters: [\"{host}\"]"),
            );
        }
        let mut keys = vec!["rootCaFiles: [temporal-ca.pem]".to_owned()];
        if temporal.cert_file.is_some() {
            keys.push("certFile: temporal-client.pem, keyFile: temporal-client.key".to_owned());
        }
        keys.extend(
            temporal
                .server_name
                .iter()
                .map(|name| format!("serverName: \"{name}\"")),
        );
        values.with(
            "tls_temporal",
            format!("\"{host}\":\n  client: {{ {} }}", keys.join(", ")),
        )
    }
}

fn datastore(description: &Description, database: &Database) -> String {
    let Database::Server {
        engine,
        address,
        name,
        user,
        attributes,
    } = database
    else {
        return format!("pluginName: sqlite\ndatabaseName: {}", database.location());
    };
    let password = if description.helm {
        "existingSecret: meridian-database"
    } else {
        "password: \"${DATABASE_PASSWORD:-}\""
    };
    format!(
        "pluginName: {}\nconnectAddr: \"{address}\"\ndatabaseName: \"{name}\"\nuser: \"{user}\"\n{password}\n\
         connectAttributes: {}",
        engine.plugin(),
        json!(attributes)
    )
}

/// Returns the live settings, each as one line of YAML.
///
/// The witness is last. Operators append their own settings, and changes of adjacent lines conflict.
pub(super) fn settings(description: &Description) -> Vec<String> {
    let mut lines = Vec::new();
    if description.balancer.is_some() {
        // The balancer follows only this namespace.
        let only = format!(
            "constraints: {{ namespace: \"{}\" }}",
            description.first_namespace()
        );
        lines.push(format!(
            "frontend.workersFollowActiveCluster: [{{ value: true, {only} }}]"
        ));
    }
    if let Some(witness) = witness_setting(description) {
        // With Temporal's defaults, the polls of a lost connection take tasks for 70 s.
        lines.push("frontend.keepAliveTime: [{ value: 3s }]".to_owned());
        lines.push("frontend.keepAliveTimeout: [{ value: 5s }]".to_owned());
        lines.push(witness);
    }
    if let Some(file) = (description.backups.as_ref()).and_then(|it| it.key_file.as_ref()) {
        lines.push(format!("system.backupKeyFile: [{{ value: \"{file}\" }}]"));
    }
    lines
}

pub(super) fn witness_setting(description: &Description) -> Option<String> {
    let members = description.witness_members();
    (!members.is_empty()).then(|| {
        format!(
            "system.witnessAddress: [{{ value: \"{}\" }}]",
            members.join(",")
        )
    })
}

pub(super) fn site_script(site: &Site) -> String {
    const SERVER: &str = "exec meridian server --config meridian.yaml";
    let mut values = Values::default().with("command", SERVER);
    if !site.hosts.is_empty() {
        values = values
            .with("select_host", select_host(site))
            .with("command", format!("{SERVER} --services \"$services\""));
    }
    if !site.database.is_sqlite() {
        values = values.with("create_schema", create_schema(&site.database));
    }
    values.fill(SCRIPT)
}

fn select_host(site: &Site) -> String {
    let cases = site.hosts.iter().map(|host| {
        format!(
            "    {}) services={} && break ;;",
            host.ip,
            host.service_list()
        )
    });
    format!(
        r#"# All hosts of a site have the same files. Each finds its services by its IP address.
services=
for HOST_IP in ${{HOST_IP:-$(hostname -I)}}; do
  case $HOST_IP in
{}
  esac
done
if [ -z "$services" ]; then
  echo "no IP address of this machine is among the hosts of {} in pair.toml" >&2
  exit 1
fi
export HOST_IP"#,
        Vec::from_iter(cases).join("\n"),
        site.name
    )
}

fn create_schema(database: &Database) -> String {
    format!(
        r#"# Only the first start with a database creates its schema, so that a lost database is reported.
database={}
if ! grep -qsxF "$database" schema-created; then
  meridian schema upgrade --config meridian.yaml
  echo "$database" >schema-created
fi"#,
        database.location()
    )
}

pub(super) fn witness_script(description: &Description) -> String {
    let mut sites = Vec::from_iter(description.sites.iter().map(|site| site.name.as_str()));
    sites.sort_unstable();
    let port = description.port_of_witness();
    let command = format!(
        r"exec meridian witness --listen 0.0.0.0:{port} --data witness.db \
  --tls-cert witness.pem --tls-key witness.key --tls-client-ca ca.pem --tls-crl ca.crl \
  --allow {}",
        sites.join(",")
    );
    Values::default().with("command", command).fill(SCRIPT)
}

pub(super) fn gateway_script(description: &Description, frontends: &[String]) -> String {
    let GatewayPorts {
        grpc,
        http,
        metrics,
    } = description.gateway_ports;
    let command = format!(
        r"exec meridian gateway --cluster {} \
  --listen 0.0.0.0:{grpc} --http-listen 0.0.0.0:{http} --metrics-listen 0.0.0.0:{metrics} \
  --tls-cert gateway.pem --tls-key gateway.key --client-ca client-cas.pem \
  --cluster-cert gateway.pem --cluster-key gateway.key --cluster-ca ca.pem --cluster-crl ca.crl",
        frontends.join(",")
    );
    Values::default().with("command", command).fill(SCRIPT)
}

/// Returns the systemd unit that runs a folder's `start.sh`.
pub(super) fn unit(folder: &str) -> String {
    Values::default().with("name", folder).fill(UNIT)
}

/// Returns the shipped HAProxy configuration, with this pair as the defaults of its variables.
pub(super) fn haproxy(description: &Description) -> String {
    let namespace = format!("${{NAMESPACE-{}}}", description.first_namespace());
    let mut text = String::new();
    for line in HAPROXY
        .replace("${NAMESPACE-default}", &namespace)
        .split_inclusive('\n')
    {
        let shipped = ["west", "east"]
            .into_iter()
            .enumerate()
            .find(|(_, name)| line.contains(&format!("_ADDRESS-{name}:")));
        let Some((index, shipped)) = shipped else {
            text += line;
            continue;
        };
        if let Some(site) = description.sites.get(index) {
            text += &line
                .replace(
                    &format!("server {shipped}"),
                    &format!("server {}", site.name),
                )
                .replace(&format!("/{shipped} "), &format!("/{} ", site.name))
                .replace(
                    &format!("-{shipped}:7233"),
                    &format!("-{}", site.frontend()),
                )
                .replace("_PORT-9090", &format!("_PORT-{}", site.ports.metrics));
        }
    }
    text
}

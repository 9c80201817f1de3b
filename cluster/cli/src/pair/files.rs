//! Issues a pair's certificates and fills in its templates.
//!
//! Clients have their own CA, so that an application team can hold it, or a company's CA can replace
//! it, without becoming an operator or a cluster. Each site's directory has no key but its own.

use std::{fs, io::Write, os::unix::fs::OpenOptionsExt, path::Path};

use anyhow::Context;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;

use super::layout::{Layout, Site};
use crate::certificates::{OPERATOR, Operator};

const SERVER: &str = include_str!("templates/meridian.yaml");
const VALUES: &str = include_str!("templates/values.yaml");
const AUTHORIZATION: &str = include_str!("templates/authorization.yaml");
const PROFILE: &str = include_str!("templates/profile.toml");
const HAPROXY: &str = include_str!("../../../../deploy/haproxy/haproxy.cfg");

const CLUSTER_CA: &str = "ca/clusters";
const CLIENT_CA: &str = "ca/clients";

const SETTINGS: &str = "# Live settings. See docs/reference/settings.md.\n";
const SCRIPT: &str = "#!/bin/sh\nset -eu\ncd \"$(dirname \"$0\")\"\n";
const CREATE_SCHEMA: &str = "\
# Only the first start creates the schema, so that a lost database is reported.
if [ ! -e schema-created ]; then
  meridian schema upgrade --config meridian.yaml
  touch schema-created
fi
";
const START_SERVER: &str = "exec meridian server --config meridian.yaml\n";
const START_WITNESS: &str = "exec meridian witness --listen 0.0.0.0:7230 --data witness.db \\
  --tls-cert witness.pem --tls-key witness.key --tls-client-ca ca.pem --tls-crl ca.crl \\
  --allow";

/// A certificate with its key and its CA's certificate, in PEM.
struct Credentials {
    ca: String,
    certificate: String,
    key: String,
}

/// One of the pair's two CAs. Its certificate and its revocation list are in PEM.
struct Authority {
    subject: String,
    certificate: String,
    revoked: String,
}

/// Whom the clusters accept.
struct Trust {
    clusters: Authority,
    clients: Authority,
}

struct Writer<'a> {
    dir: &'a Path,
    layout: &'a Layout,
    written: Vec<String>,
}

/// Fills an empty directory. Returns the relative paths of the files, except those of the CAs.
pub(super) fn write(dir: &Path, layout: &Layout) -> anyhow::Result<Vec<String>> {
    let mut writer = Writer {
        dir,
        layout,
        written: Vec::new(),
    };
    let operator = writer.issue(CLUSTER_CA, OPERATOR, &[])?;
    writer.credentials(OPERATOR, &operator)?;
    let client = writer.issue_leaf(CLIENT_CA, "client", &certs::Leaf::client("client"))?;
    let trust = Trust {
        clusters: writer.authority(CLUSTER_CA, &operator)?,
        clients: writer.authority(CLIENT_CA, &client)?,
    };
    // A client needs the CA that verifies the servers, not its own.
    let client = Credentials {
        ca: operator.ca.clone(),
        ..client
    };
    writer.credentials("client", &client)?;
    let mut profiles = String::new();
    for site in &layout.sites {
        let hosts = [Some(site.host.clone()), layout.balancer.clone()];
        let hosts = Vec::from_iter(hosts.into_iter().flatten());
        let own = writer.issue(CLUSTER_CA, &site.name, &hosts)?;
        match layout.is_helm {
            true => writer.release(site, &own, &trust)?,
            false => writer.server(site, &own, &trust)?,
        }
        profiles += &fill(PROFILE, layout, site)
            .replace("@ca@", &operator.ca)
            .replace("@certificate@", &operator.certificate)
            .replace("@key@", &operator.key);
    }
    writer.file("temporal.toml", &profiles)?;
    if let Some(host) = &layout.witness {
        let own = writer.issue(CLUSTER_CA, "witness", std::slice::from_ref(host))?;
        writer.credentials("witness", &own)?;
        writer.file("witness/ca.crl", &trust.clusters.revoked)?;
        let [first, second] = &layout.sites;
        let script = format!("{SCRIPT}{START_WITNESS} {},{}\n", first.name, second.name);
        writer.file("witness/start.sh", &script)?;
    }
    if layout.balancer.is_some() {
        writer.file("haproxy.cfg", &haproxy(layout))?;
    }
    Ok(writer.written)
}

impl Writer<'_> {
    fn server(&mut self, site: &Site, own: &Credentials, trust: &Trust) -> anyhow::Result<()> {
        let name = &site.name;
        self.credentials(name, own)?;
        self.file(&format!("{name}/client-cas.pem"), &trust.certificates())?;
        self.file(&format!("{name}/ca.crl"), &trust.clusters.revoked)?;
        self.file(&format!("{name}/clients.crl"), &trust.clients.revoked)?;
        let config = trust.name_issuers(&fill(SERVER, self.layout, site));
        self.file(&format!("{name}/meridian.yaml"), &config)?;
        let settings = format!("{SETTINGS}{}\n", settings(self.layout).join("\n"));
        self.file(&format!("{name}/settings.yaml"), &settings)?;
        let schema = site.database.as_ref().map_or("", |_| CREATE_SCHEMA);
        let script = format!("{SCRIPT}{schema}{START_SERVER}");
        self.file(&format!("{name}/start.sh"), &script)
    }

    fn release(&mut self, site: &Site, own: &Credentials, trust: &Trust) -> anyhow::Result<()> {
        let name = &site.name;
        let internode = self.issue(&format!("ca/internode-{name}"), "internode", &[])?;
        let secret = |group: &str, holder: &Credentials, ca: &str, revoked: Option<&str>| {
            let mut files =
                json!({ "tls.crt": holder.certificate, "tls.key": holder.key, "ca.crt": ca });
            if let Some(revoked) = revoked {
                files["ca.crl"] = revoked.into();
            }
            json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "type": "kubernetes.io/tls",
                "metadata": { "name": format!("{name}-{group}-tls") },
                "stringData": files,
            })
        };
        let both_lists = format!("{}{}", trust.clusters.revoked, trust.clients.revoked);
        let items = [
            secret("frontend", own, &trust.certificates(), Some(&both_lists)),
            secret("peer", own, &own.ca, Some(&trust.clusters.revoked)),
            secret("internode", &internode, &internode.ca, None),
        ];
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
        self.file(&format!("{name}/secrets.json"), &format!("{list:#}\n"))?;
        let values = trust.name_issuers(&fill(VALUES, self.layout, site));
        self.file(&format!("{name}/values.yaml"), &values)
    }

    fn issue(&self, ca: &str, holder: &str, hosts: &[String]) -> anyhow::Result<Credentials> {
        self.issue_leaf(ca, holder, &certs::Leaf::new(holder).hosts(hosts))
    }

    fn issue_leaf(
        &self,
        ca: &str,
        holder: &str,
        leaf: &certs::Leaf,
    ) -> anyhow::Result<Credentials> {
        let issued = Operator::default().issue(&self.dir.join(ca), holder, leaf)?;
        Ok(Credentials {
            ca: read(&issued.ca)?,
            certificate: read(&issued.certificate)?,
            key: read(&issued.key)?,
        })
    }

    /// Describes the CA in the folder `ca`, which has issued `issued`.
    fn authority(&self, ca: &str, issued: &Credentials) -> anyhow::Result<Authority> {
        let certificate = CertificateDer::from_pem_slice(issued.ca.as_bytes())?;
        Ok(Authority {
            subject: certs::Peer::of(&certificate)?.subject,
            certificate: issued.ca.clone(),
            revoked: read(&certs::revoke::ensure_list(&self.dir.join(ca))?)?,
        })
    }

    fn credentials(&mut self, holder: &str, own: &Credentials) -> anyhow::Result<()> {
        self.file(&format!("{holder}/ca.pem"), &own.ca)?;
        self.file(&format!("{holder}/{holder}.pem"), &own.certificate)?;
        self.file(&format!("{holder}/{holder}.key"), &own.key)
    }

    fn file(&mut self, name: &str, text: &str) -> anyhow::Result<()> {
        let path = self.dir.join(name);
        let mode = match name.rsplit('.').next() {
            Some("sh") => 0o755,
            Some("key" | "toml" | "json") => 0o600,
            _ => 0o644,
        };
        let write = || -> std::io::Result<()> {
            fs::create_dir_all(path.parent().unwrap_or(self.dir))?;
            let mut options = fs::File::options();
            let mut file = options
                .write(true)
                .create_new(true)
                .mode(mode)
                .open(&path)?;
            file.write_all(text.as_bytes())
        };
        write().with_context(|| format!("cannot write {}", path.display()))?;
        self.written.push(name.to_owned());
        Ok(())
    }
}

impl Trust {
    fn certificates(&self) -> String {
        format!("{}{}", self.clusters.certificate, self.clients.certificate)
    }

    /// The subjects have only letters, digits, spaces and `=`, so each is a pattern of itself.
    fn name_issuers(&self, template: &str) -> String {
        template
            .replace("@cluster_ca@", &self.clusters.subject)
            .replace("@client_ca@", &self.clients.subject)
    }
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Replaces the `@NAME@` placeholders that describe a site.
fn fill(template: &str, layout: &Layout, site: &Site) -> String {
    let [first, second] = &layout.sites;
    let (peer, version) = match site.name == first.name {
        true => (second, "1"),
        false => (first, "2"),
    };
    let metrics_ip = layout.balancer.as_ref().map_or("127.0.0.1", |_| "0.0.0.0");
    let (store_indent, authorization_indent) = if layout.is_helm { (12, 6) } else { (8, 4) };
    let indented = |text: &str, width: usize| {
        let line_break = format!("\n{}", " ".repeat(width));
        text.trim_end().replace('\n', &line_break)
    };
    template
        .replace(
            "@authorization@",
            &indented(AUTHORIZATION, authorization_indent),
        )
        .replace("@sql@", &indented(&datastore(layout, site), store_indent))
        .replace("@settings@", &settings(layout).join(", "))
        .replace("@name@", &site.name)
        .replace("@host@", &site.host)
        .replace("@peer@", &peer.name)
        .replace("@master@", &first.name)
        .replace("@version@", version)
        .replace("@namespace@", &layout.namespace)
        .replace("@shards@", &layout.shards.to_string())
        .replace("@metrics_ip@", metrics_ip)
}

fn datastore(layout: &Layout, site: &Site) -> String {
    let Some(database) = &site.database else {
        return "pluginName: sqlite\ndatabaseName: meridian.db".to_owned();
    };
    let password = match layout.is_helm {
        true => "existingSecret: meridian-database",
        false => "password: \"${DATABASE_PASSWORD:-}\"",
    };
    let attributes = json!(database.attributes);
    format!(
        "pluginName: {}\nconnectAddr: \"{}\"\ndatabaseName: \"{}\"\nuser: \"{}\"\n{password}\n\
         connectAttributes: {attributes}",
        database.plugin, database.address, database.name, database.user
    )
}

/// The live settings, each as one line of YAML.
fn settings(layout: &Layout) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(host) = &layout.witness {
        lines.push(format!(
            "system.witnessAddress: [{{ value: \"{host}:7230\" }}]"
        ));
        // With Temporal's defaults, the polls of a lost connection take tasks for 70 s.
        lines.push("frontend.keepAliveTime: [{ value: 3s }]".to_owned());
        lines.push("frontend.keepAliveTimeout: [{ value: 5s }]".to_owned());
    }
    if layout.balancer.is_some() {
        // The balancer follows only this namespace.
        let only = format!("constraints: {{ namespace: \"{}\" }}", layout.namespace);
        lines.push(format!(
            "frontend.workersFollowActiveCluster: [{{ value: true, {only} }}]"
        ));
    }
    lines
}

/// The shipped HAProxy configuration, with this pair as the defaults of its variables.
fn haproxy(layout: &Layout) -> String {
    let namespace = format!("${{NAMESPACE-{}}}", layout.namespace);
    let mut text = HAPROXY.replace("${NAMESPACE-default}", &namespace);
    for (site, shipped) in layout.sites.iter().zip(["west", "east"]) {
        let variable = shipped.to_uppercase();
        let line = |name: &str, host: &str| {
            format!("server {name} \"${{{variable}_ADDRESS-{host}:7233}}\"")
        };
        text = text.replace(&line(shipped, shipped), &line(&site.name, &site.host));
    }
    text
}

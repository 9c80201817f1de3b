//! Decides which files a pair has, and generates them in memory. No site gets another site's key.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    authorities::{Authorities, CLIENTS, CLUSTERS, Credentials, GATEWAY, Holder, Trust, WITNESS},
    chart_values,
    description::{Description, Issuer, Site, Temporal},
    disk,
    render::{self, SETTINGS_HEADER, Values},
};
use crate::certificates::OPERATOR;

const SERVER: &str = include_str!("templates/meridian.yaml");
const AUTHORIZATION: &str = include_str!("templates/authorization.yaml");
const CLIENT_RULE: &str =
    r#"- { name: "CN=@client@", issuer: "@client_ca@", permissions: [@permissions@] }"#;
const GATEWAY_RULE: &str =
    r#"- { name: "CN=gateway", issuer: "@cluster_ca@", permissions: ["temporal-system:gateway"] }"#;
const PROFILE: &str = include_str!("templates/profile.toml");
const TEMPORAL_KEYS: &str = include_str!("templates/temporal.yaml");

pub(super) const PROFILES: &str = "temporal.toml";
pub(super) const BALANCER: &str = "haproxy.cfg";
/// The folder and the profile of the Temporal cluster.
pub(super) const TEMPORAL: &str = "temporal";

/// Texts by their paths within the pair's directory.
pub(super) type Files = BTreeMap<String, String>;

struct Generator<'a> {
    description: &'a Description,
    authorities: &'a Authorities,
    clusters: Trust,
    clients: Trust,
    files: Files,
}

/// Issues the missing certificates. A second call returns the same files.
pub(super) fn generate(
    description: &Description,
    authorities: &Authorities,
) -> anyhow::Result<Files> {
    let operator = authorities.credentials(&Holder::operator())?;
    let mut clients = Vec::new();
    for client in description.all_clients() {
        let own = authorities.credentials(&Holder::client(&client.name))?;
        clients.push((client.folder(), own));
    }
    let mut generator = Generator {
        description,
        authorities,
        clusters: authorities.trust(CLUSTERS)?,
        clients: authorities.trust(CLIENTS)?,
        files: Files::new(),
    };
    generator.add_credentials(OPERATOR, &operator);
    for (folder, own) in &clients {
        generator.add_credentials(folder, own);
    }
    generator.add_profiles(&operator);
    for site in &description.sites {
        let own = authorities.credentials(&Holder::site(description, site))?;
        if description.helm {
            generator.add_release(site, &own)?;
        } else {
            generator.add_server(site, &own);
        }
    }
    generator.add_witness()?;
    generator.add_gateway()?;
    generator.add_temporal()?;
    if description.balancer.is_some() {
        generator
            .files
            .insert(BALANCER.to_owned(), render::haproxy(description));
    }
    Ok(generator.files)
}

impl Generator<'_> {
    fn add_server(&mut self, site: &Site, own: &Credentials) {
        let name = &site.name;
        self.add_credentials(name, own);
        self.add(name, "client-cas.pem", self.both_cas());
        self.add(name, "ca.crl", self.clusters.revoked.clone());
        self.add(name, "clients.crl", self.clients.revoked.clone());
        self.add(name, "meridian.yaml", self.values(site).fill(SERVER));
        let settings = render::settings(self.description).join("\n");
        self.add(
            name,
            "settings.yaml",
            format!("{SETTINGS_HEADER}{settings}\n"),
        );
        self.add_service(name, render::site_script(site));
    }

    fn add_release(&mut self, site: &Site, own: &Credentials) -> anyhow::Result<()> {
        let holder = Holder::internode(site);
        let internode = self.authorities.credentials(&holder)?;
        let internode_ca = self.authorities.trust(&holder.ca)?.certificates;
        let both_lists = format!("{}{}", self.clusters.revoked, self.clients.revoked);
        let name = |group: &str| format!("{}-{group}-tls", site.name);
        let mut items = vec![
            secret(&name("frontend"), own, &self.both_cas(), Some(&both_lists)),
            self.cluster_secret(&name("peer"), own),
            secret(&name("internode"), &internode, &internode_ca, None),
        ];
        if let Some(holder) = Holder::gateway(self.description) {
            let gateway = self.authorities.credentials(&holder)?;
            items.extend(self.gateway_secrets(&format!("{}-", site.name), &gateway));
        }
        let values = chart_values::of_site(self.description, site, self.values(site));
        self.add_chart_inputs(&site.name, items, values);
        Ok(())
    }

    fn add_chart_inputs(&mut self, folder: &str, mut items: Vec<Value>, values: String) {
        let kubernetes = self.description.kubernetes.as_ref();
        if let Some(id) = kubernetes.and_then(|it| it.id.as_ref()) {
            // Kubernetes refuses to change the type of a secret, and so to replace another pair's.
            for secret in &mut items {
                secret["type"] = format!("meridian/pair-{id}").into();
            }
        }
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
        self.add(folder, "secrets.json", format!("{list:#}\n"));
        self.add(folder, "values.yaml", values);
    }

    /// Returns a secret for the calls between clusters, gateways and the witness.
    fn cluster_secret(&self, name: &str, own: &Credentials) -> Value {
        let trust = &self.clusters;
        secret(name, own, &trust.certificates, Some(&trust.revoked))
    }

    fn gateway_secrets(&self, prefix: &str, own: &Credentials) -> [Value; 2] {
        [
            secret(&format!("{prefix}gateway-tls"), own, &self.both_cas(), None),
            self.cluster_secret(&format!("{prefix}gateway-cluster-tls"), own),
        ]
    }

    fn add_witness(&mut self) -> anyhow::Result<()> {
        let description = self.description;
        let Some(holder) = Holder::witness(description) else {
            return Ok(());
        };
        let own = self.authorities.credentials(&holder)?;
        self.add_credentials(WITNESS, &own);
        self.add(WITNESS, "ca.crl", self.clusters.revoked.clone());
        let Some(host) = &description.witness else {
            return Ok(());
        };
        match &description.kubernetes {
            Some(kubernetes) if kubernetes.releases.contains_key(WITNESS) => {
                let secrets = vec![self.cluster_secret("witness-tls", &own)];
                let values = chart_values::of_witness(description, kubernetes, host);
                self.add_chart_inputs(WITNESS, secrets, values);
            }
            _ => self.add_service(WITNESS, render::witness_script(description)),
        }
        Ok(())
    }

    /// With Helm, the gateways are part of each site's release, and can also have their own.
    fn add_gateway(&mut self) -> anyhow::Result<()> {
        let description = self.description;
        let Some(holder) = Holder::gateway(description) else {
            return Ok(());
        };
        if let Some(kubernetes) = &description.kubernetes
            && kubernetes.releases.contains_key(GATEWAY)
        {
            let secrets = self.gateway_secrets("", &self.authorities.credentials(&holder)?);
            let values = chart_values::of_gateways(description, kubernetes);
            self.add_chart_inputs(GATEWAY, secrets.into(), values);
        } else if !description.helm {
            self.add_credentials(GATEWAY, &self.authorities.credentials(&holder)?);
            self.add(GATEWAY, "client-cas.pem", self.both_cas());
            self.add(GATEWAY, "ca.crl", self.clusters.revoked.clone());
            self.add_service(GATEWAY, render::gateway_script(self.description));
        }
        Ok(())
    }

    fn add_temporal(&mut self) -> anyhow::Result<()> {
        let Some((temporal, holder)) = self
            .description
            .temporal
            .as_ref()
            .zip(Holder::temporal(self.description))
        else {
            return Ok(());
        };
        let master = self.description.master();
        self.add_credentials(TEMPORAL, &self.authorities.credentials(&holder)?);
        self.add(
            TEMPORAL,
            "config.yaml",
            self.values(master).fill(TEMPORAL_KEYS),
        );
        for (name, source) in [
            ("temporal-ca.pem", &temporal.ca_file),
            ("temporal-client.pem", &temporal.cert_file),
            ("temporal-client.key", &temporal.key_file),
        ] {
            if let Some(source) = source {
                self.add(&master.name, name, disk::read(source)?);
            }
        }
        Ok(())
    }

    fn add_profiles(&mut self, operator: &Credentials) {
        let sites = self.description.sites.iter().map(|site| {
            self.values(site)
                .with("ca", &self.clusters.certificates)
                .with("certificate", &operator.certificate)
                .with("key", &operator.key)
                .fill(PROFILE)
        });
        let profiles = sites
            .chain(self.description.temporal.iter().map(temporal_profile))
            .collect();
        self.files.insert(PROFILES.to_owned(), profiles);
    }

    /// `ca.pem` verifies the servers, so a client too gets the clusters' CA.
    fn add_credentials(&mut self, folder: &str, own: &Credentials) {
        self.add(folder, "ca.pem", self.clusters.certificates.clone());
        let name = folder.rsplit('/').next().unwrap_or(folder);
        self.add(folder, &format!("{name}.pem"), own.certificate.clone());
        self.add(folder, &format!("{name}.key"), own.key.clone());
    }

    fn add_service(&mut self, folder: &str, script: String) {
        self.add(folder, "start.sh", script);
        self.add(
            folder,
            &format!("meridian-{folder}.service"),
            render::unit(folder),
        );
    }

    fn add(&mut self, folder: &str, name: &str, text: String) {
        self.files.insert(format!("{folder}/{name}"), text);
    }

    fn both_cas(&self) -> String {
        format!(
            "{}{}",
            self.clusters.certificates, self.clients.certificates
        )
    }

    fn values(&self, site: &Site) -> Values {
        let mut values = Values::of_site(self.description, site)
            .with("cluster_ca", &self.clusters.subject_pattern)
            .with("client_ca", &self.clients.subject_pattern);
        let rules = self.description.all_clients().into_iter().map(|client| {
            let values = (values.clone().with("client", &client.name))
                .with("permissions", client.permissions());
            values.fill(CLIENT_RULE)
        });
        let rules = String::from_iter(rules);
        values = values.with("client_rules", rules.trim_end());
        if self.description.gateway.is_some() {
            let rule = values.fill(GATEWAY_RULE);
            values = values.with("gateway_rule", rule);
        }
        if !self.description.issuers.is_empty() {
            let items = Vec::from_iter(self.description.issuers.iter().map(Issuer::to_yaml));
            let list = format!("issuers:\n{}", items.join("\n")).replace('\n', "\n  ");
            values = values.with("issuers", list);
        }
        let authorization = values.fill(AUTHORIZATION);
        values.with("authorization", authorization)
    }
}

fn secret(name: &str, holder: &Credentials, ca: &str, revoked: Option<&str>) -> Value {
    let mut files = json!({ "tls.crt": holder.certificate, "tls.key": holder.key, "ca.crt": ca });
    if let Some(revoked) = revoked {
        files["ca.crl"] = revoked.into();
    }
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": { "name": name },
        "stringData": files,
    })
}

fn temporal_profile(temporal: &Temporal) -> String {
    let mut lines = vec![
        format!("[profile.{TEMPORAL}]"),
        format!("address = \"{}\"", temporal.address),
    ];
    for (key, file) in [
        ("server_ca_cert_path", &temporal.ca_file),
        ("client_cert_path", &temporal.cert_file),
        ("client_key_path", &temporal.key_file),
    ] {
        lines.extend(
            file.iter()
                .map(|file| format!("tls.{key} = {}", json!(file.to_string_lossy()))),
        );
    }
    lines.extend(
        temporal
            .server_name
            .iter()
            .map(|name| format!("tls.server_name = \"{name}\"")),
    );
    lines.join("\n") + "\n"
}

//! Decides which files a pair has, and generates them in memory. No site gets another site's key.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    authorities::{Authorities, CLIENTS, CLUSTERS, Credentials, GATEWAY, Holder, Trust, WITNESS},
    chart_values,
    description::{Client, Description, Issuer, Site, Temporal},
    disk,
    neighbours::NeighbourPair,
    render::{self, SETTINGS_HEADER, Values},
};
use crate::certificates::OPERATOR;

const SERVER: &str = include_str!("templates/meridian.yaml");
const AUTHORIZATION: &str = include_str!("templates/authorization.yaml");
const CLIENT_RULE: &str =
    r#"- { name: "CN=@client@", issuer: "@client_ca@", permissions: [@permissions@] }"#;
const GATEWAY_RULE: &str =
    r#"- { name: "CN=gateway", issuer: "@cluster_ca@", permissions: ["temporal-system:gateway"] }"#;
const NEIGHBOUR_RULE: &str = r#"- { name: "CN=@name@", issuer: "@cluster_ca@", peer: true, permissions: ["temporal-system:write"] }"#;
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
    neighbours: &'a [NeighbourPair],
    /// These two are the pair's own CAs.
    clusters: Trust,
    clients: Trust,
    /// Those of the clusters with which the sites replicate.
    peers: Trust,
    /// Those of all other callers of the sites.
    callers: Trust,
    /// Those of the clusters that the gateways call.
    destinations: Trust,
    files: Files,
}

/// Issues the missing certificates. A second call returns the same files.
pub(super) fn generate(
    description: &Description,
    authorities: &Authorities,
    neighbours: &[NeighbourPair],
) -> anyhow::Result<Files> {
    let operator = authorities.credentials(&Holder::operator())?;
    let mut clients = Vec::new();
    for client in description.all_clients() {
        let own = authorities.credentials(&Holder::client(&client.name))?;
        clients.push((client.folder(), own));
    }
    let mut generator = Generator::new(description, authorities, neighbours)?;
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

impl<'a> Generator<'a> {
    fn new(
        description: &'a Description,
        authorities: &'a Authorities,
        neighbours: &'a [NeighbourPair],
    ) -> anyhow::Result<Self> {
        let (clusters, clients) = (authorities.trust(CLUSTERS)?, authorities.trust(CLIENTS)?);
        let mut generator = Self {
            description,
            authorities,
            neighbours,
            peers: clusters.clone(),
            callers: clients.clone(),
            destinations: clusters.clone(),
            clusters,
            clients,
            files: Files::new(),
        };
        for neighbour in neighbours {
            generator.destinations.add(&neighbour.clusters);
            generator.callers.add(&neighbour.clients);
            if neighbour.entry.connected {
                generator.peers.add(&neighbour.clusters);
            } else {
                // It has issued the certificate of the neighbour's gateways.
                generator.callers.add(&neighbour.clusters);
            }
        }
        Ok(generator)
    }

    fn add_server(&mut self, site: &Site, own: &Credentials) {
        let name = &site.name;
        self.add_credentials(name, own);
        self.add_trust(name, &self.peers.clone());
        self.add(name, "client-cas.pem", self.both_cas());
        self.add(name, "clients.crl", self.callers.revoked.clone());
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
        let both_lists = format!("{}{}", self.peers.revoked, self.callers.revoked);
        let name = |group: &str| format!("{}-{group}-tls", site.name);
        let mut items = vec![
            secret(&name("frontend"), own, &self.both_cas(), Some(&both_lists)),
            cluster_secret(&name("peer"), own, &self.peers),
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

    fn gateway_secrets(&self, prefix: &str, own: &Credentials) -> [Value; 2] {
        [
            secret(&format!("{prefix}gateway-tls"), own, &self.both_cas(), None),
            cluster_secret(
                &format!("{prefix}gateway-cluster-tls"),
                own,
                &self.destinations,
            ),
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
                let secrets = vec![cluster_secret("witness-tls", &own, &self.clusters)];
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
            let values = chart_values::of_gateways(&self.frontends(), kubernetes);
            self.add_chart_inputs(GATEWAY, secrets.into(), values);
        } else if !description.helm {
            self.add_credentials(GATEWAY, &self.authorities.credentials(&holder)?);
            self.add(GATEWAY, "client-cas.pem", self.both_cas());
            self.add_trust(GATEWAY, &self.destinations.clone());
            self.add_service(
                GATEWAY,
                render::gateway_script(description, &self.frontends()),
            );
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

    /// Replaces the CAs with which the holder verifies the clusters that it calls.
    fn add_trust(&mut self, folder: &str, trust: &Trust) {
        self.add(folder, "ca.pem", trust.certificates.clone());
        self.add(folder, "ca.crl", trust.revoked.clone());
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
        format!("{}{}", self.peers.certificates, self.callers.certificates)
    }

    /// The pair's own come first, because a gateway prefers their namespaces to others of the same name.
    fn frontends(&self) -> Vec<String> {
        let others = self.neighbours.iter().flat_map(|it| &it.description.sites);
        self.description
            .sites
            .iter()
            .chain(others)
            .map(Site::frontend)
            .collect()
    }

    fn values(&self, site: &Site) -> Values {
        let mut values = Values::of_site(self.description, site)
            .with("cluster_ca", &self.clusters.subject_pattern)
            .with("peer_cas", &self.peers.subject_pattern)
            .with("frontends", json!(self.frontends()));
        let mut rules = client_rules(&self.description.all_clients(), &self.clients);
        rules.extend(self.neighbours.iter().map(neighbour_rules));
        values = values.with("client_rules", rules.trim_end());
        if self.description.gateway.is_some() {
            let rule = values.fill(GATEWAY_RULE);
            values = values.with("gateway_rule", rule);
        }
        let mut issuers = self.description.issuers.clone();
        for neighbour in self.neighbours {
            neighbour.add_issuers_to(&mut issuers);
        }
        if !issuers.is_empty() {
            let items = Vec::from_iter(issuers.iter().map(Issuer::to_yaml));
            let list = format!("issuers:\n{}", items.join("\n")).replace('\n', "\n  ");
            values = values.with("issuers", list);
        }
        let authorization = values.fill(AUTHORIZATION);
        values.with("authorization", authorization)
    }
}

fn client_rules(clients: &[Client], ca: &Trust) -> String {
    let rules = clients.iter().map(|client| {
        Values::default()
            .with("client", &client.name)
            .with("client_ca", &ca.subject_pattern)
            .with("permissions", client.permissions())
            .fill(CLIENT_RULE)
    });
    rules.collect()
}

/// The neighbour's operator gets no rule, so each pair stays under its own control.
fn neighbour_rules(neighbour: &NeighbourPair) -> String {
    let values = Values::default().with("cluster_ca", &neighbour.clusters.subject_pattern);
    let mut rules = client_rules(&neighbour.clients(), &neighbour.clients);
    if neighbour.description.gateway.is_some() {
        rules += &values.fill(GATEWAY_RULE);
    }
    for site in (neighbour.description.sites.iter()).filter(|_| neighbour.entry.connected) {
        rules += &values.clone().with("name", &site.name).fill(NEIGHBOUR_RULE);
    }
    rules
}

/// Returns a secret for the calls between clusters, gateways and the witness.
fn cluster_secret(name: &str, own: &Credentials, trust: &Trust) -> Value {
    secret(name, own, &trust.certificates, Some(&trust.revoked))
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

//! Writes a new `pair.toml`, with comments. From then on only the operator and a move change that file.

use std::fmt::{self, Display, Formatter};

use serde_json::json;

use super::{Description, Kubernetes, Site, Temporal};

impl Display for Description {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# Edit this file, then run `meridian pair apply`. See docs/reference/pair.md."
        )?;
        writeln!(
            f,
            "failover_version_increment = {}",
            self.failover_version_increment
        )?;
        optional(f, "witness", self.witness.as_ref())?;
        if !self.etcd.is_empty() {
            writeln!(f, "etcd = {}", json!(self.etcd))?;
        }
        optional(f, "gateway", self.gateway.as_ref())?;
        optional(f, "balancer", self.balancer.as_ref())?;
        if self.helm {
            writeln!(f, "helm = true")?;
        }
        for namespace in &self.namespaces {
            writeln!(f, "\n[[namespace]]\nname = \"{}\"", namespace.name)?;
            writeln!(f, "# asynchronous, synchronous or automatic")?;
            writeln!(f, "protection = \"{}\"", namespace.protection.name())?;
        }
        self.sites.iter().try_for_each(|one| site(f, one))?;
        if let Some(section) = &self.kubernetes {
            kubernetes(f, section)?;
        }
        if let Some(backups) = &self.backups {
            writeln!(f, "\n[backups]\nstorage = \"{}\"", backups.storage)?;
            optional(f, "region", backups.region.as_ref())?;
            optional(f, "key_file", backups.key_file.as_ref())?;
            optional(f, "endpoint", backups.endpoint.as_ref())?;
            optional(f, "claim", backups.claim.as_ref())?;
            optional(f, "credentials_secret", backups.credentials_secret.as_ref())?;
            optional(f, "key_secret", backups.key_secret.as_ref())?;
        }
        self.temporal.iter().try_for_each(|one| temporal(f, one))
    }
}

fn site(f: &mut Formatter<'_>, site: &Site) -> fmt::Result {
    debug_assert!(site.hosts.is_empty(), "only the operator lists hosts");
    writeln!(
        f,
        "\n[[site]]\nname = \"{}\"\naddress = \"{}\"",
        site.name, site.address
    )?;
    optional(f, "peer_address", site.peer_address.as_ref())?;
    if !site.other_names.is_empty() {
        writeln!(f, "other_names = {}", json!(site.other_names))?;
    }
    writeln!(f, "database = \"{}\"", site.database)?;
    writeln!(f, "# Another shard count needs a new database.")?;
    writeln!(f, "shards = {}", site.shards)?;
    writeln!(
        f,
        "initial_failover_version = {}",
        site.initial_failover_version
    )
}

fn kubernetes(f: &mut Formatter<'_>, section: &Kubernetes) -> fmt::Result {
    writeln!(f, "\n[kubernetes]")?;
    optional(f, "id", section.id.as_ref())?;
    writeln!(f, "image = \"{}\"", section.image)?;
    writeln!(f, "chart = {}", json!(section.chart))?;
    writeln!(f, "\n[kubernetes.releases]")?;
    section.releases.iter().try_for_each(|(name, release)| {
        let context = json!(release.context);
        let namespace = &release.namespace;
        writeln!(
            f,
            "{name} = {{ context = {context}, namespace = \"{namespace}\" }}"
        )
    })
}

fn temporal(f: &mut Formatter<'_>, temporal: &Temporal) -> fmt::Result {
    writeln!(
        f,
        "\n[temporal]\nname = \"{}\"\naddress = \"{}\"",
        temporal.name, temporal.address
    )?;
    for (key, file) in [
        ("ca_file", &temporal.ca_file),
        ("cert_file", &temporal.cert_file),
        ("key_file", &temporal.key_file),
    ] {
        optional(f, key, file.as_ref().map(|file| file.display()))?;
    }
    optional(f, "server_name", temporal.server_name.as_ref())?;
    writeln!(
        f,
        "# Set this to false when you no longer need to move back."
    )?;
    writeln!(f, "keep_replica = {}", temporal.keep_replica)
}

/// TOML accepts the escapes of a JSON string.
fn optional(f: &mut Formatter<'_>, key: &str, value: Option<impl Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| {
        writeln!(f, "{key} = {}", json!(value.to_string()))
    })
}

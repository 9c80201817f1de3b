//! Generates the values of the Helm releases. Pure.
//!
//! A pair without `[kubernetes]` gets none of that section's lines, so its files stay as they are.

use std::net::Ipv4Addr;

use cluster_runtime::helm_values::DIGEST_KEY;
use serde_json::json;

use super::{
    description::{Backups, Description, Kubernetes, Site},
    render::Values,
};

const SITE: &str = include_str!("templates/values.yaml");
const SITE_GATEWAYS: &str = include_str!("templates/gateway-values.yaml");
const WITNESS: &str = include_str!("templates/witness-values.yaml");
const GATEWAYS: &str = include_str!("templates/gateway-release.yaml");

const DIGEST_LENGTH: usize = 16;

/// Returns a site's values. `values` has what the site shares with one that runs on hosts.
pub(super) fn of_site(description: &Description, site: &Site, mut values: Values) -> String {
    if let Some(host) = &description.gateway {
        // Any other name has to lead to the gateways from outside Kubernetes.
        let is_internal =
            host == "localhost" || host.ends_with(".svc") || host.ends_with(".svc.cluster.local");
        if description.kubernetes.is_some() && !is_internal {
            values = values.with("gateway_service", "service: { type: LoadBalancer }");
        }
        let section = values.fill(SITE_GATEWAYS);
        values = values.with("gateway", section);
    }
    let Some(kubernetes) = &description.kubernetes else {
        return values.fill(SITE);
    };
    values = values.with("dns_annotation", dns_annotation(&site.address));
    if let Some(section) = &description.backups {
        // The chart generates `archival` from this.
        values = values
            .with("archival", "")
            .with("backups", backups(section));
    }
    of_release(kubernetes, values, SITE)
}

/// Fills a release's template, with the lines that all releases have.
fn of_release(kubernetes: &Kubernetes, mut values: Values, template: &str) -> String {
    values = values.with("image", image(kubernetes));
    if let Some(id) = &kubernetes.id {
        let line = format!("pairId: \"{id}\"    # the chart refuses the secrets of another pair");
        values = values.with("pair_id", line);
    }
    let digest = certs::digest(values.fill(template).as_bytes());
    let line = format!(
        "{DIGEST_KEY}: \"{}\"    # `meridian pair apply` checks that the pods report it",
        &digest[..DIGEST_LENGTH]
    );
    values.with("digest", line).fill(template)
}

/// Returns the digest in a release's values, unless the operator has deleted it.
pub(super) fn digest_in(values: &str) -> Option<&str> {
    let line = values
        .lines()
        .find_map(|line| line.strip_prefix(DIGEST_KEY)?.strip_prefix(':'))?;
    Some(line.split_whitespace().next()?.trim_matches(['"', '\'']))
}

pub(super) fn of_witness(description: &Description, kubernetes: &Kubernetes, host: &str) -> String {
    let mut sites = Vec::from_iter(description.sites.iter().map(|site| &site.name));
    sites.sort_unstable();
    let values = Values::default()
        .with("sites", json!(sites))
        .with("host", host)
        .with("port", description.port_of_witness())
        .with("dns_annotation", dns_annotation(host));
    of_release(kubernetes, values, WITNESS)
}

pub(super) fn of_gateways(frontends: &[String], kubernetes: &Kubernetes) -> String {
    let values = Values::default().with("frontends", json!(frontends));
    of_release(kubernetes, values, GATEWAYS)
}

/// Helm silently uses the last of two equal keys, which drops generated values or the operator's.
pub(super) fn check_unique_keys(values: &str) -> anyhow::Result<()> {
    let parsed = serde_saphyr::from_str::<serde_json::Value>(values);
    match parsed.as_ref().map_err(|error| error.without_snippet()) {
        Err(serde_saphyr::Error::DuplicateMappingKey { location, .. }) => anyhow::bail!(
            "line {} repeats a key, and Helm would ignore the earlier one; merge the two",
            location.line()
        ),
        // Helm reports other errors itself, and accepts some YAML that is not JSON.
        _ => Ok(()),
    }
}

/// The comment separates the image from the lines that operators edit, such as `replicaCount`, because
/// changes of adjacent lines conflict.
fn image(kubernetes: &Kubernetes) -> String {
    let (repository, tag) = kubernetes.repository_and_tag();
    format!(
        "image: {{ repository: \"{repository}\", tag: \"{tag}\" }}\n\
         # Add your own values below, without repeating a key. `meridian pair` keeps them."
    )
}

/// With this annotation, ExternalDNS points the name at the service's load balancer.
///
/// The gateways get none: both sites have the same name, and it would lead to only one of them.
fn dns_annotation(host: &str) -> String {
    if host.parse::<Ipv4Addr>().is_ok() {
        return String::new();
    }
    format!(", annotations: {{ external-dns.alpha.kubernetes.io/hostname: \"{host}\" }}")
}

fn backups(section: &Backups) -> String {
    let mut lines = vec![format!("backups:\n  storage: \"{}\"", section.storage)];
    for (key, value) in [
        ("region", &section.region),
        ("endpoint", &section.endpoint),
        ("credentialsSecretName", &section.credentials_secret),
        ("keySecretName", &section.key_secret),
    ] {
        lines.extend(value.iter().map(|value| format!("  {key}: \"{value}\"")));
    }
    lines.extend(section.claim.iter().map(|claim| {
        format!("  volume: {{ persistentVolumeClaim: {{ claimName: \"{claim}\" }} }}")
    }));
    lines.join("\n")
}

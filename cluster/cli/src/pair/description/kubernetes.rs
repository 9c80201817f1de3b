//! The section `[kubernetes]`: the image, and where each Helm release of the pair runs.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use serde::Deserialize;

use super::Description;

pub(in crate::pair) const DEFAULT_CHART: &str = "deploy/helm/meridian";
/// The limit of the chart's helper `meridian.name`.
const OBJECT_PREFIX_MAX: usize = 45;
const LABEL_MAX: usize = 63;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Kubernetes {
    /// Marks the secrets as this pair's, so that the commands of another pair cannot replace them.
    pub id: Option<String>,
    /// REPOSITORY, REPOSITORY:TAG or REPOSITORY@DIGEST.
    pub image: String,
    /// The chart's path or URL, for the printed commands.
    pub chart: String,
    /// By the name of the release: each site, and optionally `witness` and `gateway`.
    pub releases: BTreeMap<String, Release>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Release {
    /// A context of the operator's kubeconfig.
    pub context: String,
    /// The Kubernetes namespace.
    pub namespace: String,
}

impl Kubernetes {
    /// Returns the chart's `repository` and `tag`, which it joins with a colon. An empty tag selects
    /// the chart's own version.
    pub(in crate::pair) fn repository_and_tag(&self) -> (&str, &str) {
        match self.image.rsplit_once(':') {
            // Otherwise the colon precedes the port of a registry.
            Some((repository, tag)) if !tag.contains('/') => (repository, tag),
            _ => (&self.image, ""),
        }
    }
}

impl Description {
    pub(in crate::pair) fn release(&self, name: &str) -> Option<&Release> {
        self.kubernetes.as_ref()?.releases.get(name)
    }

    /// Returns the name of each release's gateway service within its Kubernetes cluster.
    pub(in crate::pair) fn gateway_services(&self) -> Vec<String> {
        let releases = self.kubernetes.iter().flat_map(|it| &it.releases);
        let with_gateways = releases.filter(|(name, _)| *name != "witness");
        let services = with_gateways.map(|(name, release)| {
            format!("{}-gateway.{}.svc", object_prefix(name), release.namespace)
        });
        services.collect()
    }

    pub(super) fn check_kubernetes(&self) -> anyhow::Result<()> {
        let Some(kubernetes) = &self.kubernetes else {
            return Ok(());
        };
        ensure!(self.helm, "[kubernetes] needs helm = true");
        ensure!(
            kubernetes.id.as_deref().is_none_or(is_object_name),
            "the id in [kubernetes] must have only lower-case letters, digits and inner dashes"
        );
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
        let image = &kubernetes.image;
        ensure!(
            image.chars().all(is_plain)
                && image.starts_with(|c: char| c.is_ascii_alphanumeric())
                && !image.ends_with([':', '/', '@'])
                && !image.contains("//"),
            "the image must be REPOSITORY[:TAG], such as registry.example.com/meridian:1"
        );
        ensure!(
            is_argument(&kubernetes.chart),
            "the chart must be a path or a URL"
        );
        for site in &self.sites {
            ensure!(
                kubernetes.releases.contains_key(&site.name),
                "site {0} has no context; pass --context {0}=CONTEXT to `pair init`, or add {0} to \
                 [kubernetes.releases]",
                site.name
            );
        }
        let mut places = BTreeMap::new();
        for (name, release) in &kubernetes.releases {
            self.check_release(name, release)
                .with_context(|| format!("release {name}"))?;
            // Two sites would overwrite each other's secret meridian-database.
            if let Some(other) = places.insert((&release.context, &release.namespace), name) {
                bail!(
                    "{other} and {name} have the same context and Kubernetes namespace; each \
                     release needs its own"
                );
            }
        }
        Ok(())
    }

    fn check_release(&self, name: &str, release: &Release) -> anyhow::Result<()> {
        let is_described = self.site(name).is_some()
            || (name == "witness" && self.witness.is_some())
            || (name == "gateway" && self.gateway.is_some());
        ensure!(
            is_described,
            "the pair has no site of that name; only the sites, and a described witness or \
             gateway, have a context"
        );
        ensure!(
            is_argument(&release.context),
            "{:?} is not the name of a context",
            release.context
        );
        let namespace = &release.namespace;
        ensure!(
            is_object_name(namespace) && !namespace.contains('.') && namespace.len() <= LABEL_MAX,
            "the Kubernetes namespace {namespace:?} must have up to {LABEL_MAX} lower-case letters, \
             digits and inner dashes"
        );
        Ok(())
    }
}

/// Whether Kubernetes accepts these characters in the name of a secret or a claim.
pub(super) fn is_object_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.split('.').all(|label| {
        !label.is_empty() && label.chars().all(is_plain) && label.trim_matches('-') == label
    })
}

/// Whether a command would read it as a value, and not as an option.
fn is_argument(text: &str) -> bool {
    !text.is_empty() && !text.starts_with('-') && !text.contains(char::is_control)
}

/// Returns the prefix that the chart gives to the names of a release's objects.
fn object_prefix(release: &str) -> String {
    let mut prefix = release.to_owned();
    if !release.contains("meridian") {
        prefix += "-meridian";
    }
    prefix.truncate(OBJECT_PREFIX_MAX);
    prefix.strip_suffix('-').unwrap_or(&prefix).to_owned()
}

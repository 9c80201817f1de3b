//! The options of `meridian pair init` that describe where the Helm releases run.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use clap::Args;

use super::description::{DEFAULT_CHART, Kubernetes, Release};

/// The options for the section `[kubernetes]`, and for the pods' access to backups.
#[derive(Clone, Debug, Args)]
pub struct KubernetesArgs {
    /// With --helm: the kubeconfig context in which a site runs. Give it for both sites, and the
    /// command prints the kubectl and helm commands that install the pair.
    ///
    /// The NAME witness installs the witness with the chart too. The NAME gateway adds gateways for
    /// workers in another Kubernetes cluster.
    #[arg(long, value_name = "NAME=CONTEXT", requires_all = ["helm", "image"])]
    pub context: Vec<String>,
    /// The Kubernetes namespace for a NAME of --context. Defaults to meridian-NAME.
    #[arg(long, value_name = "NAME=NAMESPACE", requires = "context")]
    pub kube_namespace: Vec<String>,
    /// Meridian's image in your registry, as REPOSITORY:TAG. Without a tag, the chart uses its own
    /// version.
    #[arg(long, requires = "context")]
    pub image: Option<String>,
    /// Path or URL of the chart in the printed commands. Defaults to deploy/helm/meridian.
    #[arg(long, requires = "context")]
    pub chart: Option<String>,
    /// With --context: the persistent volume claim for a file:// backup storage. In both sites, it
    /// must lead to the same volume.
    #[arg(long, value_name = "CLAIM", requires_all = ["context", "backup_storage"])]
    pub backup_claim: Option<String>,
    /// With --context: the URL of another S3 service than AWS's.
    #[arg(long, value_name = "URL", requires_all = ["context", "backup_storage"])]
    pub backup_endpoint: Option<String>,
    /// With --context: the secret with the bucket's credentials. Without it, the pods use their
    /// cloud identity.
    #[arg(long, value_name = "NAME", requires_all = ["context", "backup_storage"])]
    pub backup_credentials_secret: Option<String>,
    /// With --context: the secret with the keys that encrypt backups.
    #[arg(long, value_name = "NAME", requires_all = ["context", "backup_storage"])]
    pub backup_key_secret: Option<String>,
}

impl KubernetesArgs {
    /// Returns `None` without `--context`. The description's check validates the names.
    pub(super) fn section(&self) -> anyhow::Result<Option<Kubernetes>> {
        let Some(image) = &self.image else {
            return Ok(None);
        };
        let mut releases = BTreeMap::new();
        for (name, context) in by_name("--context", &self.context)? {
            let release = Release {
                context: context.to_owned(),
                namespace: format!("meridian-{name}"),
            };
            releases.insert(name.to_owned(), release);
        }
        for (name, namespace) in by_name("--kube-namespace", &self.kube_namespace)? {
            let release = releases.get_mut(name).with_context(|| {
                format!("--kube-namespace names {name}, which has no --context")
            })?;
            namespace.clone_into(&mut release.namespace);
        }
        Ok(Some(Kubernetes {
            id: Some(format!("{:08x}", uuid::Uuid::new_v4().as_fields().0)),
            image: image.clone(),
            chart: self.chart.as_deref().unwrap_or(DEFAULT_CHART).to_owned(),
            releases,
        }))
    }
}

fn by_name<'a>(option: &str, values: &'a [String]) -> anyhow::Result<BTreeMap<&'a str, &'a str>> {
    let mut named = BTreeMap::new();
    for text in values {
        let (name, value) = text.split_once('=').with_context(|| {
            format!("{option} must begin with NAME=, as in {option} west={text}")
        })?;
        ensure!(
            named.insert(name, value).is_none(),
            "{name} has two {option} options"
        );
    }
    Ok(named)
}

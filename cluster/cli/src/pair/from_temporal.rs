//! `meridian pair init --from-temporal`: fits a new pair to the Temporal cluster that it replaces.

use std::path::{PathBuf, absolute};

use anyhow::{Context, ensure};
use clap::Args;
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, DescribeClusterResponse,
};

use super::description::{Description, Temporal};
use crate::{ConnectArgs, clusters, namespaces};

/// The Temporal cluster from which a new pair migrates.
#[derive(Clone, Debug, Args)]
pub struct TemporalArgs {
    /// Frontend of a Temporal cluster, as HOST:PORT. Chooses failover versions and a shard count that
    /// `meridian migrate` accepts, and writes the certificate and configuration that Temporal needs.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "helm")]
    pub from_temporal: Option<String>,
    /// PEM file with the CAs that verify Temporal's certificate. Without it, Temporal is called in
    /// plaintext.
    #[arg(long, value_name = "FILE", requires = "from_temporal")]
    pub temporal_ca: Option<PathBuf>,
    /// PEM file with a client certificate that Temporal accepts as an administrator's.
    #[arg(long, value_name = "FILE", requires_all = ["temporal_ca", "temporal_key"])]
    pub temporal_cert: Option<PathBuf>,
    /// PEM file with the private key of that certificate.
    #[arg(long, value_name = "FILE", requires = "temporal_cert")]
    pub temporal_key: Option<PathBuf>,
    /// Name expected in Temporal's certificate.
    #[arg(long, value_name = "NAME", requires = "temporal_ca")]
    pub temporal_server_name: Option<String>,
}

/// Reads the Temporal cluster, if there is one, and changes nothing in it.
pub(super) async fn add(args: &TemporalArgs, description: &mut Description) -> anyhow::Result<()> {
    let Some(address) = &args.from_temporal else {
        return Ok(());
    };
    let mut temporal = Temporal {
        name: String::new(),
        address: address.to_ascii_lowercase(),
        keep_replica: true,
        ca_file: args.temporal_ca.as_ref().map(absolute).transpose()?,
        cert_file: args.temporal_cert.as_ref().map(absolute).transpose()?,
        key_file: args.temporal_key.as_ref().map(absolute).transpose()?,
        server_name: args.temporal_server_name.clone(),
    };
    let connect =
        ConnectArgs::direct(address, &temporal.tls()).with_address_flag("--from-temporal");
    let server = connect
        .connect()
        .await
        .context("cannot read the Temporal cluster, whose TLS options begin with --temporal-")?;
    let info = server
        .admin()
        .describe_cluster(DescribeClusterRequest::default())
        .await;
    let info = info
        .with_context(|| server.cannot("describe the cluster"))?
        .into_inner();
    ensure!(
        info.meridian_version.is_empty(),
        "{address} is a Meridian cluster; see docs/guides/add-replica.md"
    );
    namespaces::described(&server, description.first_namespace())
        .await
        .context("--namespace must name a namespace to migrate")?;
    let mut taken = vec![info.initial_failover_version];
    for known in clusters::all(&server).await? {
        ensure!(
            description.site(&known.cluster_name).is_none(),
            "Temporal already knows a cluster named {}; choose another name",
            known.cluster_name
        );
        taken.push(known.initial_failover_version);
    }
    fit(description, &info, &taken)?;
    temporal.name = info.cluster_name;
    description.temporal = Some(temporal);
    description.check()
}

pub(super) fn fit(
    description: &mut Description,
    temporal: &DescribeClusterResponse,
    taken: &[i64],
) -> anyhow::Result<()> {
    // A cluster that has never replicated may have none, and then gets the pair's.
    if temporal.failover_version_increment != 0 {
        description.failover_version_increment = temporal.failover_version_increment;
    }
    let increment = description.failover_version_increment;
    let mut free = (1..increment).filter(|version| !taken.contains(version));
    let theirs =
        u16::try_from(temporal.history_shard_count).context("Temporal has too many shards")?;
    let asked = description.master().shards;
    let shards = (asked..=u16::MAX)
        .find(|count| count.is_multiple_of(theirs) || theirs.is_multiple_of(*count));
    let shards = shards.unwrap_or(theirs);
    if shards != asked {
        tell!(
            "using {shards} shards, because Temporal needs a multiple or a divisor of its {theirs}"
        );
    } else if shards < theirs {
        tell!("using {shards} shards, where Temporal has {theirs}; see docs/guides/sizing.md");
    }
    for site in &mut description.sites {
        site.shards = shards;
        site.initial_failover_version = free.next().with_context(|| {
            format!("Temporal's failoverVersionIncrement, {increment}, leaves no failover version for {}", site.name)
        })?;
    }
    Ok(())
}

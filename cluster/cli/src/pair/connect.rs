//! `meridian pair connect`. Each step reads the clusters to find what is left to do, so the command
//! can be interrupted and repeated.

use std::{net::SocketAddr, process::ExitCode, time::Duration};

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use proto_messages::temporal::server::api::persistence::v1::ClusterMetadata;
use tonic::Code;

use super::{
    action::{Change, RETENTION_DAYS, is_current},
    waiting::{Waiting, retry, status},
};
use crate::{
    ConnectArgs, GlobalArgs, clusters,
    connect::Server,
    namespaces,
    readiness::{self, Readiness},
};

/// The options of `meridian pair connect`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("second").args(["also", "also_profile"]).required(true).multiple(true)))]
pub struct PairConnectArgs {
    /// Frontend of the second cluster, as HOST:PORT. It gets the same connection options, except
    /// for the server name.
    #[arg(long, value_name = "ADDRESS")]
    pub also: Option<String>,
    /// Profile with the address, credentials and TLS options of the second cluster.
    #[arg(long, value_name = "PROFILE")]
    pub also_profile: Option<String>,
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Number of days that a new namespace retains closed workflows.
    #[arg(long, default_value_t = RETENTION_DAYS)]
    pub retention_days: u16,
    /// How long to wait for any one condition.
    #[arg(long, default_value = "2m", value_parser = proto_ids::duration_argument)]
    pub timeout: Duration,
    /// The first cluster, and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

struct Member {
    server: Server,
    name: String,
    /// The address for the other cluster to call.
    peer_address: String,
    /// What the cluster reports about itself.
    record: ClusterMetadata,
}

pub(super) async fn run(mut args: PairConnectArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let (connect, limit) = (&args.global.connect, args.timeout);
    let also = match &args.also_profile {
        Some(profile) => connect.with_profile(profile, args.also.as_deref()),
        None => connect.at(args.also.as_deref().unwrap_or_default()),
    };
    let also = also.with_address_flag("--also");
    let first = retry(limit, async || Member::open(connect).await).await?;
    let second = retry(limit, async || Member::open(&also).await).await?;
    ensure!(
        first.name != second.name,
        "{} and {} are both frontends of cluster {}; point --also at the other cluster",
        first.server.address(),
        second.server.address(),
        first.name
    );
    let pair = [&first, &second];
    let has_namespace = retry(limit, async || is_registered(pair, &args.namespace).await).await?;
    retry(limit, async || first.add_peer(&second).await).await?;
    retry(limit, async || second.add_peer(&first).await).await?;
    if !has_namespace {
        retry(limit, async || register(pair, &args).await).await?;
    }
    let verdicts = wait_until_ready(pair, &args).await?;
    readiness::conclude(&verdicts, verdicts.iter(), args.global.output)
}

impl Member {
    async fn open(connect: &ConnectArgs) -> anyhow::Result<Self> {
        let server = connect.connect().await?;
        let name = clusters::current_name(&server).await?;
        let known = clusters::all(&server).await?;
        let own = known.into_iter().find(|c| c.cluster_name == name);
        let record = own.unwrap_or_default();
        // Without `rpcAddress`, a cluster reports its listen address, which may be 0.0.0.0.
        let is_usable = |address: &String| match address.parse::<SocketAddr>() {
            Ok(address) => !address.ip().is_unspecified(),
            Err(_) => !address.is_empty(),
        };
        let reported = Some(record.cluster_address.clone()).filter(is_usable);
        Ok(Self {
            peer_address: reported.unwrap_or_else(|| server.address().to_owned()),
            server,
            name,
            record,
        })
    }

    /// Registers `peer`, or updates its record if it has been rebuilt.
    async fn add_peer(&self, peer: &Self) -> anyhow::Result<()> {
        let known = clusters::all(&self.server).await?;
        let stored = known.iter().find(|c| c.cluster_name == peer.name);
        // The addresses may differ, because an operator may have registered that of a proxy.
        if stored.is_some_and(|stored| is_current(stored, &peer.record)) {
            tell!("{} is already registered in {}", peer.name, self.name);
            return Ok(());
        }
        let change = Change::connect(&peer.name, peer.peer_address.clone(), stored);
        change.at(&self.name).run(&self.server).await?;
        tell!(
            "connected {} to {} at {}",
            self.name,
            peer.name,
            peer.peer_address
        );
        Ok(())
    }
}

/// Returns whether either cluster has the namespace. Fails if it is not replicated to both.
async fn is_registered(pair: [&Member; 2], namespace: &str) -> anyhow::Result<bool> {
    let mut is_found = false;
    for member in pair {
        let described = match namespaces::described(&member.server, namespace).await {
            Err(error) if status(&error).is_some_and(|s| s.code() == Code::NotFound) => continue,
            described => described?,
        };
        let replicas = described.replication_config.unwrap_or_default().clusters;
        ensure!(
            (pair.iter()).all(|member| replicas.iter().any(|c| c.cluster_name == member.name)),
            "namespace {namespace} exists in {}, but is not replicated to both clusters. Name a \
             new one with --namespace, then see docs/guides/add-replica.md",
            member.name
        );
        is_found = true;
    }
    Ok(is_found)
}

async fn register(pair: [&Member; 2], args: &PairConnectArgs) -> anyhow::Result<()> {
    let [first, _] = pair;
    let change = Change::Register {
        namespace: args.namespace.to_string(),
        clusters: pair.map(|member| member.name.clone()).into(),
        retention_days: args.retention_days,
    };
    change.at(&first.name).run(&first.server).await?;
    tell!("registered {}, active in {}", args.namespace, first.name);
    Ok(())
}

/// Returns the first verdicts that are not GO at the deadline, or GO once both clusters report it.
async fn wait_until_ready(
    pair: [&Member; 2],
    args: &PairConnectArgs,
) -> anyhow::Result<Vec<Readiness>> {
    let mut waiting = Waiting::start();
    let read = async |member: &Member| {
        let read = readiness::read(&member.server, args.namespace.to_string()).await;
        read.with_context(|| member.server.cannot("read the readiness"))
    };
    loop {
        let mut verdicts = retry(args.timeout, async || read(pair[0]).await).await?;
        if verdicts.iter().all(|one| one.is_ready) {
            verdicts = retry(args.timeout, async || read(pair[1]).await).await?;
        }
        let Some(unready) = verdicts.iter().find(|one| !one.is_ready) else {
            return Ok(verdicts);
        };
        if waiting.has_lasted(args.timeout) {
            return Ok(verdicts);
        }
        waiting.pause(unready.reason()).await;
    }
}

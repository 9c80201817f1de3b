//! `meridian cluster ...`

use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand};
use proto_messages::temporal::{
    api::operatorservice::v1::{AddOrUpdateRemoteClusterRequest, RemoveRemoteClusterRequest},
    server::api::persistence::v1::ClusterMetadata,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, ListClustersRequest,
};
use serde::Serialize;

use crate::{GlobalArgs, connect::Server, output};

mod evacuate;

/// Commands on the cluster directory.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// List this cluster and its remote clusters.
    List {
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
    /// Show the cluster at --address.
    Describe {
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
    /// Add a remote cluster, or change its connection settings.
    ///
    /// Run this on both clusters, because each cluster pulls changes from the other.
    Upsert(UpsertArgs),
    /// Switch over every namespace that is active in one cluster, without data loss.
    ///
    /// The server runs the switchovers as a plan, which continues if this command is interrupted.
    /// One that fails does not stop the others. Repeat the command to move the rest.
    #[command(after_help = crate::help::EVACUATE)]
    Evacuate(evacuate::EvacuateArgs),
    /// Remove a remote cluster.
    Remove {
        /// Name of the cluster to remove.
        #[arg(long)]
        name: String,
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
}

/// A remote cluster.
#[derive(Clone, Debug, Args)]
pub struct UpsertArgs {
    /// Address at which this cluster reaches the remote cluster's frontend, as HOST:PORT.
    #[arg(long)]
    pub frontend_address: String,
    /// Keep the remote cluster registered, but do not connect to it.
    #[arg(long)]
    pub disable_connection: bool,
    /// Connect to the remote cluster, but do not replicate workflow histories from it.
    #[arg(long)]
    pub disable_replication: bool,
    /// Change nothing if a cluster with this name is already registered. Use it in automation, which
    /// must not reconnect a cluster that an operator has paused.
    #[arg(long, value_name = "NAME")]
    pub unless_registered: Option<String>,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Shown {
    name: String,
    id: String,
    address: String,
    initial_failover_version: i64,
    failover_version_increment: i64,
    shards: i32,
    connection_enabled: bool,
    replication_enabled: bool,
    current: bool,
}

pub(crate) async fn run(command: ClusterCommand) -> anyhow::Result<ExitCode> {
    match command {
        ClusterCommand::List { global } => {
            let server = global.connect.connect().await?;
            let here = current_name(&server).await?;
            let all: Vec<Shown> = all(&server)
                .await?
                .into_iter()
                .map(|c| Shown::of(c, &here))
                .collect();
            global.output.print(&all, |all| rows(all))?;
        }
        ClusterCommand::Describe { global } => {
            let server = global.connect.connect().await?;
            let here = current_name(&server).await?;
            let mut known = all(&server).await?;
            known.retain(|c| c.cluster_name == here);
            let shown: Vec<Shown> = known.into_iter().map(|c| Shown::of(c, &here)).collect();
            global.output.print(&shown, |all| rows(all))?;
        }
        ClusterCommand::Upsert(args) => {
            let server = args.global.connect.connect().await?;
            if let Some(name) = &args.unless_registered
                && all(&server).await?.iter().any(|c| c.cluster_name == *name)
            {
                tell!("cluster {name} is already registered; nothing was changed");
                return Ok(ExitCode::SUCCESS);
            }
            let request = AddOrUpdateRemoteClusterRequest {
                frontend_address: args.frontend_address.clone(),
                enable_remote_cluster_connection: !args.disable_connection,
                enable_replication: !args.disable_replication,
                ..Default::default()
            };
            let upserted = server
                .operator()
                .add_or_update_remote_cluster(request)
                .await;
            let action = format!(
                "add or update the remote cluster at {}",
                args.frontend_address
            );
            upserted.context(server.cannot(&action))?;
            tell!("{}", upserted_text(&args));
        }
        ClusterCommand::Evacuate(args) => return evacuate::run(args).await,
        ClusterCommand::Remove { name, global } => {
            let server = global.connect.connect().await?;
            let request = RemoveRemoteClusterRequest {
                cluster_name: name.clone(),
            };
            let removed = server.operator().remove_remote_cluster(request).await;
            removed.with_context(|| server.cannot(&format!("remove cluster {name}")))?;
            tell!(
                "removed {name}; its certificate is now accepted as a client certificate unless you revoke it"
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The name of the cluster that answers.
pub(crate) async fn current_name(server: &Server) -> anyhow::Result<String> {
    let described = server
        .admin()
        .describe_cluster(DescribeClusterRequest::default())
        .await;
    Ok(described
        .context(server.cannot("describe the cluster"))?
        .into_inner()
        .cluster_name)
}

/// All clusters that it knows, itself included.
pub(crate) async fn all(server: &Server) -> anyhow::Result<Vec<ClusterMetadata>> {
    let mut clusters = Vec::new();
    let mut request = ListClustersRequest::default();
    loop {
        let page = server
            .admin()
            .list_clusters(request.clone())
            .await
            .context(server.cannot("list clusters"))?
            .into_inner();
        clusters.extend(page.clusters);
        if page.next_page_token.is_empty() {
            return Ok(clusters);
        }
        request.next_page_token = page.next_page_token;
    }
}

/// The settings from now on; a pause is not an addition.
fn upserted_text(args: &UpsertArgs) -> String {
    let at = &args.frontend_address;
    match (args.disable_connection, args.disable_replication) {
        (true, _) => format!(
            "{at} is registered with its connection disabled: nothing is replicated until you enable it"
        ),
        (false, true) => format!(
            "{at} is registered with replication disabled: no workflow histories are replicated \
             until you enable it"
        ),
        (false, false) => {
            format!(
                "added {at}; run `meridian cluster upsert` on that cluster too, so that it \
                 replicates from this one"
            )
        }
    }
}

fn rows(all: &[Shown]) -> Vec<String> {
    let header = [
        "cluster",
        "address",
        "failover versions",
        "shards",
        "connection",
        "replication",
    ];
    let on = |enabled: bool| if enabled { "on" } else { "off" }.to_owned();
    output::table(
        &header,
        all.iter().map(|c| {
            vec![
                if c.current {
                    format!("{} (here)", c.name)
                } else {
                    c.name.clone()
                },
                c.address.clone(),
                format!(
                    "{}, {}, ...",
                    c.initial_failover_version,
                    c.initial_failover_version
                        .saturating_add(c.failover_version_increment)
                ),
                c.shards.to_string(),
                if c.current {
                    "-".into()
                } else {
                    on(c.connection_enabled)
                },
                if c.current {
                    "-".into()
                } else {
                    on(c.replication_enabled)
                },
            ]
        }),
    )
}

impl Shown {
    fn of(c: ClusterMetadata, here: &str) -> Self {
        Self {
            current: c.cluster_name == here,
            name: c.cluster_name,
            id: c.cluster_id,
            address: c.cluster_address,
            initial_failover_version: c.initial_failover_version,
            failover_version_increment: c.failover_version_increment,
            shards: c.history_shard_count,
            connection_enabled: c.is_connection_enabled,
            replication_enabled: c.is_replication_enabled,
        }
    }
}

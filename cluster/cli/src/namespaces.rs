//! `meridian namespace ...`

mod backup;
mod durability;
mod failover;
mod mark_complete;
mod reconnect_timeout;
pub(crate) mod rejoin;
mod switchover;
mod update;
pub(crate) mod view;

use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use namespaces_keys::KeyRoles;
use proto_ids::FormatLevel;
use proto_messages::temporal::api::{
    enums::v1::{NamespaceState, ReplicationState},
    replication::v1::ClusterReplicationConfig,
    workflowservice::v1::{
        DescribeNamespaceRequest, DescribeNamespaceResponse, ListNamespacesRequest,
        RegisterNamespaceRequest,
    },
};
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterRequest;
use serde::Serialize;

use crate::{Format, GlobalArgs, connect::Server, copies::restore, output};

/// Commands on namespaces.
#[derive(Clone, Debug, Subcommand)]
pub enum NamespaceCommand {
    /// List all namespaces.
    List {
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
    /// Show a namespace's active cluster, clusters, failover version and state.
    Describe(OneArgs),
    /// Register a namespace. A namespace with several clusters is global (replicated).
    Register(RegisterArgs),
    /// Set the clusters that a namespace is replicated to, or its failover settings; or rotate its callback key.
    ///
    /// A cluster that is added also receives the existing workflows (backfill). Point --address at
    /// the namespace's active cluster.
    Update(update::UpdateArgs),
    /// Declare that a partial replica has received every workflow from a Temporal cluster.
    ///
    /// Temporal does not report when it has sent everything, so run this after its
    /// force-replication workflow has completed. Point --address at the partial replica. The command
    /// compares nothing, and is refused if a Meridian cluster fills the replica.
    MarkComplete(OneArgs),
    /// Move a namespace to another cluster without data loss (planned failover).
    ///
    /// Both clusters must be running. The active cluster verifies that the target has every run,
    /// pauses writes, waits for replication to drain, and makes the target active. If the target
    /// does not catch up within --max-pause, writes resume on the original cluster.
    ///
    /// --address can be any cluster of the namespace; the request is forwarded to the active
    /// cluster. If the active cluster is down, use `meridian namespace failover`.
    #[command(after_help = crate::help::SWITCHOVER)]
    Switchover(switchover::SwitchoverArgs),
    /// Force another cluster to become active (forced failover). Can lose recent writes.
    ///
    /// Use this when the active cluster is down or unreachable. The command prints the expected
    /// loss and then makes the target active, without waiting for replication. Use --dry-run to see
    /// the expected loss first, or --accept-loss to limit it. It asks for confirmation only if you
    /// type it at a Linux terminal while a switchover would work, and never in a script.
    ///
    /// Point --address at the target cluster, or at any other cluster of the namespace that is
    /// still running. Do not point it at the failed cluster.
    #[command(after_help = crate::help::FAILOVER)]
    Failover(failover::FailoverArgs),
    /// Move a namespace to another pair, or to other clusters, while its workflows run.
    ///
    /// The command copies the namespace, verifies both new copies, and switches over to them in one
    /// write pause. A synchronous namespace has a confirmed second copy throughout. The former
    /// clusters stay replicas for --keep-for, so that --back can undo the move. Repeat the command
    /// to continue after any interruption, and after that time to free their space.
    #[command(after_help = crate::help::MOVE)]
    Move(Box<crate::pair::MoveArgs>),
    /// Preview conflict resolution after a forced failover, before the clusters reconnect.
    ///
    /// Shows which events of the losing cluster will be kept, which will be reapplied to the
    /// winning history, and which will remain only on the losing branch. Changes nothing.
    ///
    /// The command reads both clusters directly: point --address at one and --also at the other.
    #[command(after_help = crate::help::REJOIN)]
    Rejoin(rejoin::RejoinArgs),
    /// Back a namespace up continuously, check its backup, or erase a workflow from it.
    #[command(subcommand, after_help = crate::help::BACKUP)]
    Backup(backup::BackupCommand),
    /// Undo a wrong termination or deletion, in the namespace itself or in a copy of it.
    ///
    /// With --into, the chosen workflows continue in their own namespace from their last event
    /// before the mistake. No open run is ever replaced, and the command can be repeated.
    ///
    /// With --as, all runs are copied as of a time into a new namespace. It is local and paused: it
    /// fires no timer and dispatches no task until `meridian namespace resume`. The server does the
    /// work. To follow or retry a restore, repeat the command with the same absolute time, or without
    /// --at. No namespace is ever overwritten.
    #[command(after_help = crate::help::RESTORE)]
    Restore(restore::RestoreArgs),
    /// Let a restored namespace fire its timers and dispatch its tasks.
    ///
    /// Its workflows repeat whatever they did after the restored time, including activities.
    Resume(restore::ResumeArgs),
}

/// Names one namespace.
#[derive(Clone, Debug, Args)]
pub struct OneArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// A new namespace.
#[derive(Clone, Debug, Args)]
pub struct RegisterArgs {
    /// Namespace name.
    #[arg(long, short)]
    pub namespace: String,
    /// Comma-separated clusters to replicate the namespace to. With one cluster or none, the
    /// namespace is local.
    #[arg(long, value_delimiter = ',')]
    pub clusters: Vec<String>,
    /// Cluster that accepts writes. Defaults to the cluster at --address.
    #[arg(long, default_value = "")]
    pub active_cluster: String,
    /// Number of days to retain closed workflows.
    #[arg(long, default_value_t = 3)]
    pub retention_days: i64,
    /// Description of the namespace.
    #[arg(long, default_value = "")]
    pub description: String,
    /// When its writes are acknowledged.
    #[command(flatten)]
    pub durability: durability::DurabilityArgs,
    /// How long workers have to reconnect after a takeover.
    #[command(flatten)]
    pub reconnect_timeout: reconnect_timeout::ReconnectTimeoutArgs,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// A namespace as it is printed.
#[derive(Debug, Serialize)]
struct Shown {
    name: String,
    id: String,
    state: &'static str,
    active_cluster: String,
    clusters: Vec<String>,
    global: bool,
    failover_version: i64,
    replication_state: &'static str,
    durability: &'static str,
    /// For a synchronous namespace: `catching-up`, `enforced` or `guaranteed`.
    sync_phase: Option<String>,
    sync_standby: Option<String>,
    /// Such as `5s`; unset if it is off.
    worker_reconnect_timeout: Option<String>,
    /// The id of the key that signs Nexus callback tokens; unset if it has never been rotated.
    callback_key: Option<String>,
    retired_callback_keys: usize,
    retention_days: f64,
    description: String,
}

pub(crate) async fn run(command: NamespaceCommand) -> anyhow::Result<ExitCode> {
    match command {
        NamespaceCommand::List { global } => list(global).await,
        NamespaceCommand::Describe(mut args) => {
            args.global.connect.resolve_namespace(&mut args.namespace)?;
            let server = args.global.connect.connect().await?;
            show(&server, &args.namespace, args.global.output).await
        }
        NamespaceCommand::Register(args) => register(args).await,
        NamespaceCommand::Update(args) => update::run(args).await,
        NamespaceCommand::MarkComplete(args) => mark_complete::run(args).await,
        NamespaceCommand::Switchover(args) => switchover::run(args).await,
        NamespaceCommand::Failover(args) => failover::run(args).await,
        NamespaceCommand::Move(args) => crate::pair::move_namespace(*args).await,
        NamespaceCommand::Rejoin(args) => rejoin::run(args).await,
        NamespaceCommand::Backup(command) => backup::run(command).await,
        NamespaceCommand::Restore(args) => restore::run(args).await,
        NamespaceCommand::Resume(args) => restore::resume(args).await,
    }
}

async fn list(global: GlobalArgs) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    let all = Vec::from_iter(all(&server).await?.into_iter().map(Shown::from));
    global.output.print(&all, |all| rows(all))?;
    Ok(ExitCode::SUCCESS)
}

/// Lists the namespaces that the addressed cluster knows.
pub(crate) async fn all(server: &Server) -> anyhow::Result<Vec<DescribeNamespaceResponse>> {
    let mut api = server.workflow();
    let mut all = Vec::new();
    let mut request = ListNamespacesRequest {
        page_size: 100,
        ..Default::default()
    };
    loop {
        let page = api.list_namespaces(request.clone()).await;
        let page = page.context(server.cannot("list namespaces"))?.into_inner();
        all.extend(page.namespaces);
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.next_page_token = page.next_page_token;
    }
}

async fn register(args: RegisterArgs) -> anyhow::Result<ExitCode> {
    let seconds = args.retention_days.checked_mul(86_400);
    let seconds = seconds.context("--retention-days is out of range")?;
    let server = args.global.connect.connect().await?;
    let mut data = args.durability.data()?;
    data.extend(args.reconnect_timeout.data(&server).await?);
    let request = RegisterNamespaceRequest {
        namespace: args.namespace.clone(),
        description: args.description,
        data,
        workflow_execution_retention_period: Some(prost_types::Duration { seconds, nanos: 0 }),
        is_global_namespace: args.clusters.len() > 1,
        clusters: named(args.clusters),
        active_cluster_name: args.active_cluster,
        ..Default::default()
    };
    server
        .workflow()
        .register_namespace(request)
        .await
        .context(server.cannot(&format!("register namespace {}", args.namespace)))?;
    args.durability
        .wait_for_guarantee(&server, &args.namespace)
        .await?;
    show(&server, &args.namespace, args.global.output).await
}

/// Clusters as requests name them.
pub(crate) fn named(clusters: Vec<String>) -> Vec<ClusterReplicationConfig> {
    let named = clusters
        .into_iter()
        .map(|cluster_name| ClusterReplicationConfig {
            cluster_name,
            ..Default::default()
        });
    named.collect()
}

/// The namespace as the server describes it now.
pub(crate) async fn described(
    server: &Server,
    namespace: &str,
) -> anyhow::Result<DescribeNamespaceResponse> {
    let request = DescribeNamespaceRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    let described = server.workflow().describe_namespace(request).await;
    Ok(described
        .with_context(|| server.cannot(&format!("describe namespace {namespace}")))?
        .into_inner())
}

/// Fails unless the server knows the key that `flag` sets. An older one would store and ignore it.
async fn require_0_6(server: &Server, flag: &str) -> anyhow::Result<()> {
    let mut admin = server.admin();
    let described = admin.describe_cluster(DescribeClusterRequest::default());
    let described = described
        .await
        .context(server.cannot("describe the cluster"))?;
    anyhow::ensure!(
        Some(FormatLevel::V6) <= FormatLevel::new(described.get_ref().format_level),
        "{flag} needs Meridian 0.6.0 or later on every host of the cluster"
    );
    Ok(())
}

/// Prints the namespace as it is now.
async fn show(server: &Server, namespace: &str, output: Format) -> anyhow::Result<ExitCode> {
    let shown = Shown::from(described(server, namespace).await?);
    output.print(&shown, |shown| {
        let mut lines = rows(std::slice::from_ref(shown));
        if let Some(key) = &shown.callback_key {
            lines.push(format!(
                "callback key {key}, {} retired",
                shown.retired_callback_keys
            ));
        }
        lines
    })?;
    Ok(ExitCode::SUCCESS)
}

fn rows(all: &[Shown]) -> Vec<String> {
    let header = [
        "namespace",
        "active",
        "clusters",
        "failover version",
        "replication",
        "retention",
        "state",
    ];
    output::table(
        &header,
        all.iter().map(|s| {
            vec![
                s.name.clone(),
                s.active_cluster.clone(),
                s.clusters.join(","),
                s.failover_version.to_string(),
                s.replication(),
                format!("{} d", s.retention_days),
                s.state.into(),
            ]
        }),
    )
}

impl Shown {
    /// Returns the text of the column `replication`.
    fn replication(&self) -> String {
        if !self.global {
            return "local".to_owned();
        }
        let mut text = self.replication_state.to_owned();
        if let Some(phase) = &self.sync_phase {
            let standby = self.sync_standby.as_deref().unwrap_or("no standby");
            text += &format!(", sync to {standby} ({phase})");
        }
        if let Some(timeout) = &self.worker_reconnect_timeout {
            text += &format!(", worker reconnect timeout {timeout}");
        }
        text
    }
}

impl From<DescribeNamespaceResponse> for Shown {
    fn from(d: DescribeNamespaceResponse) -> Self {
        let info = d.namespace_info.unwrap_or_default();
        let replication = d.replication_config.unwrap_or_default();
        let retention = d.config.and_then(|c| c.workflow_execution_retention_ttl);
        let keys = KeyRoles::read(&info.data);
        let sync = durability::Described::of(&info.data, &replication);
        Self {
            durability: if sync.phase.is_some() {
                "sync"
            } else {
                "async"
            },
            sync_phase: sync.phase.map(|phase| phase.name().to_owned()),
            sync_standby: sync.standby,
            worker_reconnect_timeout: reconnect_timeout::described(&info.data),
            retired_callback_keys: keys.retired.len(),
            callback_key: keys.signing,
            name: info.name,
            id: info.id,
            state: match NamespaceState::try_from(info.state) {
                Ok(NamespaceState::Registered) => "registered",
                Ok(NamespaceState::Deprecated) => "deprecated",
                Ok(NamespaceState::Deleted) => "deleted",
                _ => "unspecified",
            },
            active_cluster: replication.active_cluster_name,
            clusters: replication
                .clusters
                .into_iter()
                .map(|c| c.cluster_name)
                .collect(),
            global: d.is_global_namespace,
            failover_version: d.failover_version,
            replication_state: match ReplicationState::try_from(replication.state) {
                Ok(ReplicationState::Handover) => "handover",
                _ => "normal",
            },
            retention_days: output::wire_span(retention.as_ref()).as_secs_f64() / 86_400.0,
            description: info.description,
        }
    }
}

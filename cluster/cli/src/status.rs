//! `meridian replication`: how far the other clusters are with what this one wrote, what they lack, and sending
//! it again. That streams are caught up says nothing about what was never sent, so the runs are compared.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
    time::Duration,
};

use anyhow::Context;
use clap::Subcommand;
use proto_messages::{
    meridian::replication::v1::{GetReplicationStatusRequest, GetReplicationStatusResponse},
    temporal::api::{
        replication::v1::NamespaceReplicationConfig, workflowservice::v1::ListNamespacesRequest,
    },
};
use proto_services::WARNING_HEADER;
use serde::Serialize;

use crate::{
    GlobalArgs,
    completeness::{self, Found},
    connect::Server,
    namespaces::view,
    output,
};

mod releases;
mod repair;

pub use repair::RepairArgs;

/// Commands on replication.
#[derive(Clone, Debug, Subcommand)]
pub enum ReplicationCommand {
    /// Show replication lag and missing runs for each remote cluster.
    ///
    /// The first table covers outgoing replication only, from the cluster at --address to each
    /// remote cluster. To see what a standby has received, point --address at the active cluster.
    ///
    /// The second table compares runs. It covers each namespace that is active in this cluster, and
    /// each namespace whose active cluster is a partial replica.
    #[command(after_help = crate::help::STATUS)]
    Status {
        /// Show only the replication streams. Skips the comparison of runs, which is slow with many
        /// runs.
        #[arg(long)]
        streams_only: bool,
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
    /// Resend runs that another cluster is missing.
    ///
    /// With --to, the clusters are compared and only missing runs are resent; --address can be any
    /// cluster of the namespace. With --workflow-id or --query, the cluster at --address resends
    /// the selected runs to all other clusters without comparing.
    #[command(after_help = crate::help::REPAIR)]
    Repair(RepairArgs),
}

/// All that is printed.
#[derive(Debug, Default, Serialize)]
struct Status {
    /// What the server has to tell beside.
    warnings: Vec<String>,
    /// Of each cluster that is refused as an old copy: what happened, and the remedy.
    old_copies: Vec<String>,
    remotes: Vec<Remote>,
    namespaces: Vec<Held>,
    releases: releases::Releases,
}

/// The state of a namespace in a cluster.
#[derive(Debug, Serialize)]
struct Held {
    namespace: String,
    cluster: String,
    completeness: Found,
}

#[derive(Debug, Default, Serialize)]
struct Remote {
    cluster: String,
    shards: usize,
    connected_shards: usize,
    /// Shards whose newest task is acknowledged.
    caught_up_shards: usize,
    /// None when a reader never connected or came back empty, or not all that waits was looked at.
    lag_ms_max: Option<u128>,
    pending_tasks: i64,
    /// Not all that is pending was counted.
    pending_at_least: bool,
    /// Shards whose reader came back with an empty store, after rows it needs were gone.
    needs_resync_shards: usize,
    /// Shards whose reader never connected.
    never_connected_shards: usize,
    /// Tasks that could not be sent and wait among the dead letters here; none when they cannot be counted.
    set_aside_tasks: Option<u64>,
}

pub(crate) async fn run(command: ReplicationCommand) -> anyhow::Result<ExitCode> {
    let (global, streams_only) = match command {
        ReplicationCommand::Status {
            global,
            streams_only,
        } => (global, streams_only),
        ReplicationCommand::Repair(args) => return repair::run(args).await,
    };
    let server = global.connect.connect().await?;
    let request = GetReplicationStatusRequest {
        by_namespace: true,
        ..Default::default()
    };
    let status = server.replication().get_replication_status(request).await;
    let status = status.context(server.cannot("read the replication status"))?;
    let warnings = status.metadata().get_all(WARNING_HEADER).iter();
    let warnings = warnings.filter_map(|line| Some(line.to_str().ok()?.to_owned()));
    let warnings = warnings.collect();
    let status = status.into_inner();
    let here = status.cluster.clone();
    let namespaces = match streams_only {
        true => Vec::new(),
        false => held(&server, &here).await?,
    };
    let shown = Status {
        releases: releases::Releases::of(&status),
        warnings,
        old_copies: status.old_copies.clone(),
        remotes: summary(status, &complete(&namespaces)),
        namespaces,
    };
    let with_releases = |status: &Status| [text(status), status.releases.text()].concat();
    global.output.print(&shown, with_releases)?;
    let complete = shown
        .namespaces
        .iter()
        .all(|h| h.completeness.is_complete());
    Ok(match complete && shown.old_copies.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(crate::REFUSED),
    })
}

/// The clusters that get what they lack of a namespace from this one: all where it is active here, else an active one that is partial.
/// A cluster that does not answer is noted as `silent`, and not waited for again.
async fn supplied(
    server: &Server,
    namespace: &str,
    replication: NamespaceReplicationConfig,
    here: &str,
    silent: &mut BTreeSet<String>,
) -> Vec<String> {
    let (active, clusters) = (replication.active_cluster_name, replication.clusters);
    if active == here {
        let all = clusters.into_iter().map(|c| c.cluster_name);
        return all.filter(|cluster| cluster != here).collect();
    }
    if silent.contains(&active) || clusters.iter().all(|c| c.cluster_name != here) {
        return Vec::new();
    }
    match view::soon(server, namespace, &active).await {
        Some(view) if view.is_partial => return vec![active],
        Some(_) => {}
        None => silent.extend([active]),
    }
    Vec::new()
}

/// The state of namespaces in the clusters that this one supplies.
async fn held(server: &Server, here: &str) -> anyhow::Result<Vec<Held>> {
    let mut request = ListNamespacesRequest {
        page_size: 100,
        ..Default::default()
    };
    let (mut found, mut silent) = (Vec::new(), BTreeSet::new());
    loop {
        let page = server.workflow().list_namespaces(request.clone()).await;
        let page = page.context(server.cannot("list namespaces"))?.into_inner();
        for namespace in page.namespaces {
            let replication = namespace.replication_config.unwrap_or_default();
            if !namespace.is_global_namespace {
                continue;
            }
            let name = namespace.namespace_info.unwrap_or_default().name;
            for cluster in supplied(server, &name, replication, here, &mut silent).await {
                let question = completeness::question(&name, Some(here), &cluster);
                let completeness = completeness::ask(server, question, None).await;
                found.push(Held {
                    namespace: name.clone(),
                    cluster,
                    completeness,
                });
            }
        }
        if page.next_page_token.is_empty() {
            return Ok(found);
        }
        request.next_page_token = page.next_page_token;
    }
}

impl Remote {
    /// Warnings that the numbers of streams do not show.
    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.needs_resync_shards > 0 {
            lines.push(format!(
                "needs a resync ({} of {} shards) because it lost its database or was \
                 disconnected for too long; the missing runs are resent automatically",
                self.needs_resync_shards, self.shards
            ));
        }
        if self.never_connected_shards > 0 {
            lines.push(format!(
                "{} of {} shards never connected; check that `meridian cluster upsert` was run \
                 on that cluster",
                self.never_connected_shards, self.shards
            ));
        }
        match self.set_aside_tasks {
            Some(0) => {}
            Some(tasks) => lines.push(format!(
                "{tasks} tasks could not be sent and are in the dead-letter queue; run `meridian dlq list`"
            )),
            None => lines.push("it is unknown how many tasks could not be sent; run `meridian dlq list`".to_owned()),
        }
        lines
    }
}

fn text(status: &Status) -> Vec<String> {
    let mut text = match status.remotes.is_empty() {
        true => vec!["no other cluster replicates from this one; run `meridian cluster list` to check for disabled connections".into()],
        false => {
            let header = ["replicating to", "streams", "caught up", "lag", "pending"];
            output::table(
                &header,
                status.remotes.iter().map(|r| {
                    vec![
                        r.cluster.clone(),
                        format!("{}/{}", r.connected_shards, r.shards),
                        format!("{}/{}", r.caught_up_shards, r.shards),
                        match r.lag_ms_max {
                            Some(lag) => output::span(Duration::from_millis(lag as u64)),
                            None => "unknown".into(),
                        },
                        match r.pending_at_least {
                            true => format!("at least {}", r.pending_tasks),
                            false => r.pending_tasks.to_string(),
                        },
                    ]
                }),
            )
        }
    };
    for remote in &status.remotes {
        for line in remote.lines() {
            text.push(format!("  {}: {line}", remote.cluster));
        }
    }
    for refusal in &status.old_copies {
        text.push(format!("  {refusal}"));
    }
    for warning in &status.warnings {
        text.push(format!("warning: {warning}"));
    }
    if status.namespaces.is_empty() {
        return text;
    }
    let header = ["namespace", "cluster", "completeness"];
    let rows = status.namespaces.iter().map(|h| {
        vec![
            h.namespace.clone(),
            h.cluster.clone(),
            h.completeness.brief(),
        ]
    });
    text.push(String::new());
    text.extend(output::table(&header, rows));
    for held in &status.namespaces {
        for line in held
            .completeness
            .progress()
            .into_iter()
            .chain(held.completeness.lines())
        {
            text.push(format!("  {} in {}: {line}", held.namespace, held.cluster));
        }
    }
    text
}

/// Clusters that were found to have everything of the namespaces that are active here.
fn complete(namespaces: &[Held]) -> BTreeSet<String> {
    let (has, lacks): (Vec<_>, Vec<_>) = namespaces
        .iter()
        .partition(|held| held.completeness.is_complete());
    let mut complete: BTreeSet<_> = has.into_iter().map(|held| held.cluster.clone()).collect();
    complete.retain(|cluster| lacks.iter().all(|held| held.cluster != *cluster));
    complete
}

/// A cluster that came back empty is told as such until a comparison has found it complete again.
fn summary(status: GetReplicationStatusResponse, complete: &BTreeSet<String>) -> Vec<Remote> {
    let mut remotes: BTreeMap<String, Remote> = BTreeMap::new();
    for shard in &status.shards {
        for remote in &shard.remotes {
            let entry = remotes
                .entry(remote.cluster.clone())
                .or_insert_with(|| Remote {
                    cluster: remote.cluster.clone(),
                    lag_ms_max: Some(0),
                    set_aside_tasks: Some(0),
                    ..Remote::default()
                });
            entry.shards += 1;
            entry.connected_shards += usize::from(remote.connected);
            let is_empty = remote.needs_resync && !complete.contains(&remote.cluster);
            entry.needs_resync_shards += usize::from(is_empty);
            // Release 0.1.0 does not set `ever_connected`.
            let has_connected = remote.ever_connected || remote.connected;
            entry.never_connected_shards += usize::from(!has_connected);
            let aside = u64::try_from(remote.set_aside_tasks).ok();
            let all_aside = entry.set_aside_tasks.zip(aside);
            entry.set_aside_tasks = all_aside.map(|(all, tasks)| all + tasks);
            let behind = if is_empty || !has_connected {
                // What is left of the queue says nothing of what went before.
                None
            } else if remote.acked_task_id >= shard.max_task_id {
                entry.caught_up_shards += 1;
                Some(Duration::ZERO)
            } else {
                output::ago(remote.acked_task_time.as_ref())
            };
            let lag = entry.lag_ms_max.zip(behind);
            entry.lag_ms_max = lag.map(|(max, lag)| max.max(lag.as_millis()));
        }
    }
    for namespace in &status.namespaces {
        if let Some(remote) = remotes.get_mut(&namespace.cluster) {
            remote.pending_tasks += namespace.pending_tasks;
            remote.pending_at_least |= namespace.at_least;
        }
    }
    remotes.into_values().collect()
}

#[cfg(test)]
mod tests {
    use proto_messages::meridian::replication::v1::{RemoteStatus, ShardStatus};

    use super::*;

    fn shown(remote: RemoteStatus) -> String {
        shown_beside(remote, vec![])
    }

    fn shown_beside(remote: RemoteStatus, namespaces: Vec<Held>) -> String {
        let shard = ShardStatus {
            shard_id: 1,
            max_task_id: 7,
            remotes: vec![remote],
            ..Default::default()
        };
        text(&Status {
            releases: Default::default(),
            warnings: Vec::new(),
            old_copies: Vec::new(),
            remotes: summary(
                GetReplicationStatusResponse {
                    shards: vec![shard],
                    ..Default::default()
                },
                &complete(&namespaces),
            ),
            namespaces,
        })
        .join("\n")
    }

    #[test]
    fn what_is_not_known_of_a_reader_is_not_shown_as_zero() {
        let never = shown(RemoteStatus {
            cluster: "east".into(),
            acked_task_time: Some(std::time::SystemTime::now().into()),
            ..Default::default()
        });
        assert!(never.contains("unknown"), "{never}");
        let wiped = shown(RemoteStatus {
            cluster: "east".into(),
            acked_task_id: 7,
            ever_connected: true,
            needs_resync: true,
            ..Default::default()
        });
        assert!(
            wiped.contains("0/1") && wiped.contains("unknown"),
            "{wiped}"
        );
        let uncounted = shown(RemoteStatus {
            cluster: "east".into(),
            acked_task_id: 7,
            ever_connected: true,
            connected: true,
            set_aside_tasks: -1,
            ..Default::default()
        });
        assert!(uncounted.contains("0 ms"), "{uncounted}");
        assert!(
            uncounted.contains("unknown how many tasks could not be sent"),
            "{uncounted}"
        );
    }

    #[test]
    fn connected_reader_of_a_0_1_0_server_is_caught_up() {
        let text = shown(RemoteStatus {
            cluster: "east".into(),
            acked_task_id: 7,
            connected: true,
            ..Default::default()
        });
        assert!(text.contains("0 ms") && !text.contains("never"), "{text}");
    }

    #[test]
    fn a_cluster_that_needs_resync_needs_a_resync_until_it_was_found_complete() {
        let remote = RemoteStatus {
            cluster: "east".into(),
            acked_task_id: 7,
            ever_connected: true,
            connected: true,
            needs_resync: true,
            ..Default::default()
        };
        let held = |namespace: &str, lacking_runs| Held {
            namespace: namespace.into(),
            cluster: "east".into(),
            completeness: Found {
                known: true,
                lacking_runs,
                ..Found::default()
            },
        };
        let text = shown_beside(remote.clone(), vec![held("orders", 0), held("bills", 1)]);
        assert!(
            text.contains("needs a resync") && text.contains("0/1"),
            "{text}"
        );
        let text = shown_beside(remote, vec![held("orders", 0), held("bills", 0)]);
        assert!(!text.contains("needs a resync"), "{text}");
        assert!(text.contains("1/1      1/1        0 ms"), "{text}");
    }
}

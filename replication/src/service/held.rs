//! Releases held tasks after a pause, and reports them in the replication status until they arrive.
//!
//! A released task is queued again under a new id. Its record is deleted only once the peer has
//! acknowledged that copy, so a restart in between only repeats the task.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_core::{Task, TaskKind};
use cluster_jobs::{Job, Next, Run};
use cluster_shard::{QueuedTask, Shard};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use proto_ids::{ClusterName, NamespaceId, RunKey, ShardId, TaskId, Timestamp};
use proto_messages::{temporal::server::api::enums::v1::TaskType, time};
use proto_replication::meridian::replication::v1::{NamespaceStatus, NamespaceWrites, ShardStatus};
use replication_peer::dlq::unavailable;
use tonic::{Code, Status};

use super::{ReplicationHost, runs, standing};
use crate::{apply::status, sender::HeldTask};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The shards that are released concurrently, and the concurrent writes of each.
const CONCURRENCY: usize = 8;

/// For each released task of a shard, by key: the end of the queue after its copy was added.
type Released = BTreeMap<String, TaskId>;

/// While no task is held, this job reads only memory.
pub(super) struct HeldTaskRelease {
    host: Arc<ReplicationHost>,
    released: BTreeMap<ShardId, Released>,
}

impl HeldTaskRelease {
    pub fn new(host: Arc<ReplicationHost>) -> Self {
        Self {
            host,
            released: BTreeMap::new(),
        }
    }
}

impl Job for HeldTaskRelease {
    const NAME: &'static str = "held-task-release";

    fn first_run(&self) -> Next {
        Next::After(POLL_INTERVAL)
    }

    async fn run(&mut self, run: &Run) -> Next {
        let host = &self.host;
        let mut before = std::mem::take(&mut self.released);
        let mut shards = host.deps.shards.owned();
        shards.retain(|shard| !host.deps.held.has_none(shard));
        let shards = shards.into_iter().map(|shard| {
            let mut of_shard = before.remove(&shard.id()).unwrap_or_default();
            let host = host.clone();
            async move {
                if let Err(error) = host.release(&shard, &mut of_shard).await {
                    run.failed(format!("shard {}: {}", shard.id(), error.message()));
                }
                (shard.id(), of_shard)
            }
        });
        let shards: Vec<_> = shards.collect();
        self.released = stream::iter(shards).buffered(CONCURRENCY).collect().await;
        Next::After(POLL_INTERVAL)
    }
}

impl ReplicationHost {
    async fn release(&self, shard: &Shard, released: &mut Released) -> Result<(), Status> {
        let held = &self.deps.held;
        let (mut done, mut due_keys, mut due) = (Vec::new(), Vec::new(), Vec::new());
        for task in held.list(shard).await.map_err(unavailable)? {
            let id = NamespaceId::new(&task.raw.namespace_id);
            let namespace = self.deps.registry.resolve_id(&id).await;
            let namespace = namespace.map_err(unavailable)?;
            let namespace = namespace.filter(|n| !n.is_deleted() && n.lives_in(&task.cluster));
            let row = runs::row_of(TaskId::new(task.raw.task_id), &task.raw);
            match (namespace.zip(row), released.get(&task.key)) {
                (None, _) => done.push(task),
                (_, Some(end)) if self.has_acknowledged(shard, &task.cluster, *end) => {
                    done.push(task)
                }
                (Some((namespace, row)), None) if !held.must_hold(&namespace) => {
                    due_keys.push(task.key);
                    due.push(row);
                }
                _ => {}
            }
        }
        if !due.is_empty() {
            self.requeue(shard, due).await?;
            let end = *shard.replication_watermark().borrow();
            released.extend(due_keys.into_iter().map(|key| (key, end)));
        }
        for tasks in done.chunks(CONCURRENCY) {
            let removals = try_join_all(tasks.iter().map(|task| held.remove(task)));
            removals.await.map_err(unavailable)?;
            for task in tasks {
                released.remove(&task.key);
            }
        }
        Ok(())
    }

    /// Adds copies of the tasks to the queue, with one commit for each run.
    async fn requeue(&self, shard: &Shard, rows: Vec<QueuedTask>) -> Result<(), Status> {
        let mut by_run: BTreeMap<RunKey, Vec<Task>> = BTreeMap::new();
        let mut with_deletions = BTreeSet::new();
        for row in rows {
            if row.task.kind == TaskKind::ReplicateDelete {
                with_deletions.insert(row.run.namespace_id);
            } else {
                by_run.entry(row.run).or_default().push(row.task);
            }
        }
        for namespace_id in &with_deletions {
            let added = shard.repeat_deletions(Some(namespace_id)).await;
            added.map_err(status::shard)?;
        }
        let commits = stream::iter(by_run).map(|(run, tasks)| async move {
            match self.stage(&run, |_| (tasks, ())).await {
                // A deleted run needs no task, and the scrub reports an unreadable one.
                Err(status) if matches!(status.code(), Code::NotFound | Code::DataLoss) => Ok(()),
                outcome => outcome,
            }
        });
        commits.buffered(CONCURRENCY).try_collect().await
    }

    fn has_acknowledged(&self, shard: &Shard, cluster: &ClusterName, end: TaskId) -> bool {
        self.deps.clusters.get(cluster).is_none_or(|remote| {
            let readers = shard.replication_readers_of(cluster, remote.shard_count);
            readers.iter().all(|(_, reader)| end <= reader.acked)
        })
    }

    /// Adds the tasks held for `clusters` (all if empty) to a shard's status.
    ///
    /// Call this after reading the acknowledgements, which also cover held tasks.
    pub(super) async fn report_held(
        &self,
        shard: &Shard,
        clusters: &[String],
        status: &mut ShardStatus,
        namespaces: &mut Vec<NamespaceStatus>,
    ) -> Result<(), Status> {
        let mut tasks = self.deps.held.list(shard).await.map_err(unavailable)?;
        tasks.retain(|t| clusters.is_empty() || clusters.iter().any(|c| c == t.cluster.as_str()));
        let ids: BTreeSet<_> = tasks.iter().map(|task| &task.raw.namespace_id).collect();
        // Time zero stops the namespace's watermark, because a task can be newer than its write.
        status.writes.extend(ids.iter().map(|id| NamespaceWrites {
            namespace_id: (*id).clone(),
            oldest_buffered_time: Some(time::to_proto(Timestamp::ZERO)),
            count: 0,
        }));
        let now = self.now();
        standing::merge(namespaces, tasks.iter().map(|t| pending(t, now)).collect());
        Ok(())
    }
}

fn pending(task: &HeldTask, now: Timestamp) -> NamespaceStatus {
    let written = task.raw.visibility_time.as_ref().map(time::from_proto);
    NamespaceStatus {
        namespace_id: task.raw.namespace_id.clone(),
        cluster: task.cluster.to_string(),
        pending_tasks: 1,
        pending_deletions: i64::from(task.raw.task_type() == TaskType::ReplicationDeleteExecution),
        lag: Some(time::duration_to_proto(now.since(written.unwrap_or(now)))),
        at_least: false,
    }
}

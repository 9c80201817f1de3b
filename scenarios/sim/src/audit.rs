//! Looks at what simulated clusters have stored, in the midst of their work: if all processes died at this moment, would
//! their successors know everything that is to be done? Nothing that only lives in memory counts.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use cluster_core::{
    Limits, MutableState, Task, TaskKind,
    task::{Category, Timeout},
};
use cluster_server::is_dead_letters;
use cluster_shard::{
    reader_name,
    stored::{StoredShard, index_attributes, is_reindex_pending, visibility_of},
    tombstones,
};
use futures::FutureExt;
use namespaces::Namespace;
use prost::Message;
use proto_ids::{EventId, FailoverVersion, RunId, RunKey, ShardId, Timestamp};
use proto_messages::{
    meridian::matching::v1::AddTaskRequest,
    temporal::{
        api::common::v1::Memo,
        server::api::{enums::v1::TaskType, persistence::v1::ReplicationTaskInfo},
    },
};
use proto_replication::meridian::replication::v1::DeadLetter;
use replication_peer::wire::run_key;
use schema_store::{Store, visibility::VisibilityRecord};

use crate::Disk;

pub(crate) mod branches;
mod contradictions;
mod digests;
mod rest;
mod unsent;
mod writers;

/// A cluster whose disk is looked at.
#[derive(Clone, Copy)]
pub struct Audited<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its disk.
    pub disk: &'a Disk,
    /// How many shards it has.
    pub shards: i32,
    /// Its initial failover version.
    pub initial_version: i64,
    /// The failover version increment.
    pub version_increment: i64,
    /// Whether it may lack what others do not keep for it, since it lost its disk.
    pub is_incomplete: bool,
    /// Whether its clock is set forward so far that tasks expire in matching before their timers fire.
    pub leaps: bool,
}

/// What one cluster has stored of a namespace.
struct Stored<'a> {
    cluster: Audited<'a>,
    store: Store,
    namespace: Namespace,
    shards: BTreeMap<ShardId, StoredShard>,
    /// Scheduled event and attempt of tasks that matching keeps.
    backlog: BTreeSet<(String, i64, i32)>,
    /// Runs of which something was set aside.
    letters: BTreeSet<RunKey>,
    /// Runs whose deletion a repair tells again.
    deleted: BTreeSet<RunKey>,
    /// The tasks that a pause holds, by a key that ends with their target cluster.
    held: BTreeMap<String, ReplicationTaskInfo>,
}

/// Returns what is wrong with what the clusters have stored of a namespace at this moment.
pub fn audit(clusters: &[Audited<'_>], namespace: &str) -> Vec<String> {
    at_once(looked_at(clusters, namespace))
}

/// Returns what is wrong if all work is done: whatever is left in queues, a hold, and workflows whose current run is
/// another one in another cluster.
pub fn at_rest(clusters: &[Audited<'_>], namespace: &str, now: Timestamp) -> Vec<String> {
    at_once(rest::left(clusters, namespace, now))
}

/// Copies of memory stores never make anybody wait, so a look is one moment for all clusters.
fn at_once(look: impl Future<Output = anyhow::Result<Vec<String>>>) -> Vec<String> {
    let looked = look.now_or_never();
    match looked.context("a store snapshot must respond without waiting") {
        Ok(Ok(faults)) => faults,
        Ok(Err(error)) | Err(error) => vec![format!("cannot read the persisted state: {error:#}")],
    }
}

async fn looked_at(clusters: &[Audited<'_>], namespace: &str) -> anyhow::Result<Vec<String>> {
    let mut all = Vec::new();
    for cluster in clusters {
        all.extend(Stored::read(*cluster, namespace).await?);
    }
    let mut faults = writers::one_per_version(&all);
    for stored in &all {
        for (shard, part) in &stored.shards {
            for run in &part.runs {
                let found = stored.faults_of(*shard, part, run).await?;
                let name = stored.cluster.name;
                let told = found.into_iter();
                faults.extend(told.map(|fault| format!("{name}: {}: {fault}", run.key)));
            }
        }
        for reader in all.iter().filter(|r| !r.cluster.is_incomplete) {
            // Who was away for too long is compared when it returns.
            let is_owed_all = all.iter().any(|source| source.owes_all_to(reader));
            if reader.cluster.name != stored.cluster.name && !is_owed_all {
                faults.extend(stored.not_kept_for(reader, &all));
                faults.extend(unsent::changes(stored, reader));
            }
        }
    }
    Ok(faults)
}

impl<'a> Stored<'a> {
    /// `None` if the cluster does not know the namespace.
    async fn read(cluster: Audited<'a>, namespace: &str) -> anyhow::Result<Option<Self>> {
        let copy = cluster.disk.copy();
        let store = cluster.disk.with_lists(copy.store());
        let name = namespace.into();
        let Some(record) = store.namespace.namespace_get_by_name(&name).await? else {
            return Ok(None);
        };
        let mut shards = BTreeMap::new();
        for shard in (1..=cluster.shards).map(ShardId::new) {
            let mut part = StoredShard::read(&store, shard).await?;
            part.runs.retain(|run| run.key.namespace_id == record.id);
            shards.insert(shard, part);
        }
        let mut backlog = BTreeSet::new();
        for task in copy.backlog() {
            let task = AddTaskRequest::decode(task)?;
            let run = task.execution.unwrap_or_default().run_id;
            backlog.insert((run, task.scheduled_event_id, task.attempt));
        }
        let mut deleted = BTreeSet::new();
        for shard in shards.keys() {
            deleted.extend(tombstones(&*store.queue, *shard).await?);
        }
        let mut letters = BTreeSet::new();
        for queue in store.queue.queue_list("").await? {
            if !is_dead_letters(&queue.name) {
                continue;
            }
            let all = usize::try_from(queue.len).unwrap_or(usize::MAX);
            for message in store.queue.queue_read(&queue.name, 0, all).await? {
                // Tasks of the cluster's own are entries of another kind.
                let letter = DeadLetter::decode(message.data).unwrap_or_default();
                letters.extend(letter.task.as_ref().map(run_key));
            }
        }
        let mut held = BTreeMap::new();
        let records = store
            .record
            .record_list("held-replication-tasks", "", None, usize::MAX);
        for record in records.await? {
            held.insert(record.key, ReplicationTaskInfo::decode(record.value)?);
        }
        Ok(Some(Self {
            cluster,
            store,
            namespace: Namespace::from_record(&record)?,
            shards,
            backlog,
            letters,
            deleted,
            held,
        }))
    }

    async fn faults_of(
        &self,
        shard: ShardId,
        part: &StoredShard,
        run: &MutableState,
    ) -> anyhow::Result<Vec<String>> {
        let mut faults = Vec::new();
        for task in run.pending_tasks(&Limits::default()) {
            if !self.is_to_be_found(part, run, &task) {
                faults.push(format!("no persisted task will trigger {:?}", task.kind));
            }
        }
        let RunKey {
            namespace_id,
            run_id,
            ..
        } = &run.key;
        if run.is_running() {
            let current = self.current(shard, &run.key).await?;
            match (run.execution_info.zombie, current) {
                (false, Some(current)) if current == *run_id => {}
                (false, _) => {
                    faults.push(
                        "the run is open but is not the current run of its workflow".to_owned(),
                    );
                }
                (true, Some(winner)) if winner != *run_id => {}
                // The zombie's check terminates it.
                (true, None)
                    if part
                        .tasks_of(run)
                        .any(|t| matches!(t.task.kind, TaskKind::Reapply { .. })) => {}
                (true, _) => {
                    faults.push("the run is a zombie, but no other run is current".to_owned())
                }
            }
        }
        let row = self.store.visibility.visibility_get(namespace_id, run_id);
        let row = row.await?.map(|row| VisibilityRecord { version: 0, ..row });
        let mut wanted = visibility_of(run);
        // Callbacks are made after the end, and lists do not count them.
        if let Some(row) = row.as_ref().filter(|_| !run.callbacks.is_empty()) {
            wanted.state_transition_count = wanted
                .state_transition_count
                .min(row.state_transition_count);
        }
        let is_as_stored = row.as_ref().is_some_and(|row| is_same(row, &wanted));
        index_attributes(run, &self.namespace, &mut wanted);
        // After an attribute moves to another field, the shard's scan adds the visibility task.
        let is_visible = row.as_ref().is_some_and(|row| is_same(row, &wanted))
            || (is_as_stored && is_reindex_pending(&self.store, shard, &self.namespace).await?);
        let mut tasks = part.tasks_of(run);
        // Lists that were lost are filled from the runs.
        let is_filled = self.store.visibility.visibility_is_complete(shard).await?;
        if is_filled
            && !is_visible
            && !tasks.any(|t| t.task.kind.category() == Category::Visibility)
        {
            faults.push(format!(
                "no task will update the run's visibility record, which is {row:?} and should be {wanted:?}"
            ));
        }
        Ok(faults)
    }

    /// The current run of a run's workflow id.
    async fn current(&self, shard: ShardId, run: &RunKey) -> anyhow::Result<Option<RunId>> {
        let execution = &self.store.execution;
        let current = execution.current_load(shard, &run.namespace_id, &run.workflow_id);
        Ok(current.await?.map(|current| current.run_id))
    }

    fn runs(&self) -> impl Iterator<Item = &MutableState> {
        self.shards.values().flat_map(|part| &part.runs)
    }

    fn run(&self, key: &RunKey) -> Option<&MutableState> {
        self.runs().find(|run| run.key == *key)
    }

    /// Whether a task that the run's state asks for is stored somewhere, unless it is one that may have been done.
    fn is_to_be_found(&self, part: &StoredShard, run: &MutableState, wanted: &Task) -> bool {
        let is_stored = |kind: &TaskKind| {
            let mut tasks = part.tasks_of(run);
            tasks.any(|task| task.task.kind == *kind && task.task.fire_at <= wanted.fire_at)
        };
        let is_in_backlog = |scheduled: EventId, attempt: i32| {
            let run = run.key.run_id.to_string();
            self.backlog.contains(&(run, scheduled.get(), attempt))
        };
        match wanted.kind {
            // Nothing in the state tells that parents and children know; visibility is looked at itself.
            TaskKind::Close | TaskKind::Visibility => true,
            // A reset run requests the results of its started children, which changes no state.
            TaskKind::StartChild { initiated_event_id } => {
                let child = run.children.get(&initiated_event_id);
                is_stored(&wanted.kind) || child.is_some_and(|c| c.started_event_id.get() > 0)
            }
            TaskKind::WorkflowTask {
                scheduled_event_id,
                attempt,
            } => {
                // Sticky queues are in memory; the time-out leads to the normal one.
                let timeout = TaskKind::WorkflowTaskTimeout {
                    scheduled_event_id,
                    attempt,
                    timeout: Timeout::ScheduleToStart,
                };
                let mut tasks = part.tasks_of(run);
                is_stored(&wanted.kind)
                    || is_in_backlog(scheduled_event_id, attempt)
                    || tasks.any(|task| task.task.kind == timeout)
            }
            TaskKind::Activity {
                scheduled_event_id,
                attempt,
                ..
            }
            | TaskKind::ActivityRetry {
                scheduled_event_id,
                attempt,
                ..
            } => {
                // The timer of a retry is followed by a task that gives the attempt to a worker.
                let given = |kind: &TaskKind| {
                    matches!(kind, TaskKind::Activity { scheduled_event_id: id, attempt: nth, .. }
                        if (*id, *nth) == (scheduled_event_id, attempt))
                };
                let mut tasks = part.tasks_of(run);
                is_stored(&wanted.kind)
                    || is_in_backlog(scheduled_event_id, attempt)
                    || tasks.any(|task| given(&task.task.kind))
                    || (self.cluster.leaps && may_expire(run, scheduled_event_id))
            }
            // Heartbeats have put their deadline behind it, and their timer arms it when it fires.
            TaskKind::ActivityTimeout {
                scheduled_event_id,
                attempt,
                timeout: Timeout::StartToClose,
            } if run
                .activities
                .get(&scheduled_event_id)
                .is_some_and(|a| a.armed.heartbeat && !a.armed.start_to_close) =>
            {
                is_stored(&TaskKind::ActivityTimeout {
                    scheduled_event_id,
                    attempt,
                    timeout: Timeout::Heartbeat,
                })
            }
            // It is armed once, under whichever attempt, and holds for all.
            TaskKind::ActivityTimeout {
                scheduled_event_id,
                attempt,
                timeout: timeout @ Timeout::ScheduleToClose,
            } => (1..=attempt).any(|attempt| {
                is_stored(&TaskKind::ActivityTimeout {
                    scheduled_event_id,
                    attempt,
                    timeout,
                })
            }),
            _ => is_stored(&wanted.kind),
        }
    }

    /// The runs whose last event another cluster lacks and will not be sent by anybody.
    fn not_kept_for(&self, reader: &Stored<'_>, all: &[Stored<'_>]) -> Vec<String> {
        let lacking = self.runs().filter_map(|run| {
            let last = run.versions.current().last()?;
            let has_it = reader.has(&run.key, last.event_id, last.version);
            // The events that a reset run shares with its base arrive with its first own event.
            let sent = match has_only_base_events(run) {
                true => last.event_id.next(),
                false => last.event_id,
            };
            let is_kept = || all.iter().any(|s| s.keeps(&run.key, sent, reader));
            let is_held = || all.iter().any(|s| s.holds(&run.key, sent, reader));
            let is_kept = || reader.letters.contains(&run.key) || is_kept() || is_held();
            // It is from a backup, or its deletion is among the dead letters. A restored third
            // cluster may also have sent it here again, or lost its deletion's task.
            let is_behind =
                all.iter().any(|s| s.cluster.is_incomplete) || self.letters.contains(&run.key);
            let is_left_over = is_behind && reader.deleted.contains(&run.key);
            let is_deleted = || is_left_over || all.iter().any(|s| s.deletes(&run.key));
            let name = reader.cluster.name;
            let is_replaced = || self.awaits_replacement(run, reader, all);
            (!has_it && !is_kept() && !is_deleted() && !is_replaced()).then(|| {
                format!(
                    "{}: {}: {name} is missing event {} of version {}, and no replication task will send it",
                    self.cluster.name, run.key, last.event_id, last.version
                )
            })
        });
        lacking.collect()
    }

    /// Whether it is known here that the other cluster lacks what is no longer kept for it.
    fn owes_all_to(&self, reader: &Stored<'_>) -> bool {
        let mut readers = self.shards.values().flat_map(|part| &part.readers);
        readers.any(|(name, theirs)| {
            let cluster = name.rsplit_once('/').map(|(cluster, _)| cluster);
            theirs.needs_resync && cluster == Some(reader.cluster.name)
        })
    }

    /// Whether some branch of a run holds an event.
    fn has(&self, run: &RunKey, event: EventId, version: FailoverVersion) -> bool {
        self.run(run).is_some_and(|found| {
            let mut branches = found.versions.histories.iter();
            branches.any(|branch| branch.version_of(event) == Some(version))
        })
    }

    /// Whether the run has yet to be deleted here, or others have yet to be told.
    fn deletes(&self, run: &RunKey) -> bool {
        let is_held = self.held.values().any(|task| {
            task.run_id == run.run_id.as_str()
                && task.task_type() == TaskType::ReplicationDeleteExecution
        });
        let mut tasks = self.shards.values().flat_map(|part| &part.tasks);
        is_held
            || tasks.any(|task| {
                task.run == *run
                    && matches!(
                        task.task.kind,
                        TaskKind::DeleteExecution | TaskKind::ReplicateDelete
                    )
            })
    }

    /// Whether a pause holds a task that sends the event to a cluster.
    fn holds(&self, run: &RunKey, event: EventId, reader: &Stored<'_>) -> bool {
        self.held.iter().any(|(key, task)| {
            key.rsplit('/').next() == Some(reader.cluster.name)
                && task.run_id == run.run_id.as_str()
                && (task.first_event_id..task.next_event_id).contains(&event.get())
        })
    }

    /// Whether a task to send the event is kept for a cluster that has not acknowledged it.
    fn keeps(&self, run: &RunKey, event: EventId, reader: &Stored<'_>) -> bool {
        self.unacknowledged(run, reader).any(|kind| {
            matches!(kind, TaskKind::ReplicateHistory { first_event_id, next_event_id, .. }
                if *first_event_id <= event && event < *next_event_id)
        })
    }

    /// The replication tasks of a run that a cluster has not acknowledged.
    fn unacknowledged(&self, run: &RunKey, reader: &Stored<'_>) -> impl Iterator<Item = &TaskKind> {
        let (own, theirs) = (self.cluster.shards, reader.cluster.shards);
        self.shards.iter().flat_map(move |(shard, part)| {
            let acknowledged = |theirs: &ShardId| {
                let name = reader_name(reader.cluster.name, *theirs);
                part.readers.get(&name).map(|r| r.acked).unwrap_or_default()
            };
            let joined = shard.mapped(own, theirs);
            let acked = joined.iter().map(acknowledged).min().unwrap_or_default();
            let tasks = part.tasks.iter();
            let pending = tasks.filter(move |task| task.run == *run && task.task_id >= acked);
            let kinds = pending.map(|task| &task.task.kind);
            kinds.filter(|kind| kind.category() == Category::Replication)
        })
    }
}

/// Whether a standby has forked a reset run from its base, and not yet applied the run's own events.
fn has_only_base_events(run: &MutableState) -> bool {
    let fork = run.versions.current().branch.ancestors.last();
    run.execution_info.zombie && fork.is_some_and(|f| f.end == run.execution_info.next_event_id)
}

/// Whether matching drops the task of an activity in time. The timer that ends the activity then is looked for by itself.
fn may_expire(run: &MutableState, scheduled: EventId) -> bool {
    let activity = run.activities.get(&scheduled);
    activity.is_some_and(|activity| !activity.schedule_to_start_timeout.is_zero())
}

/// Whether two rows say the same. The entries of a memo have no order.
fn is_same(one: &VisibilityRecord, other: &VisibilityRecord) -> bool {
    let memo = |row: &VisibilityRecord| Memo::decode(&row.memo[..]).ok();
    let rest = |row: &VisibilityRecord| VisibilityRecord {
        memo: Default::default(),
        ..row.clone()
    };
    memo(one) == memo(other) && rest(one) == rest(other)
}

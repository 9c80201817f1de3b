//! The stored results of the standing verification, and requests for a full pass.
//!
//! Each remote cluster has one record, the newest message of a queue. A record is consistent in
//! itself, so it does not matter which worker wrote last.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_runtime::terminal::counted;
use namespaces::{ClusterInfo, Clusters, Namespace, replication_pause};
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, Timestamp};
use proto_messages::{
    Wire,
    meridian::record::v1::{
        VerificationNamespace, VerificationPass, VerificationPendingRun, VerificationRecord,
        verification_pass::Kind as PassKind,
    },
    temporal::api::common::v1::WorkflowExecution,
    time,
};
use proto_replication::meridian::replication::v1::{
    Verification, VerificationFinding, run_difference::Kind, verification::State,
};
use schema_store::{StoreError, queue::QueueStore};
use tokio::time::Instant;

/// A result that is older is not current.
pub(crate) const CURRENT_WITHIN: Duration = Duration::from_secs(120);
/// Peers send this detail, and have no field for it.
const PREDATES_FAILOVER: &str = "the result predates the last change of active cluster";
/// How long a decoded record is reused while no newer one is stored. A deletion or a database
/// rollback does not show in the ids of the messages.
const REUSED_WITHIN: Duration = Duration::from_millis(250);
/// The most findings that are listed.
const FINDINGS_MAX: usize = 100;
/// The most requests that are read at once.
const REQUESTS_PAGE: usize = 100;

/// Stores the verification records of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct VerificationStore {
    queues: Arc<dyn QueueStore>,
    /// A record grows with the namespaces, and a status command loads it once for each of them.
    recent: Arc<Mutex<BTreeMap<ClusterName, RecentRecord>>>,
}

struct RecentRecord {
    /// The id of its message.
    id: i64,
    read_at: Instant,
    record: Arc<VerificationRecord>,
}

/// The stored results against one remote cluster.
pub struct Results {
    from: ClusterName,
    to: ClusterName,
    /// This cluster, which may be recovering from a database rollback.
    own: Arc<ClusterInfo>,
    pub(crate) record: Arc<VerificationRecord>,
}

impl VerificationStore {
    /// Keeps the records in `queues`.
    pub fn new(queues: Arc<dyn QueueStore>) -> Self {
        Self {
            queues,
            recent: Arc::default(),
        }
    }

    /// Loads the results against `cluster`. They are empty if the record is missing or unreadable,
    /// or if either cluster has another database by now.
    pub async fn load(
        &self,
        clusters: &Clusters,
        cluster: &ClusterName,
    ) -> Result<Results, StoreError> {
        let mut results = Results {
            from: clusters.current_name(),
            to: cluster.clone(),
            own: clusters.current(),
            record: Arc::default(),
        };
        let Some(remote) = clusters.get(cluster) else {
            return Ok(results);
        };
        results.record = (self.newest(cluster).await?)
            .filter(|record| is_of_databases(record, &clusters.current(), &remote))
            .unwrap_or_default();
        Ok(results)
    }

    async fn newest(
        &self,
        cluster: &ClusterName,
    ) -> Result<Option<Arc<VerificationRecord>>, StoreError> {
        let (queue, read_at) = (record_queue(cluster), Instant::now());
        let last_id = self.queues.queue_last_id(&queue).await?;
        if let Some(recent) = self.recent.lock().get(cluster)
            && recent.id == last_id
            && recent.read_at.elapsed() < REUSED_WITHIN
        {
            return Ok(Some(recent.record.clone()));
        }
        let messages = self.queues.queue_read(&queue, (last_id - 1).max(0), 1);
        let Some(message) = messages.await?.pop() else {
            return Ok(None);
        };
        let record = VerificationRecord::from_wire(message.data)
            .ok()
            .map(Arc::new);
        let recent = record.clone().map(|record| RecentRecord {
            id: message.id,
            read_at,
            record,
        });
        self.recent
            .lock()
            .extend(recent.map(|recent| (cluster.clone(), recent)));
        Ok(record)
    }

    /// Asks the worker that verifies against `cluster` for a full pass. Returns the request's id.
    pub async fn request_pass(
        &self,
        cluster: &ClusterName,
        namespace_id: &NamespaceId,
    ) -> Result<i64, StoreError> {
        let data = namespace_id.to_string().into();
        self.queues
            .queue_enqueue(&request_queue(cluster), data)
            .await
    }

    pub(crate) async fn save(
        &self,
        cluster: &ClusterName,
        record: &VerificationRecord,
    ) -> Result<(), StoreError> {
        let queue = record_queue(cluster);
        let id = self.queues.queue_enqueue(&queue, record.to_wire()).await?;
        self.queues.queue_delete(&queue, 0, id - 1).await.map(drop)
    }

    /// Deletes the record and all requests.
    pub(crate) async fn delete(&self, cluster: &ClusterName) -> Result<(), StoreError> {
        self.delete_requests(cluster, i64::MAX).await?;
        let queue = record_queue(cluster);
        self.queues
            .queue_delete(&queue, 0, i64::MAX)
            .await
            .map(drop)
    }

    pub(crate) async fn requests(
        &self,
        cluster: &ClusterName,
        after: i64,
    ) -> Result<Vec<(i64, NamespaceId)>, StoreError> {
        let queue = request_queue(cluster);
        let messages = self.queues.queue_read(&queue, after, REQUESTS_PAGE).await?;
        let requests = messages.iter();
        let requests = requests.map(|m| (m.id, NamespaceId::new(String::from_utf8_lossy(&m.data))));
        Ok(requests.collect())
    }

    pub(crate) async fn delete_requests(
        &self,
        cluster: &ClusterName,
        through: i64,
    ) -> Result<(), StoreError> {
        let queue = request_queue(cluster);
        self.queues.queue_delete(&queue, 0, through).await.map(drop)
    }
}

/// How far a requested pass has come.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RequestState {
    /// No worker has accepted the request.
    Queued,
    /// The pass is running, or about to start.
    Running {
        /// The runs that it has read.
        checked_runs: i64,
        /// The finished part, from 0 to 1.
        fraction: f64,
    },
    /// The pass cannot continue at present. [`Verification::detail`] has the reason.
    Blocked,
    /// All runs were read, but some differences may still be replication lag.
    Confirming,
    /// The result includes the pass.
    Finished,
}

impl Results {
    /// Returns the result of a namespace.
    pub fn of(&self, namespace: &Namespace, now: Timestamp) -> Verification {
        let empty = VerificationNamespace::default();
        let stored = self.namespace(&namespace.id).unwrap_or(&empty);
        let at = |nanos| (nanos != 0).then(|| Timestamp::from_nanos(nanos));
        let age = at(stored.verified_time).map(|verified| now.since(verified));
        let confirmed = stored.pending.iter().filter(|run| run.kind != 0);
        let differing_runs =
            confirmed.clone().count() as i64 + stored.omitted_runs + stored.backfill_runs;
        let passes = self.record.passes.iter();
        let counts = passes.filter_map(|pass| pass.namespaces.get(namespace.id.as_str()));
        let (checked_runs, pass_checked_runs) = match stored.full_pass_time {
            0 if stored.needs_backfill => (0, Some(stored.checked_runs)),
            0 => (0, counts.map(|count| count.checked_runs).max()),
            _ => (stored.checked_runs, counts.map(|it| it.checked_runs).max()),
        };
        let recovery = self.own.recovery([namespace]).map(|r| r.description);
        let blocker = recovery.or_else(|| replication_pause::describe(namespace, now));
        let is_blocked = blocker.is_some() || self.obstacle(stored).is_some();
        let is_recent = age.is_some_and(|age| age <= CURRENT_WITHIN) && stored.overdue_runs == 0;
        let is_rescanning = self.rescan().is_some();
        let is_outdated = predates_failover(stored, namespace);
        let is_current = is_recent && !is_blocked && !is_rescanning && !is_outdated;
        let is_running = now.since(Timestamp::from_nanos(self.record.save_time)) <= CURRENT_WITHIN;
        let is_catching_up =
            is_running && !is_blocked && (is_rescanning || (is_outdated && is_recent));
        let state = if differing_runs > 0 || !stored.differing_settings.is_empty() {
            State::Different
        } else if age.is_some() {
            State::Verified
        } else if self.error(stored).is_some() {
            State::Unknown
        } else {
            State::Pending
        };
        Verification {
            namespace: namespace.name.to_string(),
            namespace_id: namespace.id.to_string(),
            from_cluster: self.from.to_string(),
            to_cluster: self.to.to_string(),
            state: state as i32,
            detail: blocker
                .unwrap_or_else(|| self.detail(&namespace.id, stored, is_current, is_catching_up)),
            verified_time: at(stored.verified_time).map(time::to_proto),
            age: age.map(time::duration_to_proto),
            is_current,
            is_catching_up,
            full_pass_time: at(stored.full_pass_time).map(time::to_proto),
            checked_runs,
            pass_checked_runs: pass_checked_runs.unwrap_or(0),
            differing_runs,
            findings: confirmed
                .take(FINDINGS_MAX)
                .map(|run| self.finding(run))
                .collect(),
            differing_settings: stored.differing_settings.clone(),
            dead_letters: stored.dead_letters,
            repaired_runs: stored.repaired_runs,
            replaced_copies: 0,
        }
    }

    /// Returns how far the pass has come that [`VerificationStore::request_pass`] requested.
    pub fn request_state(&self, id: &NamespaceId, request_id: i64, shards: i32) -> RequestState {
        let Some(stored) = self.namespace(id).filter(|n| n.request_id >= request_id) else {
            return RequestState::Queued;
        };
        let is_read = stored.finished_request_id >= request_id;
        if is_read && stored.verified_time >= stored.full_pass_time {
            return RequestState::Finished;
        }
        if stored.needs_backfill || self.error(stored).is_some() {
            return RequestState::Blocked;
        }
        if is_read {
            return RequestState::Confirming;
        }
        let mut passes = self.record.passes.iter();
        let pass = passes.find(|pass| pass.request_id == stored.request_id);
        let count = pass.and_then(|pass| pass.namespaces.get(id.as_str()));
        let checked_runs = count.map_or(0, |count| count.checked_runs);
        let by_shards = pass.map_or(0.0, |pass| {
            1.0 - pass.shard_ids.len() as f64 / f64::from(shards)
        });
        let by_runs = match stored.runs {
            ..=0 => 0.0,
            runs => checked_runs as f64 / runs as f64,
        };
        RequestState::Running {
            checked_runs,
            fraction: by_shards.max(by_runs).min(0.99),
        }
    }

    /// Whether the remote cluster has every write that this one had at the last failover.
    pub fn is_complete_since_failover(&self, namespace: &Namespace) -> bool {
        self.namespace(&namespace.id).is_some_and(|stored| {
            stored.verified_time != 0
                && !predates_failover(stored, namespace)
                && stored.omitted_runs + stored.backfill_runs == 0
                && stored.pending.iter().all(|run| run.kind == 0)
        })
    }

    /// Returns how many runs of a namespace must be compared again: they differ, are in flight, or
    /// have buffered events.
    pub fn pending_runs(&self, id: &NamespaceId) -> usize {
        self.namespace(id).map_or(0, |stored| stored.pending.len())
    }

    /// Returns the first damaged and diverged copies of a namespace, in either cluster.
    pub(crate) fn damaged_copies(&self, id: &NamespaceId) -> Vec<VerificationFinding> {
        let pending = self.namespace(id).into_iter().flat_map(|n| &n.pending);
        let damaged = pending.filter(|run| matches!(kind_of(run), Kind::Damaged | Kind::Diverged));
        damaged
            .take(FINDINGS_MAX)
            .map(|run| self.finding(run))
            .collect()
    }

    pub(crate) fn namespace(&self, id: &NamespaceId) -> Option<&VerificationNamespace> {
        self.record.namespaces.get(id.as_str())
    }

    /// The runs of all namespaces that have a result.
    pub(crate) fn all_runs(&self) -> i64 {
        self.record.namespaces.values().map(|n| n.runs.max(0)).sum()
    }

    /// The pass over the shards whose changes are unknown.
    pub(crate) fn rescan(&self) -> Option<&VerificationPass> {
        let mut passes = self.record.passes.iter();
        passes.find(|pass| pass.kind() == PassKind::Rescan)
    }

    fn error<'a>(&'a self, stored: &'a VerificationNamespace) -> Option<&'a str> {
        let errors = [self.record.error.as_str(), stored.error.as_str()];
        errors.into_iter().find(|error| !error.is_empty())
    }

    /// Why the result cannot be relied on, however recent it is.
    fn obstacle<'a>(&'a self, stored: &'a VerificationNamespace) -> Option<&'a str> {
        let remote = Some(stored.remote_rollback.as_str()).filter(|text| !text.is_empty());
        self.error(stored).or(remote)
    }

    fn detail(
        &self,
        id: &NamespaceId,
        stored: &VerificationNamespace,
        is_current: bool,
        is_catching_up: bool,
    ) -> String {
        let runs_read = |pass: &VerificationPass| {
            let count = pass.namespaces.get(id.as_str());
            counted(count.map_or(0, |count| count.checked_runs), "run")
        };
        let requested = self.record.passes.iter().find(|pass| {
            pass.kind() == PassKind::Requested && pass.namespaces.contains_key(id.as_str())
        });
        let to = &self.to;
        let waiting = match stored.overdue_runs {
            0 => stored.pending.iter().filter(|run| run.kind == 0).count() as i64,
            overdue => overdue,
        };
        if let Some(obstacle) = self.obstacle(stored) {
            obstacle.to_owned()
        } else if stored.needs_backfill {
            format!("cluster {to} needs a backfill; see `meridian replication status`")
        } else if stored.full_pass_time == 0 {
            "the first full pass has not finished".to_owned()
        } else if let Some(rescan) = self.rescan().filter(|_| is_catching_up) {
            let (shards, runs) = (counted(rescan.shard_ids.len(), "shard"), runs_read(rescan));
            format!(
                "comparing shards that were reloaded or fell behind: {runs} read, {shards} left"
            )
        } else if is_catching_up {
            PREDATES_FAILOVER.to_owned()
        } else if is_current {
            let runs = requested.map(runs_read);
            runs.map(|runs| format!("a requested full pass is running: {runs} read"))
                .unwrap_or_default()
        } else if waiting > 0 {
            let runs = counted(waiting, "run");
            format!("waiting for the replication of {runs} to cluster {to}")
        } else {
            let from = &self.from;
            format!(
                "the result is not advancing; check the replication lag and the worker service of cluster {from}"
            )
        }
    }

    fn finding(&self, run: &VerificationPendingRun) -> VerificationFinding {
        VerificationFinding {
            execution: Some(WorkflowExecution {
                workflow_id: run.workflow_id.clone(),
                run_id: run.run_id.clone(),
            }),
            cluster: if run.is_local { &self.from } else { &self.to }.to_string(),
            kind: kind_name(kind_of(run)).to_owned(),
            detail: run.detail.clone(),
            is_resent: run.is_resent,
        }
    }
}

/// Whether the result would be current, had the active cluster not changed since.
pub fn only_predates_failover(result: &Verification) -> bool {
    result.state() == State::Verified && result.is_catching_up && result.detail == PREDATES_FAILOVER
}

/// Whether writes from before the last change of active cluster may not have been compared.
fn predates_failover(stored: &VerificationNamespace, namespace: &Namespace) -> bool {
    stored.verified_time != 0
        && (stored.failover_version != namespace.failover_version.get()
            || stored.verified_time < stored.failover_time)
}

/// The value of [`VerificationFinding::kind`].
pub(crate) fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Missing => "missing",
        Kind::Behind | Kind::Buffered | Kind::Unspecified => "behind",
        Kind::Activity => "activity",
        Kind::NotCurrent => "not_current",
        Kind::Damaged => "damaged",
        Kind::Diverged => "diverged",
    }
}

pub(crate) fn kind_of(run: &VerificationPendingRun) -> Kind {
    Kind::try_from(run.kind).unwrap_or(Kind::Behind)
}

/// Whether the record was made for the databases that both clusters have now.
pub(crate) fn is_of_databases(
    record: &VerificationRecord,
    own: &ClusterInfo,
    remote: &ClusterInfo,
) -> bool {
    record.cluster_id == own.cluster_id && record.remote_cluster_id == remote.cluster_id
}

/// The dead-letter metric counts every queue without such a prefix, also on hosts of release 0.2.0.
const QUEUE_PREFIX: &str = "tombstones/verification";

fn record_queue(cluster: &ClusterName) -> String {
    format!("{QUEUE_PREFIX}/{cluster}")
}

fn request_queue(cluster: &ClusterName) -> String {
    format!("{QUEUE_PREFIX}-requests/{cluster}")
}

#[cfg(test)]
mod tests {
    use namespaces::clusters::rollback::{Rollback, Stage};
    use proto_messages::meridian::record::v1::VerificationPassCount;

    use super::*;

    const NOW: i64 = 1_000_000_000_000;

    /// Returns a result that was verified just now, after `change`.
    fn result(change: impl FnOnce(&mut Results, &mut VerificationNamespace)) -> Verification {
        let mut stored = VerificationNamespace {
            verified_time: NOW,
            full_pass_time: 1,
            ..Default::default()
        };
        let mut results = Results {
            from: ClusterName::new("west"),
            to: ClusterName::new("east"),
            own: Arc::default(),
            record: Arc::new(VerificationRecord {
                save_time: NOW,
                ..Default::default()
            }),
        };
        let namespace = Namespace {
            id: NamespaceId::new("id"),
            ..Default::default()
        };
        stored.failover_version = namespace.failover_version.get();
        change(&mut results, &mut stored);
        record(&mut results)
            .namespaces
            .insert("id".to_owned(), stored);
        results.of(&namespace, Timestamp::from_nanos(NOW))
    }

    fn record(results: &mut Results) -> &mut VerificationRecord {
        Arc::make_mut(&mut results.record)
    }

    fn pass(kind: PassKind) -> VerificationPass {
        let mut pass = VerificationPass {
            kind: kind as i32,
            shard_ids: vec![1],
            ..Default::default()
        };
        let count = VerificationPassCount {
            checked_runs: 70,
            ..Default::default()
        };
        pass.namespaces.insert("id".to_owned(), count);
        pass
    }

    #[test]
    fn a_failing_comparison_or_a_rollback_makes_a_recent_result_stale() {
        assert!(result(|_, _| ()).is_current);
        for found in [
            result(|results, _| record(results).error = "cause".into()),
            result(|_, stored| stored.error = "cause".into()),
            result(|_, stored| stored.remote_rollback = "cause".into()),
        ] {
            assert!(!found.is_current && !found.is_catching_up);
            assert_eq!(found.detail, "cause");
        }
        let rollback = Rollback {
            epoch: 1,
            stage: Stage::Held,
            evidence: "cause".into(),
            obstacle: String::new(),
            needs_failover: false,
            has_new_id: false,
        };
        let found = result(|results, _| Arc::make_mut(&mut results.own).rollback = Some(rollback));
        assert!(!found.is_current && !found.is_catching_up);
        assert!(found.detail.contains("(cause); state: recovering"));
    }

    #[test]
    fn a_result_from_before_a_failover_is_stale() {
        assert!(!result(|_, stored| stored.failover_version += 1).is_current);
        assert!(!result(|_, stored| stored.failover_time = NOW + 1).is_current);
        assert!(result(|_, stored| stored.failover_time = NOW).is_current);
    }

    #[test]
    fn passes_show_their_progress_while_the_worker_runs() {
        let rescan = |save_time| {
            result(|results, _| {
                record(results).save_time = save_time;
                record(results).passes.push(pass(PassKind::Rescan));
            })
        };
        assert!(rescan(NOW).detail.ends_with("70 runs read, 1 shard left"));
        assert!(rescan(1).detail.contains("worker service"));
        let full = result(|results, _| record(results).passes.push(pass(PassKind::Requested)));
        assert_eq!(
            full.detail,
            "a requested full pass is running: 70 runs read"
        );
    }
}

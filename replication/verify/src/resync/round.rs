//! One round: reads the changed runs from the shards' logs and compares them. At rest it costs one
//! call to each history host and one to the remote cluster, whatever the number of namespaces.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto_ids::{
    ClusterName, NamespaceId, Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::{
    meridian::record::v1::{VerificationShard, verification_pass::Kind as PassKind},
    time,
};
use proto_replication::LAG_MAX;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, PollShardChangesRequest, ShardChanges, ShardProgress,
};
use schema_store::StoreError;
use tokio::time::Instant;

use super::{
    differences::Source,
    state::{UNDECIDED_PAUSE, Verifier},
};
use crate::{
    basis,
    completeness::{ComparisonError, Key},
    progress,
};

/// The log entries that one round reads from all shards together, and at least from each.
const ENTRIES_PER_ROUND: u32 = 8_000;
const ENTRIES_PER_SHARD_MIN: u32 = 20;
/// The logs return no change that is younger than this.
const LOG_DELAY: Duration = Duration::from_secs(3);
/// How often a cluster that does not report its progress is asked again.
const REPROBE_EVERY: Duration = Duration::from_secs(30);

/// Why a round did not compare every changed run.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error("replication with cluster {0} is disabled")]
    Disabled(ClusterName),
    #[error("cannot read the requests for a full pass: {0}")]
    Store(#[from] StoreError),
    #[error(transparent)]
    Remote(#[from] ComparisonError),
    #[error(
        "{count} of the shards of cluster {cluster} did not report their progress; check its history hosts"
    )]
    Shards { cluster: ClusterName, count: usize },
}

#[derive(Default)]
pub(super) struct Round {
    /// Whether the logs have more entries that are ready to be read.
    pub has_backlog: bool,
    /// Why some shards were left out. The result then stays as old as it is.
    pub obstacle: Option<RoundError>,
}

impl Verifier {
    pub(super) async fn round(&mut self) -> Result<Round, RoundError> {
        self.sync_cluster_ids();
        self.sync_namespaces();
        if self.namespaces.is_empty() {
            self.record.passes.clear();
            return Ok(Round::default());
        }
        self.accept_requests().await?;
        if !self.may_replicate() {
            self.namespaces
                .values_mut()
                .for_each(|state| state.backfill.job = None);
            return Err(RoundError::Disabled(self.cluster.clone()));
        }
        let began = Instant::now();
        self.round_time = self.context.now();
        let mut remote = self.probe_remote().await?;
        self.check_namespaces().await;
        let limit = self.read_limit();
        let changes = self.read_changes(limit, &remote, began).await;
        let local = progress::of_polled(&changes);
        self.drive_backfills(local.iter().any(|shard| shard.needs_resync));
        let here = self.context.deps.remotes.clusters().current_name();
        let obstacle = require_all(&here, &local).and(require_all(&self.cluster, &remote));
        let can_continue =
            self.record.shards.len() == local.len() && self.basis.ids().len() == remote.len();
        let obstacle = match obstacle {
            Err(error) if !can_continue => return Err(error),
            obstacle => obstacle.err(),
        };
        self.unavailable = self.leave_out_shards(&local, &mut remote);
        if obstacle.is_none() {
            self.outgoing.observe(&local, began);
            self.incoming.observe(&remote, began);
        }

        let mut read = (1..)
            .zip(&changes)
            .filter(|(id, _)| !self.unavailable.contains(id));
        let has_backlog = limit > 0 && read.any(|(_, shard)| shard.more);
        let ages = changes
            .iter()
            .map(|s| time::duration_from_proto(s.unread_age.as_ref()));
        let read_time = self.round_time.minus(ages.max().unwrap_or_default());
        let changed = self.advance_positions(changes, &remote);
        self.recheck_pending().await;
        self.compare_runs(changed, Source::Changes).await;
        if obstacle.is_none() {
            self.read_time = read_time;
            self.repair_findings().await;
            self.restart_overflowed();
            self.start_passes();
            self.advance_verified_times();
            self.count_overdue_runs();
        }
        Ok(Round {
            has_backlog,
            obstacle,
        })
    }

    /// Returns the local shards whose changes have to wait in their logs.
    fn leave_out_shards(
        &self,
        local: &[ShardProgress],
        remote: &mut [ShardProgress],
    ) -> BTreeSet<i32> {
        let silent = (1..).zip(local).filter(|(_, shard)| shard.instance_id == 0);
        let mut left_out = BTreeSet::from_iter(silent.map(|(shard_id, _)| shard_id));
        // A new remote instance is accepted only when every log has rechecked its received changes.
        for (shard, known) in remote.iter_mut().zip(self.basis.ids()) {
            if !left_out.is_empty() && shard.instance_id != *known {
                shard.instance_id = 0;
            }
        }
        let shard_count = self.context.deps.shards.shard_count();
        left_out.extend(basis::unavailable_shards(remote, shard_count));
        left_out
    }

    async fn accept_requests(&mut self) -> Result<(), StoreError> {
        let store = &self.context.deps.store;
        for (request_id, id) in store
            .requests(&self.cluster, self.record.last_request_id)
            .await?
        {
            self.record.last_request_id = request_id;
            if let Some(state) = self.namespaces.get_mut(&id) {
                state.stored.request_id = request_id;
                state.checked_at = None;
                for run in state.pending.values_mut() {
                    run.next_check = Default::default();
                }
            }
        }
        Ok(())
    }

    /// Reads the remote cluster's shards. Empty if it does not report them.
    async fn probe_remote(&mut self) -> Result<Vec<ShardProgress>, ComparisonError> {
        let is_skipped = self
            .skip_probes_until
            .is_some_and(|until| Instant::now() < until);
        let index = self.probe_index % self.namespaces.len().max(1);
        let Some(state) = self.namespaces.values().nth(index).filter(|_| !is_skipped) else {
            return Ok(Vec::new());
        };
        let check = self.context.check(&state.namespace, &self.cluster);
        let shards = check.remote_progress().await;
        match &shards {
            Ok(shards) if shards.is_empty() => {
                self.skip_probes_until = Some(Instant::now() + REPROBE_EVERY);
            }
            Ok(_) => {}
            // The remote cluster may only be missing this namespace.
            Err(_) => self.probe_index = index + 1,
        }
        shards
    }

    /// While replication is behind, further changes wait in the logs.
    fn read_limit(&self) -> u32 {
        let undecided: usize = self
            .namespaces
            .values()
            .map(|state| state.undecided())
            .sum();
        if undecided >= UNDECIDED_PAUSE && (self.outgoing.is_behind || self.incoming.is_behind) {
            return 0;
        }
        let shard_count = self.context.deps.shards.shard_count().unsigned_abs();
        (ENTRIES_PER_ROUND / shard_count).max(ENTRIES_PER_SHARD_MIN)
    }

    /// Reads the logs, given the remote shards as they were shortly after `probed`.
    ///
    /// Changes that came from the remote cluster are skipped only if its known instances outlived
    /// them. Otherwise their sender may be an instance that was never probed and was lost in a
    /// restore.
    async fn read_changes(
        &self,
        limit: u32,
        remote: &[ShardProgress],
        probed: Instant,
    ) -> Vec<ShardChanges> {
        if !self.basis.has_new_instance(remote) {
            let changes = self.poll_logs(self.poll_request(limit)).await;
            if probed.elapsed() < LOG_DELAY {
                return changes;
            }
        }
        let request = PollShardChangesRequest {
            recheck_received: true,
            ..self.poll_request(limit)
        };
        self.poll_logs(request).await
    }

    async fn poll_logs(&self, request: PollShardChangesRequest) -> Vec<ShardChanges> {
        progress::poll(&self.context.deps.shards, request).await
    }

    fn poll_request(&self, limit: u32) -> PollShardChangesRequest {
        let to_wire = |shard: &VerificationShard| ChangeLogPosition {
            log_id: shard.log_id,
            position: shard.position,
        };
        PollShardChangesRequest {
            for_backup: false,
            remote_cluster: self.cluster.to_string(),
            progress_only: false,
            namespace_ids: self.namespaces.keys().map(ToString::to_string).collect(),
            positions: self.record.shards.iter().map(to_wire).collect(),
            stored_positions: self.saved.shards.iter().map(to_wire).collect(),
            limit,
            recheck_received: false,
        }
    }

    /// Takes the new positions, and schedules a rescan of the shards whose changes are unknown.
    /// Returns the changed runs, which the caller must compare before the record is stored.
    fn advance_positions(
        &mut self,
        changes: Vec<ShardChanges>,
        remote: &[ShardProgress],
    ) -> BTreeMap<NamespaceId, Vec<Key>> {
        let shard_count = self.context.deps.shards.shard_count();
        let mut stale = self.basis.invalid_shards(remote, shard_count);
        self.basis = self.basis.advanced_to(remote);
        self.record.shards.resize(changes.len(), Default::default());
        let mut changed: BTreeMap<NamespaceId, Vec<Key>> = BTreeMap::new();
        for (index, (shard_id, shard)) in (1..).zip(changes).enumerate() {
            if self.unavailable.contains(&shard_id) {
                continue;
            }
            let position = shard.position.unwrap_or_default();
            self.record.shards[index] = VerificationShard {
                log_id: position.log_id,
                position: position.position,
            };
            if shard.is_lost && !mutant::is(Mutant::LostWatchTrusted) {
                stale.insert(shard_id);
            }
            for run in shard.runs {
                let runs = changed
                    .entry(NamespaceId::new(run.namespace_id))
                    .or_default();
                runs.push((run.workflow_id, run.run_id));
            }
            for count in shard.counts {
                self.adjust_counts(shard_id, &count);
            }
        }
        self.rescan(stale);
        changed
    }

    fn advance_verified_times(&mut self) {
        if self
            .record
            .passes
            .iter()
            .any(|pass| pass.kind() == PassKind::Rescan)
        {
            return;
        }
        for state in self.namespaces.values_mut() {
            if state.stored.full_pass_time == 0 {
                continue;
            }
            let undecided = state.pending.values().filter(|run| run.is_undecided());
            let verified = undecided
                .map(|run| run.verified_time)
                .fold(self.read_time, Timestamp::min);
            // The wall clock may have been set back.
            let before = state.stored.verified_time.min(self.round_time.nanos());
            state.stored.verified_time = before.max(verified.nanos());
        }
    }

    fn count_overdue_runs(&mut self) {
        let is_lagging = self.outgoing.exceeds(LAG_MAX);
        for state in self.namespaces.values_mut() {
            // A new verifier keeps its predecessor's verdict until it has measured the lag.
            let is_lagging = is_lagging.unwrap_or(state.stored.overdue_runs > 0);
            // Another namespace's stuck task delays acknowledgements, but not this result.
            let is_old = state.stored.verified_time < self.round_time.minus(LAG_MAX).nanos();
            state.stored.overdue_runs = match is_lagging && is_old {
                true => state.undecided() as i64,
                false => 0,
            };
        }
    }
}

fn require_all(cluster: &ClusterName, shards: &[ShardProgress]) -> Result<(), RoundError> {
    match shards.iter().filter(|shard| shard.instance_id == 0).count() {
        0 => Ok(()),
        count => Err(RoundError::Shards {
            cluster: cluster.clone(),
            count,
        }),
    }
}

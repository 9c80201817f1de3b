//! The rules of a round, in which the standing verification takes the changed runs from the shards'
//! logs.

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
use proto_replication::{
    LAG_MAX,
    meridian::replication::v1::{
        ChangeLogPosition, PollShardChangesRequest, ShardChanges, ShardProgress,
    },
};
use tokio::time::Instant;

use super::{Call, UNDECIDED_PAUSE, Verifier, call::Source};
use crate::{basis, key::Key, progress};

/// The log entries that one round reads from all shards together, and at least from each.
const ENTRIES_PER_ROUND: u32 = 8_000;
const ENTRIES_PER_SHARD_MIN: u32 = 20;

#[derive(Debug, thiserror::Error)]
#[error(
    "{count} of the shards of cluster {cluster} did not report their progress; check its history hosts"
)]
pub(crate) struct SilentShards {
    cluster: ClusterName,
    count: usize,
}

/// What the logs and the remote shards have reported in a round.
pub(crate) struct Polled {
    pub here: ClusterName,
    pub changes: Vec<ShardChanges>,
    /// Empty if the remote cluster does not report its shards.
    pub remote: Vec<ShardProgress>,
    /// A time before both were read.
    pub began: Instant,
}

/// The changes that a round has taken from the logs.
pub(crate) struct Changes {
    /// The record must not be stored before these are executed.
    pub comparisons: Vec<Call>,
    /// Whether the logs have more entries that are ready to be read.
    pub has_backlog: bool,
    /// The time before which every change was read, unless some shards were left out.
    pub read_time: Result<Timestamp, SilentShards>,
}

/// The settings that apply at the end of a round.
pub(crate) struct RoundLimits {
    pub may_resend: bool,
    pub pass_interval: Duration,
}

impl Verifier {
    /// Takes an operator's request for a full pass.
    pub fn accept_request(&mut self, request_id: i64, id: &NamespaceId) {
        self.record.last_request_id = request_id;
        if let Some(state) = self.namespaces.get_mut(id) {
            state.stored.request_id = request_id;
            state.checked_at = None;
            for run in state.pending.values_mut() {
                run.next_check = Default::default();
            }
        }
    }

    /// Returns the next read of the logs. `saved` are the positions in the stored record.
    pub fn poll_request(&self, saved: &[VerificationShard]) -> PollShardChangesRequest {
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
            stored_positions: saved.iter().map(to_wire).collect(),
            limit: self.read_limit(),
            recheck_received: false,
        }
    }

    /// Advances the positions of the shards that have responded, after a read with this `limit`. Fails
    /// if some have not, and there is no earlier round from which they could continue.
    pub fn take_changes(&mut self, polled: Polled, limit: u32) -> Result<Changes, SilentShards> {
        let Polled {
            here,
            changes,
            mut remote,
            began,
        } = polled;
        let local = progress::of_polled(&changes);
        let responded = require_all(&here, &local).and(require_all(&self.cluster, &remote));
        let can_continue =
            self.record.shards.len() == local.len() && self.basis.ids().len() == remote.len();
        let responded = match responded {
            Err(silent) if !can_continue => return Err(silent),
            responded => responded,
        };
        self.unavailable = self.leave_out_shards(&local, &mut remote);
        if responded.is_ok() {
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
        Ok(Changes {
            comparisons: self.compare(changed, Source::Changes),
            has_backlog,
            read_time: responded.map(|()| read_time),
        })
    }

    /// Ends a round that has compared every change before `read_time`.
    pub fn end_round(&mut self, read_time: Timestamp, limits: RoundLimits, now: Instant) {
        self.read_time = read_time;
        self.restart_overflowed(limits.may_resend);
        self.start_passes(limits.pass_interval);
        self.advance_verified_times();
        self.count_overdue_runs(now);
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
        left_out.extend(basis::unavailable_shards(remote, self.shard_count));
        left_out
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
        let shard_count = self.shard_count.unsigned_abs();
        (ENTRIES_PER_ROUND / shard_count).max(ENTRIES_PER_SHARD_MIN)
    }

    /// Takes the new positions, and schedules a rescan of the shards whose changes are unknown.
    /// Returns the changed runs, which the caller must compare before the record is stored.
    fn advance_positions(
        &mut self,
        changes: Vec<ShardChanges>,
        remote: &[ShardProgress],
    ) -> BTreeMap<NamespaceId, Vec<Key>> {
        let mut stale = self.basis.invalid_shards(remote, self.shard_count);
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

    fn count_overdue_runs(&mut self, now: Instant) {
        let is_lagging = self.outgoing.exceeds(LAG_MAX, now);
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

fn require_all(cluster: &ClusterName, shards: &[ShardProgress]) -> Result<(), SilentShards> {
    match shards.iter().filter(|shard| shard.instance_id == 0).count() {
        0 => Ok(()),
        count => Err(SilentShards {
            cluster: cluster.clone(),
            count,
        }),
    }
}

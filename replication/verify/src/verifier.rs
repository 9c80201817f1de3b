//! The verifier: a pure machine that decides which runs to compare with a remote cluster, and what
//! their differences mean. It returns its [`Call`]s and takes their responses, and reads no clock.
//!
//! Runs come from the shards' change logs and from *passes* over all runs. A run that differs, or that
//! could not be compared, is *pending* until a comparison succeeds. The [`Mode`] decides how long that
//! may take.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use namespaces::{ClusterInfo, Namespace};
use proto_ids::{ClusterName, NamespaceId, Timestamp};
use proto_messages::meridian::record::v1::{
    VerificationNamespace, VerificationRecord, verification_pass::Kind as PassKind,
};
use tokio::time::Instant;

use self::{lag::Lag, pending::PendingRun, settings_diff::SettingsDiff, turns::PassTurns};
use crate::{basis::Basis, key::Key, results::is_of_databases};

mod backoff;
mod call;
mod changes;
mod differences;
mod lag;
mod namespace_check;
mod passes;
mod pending;
mod repairs;
mod report;
mod request;
mod settings_diff;
#[cfg(test)]
mod tests;
mod turns;

pub(crate) use self::{
    backoff::Backoff,
    call::{Call, Comparison, Due, Rechecked, Response, Runs},
    changes::{Polled, RoundLimits, SilentShards},
    namespace_check::RemoteNamespace,
    passes::{Rates, Step},
    pending::Difference,
    repairs::{Budget, Repairs},
    request::{DIFFERING_MAX, Reread},
};

/// The most differing runs that are listed for a namespace. Further ones are only counted.
pub(crate) const FINDINGS_MAX: usize = 1_000;
/// With this many undecided runs, no more runs are compared until the lag has drained.
const UNDECIDED_PAUSE: usize = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// It verifies all shared namespaces, continuously. A difference is a finding only once it has
    /// outlasted the replication lag.
    Standing,
    /// It verifies one namespace up to now, for a command that sets the deadline.
    Request(Priority),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Foreground,
    /// The calls yield to clients.
    Background,
}

/// Where a namespace is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActiveIn {
    Local,
    Remote,
    Third,
}

pub(crate) struct Verifier {
    pub mode: Mode,
    /// The remote cluster.
    pub cluster: ClusterName,
    /// This cluster's shards.
    pub shard_count: i32,
    /// Without its namespaces and remote instances, which are in `namespaces` and `basis`.
    pub record: VerificationRecord,
    pub basis: Basis,
    pub namespaces: BTreeMap<NamespaceId, NamespaceState>,
    /// When the current round began.
    pub round_time: Timestamp,
    /// Every change before this time was read from the logs.
    read_time: Timestamp,
    /// The local shards that the last round left out, because they or their remote shards did not respond.
    unavailable: BTreeSet<i32>,
    /// Replication to the remote cluster, and from it.
    outgoing: Lag,
    incoming: Lag,
    turns: PassTurns,
}

pub(crate) struct NamespaceState {
    pub namespace: Arc<Namespace>,
    pub active_in: ActiveIn,
    /// When this verifier began with the namespace.
    pub added_at: Instant,
    /// Without its pending runs, which are in `pending`.
    pub stored: VerificationNamespace,
    pub pending: BTreeMap<Key, PendingRun>,
    /// Whether its first pass has started. Its changes are compared from then on.
    pub is_started: bool,
    /// When the remote namespace was last checked. `None` makes a check due immediately.
    pub checked_at: Option<Instant>,
    /// Whether the last check succeeded.
    pub is_available: bool,
    /// Since when and why checks have failed.
    check_failure: Option<(Instant, String)>,
    /// Why a comparison of runs failed in this round.
    pub compare_error: String,
    pub is_remote_partial: bool,
    settings: SettingsDiff,
    /// The repaired runs when the newest pass began.
    repaired_before_pass: i64,
    pub deletions_repeated_at: Option<Instant>,
    /// Whether it has more missing runs than can be listed, and needs a backfill.
    pub has_many_missing: bool,
    /// The closed runs among the omitted ones. Only a request counts them.
    omitted_closed_runs: i64,
}

impl Mode {
    pub fn priority(self) -> Priority {
        match self {
            Self::Standing => Priority::Foreground,
            Self::Request(priority) => priority,
        }
    }

    /// The priority of passes and scrubs.
    pub fn bulk_priority(self) -> Priority {
        match self {
            Self::Standing => Priority::Background,
            Self::Request(priority) => priority,
        }
    }
}

impl NamespaceState {
    fn new(
        namespace: Arc<Namespace>,
        mut stored: VerificationNamespace,
        is_started: bool,
        now: Instant,
    ) -> Self {
        let pending = std::mem::take(&mut stored.pending).into_iter();
        Self {
            namespace,
            active_in: ActiveIn::Third,
            added_at: now,
            pending: pending.map(PendingRun::from_record).collect(),
            stored,
            is_started,
            checked_at: None,
            is_available: false,
            check_failure: None,
            compare_error: String::new(),
            is_remote_partial: false,
            settings: SettingsDiff::default(),
            repaired_before_pass: 0,
            deletions_repeated_at: None,
            has_many_missing: false,
            omitted_closed_runs: 0,
        }
    }

    pub fn undecided(&self) -> usize {
        self.pending
            .values()
            .filter(|run| run.is_undecided())
            .count()
    }

    pub fn findings(&self) -> usize {
        self.pending
            .values()
            .filter(|run| run.finding.is_some())
            .count()
    }

    /// Records when the failover version changed. An older result is not current.
    fn observe_failover(&mut self, now: Timestamp) {
        let (stored, version) = (&mut self.stored, self.namespace.failover_version.get());
        if stored.failover_version != version && stored.verified_time != 0 {
            stored.failover_time = now.nanos();
        }
        stored.failover_version = version;
        // The wall clock may have been set back.
        stored.failover_time = stored.failover_time.min(now.nanos());
    }

    fn to_record(&self) -> VerificationNamespace {
        let check_error = self.check_failure.as_ref().map(|(_, error)| error);
        VerificationNamespace {
            error: check_error.unwrap_or(&self.compare_error).clone(),
            pending: self
                .pending
                .iter()
                .map(|(key, run)| run.to_record(key))
                .collect(),
            ..self.stored.clone()
        }
    }
}

impl Verifier {
    /// Returns a standing verifier that continues from a stored record.
    pub fn new(
        cluster: ClusterName,
        shard_count: i32,
        mut record: VerificationRecord,
        now: Instant,
    ) -> Self {
        let mut namespaces = BTreeMap::new();
        for (id, stored) in std::mem::take(&mut record.namespaces) {
            let is_in_pass = record.passes.iter().any(|p| p.namespaces.contains_key(&id));
            let is_started = stored.full_pass_time != 0 || is_in_pass;
            // `sync_namespaces` replaces the placeholder, or removes the namespace.
            let state = NamespaceState::new(Arc::default(), stored, is_started, now);
            namespaces.insert(NamespaceId::new(id), state);
        }
        Self {
            mode: Mode::Standing,
            cluster,
            shard_count,
            basis: Basis::of_record(&record),
            record,
            namespaces,
            round_time: Timestamp::ZERO,
            read_time: Timestamp::ZERO,
            unavailable: BTreeSet::new(),
            outgoing: Lag::default(),
            incoming: Lag::default(),
            turns: PassTurns::new(now),
        }
    }

    pub fn to_record(&self) -> VerificationRecord {
        let namespaces = self.namespaces.iter();
        let mut record = VerificationRecord {
            namespaces: namespaces
                .map(|(id, n)| (id.to_string(), n.to_record()))
                .collect(),
            ..self.record.clone()
        };
        self.basis.store_in(&mut record);
        record
    }

    /// Whether the remote cluster reports its shards' instance ids and replication progress.
    fn has_remote_progress(&self) -> bool {
        !self.basis.ids().is_empty()
    }

    /// Discards everything if either cluster has another database than before, and then returns true.
    pub fn sync_databases(
        &mut self,
        own: &ClusterInfo,
        remote: &ClusterInfo,
        now: Instant,
    ) -> bool {
        if is_of_databases(&self.record, own, remote) {
            return false;
        }
        let empty = VerificationRecord {
            cluster_id: own.cluster_id.clone(),
            remote_cluster_id: remote.cluster_id.clone(),
            ..Default::default()
        };
        *self = Self::new(self.cluster.clone(), self.shard_count, empty, now);
        true
    }

    /// Adds those of `all` that both clusters share, and removes all other namespaces.
    pub fn sync_namespaces(
        &mut self,
        all: impl IntoIterator<Item = Arc<Namespace>>,
        here: &ClusterName,
        time: Timestamp,
        now: Instant,
    ) {
        let mut before = std::mem::take(&mut self.namespaces);
        for namespace in all {
            let is_shared = namespace.lives_in(here) && namespace.lives_in(&self.cluster);
            if !is_shared || !namespace.is_replicated() || namespace.is_deleted() {
                continue;
            }
            let mut state = before.remove(&namespace.id).unwrap_or_else(|| {
                NamespaceState::new(
                    namespace.clone(),
                    VerificationNamespace::default(),
                    false,
                    now,
                )
            });
            if state.namespace.notification_version != namespace.notification_version {
                state.checked_at = None;
            }
            state.active_in = match &namespace.active_cluster {
                active if active == here => ActiveIn::Local,
                active if *active == self.cluster => ActiveIn::Remote,
                _ => ActiveIn::Third,
            };
            state.compare_error.clear();
            state.namespace = namespace.clone();
            state.observe_failover(time);
            self.namespaces.insert(namespace.id.clone(), state);
        }
        for id in before.keys() {
            self.remove_from_passes(id, |_| true);
        }
    }

    /// Discards the namespace's result, so that it gets a first pass again.
    pub fn restart(&mut self, id: &NamespaceId) {
        let Some(state) = self.namespaces.get_mut(id) else {
            return;
        };
        state.is_started = false;
        state.pending.clear();
        let stored = &mut state.stored;
        (stored.verified_time, stored.full_pass_time) = (0, 0);
        (stored.checked_runs, stored.omitted_runs) = (0, 0);
        self.remove_from_passes(id, |_| true);
    }

    fn remove_from_passes(&mut self, id: &NamespaceId, is_meant: impl Fn(PassKind) -> bool) {
        self.record.passes.retain_mut(|pass| {
            let is_removed = is_meant(pass.kind()) && pass.namespaces.remove(id.as_str()).is_some();
            !(is_removed && pass.namespaces.is_empty())
        });
    }
}

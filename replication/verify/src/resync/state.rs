//! The state of the verification against one remote cluster, and its stored form.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use namespaces::Namespace;
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, Timestamp};
use proto_messages::meridian::record::v1::{
    VerificationNamespace, VerificationRecord, verification_pass::Kind as PassKind,
};
use replication_peer::remotes;
use tokio::time::Instant;

use super::{
    backoff::Backoff,
    context::{Context, ScopedTask},
    lag::Lag,
    meters::Known,
    pending::PendingRun,
    settings_diff::SettingsDiff,
};
use crate::{basis::Basis, completeness::Key, results::is_of_databases};

/// The most differing runs that are listed for a namespace. Further ones are only counted.
pub(super) const FINDINGS_MAX: usize = 1_000;
/// With this many undecided runs, no more runs are compared until the lag has drained.
pub(super) const UNDECIDED_PAUSE: usize = 2_000;

/// Where a namespace is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ActiveIn {
    Local,
    Remote,
    Third,
}

/// Verifies all namespaces against one remote cluster. One task owns it, so a stored record never
/// has a position whose changes are still being compared.
pub(super) struct Verifier {
    pub context: Arc<Context>,
    pub cluster: ClusterName,
    /// Without its namespaces and remote instances, which are in `namespaces` and `basis`.
    pub record: VerificationRecord,
    pub basis: Basis,
    /// The local shards that the last round left out, because they or their remote shards did not respond.
    pub unavailable: BTreeSet<i32>,
    pub namespaces: BTreeMap<NamespaceId, NamespaceState>,
    /// The record in the store, and when this verifier wrote it.
    pub saved: VerificationRecord,
    pub saved_at: Option<Instant>,
    /// Replication to the remote cluster, and from it.
    pub outgoing: Lag,
    pub incoming: Lag,
    /// When the current round began.
    pub round_time: Timestamp,
    /// Every change before this time was read from the logs.
    pub read_time: Timestamp,
    /// Chooses the namespace that is named in the request for the remote cluster's progress.
    pub probe_index: usize,
    /// Set while the remote cluster is known not to report its progress.
    pub skip_probes_until: Option<Instant>,
    /// When runs were replaced during the last minute.
    pub replacements: Vec<Instant>,
}

pub(super) struct NamespaceState {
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
    pub check_failure: Option<(Instant, String)>,
    /// Why a comparison of runs failed in this round.
    pub compare_error: String,
    pub is_remote_partial: bool,
    pub settings: SettingsDiff,
    /// The repaired runs when the newest pass began.
    pub repaired_before_pass: i64,
    pub deletions_repeated_at: Option<Instant>,
    pub backfill: BackfillState,
}

#[derive(Default)]
pub(super) struct BackfillState {
    pub job: Option<ScopedTask>,
    pub progress: Arc<Mutex<Known>>,
    pub next: Backoff,
    /// Whether the verification found more missing runs than it can list.
    pub has_many_missing: bool,
}

impl NamespaceState {
    fn new(namespace: Arc<Namespace>, mut stored: VerificationNamespace, is_started: bool) -> Self {
        let pending = std::mem::take(&mut stored.pending).into_iter();
        Self {
            namespace,
            active_in: ActiveIn::Third,
            added_at: Instant::now(),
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
            backfill: BackfillState::default(),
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
    /// Continues from a stored record.
    pub fn new(context: Arc<Context>, cluster: ClusterName, saved: VerificationRecord) -> Self {
        let mut record = saved.clone();
        let mut namespaces = BTreeMap::new();
        for (id, stored) in std::mem::take(&mut record.namespaces) {
            let is_in_pass = record.passes.iter().any(|p| p.namespaces.contains_key(&id));
            let is_started = stored.full_pass_time != 0 || is_in_pass;
            // `sync_namespaces` replaces the placeholder, or removes the namespace.
            let state = NamespaceState::new(Arc::default(), stored, is_started);
            namespaces.insert(NamespaceId::new(id), state);
        }
        Self {
            context,
            cluster,
            basis: Basis::of_record(&record),
            unavailable: BTreeSet::new(),
            record,
            namespaces,
            saved,
            saved_at: None,
            outgoing: Lag::default(),
            incoming: Lag::default(),
            round_time: Timestamp::ZERO,
            read_time: Timestamp::ZERO,
            probe_index: 0,
            skip_probes_until: None,
            replacements: Vec::new(),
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
    pub fn has_remote_progress(&self) -> bool {
        !self.basis.ids().is_empty()
    }

    /// Whether the directory allows replication with the remote cluster.
    pub fn may_replicate(&self) -> bool {
        let deps = &self.context.deps;
        let remote = deps.remotes.clusters().get(&self.cluster);
        remote.is_some_and(|remote| remotes::may_replicate(&remote, &deps.settings))
    }

    /// Discards everything if either cluster has another database than before.
    pub fn sync_cluster_ids(&mut self) {
        let clusters = self.context.deps.remotes.clusters();
        let (own, remote) = (clusters.current(), clusters.get(&self.cluster));
        let Some(remote) = remote.filter(|remote| !is_of_databases(&self.record, &own, remote))
        else {
            return;
        };
        let empty = VerificationRecord {
            cluster_id: own.cluster_id.clone(),
            remote_cluster_id: remote.cluster_id.clone(),
            ..Default::default()
        };
        let saved = std::mem::take(&mut self.saved);
        *self = Self::new(self.context.clone(), self.cluster.clone(), empty);
        self.saved = saved;
    }

    /// Adds the namespaces that both clusters share, and removes all others.
    pub fn sync_namespaces(&mut self) {
        let deps = &self.context.deps;
        let here = deps.remotes.clusters().current_name();
        let mut before = std::mem::take(&mut self.namespaces);
        for namespace in deps.registry.all() {
            let is_shared = namespace.lives_in(&here) && namespace.lives_in(&self.cluster);
            if !is_shared || !namespace.is_replicated() || namespace.is_deleted() {
                continue;
            }
            let mut state = before.remove(&namespace.id).unwrap_or_else(|| {
                NamespaceState::new(namespace.clone(), VerificationNamespace::default(), false)
            });
            if state.namespace.notification_version != namespace.notification_version {
                state.checked_at = None;
            }
            state.active_in = match &namespace.active_cluster {
                active if *active == here => ActiveIn::Local,
                active if *active == self.cluster => ActiveIn::Remote,
                _ => ActiveIn::Third,
            };
            state.compare_error.clear();
            state.namespace = namespace.clone();
            state.observe_failover(self.context.now());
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

    pub fn remove_from_passes(&mut self, id: &NamespaceId, is_meant: impl Fn(PassKind) -> bool) {
        self.record.passes.retain_mut(|pass| {
            let is_removed = is_meant(pass.kind()) && pass.namespaces.remove(id.as_str()).is_some();
            !(is_removed && pass.namespaces.is_empty())
        });
    }
}

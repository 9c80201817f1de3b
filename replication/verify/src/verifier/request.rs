//! The rules of a verifier that serves one command, in [`Mode::Request`].
//!
//! A pending run is one whose newest known state the remote cluster did not have. Further changes come
//! from a watch, and replace that state. So once no run is pending and no pass is left, the remote
//! cluster has every write up to the watch's positions.

use std::{collections::BTreeSet, sync::Arc};

use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_messages::meridian::record::v1::{
    VerificationNamespace, VerificationPass, VerificationPassCount, VerificationRecord,
    verification_pass::Kind as PassKind,
};
use proto_replication::meridian::replication::v1::{RunStanding, run_difference::Kind};
use tokio::time::Instant;

use super::{
    Call, Comparison, Due, Mode, NamespaceState, Priority, Rechecked, Runs, Verifier,
    call::Source,
    pending::{Compared, PendingRun},
};
use crate::{
    key::{Key, key_of},
    scan,
};

/// The differing runs that are kept to be compared again. Further ones are only counted.
pub(crate) const DIFFERING_MAX: usize = 10_000;

/// Which pending runs are read again, besides those whose state is unknown or may be outdated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reread {
    /// None. A busy run's newest state is always in flight, so its earlier one is waited for.
    Needed,
    /// All, so that a run that has been deleted since is not reported as missing.
    All,
}

impl Verifier {
    pub fn for_request(
        namespace: Arc<Namespace>,
        cluster: ClusterName,
        shard_count: i32,
        now: Instant,
    ) -> Self {
        let mut verifier = Self::new(cluster, shard_count, VerificationRecord::default(), now);
        verifier.mode = Mode::Request(Priority::Foreground);
        let id = namespace.id.clone();
        let state = NamespaceState::new(namespace, VerificationNamespace::default(), true, now);
        verifier.namespaces.insert(id, state);
        verifier
    }

    /// The request's only namespace.
    pub fn requested(&self) -> &NamespaceState {
        self.namespaces
            .values()
            .next()
            .expect("a request has a namespace")
    }

    fn requested_mut(&mut self) -> &mut NamespaceState {
        self.namespaces
            .values_mut()
            .next()
            .expect("a request has a namespace")
    }

    /// Takes over the runs that a stored result has left pending, and returns their comparison.
    pub fn resume(&mut self, stored: &VerificationNamespace) -> Vec<Call> {
        let pending = stored.pending.iter().cloned().map(PendingRun::from_record);
        self.requested_mut().pending.extend(pending);
        self.recheck_now(Reread::Needed)
    }

    /// Starts the request's only pass, over these shards.
    pub fn scan(&mut self, shard_ids: BTreeSet<i32>) {
        let id = self.requested().namespace.id.to_string();
        self.record.passes = vec![VerificationPass {
            kind: PassKind::First as i32,
            namespaces: [(id, VerificationPassCount::default())].into(),
            ..scan::over(shard_ids)
        }];
    }

    /// Returns the pass's next page, or `None` at its end. A request does not pace it.
    pub fn next_scanned(&self, per_host: usize) -> Option<Call> {
        let pass = self.record.passes.first()?;
        (!pass.shard_ids.is_empty()).then(|| self.page_call(0, per_host))
    }

    /// The runs that the pass has compared.
    pub fn scanned(&self) -> VerificationPassCount {
        let counts = self
            .record
            .passes
            .iter()
            .flat_map(|pass| pass.namespaces.values());
        counts.copied().next().unwrap_or_default()
    }

    /// Returns the comparison of runs that a watch has read. What was known of them no longer applies.
    pub fn follow(&mut self, states: Vec<RunStanding>) -> Vec<Call> {
        let priority = self.mode.priority();
        let state = self.requested_mut();
        for key in states.iter().map(|run| key_of(run.execution.as_ref())) {
            match state.pending.get_mut(&key) {
                // Only a scrub can tell that the damage is gone.
                Some(run) if run.needs_scrub => run.sighting = None,
                _ => drop(state.pending.remove(&key)),
            }
        }
        let comparison = (!states.is_empty()).then(|| Comparison {
            namespace: state.namespace.clone(),
            runs: Runs::States(states),
            priority,
            source: Source::Changes,
        });
        Vec::from_iter(comparison.map(Call::Compare))
    }

    /// Returns the comparison of all pending runs, without regard to the lag.
    pub fn recheck_now(&self, reread: Reread) -> Vec<Call> {
        let state = self.requested();
        let mut due = Due::default();
        for (key, run) in state.differing() {
            let sighting = run.sighting.as_ref();
            due.sighted
                .extend(sighting.map(|sighting| sighting.run.clone()));
            // A later run can take the workflow id without a change of this one.
            let is_outdated = sighting.is_none_or(|s| s.difference.kind == Kind::NotCurrent);
            if is_outdated || reread == Reread::All {
                due.add_present(key, run.needs_scrub);
            }
        }
        Vec::from_iter(due.into_call(&state.namespace))
    }

    /// Forgets the differing runs, once a backfill has resent them.
    pub fn clear_differing(&mut self) {
        let state = self.requested_mut();
        state.pending.retain(|_, run| run.is_expected);
        (state.stored.omitted_runs, state.omitted_closed_runs) = (0, 0);
    }

    pub(super) fn record_requested_recheck(
        &self,
        state: &mut NamespaceState,
        Rechecked { earlier, present }: Rechecked,
        now: Instant,
    ) {
        for one in earlier.into_iter().chain(present).map(Compared::from) {
            let key = key_of(one.run.execution.as_ref());
            // If its earlier state has arrived, the present one may be later than the request needs.
            let Some(run) = state.pending.get_mut(&key).filter(|run| !run.is_expected) else {
                continue;
            };
            run.needs_scrub &= one.difference.is_some();
            let circumstances = self.circumstances(false, run.verified_time, now);
            state.record_comparison(one, circumstances, &mut 0);
        }
    }
}

impl NamespaceState {
    /// The pending runs of a request, without those that only have buffered events.
    pub fn differing(&self) -> impl Iterator<Item = (&Key, &PendingRun)> {
        self.pending.iter().filter(|(_, run)| !run.is_expected)
    }

    /// Their number, with the runs that were only counted.
    pub fn lacking(&self) -> usize {
        self.differing().count() + self.stored.omitted_runs.unsigned_abs() as usize
    }

    /// The runs that have buffered events, and how many.
    pub fn buffered(&self) -> impl Iterator<Item = (&Key, i32)> {
        let counts = self
            .pending
            .iter()
            .map(|(key, run)| (key, run.buffered_events));
        counts.filter(|(_, events)| 0 < *events)
    }
}

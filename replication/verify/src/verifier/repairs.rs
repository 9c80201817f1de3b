//! Chooses the repairs of findings. The active cluster resends runs, and a standby requests the repair
//! of its damaged or diverged copies. The history host then decides which copy is replaced, if any.
//!
//! A standby also relays to the active cluster what a third cluster wrote, because that cluster may
//! never return.

use std::{sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_ids::NamespaceId;
use proto_replication::meridian::replication::v1::{RunStanding, run_difference::Kind};
use tokio::time::Instant;

use super::{ActiveIn, FINDINGS_MAX, NamespaceState, Verifier, pending::Difference};
use crate::key::Key;

/// The longest pause between two repairs of the same run.
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(600);
/// How often the deletions of a namespace are repeated while runs are resent.
const REPEAT_DELETIONS_EVERY: Duration = Duration::from_secs(600);
/// A namespace with more undecided runs than this is verified from the start.
const UNDECIDED_MAX: usize = 25_000;

/// The most repairs of each kind in one round.
pub(crate) struct Budget {
    pub resends: usize,
    pub replacements: usize,
}

/// The due repairs of one namespace.
pub(crate) struct Repairs {
    pub namespace: Arc<Namespace>,
    /// This cluster's copies that are to be replaced.
    pub replacements: Vec<(Key, Difference)>,
    pub resends: Vec<Key>,
    /// Whether the namespace's deletions are to be repeated before the resends.
    pub repeats_deletions: bool,
}

impl Verifier {
    /// Returns the repairs that are due, and postpones their repetition. `is_third` tells whether a
    /// failover version belongs to neither this cluster nor the remote one.
    pub fn due_repairs(
        &mut self,
        mut budget: Budget,
        is_third: impl Fn(i64) -> bool,
        now: Instant,
    ) -> Vec<Repairs> {
        let mut all = Vec::new();
        for state in self.namespaces.values_mut() {
            if !state.is_available || state.namespace.pause.is_on() {
                continue;
            }
            let Budget {
                resends,
                replacements,
            } = &mut budget;
            let (replacements, resends) = match state.active_in {
                ActiveIn::Local => (
                    Vec::new(),
                    state.take_due_repairs(resends, now, |found, _| !found.is_local),
                ),
                ActiveIn::Remote => (
                    state.take_due_repairs(replacements, now, |found, _| found.is_local),
                    state.take_due_repairs(resends, now, |found, run| {
                        is_missing_version(found.kind, run, &is_third)
                    }),
                ),
                ActiveIn::Third => continue,
            };
            if !replacements.is_empty() || !resends.is_empty() {
                let repeated = state.deletions_repeated_at;
                all.push(Repairs {
                    namespace: state.namespace.clone(),
                    replacements,
                    resends: resends.into_iter().map(|(key, _)| key).collect(),
                    repeats_deletions: state.active_in == ActiveIn::Local
                        && repeated.is_none_or(|at| at + REPEAT_DELETIONS_EVERY <= now),
                });
            }
        }
        all
    }

    /// Handles namespaces with more differences than can be tracked run by run.
    pub(super) fn restart_overflowed(&mut self, may_resend: bool) {
        let mut restarted: Vec<NamespaceId> = Vec::new();
        for (id, state) in &mut self.namespaces {
            if state.stored.omitted_runs > 0 {
                let findings = state
                    .pending
                    .values()
                    .filter_map(|run| run.finding.as_ref());
                let missing = findings.filter(|found| !found.is_damage()).count();
                let can_backfill = may_resend && state.active_in == ActiveIn::Local;
                // The backfill restarts the namespace when it begins.
                state.has_many_missing |= can_backfill && missing >= FINDINGS_MAX / 2;
                // Only a pass finds the omitted runs again.
                if state.findings() < FINDINGS_MAX / 2 {
                    restarted.push(id.clone());
                }
            }
            if state.undecided() > UNDECIDED_MAX {
                restarted.push(id.clone());
            }
        }
        for id in restarted {
            self.restart(&id);
        }
    }
}

/// Whether what the remote copy is missing was written under such a version.
fn is_missing_version(difference: Kind, run: &RunStanding, is_meant: impl Fn(i64) -> bool) -> bool {
    match difference {
        Kind::Missing | Kind::Behind => run.items.last().is_some_and(|last| is_meant(last.version)),
        Kind::Activity => run.activities.iter().any(|a| is_meant(a.version)),
        _ => false,
    }
}

impl NamespaceState {
    /// Notes that runs were resent, of which `sent` were readable.
    pub fn record_resent(&mut self, keys: &[Key], sent: i64) {
        for key in keys {
            if let Some(found) = (self.pending.get_mut(key)).and_then(|run| run.finding.as_mut()) {
                found.is_resent = !found.is_damage();
            }
        }
        self.stored.repaired_runs += sent;
    }

    /// Returns up to `budget` findings that are due for a repair, and postpones their next repair.
    fn take_due_repairs(
        &mut self,
        budget: &mut usize,
        now: Instant,
        is_meant: impl Fn(&Difference, &RunStanding) -> bool,
    ) -> Vec<(Key, Difference)> {
        let mut due = Vec::new();
        for (key, run) in &mut self.pending {
            // A finding that was loaded from the store is repaired only after it was seen again.
            if let (Some(found), Some(sighting)) = (&run.finding, &run.sighting)
                && *budget > 0
                && run.next_repair.is_due(now)
                && is_meant(found, &sighting.run)
            {
                due.push((key.clone(), found.clone()));
                *budget -= 1;
                run.next_repair.postpone(REPAIR_PAUSE_MAX, now);
                run.next_check = Default::default();
            }
        }
        due
    }
}

//! Compares runs, keeps those that differ as pending, and decides when a difference is a finding.

use std::{collections::BTreeMap, time::Duration};

use proto_ids::{
    NamespaceId, ShardId, Timestamp, WorkflowId,
    mutant::{self, Mutant},
};
use proto_messages::meridian::record::v1::verification_pass::Kind as PassKind;
use proto_replication::meridian::replication::v1::{
    ComparedRun, RunStanding, run_difference::Kind,
};
use tokio::time::Instant;

use super::{
    ActiveIn, Call, Comparison, DIFFERING_MAX, Due, FINDINGS_MAX, Mode, NamespaceState, Rechecked,
    Runs, Verifier,
    call::Source,
    pending::{Compared, Difference, PendingRun, Sighting, is_closed},
};
use crate::{
    error::ComparisonError,
    key::{Key, key_of},
    results::kind_name,
};

/// The most pending runs of a namespace that one round compares again.
const RECHECKS_PER_ROUND: usize = 4_000;
/// The longest pause between comparisons of a pending run.
const RECHECK_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The same for a damaged remote copy, while few runs are pending.
const REMOTE_DAMAGE_PAUSE: Duration = Duration::from_secs(3);
/// The pause grows with the pending runs, so that at most this many are scrubbed per second.
const REMOTE_DAMAGE_RECHECKS_PER_SECOND: u64 = 5;
/// State can be visible before it is stored with its replication task, but not for this long.
const WRITE_DELAY: Duration = Duration::from_millis(1_500);
/// Damage does not depend on the lag, so it is a finding after this long even if streams are stuck.
const DAMAGE_WAIT: Duration = Duration::from_secs(10);
/// How long an active cluster waits for late tasks of the standby.
const LATE_TASKS_WAIT: Duration = Duration::from_secs(60);
/// The lag that a standby assumes for an active cluster that does not report its progress.
const ASSUMED_LAG: Duration = Duration::from_secs(300);

/// When and how runs were compared.
#[derive(Clone, Copy)]
pub(super) struct Circumstances {
    mode: Mode,
    is_scrub: bool,
    /// The runs' writes before this time were compared earlier.
    verified_time: Timestamp,
    /// A wall time before the runs were read.
    time: Timestamp,
    at: Instant,
}

impl Verifier {
    /// Returns the comparisons of runs, in the namespaces whose first pass has started.
    pub(super) fn compare(
        &self,
        runs: BTreeMap<NamespaceId, Vec<Key>>,
        source: Source,
    ) -> Vec<Call> {
        let priority = match source {
            Source::Changes => self.mode.priority(),
            Source::Pass { .. } => self.mode.bulk_priority(),
        };
        let calls = runs.into_iter().filter_map(|(id, keys)| {
            let state = self.namespaces.get(&id).filter(|state| state.is_started)?;
            Some(Call::Compare(Comparison {
                namespace: state.namespace.clone(),
                runs: Runs::Keys(keys),
                priority,
                source,
            }))
        });
        calls.collect()
    }

    /// A run that differs or could not be compared is pending afterwards.
    pub(super) fn record_compared(
        &mut self,
        comparison: Comparison,
        result: Result<Vec<ComparedRun>, ComparisonError>,
        now: Instant,
    ) {
        let id = &comparison.namespace.id;
        let Some(mut state) = self.namespaces.remove(id) else {
            return;
        };
        let verified_time = match comparison.source {
            Source::Changes
            | Source::Pass {
                kind: PassKind::Scheduled,
                ..
            } => self.read_time,
            Source::Pass { .. } => Timestamp::from_nanos(state.stored.verified_time),
        };
        let circumstances = self.circumstances(comparison.is_scrub(), verified_time, now);
        let (mut runs, mut closed_runs) = (0, 0);
        match result {
            Ok(compared) => {
                let mut room = match self.mode {
                    // It pauses its passes instead, until the lag has drained.
                    Mode::Standing => usize::MAX,
                    Mode::Request(_) => DIFFERING_MAX.saturating_sub(state.differing().count()),
                };
                for one in compared.into_iter().map(Compared::from) {
                    runs += i64::from(!one.run.gone);
                    closed_runs += i64::from(!one.run.gone && is_closed(&one.run));
                    state.record_comparison(one, circumstances, &mut room);
                }
            }
            Err(error) => {
                state.compare_error = error.to_string();
                let keys = match comparison.runs {
                    Runs::Keys(keys) => keys,
                    Runs::States(runs) => {
                        runs.iter().map(|r| key_of(r.execution.as_ref())).collect()
                    }
                };
                runs = keys.len() as i64;
                for key in keys {
                    state.add_pending(key, verified_time).needs_scrub |= circumstances.is_scrub;
                }
            }
        }
        if let Source::Pass { index, .. } = comparison.source
            && let Some(count) = self.record.passes[index].namespaces.get_mut(id.as_str())
        {
            count.checked_runs += runs;
            count.runs += runs;
            count.closed_runs += closed_runs;
        }
        self.namespaces.insert(id.clone(), state);
    }

    /// Returns the comparisons of the pending runs that are due.
    pub fn rechecks(&self, now: Instant) -> Vec<Call> {
        let states = self.namespaces.values();
        let calls =
            states.filter_map(|state| self.due_runs(state, now).into_call(&state.namespace));
        calls.collect()
    }

    pub(super) fn record_rechecked(
        &mut self,
        id: NamespaceId,
        result: Result<Rechecked, ComparisonError>,
        now: Instant,
    ) {
        let Some(mut state) = self.namespaces.remove(&id) else {
            return;
        };
        match (result, self.mode) {
            (Err(error), _) => state.compare_error = error.to_string(),
            (Ok(rechecked), Mode::Request(_)) => {
                self.record_requested_recheck(&mut state, rechecked, now);
            }
            (Ok(Rechecked { earlier, present }), Mode::Standing) => {
                let key = |one: &Compared| key_of(one.run.execution.as_ref());
                let earlier = earlier.into_iter().map(Compared::from);
                let mut earlier = BTreeMap::from_iter(earlier.map(|one| (key(&one), one)));
                let mut room = FINDINGS_MAX.saturating_sub(state.findings());
                for present in present.into_iter().map(Compared::from) {
                    let earlier = earlier.remove(&key(&present));
                    self.record_recheck(&mut state, (present, earlier), &mut room, now);
                }
            }
        }
        self.namespaces.insert(id, state);
    }

    pub(super) fn circumstances(
        &self,
        is_scrub: bool,
        verified_time: Timestamp,
        at: Instant,
    ) -> Circumstances {
        Circumstances {
            mode: self.mode,
            is_scrub,
            verified_time,
            time: self.round_time,
            at,
        }
    }

    fn due_runs(&self, state: &NamespaceState, now: Instant) -> Due {
        let mut due = Due::default();
        for (key, run) in &state.pending {
            if self.is_unavailable(state, key) {
                continue;
            }
            let sighting = run.sighting.as_ref();
            let outlasted = sighting.filter(|s| self.has_outlasted_lag(state, s, now));
            let is_decidable = run.is_undecided() && outlasted.is_some();
            if !is_decidable && !run.next_check.is_due(now) {
                continue;
            }
            due.add_present(key, run.needs_scrub);
            due.sighted
                .extend(outlasted.map(|sighting| sighting.run.clone()));
            if due.plain.len() + due.scrubbed.len() == RECHECKS_PER_ROUND {
                break;
            }
        }
        due
    }

    fn is_unavailable(&self, state: &NamespaceState, (workflow_id, _): &Key) -> bool {
        let shard = || {
            ShardId::for_workflow(
                &state.namespace.id,
                &WorkflowId::new(workflow_id),
                self.shard_count,
            )
        };
        !self.unavailable.is_empty() && self.unavailable.contains(&shard().get())
    }

    /// Whether replication can no longer explain a difference that was seen at `sighting`.
    fn has_outlasted_lag(&self, state: &NamespaceState, sighting: &Sighting, now: Instant) -> bool {
        let namespace = &state.namespace;
        let is_stable = state.is_available
            && !namespace.pause.is_on()
            && !namespaces::replication_pause::explains_lag(namespace, self.round_time)
            && namespace.failover_version == sighting.failover_version;
        let waited = now - sighting.at;
        let written = sighting.at + WRITE_DELAY;
        let (sent, received) = (
            self.outgoing.has_drained(written),
            self.incoming.has_drained(written),
        );
        let has_drained = match state.active_in {
            ActiveIn::Local => sent && (received || waited >= LATE_TASKS_WAIT),
            // A deletion or a winning branch of the active cluster may still be in flight.
            ActiveIn::Remote => {
                let has_all = !namespace.is_partial() && !self.incoming.needs_resync;
                sent && received && has_all && (self.has_remote_progress() || waited >= ASSUMED_LAG)
            }
            // Each standby lags behind the active cluster, whose own results show what is missing.
            ActiveIn::Third => false,
        };
        is_stable && (has_drained || sighting.is_damage && waited >= DAMAGE_WAIT)
    }

    /// Takes the comparison of a pending run's present state, and of its earlier state if that was due.
    fn record_recheck(
        &self,
        state: &mut NamespaceState,
        (present, earlier): (Compared, Option<Compared>),
        room: &mut usize,
        now: Instant,
    ) {
        let key = key_of(present.run.execution.as_ref());
        let Some(mut run) = state.pending.remove(&key) else {
            return;
        };
        let pause_max = recheck_pause_max(present.difference.as_ref(), state.pending.len());
        run.next_check.postpone(pause_max, now);
        let Some(difference) = present.difference else {
            if present.run.buffered_events > 0 {
                state.pending.insert(
                    key,
                    PendingRun {
                        next_check: run.next_check,
                        ..PendingRun::with_buffered(present.run.buffered_events)
                    },
                );
            }
            return;
        };
        run.needs_scrub |= difference.is_damage();
        run.is_closed = is_closed(&present.run);
        // A former active cluster keeps activity attempts that the new one never needs.
        run.is_expected = state.active_in != ActiveIn::Local && difference.kind == Kind::Activity;
        let version = state.namespace.failover_version;
        let sighting = run
            .sighting
            .take()
            .filter(|s| s.failover_version == version);
        let had_finding = run.finding.is_some();
        run.sighting = match (sighting, earlier) {
            (Some(sighting), Some(earlier)) => self.decide_sighting(
                state,
                &mut run,
                sighting,
                earlier.difference,
                &present.run,
                now,
            ),
            (sighting, _) => sighting.map(|sighting| Sighting {
                is_damage: difference.is_damage(),
                ..sighting
            }),
        };
        if run.sighting.is_none() {
            run.sighting = Some(state.sighting(present.run, difference, self.round_time, now));
        }
        if let Some(finding) = &mut run.finding {
            // The standby starts the repair, whichever copy loses.
            if finding.kind == Kind::Diverged {
                finding.is_local = state.active_in == ActiveIn::Remote;
            }
            if !had_finding && *room == 0 {
                state.stored.omitted_runs += 1;
                return;
            }
            if !had_finding {
                *room -= 1;
                self.log_finding(state, &key, finding);
            }
        }
        state.pending.insert(key, run);
    }

    /// Sets the run's finding from `found`, the difference of the sighted state. Returns the sighting
    /// instead if the lag can still explain that difference.
    fn decide_sighting(
        &self,
        state: &NamespaceState,
        run: &mut PendingRun,
        mut sighting: Sighting,
        found: Option<Difference>,
        present: &RunStanding,
        now: Instant,
    ) -> Option<Sighting> {
        if let Some(found) = &found {
            sighting.is_damage = found.is_damage();
            if !self.has_outlasted_lag(state, &sighting, now) {
                return Some(sighting);
            }
        }
        run.verified_time = sighting.time;
        run.finding = found.filter(|d| !run.is_expected && d.still_applies(&sighting.run, present));
        None
    }

    fn log_finding(
        &self,
        state: &NamespaceState,
        (workflow_id, run_id): &Key,
        finding: &Difference,
    ) {
        // Runs that are resent are logged in sum.
        if state.active_in != ActiveIn::Local || finding.is_damage() {
            tracing::warn!(namespace = %state.namespace.name, remote_cluster = %self.cluster, workflow_id, run_id,
                kind = kind_name(finding.kind), is_local = finding.is_local, detail = finding.detail,
                "verification found a run that is damaged or differs between clusters; see `meridian verify`");
        }
    }
}

impl NamespaceState {
    /// Makes a run pending, if it is not, and due in the next round.
    pub(super) fn add_pending(&mut self, key: Key, verified_time: Timestamp) -> &mut PendingRun {
        let run = self.pending.entry(key).or_insert_with(|| PendingRun {
            verified_time,
            ..PendingRun::default()
        });
        if std::mem::take(&mut run.is_expected) {
            run.verified_time = verified_time;
        }
        run.next_check = Default::default();
        run
    }

    /// `room` is the number of further runs that may become pending because they differ.
    pub(super) fn record_comparison(
        &mut self,
        compared: Compared,
        circumstances: Circumstances,
        room: &mut usize,
    ) {
        let Compared { run, difference } = compared;
        let key = key_of(run.execution.as_ref());
        let buffered_events = match circumstances.mode {
            Mode::Request(_) if mutant::is(Mutant::BufferedNotCounted) => 0,
            _ => run.buffered_events,
        };
        let known = self.pending.get(&key);
        let Some(difference) = difference else {
            if known.is_some_and(|known| known.needs_scrub) {
                self.add_pending(key, circumstances.verified_time)
                    .buffered_events = buffered_events;
            } else if buffered_events > 0 {
                self.pending
                    .insert(key, PendingRun::with_buffered(buffered_events));
            } else {
                self.pending.remove(&key);
            }
            return;
        };
        if known.is_none_or(|known| known.is_expected) {
            let Some(left) = room.checked_sub(1) else {
                self.stored.omitted_runs += 1;
                self.omitted_closed_runs += i64::from(is_closed(&run));
                return;
            };
            *room = left;
        }
        let sighting = self.sighting(run, difference, circumstances.time, circumstances.at);
        let is_damage = sighting.is_damage;
        let pending = self.add_pending(key, circumstances.verified_time);
        pending.needs_scrub |= circumstances.is_scrub || is_damage;
        pending.is_closed = is_closed(&sighting.run);
        pending.buffered_events = buffered_events;
        match circumstances.mode {
            // The oldest state is the first that can outlast the lag.
            Mode::Standing => pending.sighting.get_or_insert(sighting).is_damage |= is_damage,
            Mode::Request(_) => pending.sighting = Some(sighting),
        }
    }

    fn sighting(
        &self,
        run: RunStanding,
        difference: Difference,
        time: Timestamp,
        at: Instant,
    ) -> Sighting {
        Sighting {
            run,
            at,
            time,
            failover_version: self.namespace.failover_version,
            is_damage: difference.is_damage(),
            difference,
        }
    }
}

/// The longest pause before a run is compared again. Replacing a damaged remote copy changes nothing
/// in this cluster's logs, so only a recheck notices the repair.
fn recheck_pause_max(difference: Option<&Difference>, pending_runs: usize) -> Duration {
    if !difference.is_some_and(|found| found.kind == Kind::Damaged && !found.is_local) {
        return RECHECK_PAUSE_MAX;
    }
    Duration::from_secs(pending_runs as u64 / REMOTE_DAMAGE_RECHECKS_PER_SECOND)
        .clamp(REMOTE_DAMAGE_PAUSE, RECHECK_PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_remote_copies_are_rechecked_often_while_they_are_few() {
        for (kind, is_local, pending_runs, seconds) in [
            (Kind::Damaged, false, 8, 3),
            (Kind::Damaged, false, 50, 10),
            (Kind::Damaged, false, 1_000, 30),
            (Kind::Damaged, true, 8, 30),
            (Kind::Missing, false, 8, 30),
        ] {
            let found = Difference {
                kind,
                is_local,
                detail: String::new(),
                events: 0..0,
                is_resent: false,
            };
            let pause = recheck_pause_max(Some(&found), pending_runs);
            assert_eq!(pause, Duration::from_secs(seconds), "{found:?}");
        }
    }
}

//! Compares runs, keeps those that differ as pending, and decides when a difference is a finding.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, stream};
use proto_ids::{NamespaceId, Timestamp};
use proto_messages::meridian::record::v1::{
    VerificationPassCount, verification_pass::Kind as PassKind,
};
use proto_replication::meridian::replication::v1::{RunStanding, run_difference::Kind};
use tokio::time::Instant;

use super::{
    pending::{Compared, Difference, PendingRun, Sighting},
    state::{ActiveIn, FINDINGS_MAX, NamespaceState, Verifier},
};
use crate::{
    completeness::{Check, ComparisonError, Key, closed, key_of},
    results::kind_name,
};

/// Namespaces that are compared concurrently.
const CONCURRENCY: usize = 8;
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

/// Why runs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Changes,
    Pass(PassKind),
}

/// The pending runs of one namespace that are due.
#[derive(Default)]
struct Due {
    plain: Vec<Key>,
    scrubbed: Vec<Key>,
    /// Their earlier states that have outlasted the lag.
    sighted: Vec<RunStanding>,
}

/// The comparison of a pending run's present state, and of its earlier state if that was due.
type Rechecked = (Compared, Option<Compared>);

impl Verifier {
    /// Compares runs of namespaces whose first pass has started. A run that differs or cannot be
    /// compared is pending afterwards. Returns how many runs exist, by namespace.
    pub(super) async fn compare_runs(
        &mut self,
        runs: BTreeMap<NamespaceId, Vec<Key>>,
        source: Source,
    ) -> BTreeMap<NamespaceId, VerificationPassCount> {
        let scrub = matches!(
            source,
            Source::Pass(PassKind::Scheduled | PassKind::Requested)
        );
        let mut work = Vec::new();
        for (id, keys) in runs {
            let Some(state) = self.namespaces.get(&id).filter(|state| state.is_started) else {
                continue;
            };
            let check = self.check(state);
            work.push(match source {
                Source::Changes => (id, keys, check),
                Source::Pass(_) => (id, keys, check.in_background()),
            });
        }
        let results = stream::iter(work).map(|(id, keys, check)| async move {
            let compared = check.compare_keys(&keys, scrub).await;
            (id, keys, compared)
        });
        let results: Vec<_> = results.buffered(CONCURRENCY).collect().await;
        let mut counts = BTreeMap::new();
        for (id, keys, compared) in results {
            let Some(state) = self.namespaces.get_mut(&id) else {
                continue;
            };
            let verified_time = match source {
                Source::Changes | Source::Pass(PassKind::Scheduled) => self.read_time,
                Source::Pass(_) => Timestamp::from_nanos(state.stored.verified_time),
            };
            let count: &mut VerificationPassCount = counts.entry(id).or_default();
            match compared {
                Ok(compared) => {
                    for one in compared.into_iter().map(Compared::from) {
                        count.runs += i64::from(!one.run.gone);
                        count.closed_runs += if one.run.gone { 0 } else { closed([&one.run]) };
                        state.record_comparison(one, scrub, verified_time, self.round_time);
                    }
                }
                Err(error) => {
                    state.compare_error = error.to_string();
                    count.runs += keys.len() as i64;
                    for key in keys {
                        state.add_pending(key, verified_time).needs_scrub |= scrub;
                    }
                }
            }
        }
        counts
    }

    /// Compares the pending runs that are due.
    pub(super) async fn recheck_pending(&mut self) {
        let mut work = Vec::new();
        for (id, state) in &self.namespaces {
            let due = self.due_runs(state);
            if !due.plain.is_empty() || !due.scrubbed.is_empty() {
                work.push((id.clone(), due, self.check(state)));
            }
        }
        let results = stream::iter(work)
            .map(|(id, due, check)| async move { (id, recheck(check, due).await) });
        let results: Vec<_> = results.buffered(CONCURRENCY).collect().await;
        for (id, rechecked) in results {
            let Some(mut state) = self.namespaces.remove(&id) else {
                continue;
            };
            match rechecked {
                Ok(rechecked) => {
                    let mut room = FINDINGS_MAX.saturating_sub(state.findings());
                    for one in rechecked {
                        self.record_recheck(&mut state, one, &mut room);
                    }
                }
                Err(error) => state.compare_error = error.to_string(),
            }
            self.namespaces.insert(id, state);
        }
    }

    fn check(&self, state: &NamespaceState) -> Check {
        let check = self.context.check(&state.namespace, &self.cluster);
        check.resting_on(&self.basis)
    }

    fn due_runs(&self, state: &NamespaceState) -> Due {
        let mut due = Due::default();
        for (key, run) in &state.pending {
            if self.is_unavailable(state, key) {
                continue;
            }
            let sighting = run.sighting.as_ref();
            let outlasted = sighting.filter(|s| self.has_outlasted_lag(state, s));
            let is_decidable = run.is_undecided() && outlasted.is_some();
            if !is_decidable && !run.next_check.is_due() {
                continue;
            }
            match run.needs_scrub {
                true => due.scrubbed.push(key.clone()),
                false => due.plain.push(key.clone()),
            }
            due.sighted
                .extend(outlasted.map(|sighting| sighting.run.clone()));
            if due.plain.len() + due.scrubbed.len() == RECHECKS_PER_ROUND {
                break;
            }
        }
        due
    }

    fn is_unavailable(&self, state: &NamespaceState, (workflow_id, _): &Key) -> bool {
        let (shards, id) = (&self.context.deps.shards, state.namespace.id.as_str());
        !self.unavailable.is_empty()
            && (self.unavailable).contains(&shards.shard_of(id, workflow_id).get())
    }

    /// Whether replication can no longer explain a difference that was seen at `sighting`.
    fn has_outlasted_lag(&self, state: &NamespaceState, sighting: &Sighting) -> bool {
        let namespace = &state.namespace;
        let is_stable = state.is_available
            && !namespace.pause.is_on()
            && !namespaces::replication_pause::explains_lag(namespace, self.round_time)
            && namespace.failover_version == sighting.failover_version;
        let waited = sighting.at.elapsed();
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

    fn record_recheck(
        &self,
        state: &mut NamespaceState,
        (now, earlier): Rechecked,
        room: &mut usize,
    ) {
        let key = key_of(now.run.execution.as_ref());
        let Some(mut run) = state.pending.remove(&key) else {
            return;
        };
        let pause_max = recheck_pause_max(now.difference.as_ref(), state.pending.len());
        run.next_check.postpone(pause_max);
        let Some(difference) = now.difference else {
            if now.run.buffered_events > 0 {
                state.pending.insert(
                    key,
                    PendingRun {
                        is_expected: true,
                        next_check: run.next_check,
                        ..Default::default()
                    },
                );
            }
            return;
        };
        run.needs_scrub |= difference.is_damage();
        run.is_closed = closed([&now.run]) > 0;
        // A former active cluster keeps activity attempts that the new one never needs.
        run.is_expected = state.active_in != ActiveIn::Local && difference.kind == Kind::Activity;
        let version = state.namespace.failover_version;
        let sighting = run
            .sighting
            .take()
            .filter(|s| s.failover_version == version);
        let had_finding = run.finding.is_some();
        run.sighting = match (sighting, earlier) {
            (Some(sighting), Some(earlier)) => {
                self.decide_sighting(state, &mut run, sighting, earlier.difference, &now.run)
            }
            (sighting, _) => sighting.map(|sighting| Sighting {
                is_damage: difference.is_damage(),
                ..sighting
            }),
        };
        if run.sighting.is_none() {
            run.sighting = Some(state.sighting(now.run, self.round_time, &difference));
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
        now: &RunStanding,
    ) -> Option<Sighting> {
        if let Some(found) = &found {
            sighting.is_damage = found.is_damage();
            if !self.has_outlasted_lag(state, &sighting) {
                return Some(sighting);
            }
        }
        run.verified_time = sighting.time;
        run.finding = found.filter(|d| !run.is_expected && d.still_applies(&sighting.run, now));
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

    fn record_comparison(
        &mut self,
        compared: Compared,
        is_scrubbed: bool,
        verified_time: Timestamp,
        now: Timestamp,
    ) {
        let Compared { run, difference } = compared;
        let key = key_of(run.execution.as_ref());
        let needs_scrub = self.pending.get(&key).is_some_and(|run| run.needs_scrub);
        if let Some(difference) = difference {
            let sighting = self.sighting(run, now, &difference);
            let pending = self.add_pending(key, verified_time);
            pending.needs_scrub |= is_scrubbed || difference.is_damage();
            pending.sighting.get_or_insert(sighting).is_damage |= difference.is_damage();
        } else if needs_scrub {
            self.add_pending(key, verified_time);
        } else if run.buffered_events > 0 {
            let buffered = PendingRun {
                is_expected: true,
                ..PendingRun::default()
            };
            self.pending.insert(key, buffered);
        } else {
            self.pending.remove(&key);
        }
    }

    fn sighting(&self, run: RunStanding, time: Timestamp, difference: &Difference) -> Sighting {
        Sighting {
            run,
            at: Instant::now(),
            time,
            failover_version: self.namespace.failover_version,
            is_damage: difference.is_damage(),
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

async fn recheck(check: Check, due: Due) -> Result<Vec<Rechecked>, ComparisonError> {
    // The earlier states come first: a run that is deleted in between is then gone, not missing.
    let earlier = check.compare_states(due.sighted).await?.into_iter();
    let mut earlier: BTreeMap<Key, Compared> = earlier
        .map(Compared::from)
        .map(|one| (key_of(one.run.execution.as_ref()), one))
        .collect();
    let mut now = check.compare_keys(&due.plain, false).await?;
    let check = check.in_background();
    now.extend(check.compare_keys(&due.scrubbed, true).await?);
    let pairs = now.into_iter().map(Compared::from).map(|now| {
        let earlier = earlier.remove(&key_of(now.run.execution.as_ref()));
        (now, earlier)
    });
    Ok(pairs.collect())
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
                is_resent: false,
            };
            let pause = recheck_pause_max(Some(&found), pending_runs);
            assert_eq!(pause, Duration::from_secs(seconds), "{found:?}");
        }
    }
}

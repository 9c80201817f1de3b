//! Passes: scans of all runs, one page from each history host at a time. A pass lists each shard's keys
//! once for all of its namespaces, and its cursors are part of the stored record.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto_ids::{NamespaceId, Timestamp};
use proto_messages::meridian::record::v1::{VerificationPass, verification_pass::Kind as PassKind};
use proto_replication::meridian::replication::v1::RunCountChange;
use replication_peer::comparison::PAGE;
use tokio::time::Instant;

use super::{
    differences::Source,
    state::{ActiveIn, NamespaceState, UNDECIDED_PAUSE, Verifier},
};
use crate::{
    completeness::Key,
    scan,
    settings::{PASS_INTERVAL, RUNS_PER_SECOND, SCRUB_RUNS_PER_SECOND, cluster_rate},
};

/// Concurrent first passes. Further new namespaces wait, and then share one pass.
const FIRST_PASSES_MAX: usize = 4;
/// The cost of listing a page and of skipping a key, relative to comparing a run.
const PAGE_COST: f64 = 0.2;
const SKIP_COST: f64 = 0.02;
/// By how much fast passes are slowed down for an active cluster of another kind or release. A
/// Temporal cluster loads each compared run into its cache.
const FOREIGN_ACTIVE_SLOWDOWN: f64 = 10.0;
/// The pause after a shard could not be listed.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// When the next page may be read. The fast passes share one rate and take turns, except that a
/// rescan goes first.
pub(super) struct PassTurns {
    fast: Instant,
    slow: Instant,
    last_index: usize,
}

pub(super) enum Step {
    /// A page was read.
    Continue,
    /// A pass has ended.
    Finished,
    WaitUntil(Instant),
    /// No pass can continue before the next round.
    Idle,
}

impl PassTurns {
    pub fn new() -> Self {
        Self {
            fast: Instant::now(),
            slow: Instant::now(),
            last_index: 0,
        }
    }

    fn of(&mut self, kind: PassKind) -> &mut Instant {
        match kind {
            PassKind::Scheduled => &mut self.slow,
            _ => &mut self.fast,
        }
    }
}

impl Verifier {
    /// Starts the passes that are due. Call it only when the record has a position in every shard's log,
    /// so that no change is missed behind a cursor.
    pub(super) fn start_passes(&mut self) {
        let is_ready = |state: &NamespaceState| state.is_available && !state.stored.needs_backfill;
        let requested = self.select(|state| {
            let id = state.stored.request_id;
            let is_running = self.record.passes.iter().any(|pass| pass.request_id == id);
            is_ready(state) && id > state.stored.finished_request_id && !is_running
        });
        for id in requested {
            self.remove_from_passes(&id, |kind| kind != PassKind::Scheduled);
            self.start_pass(PassKind::Requested, vec![id]);
        }
        if self.passes_of(PassKind::First) < FIRST_PASSES_MAX {
            let new = self.select(|state| is_ready(state) && !state.is_started);
            self.start_pass(PassKind::First, new);
        }
        let now = self.round_time.nanos();
        let interval = self.context.deps.settings.get(&PASS_INTERVAL);
        let elapsed = Duration::from_nanos(now.abs_diff(self.record.scheduled_pass_time));
        if self.record.scheduled_pass_time == 0 {
            self.record.scheduled_pass_time = now;
        } else if elapsed >= interval && self.passes_of(PassKind::Scheduled) == 0 {
            self.record.scheduled_pass_time = now;
            let verified = self.select(|state| state.stored.full_pass_time != 0);
            self.start_pass(PassKind::Scheduled, verified);
        }
    }

    /// Schedules shards to be compared again from their first run, in all namespaces.
    pub(super) fn rescan(&mut self, mut shard_ids: BTreeSet<i32>) {
        if shard_ids.is_empty() || !self.namespaces.values().any(|state| state.is_started) {
            return;
        }
        let passes = &mut self.record.passes;
        let running = passes
            .iter()
            .position(|pass| pass.kind() == PassKind::Rescan);
        let mut running = running
            .map(|index| passes.remove(index))
            .unwrap_or_default();
        running.cursors.retain(|id, _| !shard_ids.contains(id));
        shard_ids.extend(running.shard_ids);
        passes.push(VerificationPass {
            kind: PassKind::Rescan as i32,
            start_time: self.round_time.nanos(),
            cursors: running.cursors,
            ..scan::over(shard_ids)
        });
    }

    /// Adds created and deleted runs to the size of their namespace.
    pub(super) fn adjust_counts(&mut self, shard_id: i32, change: &RunCountChange) {
        if let Some(state) = self
            .namespaces
            .get_mut(&NamespaceId::new(&change.namespace_id))
        {
            state.stored.runs += change.runs;
            state.stored.closed_runs += change.closed_runs;
        }
        for pass in &mut self.record.passes {
            let is_finished = (pass.shard_ids.binary_search_by(|id| shard_id.cmp(id))).is_err();
            if let Some(count) = pass
                .namespaces
                .get_mut(&change.namespace_id)
                .filter(|_| is_finished)
            {
                count.runs += change.runs;
                count.closed_runs += change.closed_runs;
            }
        }
    }

    /// Reads one page of the pass whose turn it is.
    pub(super) async fn step_passes(&mut self, turns: &mut PassTurns) -> Step {
        let (count, began) = (self.record.passes.len(), Instant::now());
        let mut step = Step::Idle;
        for offset in 1..=count {
            let index = (turns.last_index + offset) % count;
            let pass = &self.record.passes[index];
            let (kind, ready) = (pass.kind(), *turns.of(pass.kind()));
            if ready > began {
                step = match step {
                    Step::WaitUntil(other) => Step::WaitUntil(other.min(ready)),
                    _ => Step::WaitUntil(ready),
                };
            } else if !self.is_blocked(pass) && !self.waits_for_rescan(kind) {
                turns.last_index = index;
                *turns.of(kind) = began + self.read_page(index).await;
                if !self.record.passes[index].shard_ids.is_empty() {
                    return Step::Continue;
                }
                self.finish_pass(index);
                return Step::Finished;
            }
        }
        step
    }

    fn select(&self, is_meant: impl Fn(&NamespaceState) -> bool) -> Vec<NamespaceId> {
        let meant = self.namespaces.iter().filter(|(_, state)| is_meant(state));
        meant.map(|(id, _)| id.clone()).collect()
    }

    fn passes_of(&self, kind: PassKind) -> usize {
        self.record
            .passes
            .iter()
            .filter(|pass| pass.kind() == kind)
            .count()
    }

    fn start_pass(&mut self, kind: PassKind, ids: Vec<NamespaceId>) {
        let mut pass = VerificationPass {
            kind: kind as i32,
            start_time: self.round_time.nanos(),
            ..Default::default()
        };
        for id in ids {
            let Some(state) = self.namespaces.get_mut(&id) else {
                continue;
            };
            state.is_started = true;
            state.repaired_before_pass = state.stored.repaired_runs;
            // The pass counts the omitted runs again.
            state.stored.omitted_runs = state.stored.omitted_runs.min(1);
            if kind == PassKind::Requested {
                pass.request_id = state.stored.request_id;
            }
            pass.namespaces.insert(id.to_string(), Default::default());
        }
        if !pass.namespaces.is_empty() {
            pass.shard_ids = (1..=self.context.deps.shards.shard_count()).rev().collect();
            self.record.passes.push(pass);
        }
    }

    fn namespaces_of<'a>(
        &'a self,
        pass: &'a VerificationPass,
    ) -> impl Iterator<Item = &'a NamespaceState> {
        let all = self.namespaces.values();
        all.filter(move |state| state.is_started && covers(pass, state.namespace.id.as_str()))
    }

    /// Whether the pass must wait until pending runs are decided.
    fn is_blocked(&self, pass: &VerificationPass) -> bool {
        self.namespaces_of(pass).any(|state| {
            state.pending.len() >= UNDECIDED_PAUSE && state.undecided() >= UNDECIDED_PAUSE
        })
    }

    /// Whether a fast pass leaves its turn to a rescan. No result is current until the rescan ends,
    /// so sharing the rate would only keep every namespace stale for longer.
    fn waits_for_rescan(&self, kind: PassKind) -> bool {
        let mut passes = self.record.passes.iter();
        matches!(kind, PassKind::First | PassKind::Requested)
            && passes.any(|pass| pass.kind() == PassKind::Rescan && !self.is_blocked(pass))
    }

    /// The runs per second that the pass may compare.
    fn rate(&self, pass: &VerificationPass, hosts: usize) -> f64 {
        let settings = &self.context.deps.settings;
        if pass.kind() == PassKind::Scheduled {
            return f64::from(cluster_rate(settings, &SCRUB_RUNS_PER_SECOND, hosts));
        }
        let rate = 2.0
            * f64::from(match cluster_rate(settings, &RUNS_PER_SECOND, hosts) {
                0 => *RUNS_PER_SECOND.default(),
                rate => rate,
            });
        let is_standby = |state: &NamespaceState| state.active_in == ActiveIn::Remote;
        match !self.has_remote_progress() && self.namespaces_of(pass).all(is_standby) {
            true => rate / FOREIGN_ACTIVE_SLOWDOWN,
            false => rate,
        }
    }

    /// Compares the next page of each host. Returns how long that takes at the pass's rate.
    async fn read_page(&mut self, index: usize) -> Duration {
        let shards = self.context.deps.shards.clone();
        let hosts = shards.shards_by_host().len();
        let rate = self.rate(&self.record.passes[index], hosts);
        let per_host = (2.0 * rate / hosts as f64).clamp(1.0, PAGE as f64) as usize;
        let listed = scan::step(
            &shards,
            &mut self.record.passes[index],
            per_host,
            &self.unavailable,
        )
        .await;
        if let Some(failure) = &listed.failure {
            tracing::debug!(
                shard = failure.shard_id,
                error = failure.status.message(),
                "cannot list the runs of a shard for verification"
            );
        }
        if listed.pages.is_empty() {
            return RETRY_AFTER;
        }
        let pass = &self.record.passes[index];
        let kind = pass.kind();
        let mut cost = PAGE_COST * listed.pages.len() as f64 + SKIP_COST * listed.keys.len() as f64;
        let mut runs: BTreeMap<NamespaceId, Vec<Key>> = BTreeMap::new();
        for run in listed.keys {
            let id = NamespaceId::new(&run.namespace_id);
            if covers(pass, id.as_str()) && self.namespaces.get(&id).is_some_and(|n| n.is_started) {
                cost += 1.0 - SKIP_COST;
                runs.entry(id)
                    .or_default()
                    .push((run.workflow_id, run.run_id));
            }
        }
        let counts = self.compare_runs(runs, Source::Pass(kind)).await;
        let pass = &mut self.record.passes[index];
        for (id, found) in counts {
            if let Some(count) = pass.namespaces.get_mut(id.as_str()) {
                count.checked_runs += found.runs;
                count.runs += found.runs;
                count.closed_runs += found.closed_runs;
            }
        }
        Duration::from_secs_f64(cost / rate)
    }

    fn finish_pass(&mut self, index: usize) {
        let pass = self.record.passes.remove(index);
        for (id, count) in &pass.namespaces {
            let Some(state) = self.namespaces.get_mut(&NamespaceId::new(id)) else {
                continue;
            };
            let stored = &mut state.stored;
            stored.finished_request_id = stored.finished_request_id.max(pass.request_id);
            // A requested pass can overtake the scheduled one.
            if pass.kind() == PassKind::Scheduled && pass.start_time < stored.full_pass_time {
                continue;
            }
            if pass.kind() == PassKind::Requested {
                // The operator waits until the result is as new as the pass. It must not be while a
                // difference that the pass found is undecided.
                let before_pass = Timestamp::from_nanos(pass.start_time - 1);
                for run in state.pending.values_mut() {
                    if run.needs_scrub && run.is_undecided() {
                        run.verified_time = run.verified_time.min(before_pass);
                        stored.verified_time = stored.verified_time.min(before_pass.nanos());
                    }
                }
            }
            stored.full_pass_time = pass.start_time;
            stored.checked_runs = count.checked_runs;
            (stored.runs, stored.closed_runs) = (count.runs, count.closed_runs);
            stored.repaired_runs -=
                std::mem::take(&mut state.repaired_before_pass).min(stored.repaired_runs);
        }
    }
}

/// A rescan covers all namespaces, and lists none.
fn covers(pass: &VerificationPass, namespace_id: &str) -> bool {
    pass.kind() == PassKind::Rescan || pass.namespaces.contains_key(namespace_id)
}

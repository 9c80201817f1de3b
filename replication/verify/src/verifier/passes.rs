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
    ActiveIn, Call, NamespaceState, UNDECIDED_PAUSE, Verifier,
    call::{Page, Source},
};
use crate::{
    key::Key,
    scan::{self, Listed},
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

/// The runs per second that passes may compare, in all history hosts together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    pub fast: f64,
    /// That of the scheduled pass.
    pub slow: f64,
    pub hosts: usize,
}

pub(crate) enum Step {
    /// Make the call, and then pass the turn to [`Verifier::end_turn`].
    Read(Call, Turn),
    WaitUntil(Instant),
    /// No pass can continue before the next round.
    Idle,
}

/// The turn of a pass to read one page.
#[must_use]
pub(crate) struct Turn {
    index: usize,
    began: Instant,
    rate: f64,
}

impl Verifier {
    /// Starts the passes that are due. Call it only when the record has a position in every shard's log,
    /// so that no change is missed behind a cursor.
    pub(super) fn start_passes(&mut self, interval: Duration) {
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

    /// Returns the next page of the pass whose turn it is.
    pub fn next_step(&mut self, rates: Rates, now: Instant) -> Step {
        let count = self.record.passes.len();
        let mut step = Step::Idle;
        for offset in 1..=count {
            let index = (self.turns.last_index + offset) % count;
            let pass = &self.record.passes[index];
            let (kind, ready) = (pass.kind(), *self.turns.of(pass.kind()));
            if ready > now {
                step = match step {
                    Step::WaitUntil(other) => Step::WaitUntil(other.min(ready)),
                    _ => Step::WaitUntil(ready),
                };
            } else if !self.is_blocked(pass) && !self.waits_for_rescan(kind) {
                self.turns.last_index = index;
                let rate = self.rate(pass, rates);
                let per_host = (2.0 * rate / rates.hosts as f64).clamp(1.0, PAGE as f64) as usize;
                let turn = Turn {
                    index,
                    began: now,
                    rate,
                };
                return Step::Read(self.page_call(index, per_host), turn);
            }
        }
        step
    }

    /// Schedules the next page by the cost of this one. Returns true if the pass has ended.
    pub fn end_turn(&mut self, Turn { index, began, rate }: Turn) -> bool {
        let pass = &self.record.passes[index];
        let cost = self.turns.last_cost;
        let takes = cost.map_or(RETRY_AFTER, |cost| Duration::from_secs_f64(cost / rate));
        *self.turns.of(pass.kind()) = began + takes;
        let has_ended = pass.shard_ids.is_empty();
        if has_ended {
            self.finish_pass(index);
        }
        has_ended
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
            pass.shard_ids = (1..=self.shard_count).rev().collect();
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
    fn rate(&self, pass: &VerificationPass, rates: Rates) -> f64 {
        let is_standby = |state: &NamespaceState| state.active_in == ActiveIn::Remote;
        if pass.kind() == PassKind::Scheduled {
            rates.slow
        } else if !self.has_remote_progress() && self.namespaces_of(pass).all(is_standby) {
            rates.fast / FOREIGN_ACTIVE_SLOWDOWN
        } else {
            rates.fast
        }
    }

    pub(super) fn page_call(&self, index: usize, per_host: usize) -> Call {
        let pass = &self.record.passes[index];
        let left = pass.shard_ids.iter().copied();
        let scan = VerificationPass {
            shard_ids: left.filter(|id| !self.unavailable.contains(id)).collect(),
            cursors: pass.cursors.clone(),
            ..Default::default()
        };
        Call::List(Page {
            pass: index,
            scan,
            per_host,
        })
    }

    /// Advances the pass, and returns the comparisons of its page.
    pub(super) fn record_page(&mut self, page: &Page, listed: Listed) -> Vec<Call> {
        if let Some(failure) = &listed.failure {
            tracing::debug!(
                shard = failure.shard_id,
                error = failure.status.message(),
                "cannot list the runs of a shard for verification"
            );
        }
        let pass = &mut self.record.passes[page.pass];
        scan::advance(pass, &listed);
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
        self.turns.last_cost = (!listed.pages.is_empty()).then_some(cost);
        let (index, kind) = (page.pass, pass.kind());
        self.compare(runs, Source::Pass { index, kind })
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

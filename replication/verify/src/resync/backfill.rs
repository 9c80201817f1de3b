//! Backfills a remote cluster that is partial, has lost replication tasks, or is missing more runs
//! than the verification tracks one by one. The namespace has no result until the backfill ends.
//!
//! A backfill stores nothing: after a crash it compares again, and finds fewer runs missing.

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use namespaces::Namespace;
use parking_lot::Mutex;
use proto_ids::ClusterName;
use tokio::time::Instant;

use super::{
    context::Context,
    meters::Known,
    standing::{Backfill, Standing},
};
use crate::{
    completeness::Repaired,
    settings::{RUNS_PER_SECOND, cluster_rate},
    verifier::{ActiveIn, FINDINGS_MAX, NamespaceState},
};

/// The longest pause between two backfills of a namespace.
const PAUSE_MAX: Duration = Duration::from_secs(600);

impl Standing {
    /// Starts and ends backfills. `needs_resync` is whether any shard has dropped tasks that the
    /// remote cluster did not have.
    pub(super) fn drive_backfills(&mut self, needs_resync: bool) {
        let may_resend = self.context.deps.settings.get(&RUNS_PER_SECOND) > 0;
        let (verifier, now) = (&mut self.driver.verifier, Instant::now());
        let mut restarted = Vec::new();
        for (id, state) in &mut verifier.namespaces {
            let backfill = self.backfills.entry(id.clone()).or_default();
            backfill.collect(state, now);
            let is_needed = match (state.active_in, state.is_remote_partial) {
                // A pass would find most runs missing, and compare them again and again.
                (_, true) => true,
                (ActiveIn::Local, false) => needs_resync || state.has_many_missing,
                // The dropped tasks may be writes from before a failover, which only this cluster has.
                (ActiveIn::Remote | ActiveIn::Third, false) => needs_resync,
            };
            if is_needed && !state.stored.needs_backfill {
                *backfill = Backfill::default();
            }
            if is_needed && state.is_started {
                restarted.push(id.clone());
            }
            state.stored.needs_backfill = is_needed || backfill.job.is_some();
            state.stored.backfill_runs = match state.stored.needs_backfill {
                true => backfill.progress.lock().best().lacking.all(),
                false => 0,
            };
            // A namespace that needs a backfill has no finished pass, so the field is free.
            if state.stored.needs_backfill {
                state.stored.checked_runs = backfill.progress.lock().so_far.compared.all();
            }
            // Only the active cluster can tell when a partial standby is complete.
            let is_left_to_active = state.active_in == ActiveIn::Third && state.is_remote_partial;
            if state.namespace.is_in_planned_handover() || is_left_to_active {
                backfill.cancel();
            } else if may_resend
                && is_needed
                && state.is_available
                && state.checked_at.is_some()
                && backfill.job.is_none()
                && backfill.next.is_due(now)
            {
                let (context, progress) = (self.context.clone(), backfill.progress.clone());
                let (namespace, cluster) = (state.namespace.clone(), &verifier.cluster);
                let is_partial = state.is_remote_partial;
                let work = run(context, namespace, cluster.clone(), is_partial, progress);
                backfill.job = Some(self.context.spawn(format!("resync-{cluster}-{id}"), work));
            }
        }
        for id in restarted {
            verifier.restart(&id);
        }
    }
}

impl Backfill {
    pub fn cancel(&mut self) {
        self.job = None;
    }

    /// Takes the result of a job that has finished.
    fn collect(&mut self, state: &mut NamespaceState, now: Instant) {
        if self.job.take_if(|job| job.is_finished()).is_none() {
            return;
        }
        self.next.postpone(PAUSE_MAX, now);
        let whole = self.progress.lock().whole;
        if whole.is_some_and(|whole| whole.lacking.all() < FINDINGS_MAX as i64 / 2) {
            state.has_many_missing = false;
        }
        // The backfill may have cleared the remote cluster's partial flag.
        state.checked_at = None;
    }
}

/// Compares all runs once, and resends the missing runs.
async fn run(
    context: Arc<Context>,
    namespace: Arc<Namespace>,
    cluster: ClusterName,
    is_partial: bool,
    known: Arc<Mutex<Known>>,
) {
    let _turn = match is_partial {
        true => Some(context.turn_to_fill(&namespace.id).await),
        false => None,
    };
    let Ok(_slot) = context.backfill_slots.acquire().await else {
        return;
    };
    let hosts = context.deps.shards.shards_by_host().len();
    let per_second = cluster_rate(&context.deps.settings, &RUNS_PER_SECOND, hosts);
    let Some(per_second) = NonZeroU32::new(per_second) else {
        return;
    };
    let mut check = context.check(&namespace, &cluster);
    let sent = context.meters.sent.with_label_values(&[cluster.as_str()]);
    let mut counted = 0;
    let progress = |so_far: Repaired| {
        sent.inc_by(
            so_far
                .sent
                .abs_diff(std::mem::replace(&mut counted, so_far.sent)),
        );
        known.lock().so_far = so_far;
    };
    let repaired = check.repair(per_second, progress).await;
    check.end().await;
    let namespace = &namespace.name;
    let whole = match repaired {
        Ok(whole) => whole,
        Err(reason) => {
            tracing::debug!(%namespace, %cluster, %reason, "the cluster cannot be compared now");
            return;
        }
    };
    let before = known.lock().whole.replace(whole);
    match whole.lacking.all() {
        0 if before.is_some_and(|before| before.lacking.all() > 0) => {
            tracing::info!(%namespace, %cluster, "resync complete: the remote cluster has every run of the namespace");
        }
        0 => {}
        runs => {
            tracing::info!(%namespace, %cluster, runs, "resending missing runs to the remote cluster")
        }
    }
}

//! The main loop of a verifier: it alternates between rounds and pages of passes, stores the result
//! and publishes it as metrics.

use std::{sync::Arc, time::Duration};

use proto_ids::{ClusterName, Timestamp};
use proto_messages::meridian::record::v1::{
    VerificationRecord, verification_pass::Kind as PassKind,
};
use schema_store::StoreError;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    context::Context,
    meters::Known,
    passes::{PassTurns, Step},
    state::{ActiveIn, NamespaceState, Verifier},
};
use crate::{
    completeness::{Repaired, Runs},
    results::CURRENT_WITHIN,
    settings::ROUND_INTERVAL,
};

/// The longest time between the starts of two rounds.
const ROUND_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The pause between rounds while the logs have a backlog. Passes use it.
const BACKLOG_PAUSE: Duration = Duration::from_millis(50);
/// How often a record is written whose only changes are its times and the slow pass's cursor.
const SAVE_EVERY: Duration = Duration::from_secs(30);

pub(super) async fn verify_forever(context: Arc<Context>, cluster: ClusterName) {
    let deps = &context.deps;
    let interval = || {
        deps.settings
            .get(&ROUND_INTERVAL)
            .clamp(BACKLOG_PAUSE, ROUND_INTERVAL_MAX)
    };
    let saved = loop {
        match deps.store.load(deps.remotes.clusters(), &cluster).await {
            Ok(results) => break Arc::unwrap_or_clone(results.record),
            Err(error) => {
                tracing::debug!(remote_cluster = %cluster, %error, "cannot load the verification record");
                sleep(interval()).await;
            }
        }
    };
    let mut verifier = Verifier::new(context.clone(), cluster, saved);
    let mut turns = PassTurns::new();
    loop {
        let began = Instant::now();
        let round = verifier.round().await;
        let error = round
            .as_ref()
            .map_or_else(Some, |round| round.obstacle.as_ref());
        verifier.record.error = error.map(ToString::to_string).unwrap_or_default();
        verifier.publish_metrics();
        if let Err(error) = verifier.save().await {
            tracing::debug!(remote_cluster = %verifier.cluster, %error, "cannot store the verification record");
        }
        let earliest = Instant::now() + BACKLOG_PAUSE;
        match round {
            Ok(round) if round.has_backlog => verifier.run_passes(&mut turns, earliest).await,
            Ok(_) => {
                verifier
                    .run_passes(&mut turns, earliest.max(began + interval()))
                    .await
            }
            Err(error) => {
                tracing::debug!(remote_cluster = %verifier.cluster, %error, "a verification round failed");
                sleep(interval()).await;
            }
        }
    }
}

impl Verifier {
    /// Continues the passes until the next round is due.
    async fn run_passes(&mut self, turns: &mut PassTurns, until: Instant) {
        while Instant::now() < until {
            match self.step_passes(turns).await {
                Step::Continue => tokio::task::yield_now().await,
                Step::WaitUntil(ready) => sleep_until(ready.min(until)).await,
                Step::Idle => sleep_until(until).await,
                // The next round stores the result.
                Step::Finished => return,
            }
        }
    }

    async fn save(&mut self) -> Result<(), StoreError> {
        let store = &self.context.deps.store;
        if self.namespaces.is_empty() {
            if !self.saved.namespaces.is_empty() {
                store.delete(&self.cluster).await?;
                self.saved = VerificationRecord::default();
            }
            return Ok(());
        }
        let (mut record, now) = (self.to_record(), self.context.now());
        record.save_time = now.nanos();
        let is_due = self.saved_at.is_none_or(|at| at.elapsed() >= SAVE_EVERY);
        if !is_due && essentials(&record, now) == essentials(&self.saved, now) {
            return Ok(());
        }
        store.save(&self.cluster, &record).await?;
        let has_new_requests = record.last_request_id != self.saved.last_request_id;
        (self.saved, self.saved_at) = (record, Some(Instant::now()));
        if has_new_requests {
            store
                .delete_requests(&self.cluster, self.saved.last_request_id)
                .await?;
        }
        Ok(())
    }

    fn publish_metrics(&self) {
        let (meters, cluster, now) = (
            &self.context.meters,
            self.cluster.as_str(),
            self.context.now(),
        );
        let age = |state: &NamespaceState| match state.stored.verified_time {
            0 => state.added_at.elapsed(),
            nanos => now.since(Timestamp::from_nanos(nanos)),
        };
        let differing = |state: &NamespaceState| {
            state.findings() as i64 + state.stored.omitted_runs + state.stored.backfill_runs
        };
        let all = || self.namespaces.values();
        let oldest = all().map(age).max().unwrap_or_default();
        meters
            .age
            .with_label_values(&[cluster])
            .set(oldest.as_secs_f64());
        meters
            .differing
            .with_label_values(&[cluster])
            .set(all().map(differing).sum());
        let active = all().filter(|state| state.active_in == ActiveIn::Local);
        let known: Vec<_> = active.map(|state| self.resync_progress(state)).collect();
        meters.set(cluster, &known);
    }

    /// The values of the `meridian_resync_*` gauges for one namespace.
    fn resync_progress(&self, state: &NamespaceState) -> Known {
        let stored = &state.stored;
        let runs = |all: i64, closed: i64| Runs {
            open: (all - closed).max(0),
            closed: closed.max(0),
        };
        let findings = state.pending.values().filter(|run| run.finding.is_some());
        let closed_findings = findings.filter(|run| run.is_closed).count() as i64;
        let mut found = Repaired {
            compared: runs(stored.runs, stored.closed_runs),
            lacking: runs(
                state.findings() as i64 + stored.omitted_runs,
                closed_findings,
            ),
            sent: 0,
        };
        if stored.verified_time != 0 {
            return Known {
                whole: Some(found),
                so_far: found,
            };
        }
        let backfill = *state.backfill.progress.lock();
        if stored.needs_backfill || backfill.whole.is_some() {
            return backfill;
        }
        let mut passes = self.record.passes.iter();
        if let Some(count) =
            passes.find_map(|pass| pass.namespaces.get(state.namespace.id.as_str()))
        {
            found.compared = runs(count.runs, count.closed_runs);
        }
        Known {
            whole: None,
            so_far: found,
        }
    }
}

/// Removes from a record what changes all the time in an idle cluster.
fn essentials(record: &VerificationRecord, now: Timestamp) -> VerificationRecord {
    let mut record = record.clone();
    record.save_time = 0;
    record
        .passes
        .retain(|pass| pass.kind() != PassKind::Scheduled);
    for namespace in record.namespaces.values_mut() {
        let is_recent = namespace.verified_time >= now.minus(CURRENT_WITHIN / 2).nanos();
        let includes_pass = namespace.verified_time >= namespace.full_pass_time;
        let includes_failover = namespace.verified_time >= namespace.failover_time;
        namespace.verified_time =
            i64::from(is_recent) + 2 * i64::from(includes_pass) + 4 * i64::from(includes_failover);
    }
    record
}

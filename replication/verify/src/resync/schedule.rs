//! The task of a verifier: it alternates between rounds and pages of passes, stores the result
//! and publishes it as metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{KeyTask, Next, Run};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::meridian::record::v1::{
    VerificationRecord, verification_pass::Kind as PassKind,
};
use schema_store::StoreError;
use tokio::time::{Instant, sleep_until};

use super::{context::Context, meters::Known, standing::Standing};
use crate::{
    completeness::{Repaired, Runs},
    driver::Driver,
    results::CURRENT_WITHIN,
    settings::{ROUND_INTERVAL, RUNS_PER_SECOND, SCRUB_RUNS_PER_SECOND, cluster_rate},
    verifier::{ActiveIn, Call, NamespaceState, Rates, Step, Verifier},
};

/// The longest time between the starts of two rounds.
const ROUND_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The pause between rounds while the logs have a backlog. Passes use it.
const BACKLOG_PAUSE: Duration = Duration::from_millis(50);
/// How often a record is written whose only changes are its times and the slow pass's cursor.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Verifies one remote cluster.
pub(super) struct VerifierTask {
    context: Arc<Context>,
    cluster: ClusterName,
    /// Absent until the stored record has been loaded.
    standing: Option<Standing>,
    /// The passes use the time until the next round. They run at its start, so that the driver
    /// receives each round's outcome without delay.
    passes_until: Instant,
}

impl VerifierTask {
    pub(super) fn new(context: Arc<Context>, cluster: ClusterName) -> Self {
        Self {
            context,
            cluster,
            standing: None,
            passes_until: Instant::now(),
        }
    }

    async fn load(&self) -> Result<Standing, StoreError> {
        let deps = &self.context.deps;
        let results = deps.store.load(deps.remotes.clusters(), &self.cluster);
        let saved = Arc::unwrap_or_clone(results.await?.record);
        let cluster = self.cluster.clone();
        Ok(Standing::new(self.context.clone(), cluster, saved))
    }
}

impl KeyTask for VerifierTask {
    async fn round(&mut self, run: &Run) -> Next {
        let interval = self.context.deps.settings.get(&ROUND_INTERVAL);
        let interval = interval.clamp(BACKLOG_PAUSE, ROUND_INTERVAL_MAX);
        let Some(standing) = &mut self.standing else {
            return match self.load().await {
                Ok(standing) => {
                    self.standing = Some(standing);
                    run.skipped();
                    Next::Now
                }
                Err(error) => {
                    run.failed(format!("cannot load the verification record: {error}"));
                    Next::After(interval)
                }
            };
        };
        standing.run_passes(self.passes_until).await;
        let began = Instant::now();
        let round = standing.round().await;
        let error = round
            .as_ref()
            .map_or_else(Some, |round| round.obstacle.as_ref());
        if let Some(error) = error {
            run.failed(error);
        }
        standing.driver.verifier.record.error = error.map(ToString::to_string).unwrap_or_default();
        standing.publish_metrics();
        if let Err(error) = standing.save().await {
            run.failed(format!("cannot store the verification record: {error}"));
        }
        let earliest = Instant::now() + BACKLOG_PAUSE;
        self.passes_until = match round {
            Ok(round) if round.has_backlog => earliest,
            Ok(_) => earliest.max(began + interval),
            Err(_) => {
                self.passes_until = began;
                return Next::After(interval);
            }
        };
        Next::Now
    }
}

impl Standing {
    fn new(context: Arc<Context>, cluster: ClusterName, saved: VerificationRecord) -> Self {
        let (shards, remotes) = (context.deps.shards.clone(), context.deps.remotes.clone());
        let verifier = Verifier::new(cluster, shards.shard_count(), saved.clone(), Instant::now());
        Self {
            context,
            driver: Driver {
                shards,
                remotes,
                verifier,
            },
            saved,
            saved_at: None,
            backfills: BTreeMap::new(),
            probe_index: 0,
            skip_probes_until: None,
            replacements: Vec::new(),
        }
    }

    pub(super) async fn execute(&mut self, calls: Vec<Call>) {
        // The verifier keeps the runs of a failed call pending, and its record has the error.
        let _ = self.driver.execute(calls).await;
    }

    /// Continues the passes until the next round is due.
    async fn run_passes(&mut self, until: Instant) {
        while Instant::now() < until {
            let rates = self.rates();
            match self.driver.verifier.next_step(rates, Instant::now()) {
                Step::Read(call, turn) => {
                    self.execute(vec![call]).await;
                    if self.driver.verifier.end_turn(turn) {
                        // The next round stores the result.
                        return;
                    }
                    tokio::task::yield_now().await;
                }
                Step::WaitUntil(ready) => sleep_until(ready.min(until)).await,
                Step::Idle => sleep_until(until).await,
            }
        }
    }

    fn rates(&self) -> Rates {
        let settings = &self.context.deps.settings;
        let hosts = self.driver.shards.shards_by_host().len();
        let resends = match cluster_rate(settings, &RUNS_PER_SECOND, hosts) {
            0 => *RUNS_PER_SECOND.default(),
            rate => rate,
        };
        Rates {
            fast: 2.0 * f64::from(resends),
            slow: f64::from(cluster_rate(settings, &SCRUB_RUNS_PER_SECOND, hosts)),
            hosts,
        }
    }

    async fn save(&mut self) -> Result<(), StoreError> {
        let (store, verifier) = (&self.context.deps.store, &self.driver.verifier);
        if verifier.namespaces.is_empty() {
            if !self.saved.namespaces.is_empty() {
                store.delete(&verifier.cluster).await?;
                self.saved = VerificationRecord::default();
            }
            return Ok(());
        }
        let (mut record, now) = (verifier.to_record(), self.context.now());
        record.save_time = now.nanos();
        let is_due = self.saved_at.is_none_or(|at| at.elapsed() >= SAVE_EVERY);
        if !is_due && essentials(&record, now) == essentials(&self.saved, now) {
            return Ok(());
        }
        store.save(&verifier.cluster, &record).await?;
        let has_new_requests = record.last_request_id != self.saved.last_request_id;
        (self.saved, self.saved_at) = (record, Some(Instant::now()));
        if has_new_requests {
            store
                .delete_requests(&verifier.cluster, self.saved.last_request_id)
                .await?;
        }
        Ok(())
    }

    fn publish_metrics(&self) {
        let (meters, cluster, now) = (
            &self.context.meters,
            self.driver.verifier.cluster.as_str(),
            self.context.now(),
        );
        let age = |state: &NamespaceState| match state.stored.verified_time {
            0 => state.added_at.elapsed(),
            nanos => now.since(Timestamp::from_nanos(nanos)),
        };
        let differing = |state: &NamespaceState| {
            state.findings() as i64 + state.stored.omitted_runs + state.stored.backfill_runs
        };
        let all = || self.driver.verifier.namespaces.values();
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
        let backfill = self.backfills.get(&state.namespace.id);
        let backfill = backfill
            .map(|backfill| *backfill.progress.lock())
            .unwrap_or_default();
        if stored.needs_backfill || backfill.whole.is_some() {
            return backfill;
        }
        let mut passes = self.driver.verifier.record.passes.iter();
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

//! Measures the target and the expected write pause before a handover changes anything. The
//! preflight checks judge the measurements.

use std::time::Duration;

use cluster_runtime::terminal::counted;
use namespaces::replication_pause;
use parking_lot::Mutex;
use proto_ids::Timestamp;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    Completeness, DatabaseRecovery, FreezeNamespaceRequest, GetShardReplicationStatusRequest,
    GetShardReplicationStatusResponse, switchover_progress::Step,
};
use replication_peer::tally;
use replication_verify::completeness::{ComparisonError, Purpose};
use tokio::time::{Instant, sleep};

use super::receiver::Receiver;
use crate::{
    local::LocalCluster,
    operation::conclusion::Conclusion,
    peer,
    preflight::{
        evidence::{Evidence, Missing, Observation, Streams},
        switchover,
    },
};

const REACH_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer lag of acknowledgements is checked by comparing runs.
const MEASURE_ABOVE: Duration = Duration::from_secs(1);
/// How long a stream can be missing while it is renewed.
const REOPENED_WITHIN: Duration = Duration::from_secs(1);
/// How long the rehearsal of a freeze may take.
const FREEZE_WITHIN: Duration = Duration::from_secs(10);
/// A write to the store takes about as long as this many reads.
const READS_PER_WRITE: u32 = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Measured parts of the expected pause.
struct Cost {
    round_trip: Duration,
    freeze: Duration,
    /// The count of the pending tasks, which visits every shard.
    count: Duration,
    commit: Duration,
    lag: Duration,
}

impl Cost {
    /// The three commits store the pause, and the activation in each cluster.
    fn pause(&self) -> Duration {
        let sum = self.lag + self.freeze + self.count + self.round_trip * 4 + self.commit * 3;
        sum.max(Duration::from_millis(10))
    }
}

impl Receiver {
    /// The checks run after each measurement, because a later one would wait for an earlier fault.
    pub(super) async fn forecast(&mut self) -> Result<(), Conclusion> {
        let known = self.cluster.clusters.get(&self.to);
        self.database_id = known
            .map(|it| it.database_id().to_owned())
            .unwrap_or_default();
        let mut evidence = self.reach_target().await;
        self.judge(&evidence)?;
        self.measure_streams(&mut evidence).await;
        self.judge(&evidence)?;
        self.compare(&mut evidence).await?;
        self.judge(&evidence)?;
        // This also stops the target from collecting batches, which would add to the lag and the pause.
        self.rehearse_freeze().await?;
        let began = Instant::now();
        let pending = self.count_pending().await;
        let count = began.elapsed();
        let lag = self.measure_lag(&pending).await?;
        if let Ok(streams) = &mut evidence.streams {
            streams.lag = Ok(lag);
        }
        self.judge(&evidence)?;
        let cost = Cost {
            round_trip: evidence.target.probe.clone()?.round_trip,
            freeze: self.rehearse_freeze().await?,
            count,
            commit: self.store_write().await?,
            lag,
        };
        let detail = self.describe(&cost, self.completeness.as_ref());
        self.progress.report(Step::Forecast, detail).await;
        switchover::check_pause(cost.pause(), self.max_pause)?;
        // Last, so that it is as close to the pause as possible.
        let serving = self
            .cluster
            .monitor
            .fresh_report(&self.to, &self.namespace)
            .await;
        evidence.target.serving = Ok(serving);
        self.judge(&evidence)?;
        switchover::check_all_measured(&evidence)
    }

    fn judge(&self, evidence: &Evidence) -> Result<(), Conclusion> {
        let pause = replication_pause::describe(&self.namespace, self.now());
        switchover::check(evidence, pause.as_deref())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.cluster.env.clock.now_nanos())
    }

    /// Returns evidence in which nothing else is measured yet.
    async fn reach_target(&self) -> Evidence {
        let monitor = &self.cluster.monitor;
        let here = self.cluster.clusters.current_name();
        let source = monitor.reach(&here).await;
        let target = peer::within(REACH_TIMEOUT, &self.to, monitor.describe(&self.to)).await;
        Evidence::new(
            &self.cluster,
            &self.namespace,
            Observation::of_probe(here, source),
            Observation::of_probe(self.to.clone(), target),
        )
    }

    /// Leaves the lag for [`Self::measure_lag`], because only a comparison can interpret it.
    async fn measure_streams(&self, evidence: &mut Evidence) {
        let shards = self.cluster.shards.shard_count() as usize;
        let until = Instant::now() + REOPENED_WITHIN;
        let mut connected = self.connected_shards().await;
        while connected < shards && Instant::now() < until {
            sleep(REOPENED_WITHIN / 10).await;
            connected = self.connected_shards().await;
        }
        // The streams of a stale database are rejected.
        if connected < shards
            && let Some(stale) = tally::glance(&self.cluster.remotes, &self.to).await
        {
            evidence.forecast.comparison = Some(stale_database(stale.to_string()));
        }
        evidence.streams = Ok(Streams {
            shards,
            connected,
            lag: Err(Missing::NotMeasured),
        });
    }

    /// Compares the runs, starting from the stored verification result if there is one.
    async fn compare(&mut self, evidence: &mut Evidence) -> Result<(), Conclusion> {
        let reported_at = Mutex::new(Instant::now());
        let report = |runs| {
            let mut reported_at = reported_at.lock();
            if PROGRESS_INTERVAL <= reported_at.elapsed() {
                *reported_at = Instant::now();
                self.progress.try_report(
                    Step::Forecast,
                    format!("{runs} workflow runs compared so far"),
                );
            }
        };
        let LocalCluster {
            verifications,
            settings,
            ..
        } = &self.cluster;
        let compared = self
            .check
            .since_verified(verifications, settings, Purpose::Switchover, report)
            .await;
        evidence.forecast.comparison = match compared {
            Ok(()) => {
                if self.check.is_resumed() {
                    tracing::info!("the comparison started from the stored verification result");
                }
                self.completeness = Some(self.check.findings());
                self.completeness.clone()
            }
            Err(ComparisonError::Unknown(why)) if self.accept_unknown => {
                tracing::warn!(namespace = %self.namespace.name, why, "continuing switchover without verification (--accept-unknown)");
                None
            }
            Err(ComparisonError::Unknown(unknown)) => Some(Completeness {
                unknown,
                ..Default::default()
            }),
            Err(ComparisonError::OldCopy(cause)) => Some(stale_database(cause)),
            Err(error @ ComparisonError::Interrupted(_)) => return Err(error.into()),
        };
        let recovery = self
            .check
            .target_recovery()
            .map(|description| DatabaseRecovery {
                description: description.to_owned(),
                ..Default::default()
            });
        evidence.target.recovery = Ok(recovery);
        Ok(())
    }

    /// Returns the lag of streams that have passed their check.
    async fn measure_lag(
        &mut self,
        pending: &GetShardReplicationStatusResponse,
    ) -> Result<Duration, Conclusion> {
        let mut lag = self.lag(pending);
        // Another namespace's stuck task delays acknowledgements, but not this namespace's writes.
        if self.completeness.is_some()
            && MEASURE_ABOVE.min(self.max_pause / 2) < lag
            && let Some(measured) = self.check.measure_lag().await?
        {
            lag = lag.min(measured);
        }
        Ok(lag)
    }

    async fn connected_shards(&self) -> usize {
        let request = GetShardReplicationStatusRequest {
            remote_clusters: vec![self.to.to_string()],
            ..Default::default()
        };
        let client = &self.cluster.shards;
        let status = client.get_shard_replication_status(request).await;
        let connected = status.shards.iter().filter(|shard| {
            let mut readers = shard.remotes.iter();
            readers.any(|reader| reader.cluster == self.to.as_str() && reader.connected)
        });
        connected.count()
    }

    fn describe(&self, cost: &Cost, found: Option<&Completeness>) -> String {
        let ms = |d: Duration| format!("{:.1} ms", d.as_secs_f64() * 1e3);
        let loss = match found {
            Some(found) => {
                let about = if found.is_estimate { "about " } else { "" };
                let runs = counted(found.checked_runs, "workflow run");
                format!("loss 0 ({about}{runs} compared)")
            }
            None => "loss unknown (--accept-unknown)".to_owned(),
        };
        format!(
            "{} is {} behind, round trip {}, freeze {}, write {}; expected pause about {} ms (limit {} ms), {loss}",
            self.to,
            ms(cost.lag),
            ms(cost.round_trip),
            ms(cost.freeze),
            ms(cost.commit),
            cost.pause().as_millis(),
            self.max_pause.as_millis(),
        )
    }

    /// How long it takes until everything accepted is durable on all shards.
    async fn rehearse_freeze(&self) -> Result<Duration, Conclusion> {
        let began = Instant::now();
        let request = FreezeNamespaceRequest {
            namespace_id: self.namespace.id.to_string(),
            hold: Some(time::duration_to_proto(FREEZE_WITHIN)),
            probe: true,
            ..Default::default()
        };
        let probed = self.cluster.shards.freeze_all(&request).await;
        probed.map_err(|(_, s)| {
            Conclusion::refused(format!("cannot pause writes on a shard: {}", s.message()))
        })?;
        Ok(began.elapsed())
    }

    /// How long a change of the namespace's row takes, judged by reading it.
    async fn store_write(&self) -> Result<Duration, Conclusion> {
        let began = Instant::now();
        self.cluster.manager.get(&self.namespace.name).await?;
        Ok(began.elapsed() * READS_PER_WRITE)
    }

    /// Counts each namespace's tasks that the target has not acknowledged.
    pub(super) async fn count_pending(&self) -> GetShardReplicationStatusResponse {
        let request = GetShardReplicationStatusRequest {
            remote_clusters: vec![self.to.to_string()],
            pending_only: true,
            ..Default::default()
        };
        let shards = &self.cluster.shards;
        shards.get_shard_replication_status(request).await
    }

    /// How long the oldest change of this namespace has been unacknowledged. An upper bound of its lag.
    fn lag(&self, status: &GetShardReplicationStatusResponse) -> Duration {
        let (id, to) = (self.namespace.id.as_str(), self.to.as_str());
        let ours = status.namespaces.iter();
        let ours = ours.filter(|n| n.namespace_id == id && n.cluster == to);
        let lags = ours.map(|n| time::duration_from_proto(n.lag.as_ref()));
        lags.max().unwrap_or_default()
    }
}

fn stale_database(description: String) -> Completeness {
    Completeness {
        old_copy: true,
        unknown: description,
        ..Default::default()
    }
}

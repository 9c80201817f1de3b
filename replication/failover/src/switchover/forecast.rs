//! The forecast of a switchover, measured before anything is changed. A value that is unknown is not taken for zero.

use std::time::Duration;

use cluster_runtime::terminal::{counted, shell_option};
use namespaces::replication_pause;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    Completeness, FreezeNamespaceRequest, GetShardReplicationStatusRequest,
    GetShardReplicationStatusResponse, NamespaceStatus, SwitchoverResult, run_difference::Kind,
    switchover_progress::Step,
};
use replication_peer::{remotes, tally};
use replication_verify::completeness::{self, Check, ComparisonError, Purpose};
use tokio::time::Instant;

use super::{Run, Stop, refused};

/// A target that is further behind than this does not get to the hold.
pub(crate) const LAG_MAX: Duration = Duration::from_secs(10);
/// A longer lag of acknowledgements is checked by comparing runs.
const MEASURE_ABOVE: Duration = Duration::from_secs(1);
/// How long a stream may be away that is only being renewed.
const REOPENED_WITHIN: Duration = Duration::from_secs(1);
/// How long the rehearsal of a freeze may take.
const FREEZE_WITHIN: Duration = Duration::from_secs(10);
/// A write to the store takes about as long as so many reads.
const READS_PER_WRITE: u32 = 4;
/// How often a comparison that takes long says how far it is.
const SAY_EVERY: Duration = Duration::from_secs(2);

/// The result.
pub(super) struct Forecast {
    /// The result of the comparison; none when the operator accepts that it is unknown.
    pub(super) completeness: Option<Completeness>,
}

/// Measured parts of the expected pause.
struct Cost {
    round_trip: Duration,
    freeze: Duration,
    commit: Duration,
    lag: Duration,
}

impl Cost {
    /// Hold, freeze, flush and compare, flip, and tell the target, which writes it down, too.
    fn pause(&self) -> Duration {
        let sum = self.lag + self.freeze + self.round_trip * 4 + self.commit * 3;
        sum.max(Duration::from_millis(10))
    }
}

impl Run {
    /// Says how far the target is, what it lacks and how long writes would pause, and refuses when it lacks
    /// anything, when that cannot be told, or when the promise cannot be kept.
    pub(super) async fn forecast(&self, check: &mut Check) -> Result<Forecast, Stop> {
        let round_trip = self.round_trip().await?;
        let until = Instant::now() + REOPENED_WITHIN;
        let mut missing = self.missing_shards(&self.standing().await);
        while missing > 0 && Instant::now() < until {
            tokio::time::sleep(REOPENED_WITHIN / 10).await;
            missing = self.missing_shards(&self.standing().await);
        }
        if missing > 0 {
            if let Some(copy) = tally::glance(&self.deps.remotes, &self.to).await {
                return Err(refused(copy.to_string()));
            }
            return Err(refused(format!(
                "{} of {} shards have no stream to {}; see `meridian replication status`",
                missing,
                self.deps.shards.shard_count(),
                self.to
            )));
        }
        let completeness = self.compare(check).await?;
        // The target could not tell this switchover from a forgotten one, and would pause writes.
        if let Some(recovery) = check.target_recovery() {
            return Err(refused(recovery.to_owned()));
        }
        let mut lag = self.lag(&self.standing().await);
        // Another namespace's stuck task delays acknowledgements, but not this namespace's writes.
        if completeness.is_some() && lag > MEASURE_ABOVE.min(self.max_pause / 2) {
            let measured = check.measure_lag().await;
            let measured = measured.map_err(|error| refused(error.to_string()))?;
            lag = measured.map_or(lag, |measured| measured.min(lag));
        }
        if lag > LAG_MAX {
            return Err(refused(format!(
                "{} is {lag:?} behind; retry when the replication lag is below {LAG_MAX:?}",
                self.to
            )));
        }
        let cost = Cost {
            round_trip,
            freeze: self.rehearse_freeze().await?,
            commit: self.store_write().await?,
            lag,
        };
        let detail = self.describe(&cost, completeness.as_ref());
        self.report(Step::Forecast, detail, None).await;
        if cost.pause() > self.max_pause {
            return Err(refused(format!(
                "writes would pause for about {} ms, but the limit is {} ms; raise --max-pause, or retry under less load",
                cost.pause().as_millis(),
                self.max_pause.as_millis()
            )));
        }
        Ok(Forecast { completeness })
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

    async fn round_trip(&self) -> Result<Duration, Stop> {
        let probe = self.deps.remotes.admin(&self.to);
        let mut probe = probe.map_err(|s| refused(s.message().to_owned()))?;
        let began = Instant::now();
        let answer = probe.describe_cluster(remotes::request(Default::default()));
        answer
            .await
            .map_err(|s| refused(format!("cannot probe cluster {}: {}", self.to, s.message())))?;
        Ok(began.elapsed())
    }

    /// Compares the runs with the target's, starting from the stored verification result if there is one.
    async fn compare(&self, check: &mut Check) -> Result<Option<Completeness>, Stop> {
        let (said, progress) = (
            parking_lot::Mutex::new(Instant::now()),
            self.progress.clone(),
        );
        let (store, settings) = (&self.deps.verifications, &self.deps.settings);
        let compared = check.since_verified(store, settings, Purpose::Switchover, |runs| {
            let mut said = said.lock();
            if said.elapsed() >= SAY_EVERY {
                *said = Instant::now();
                let message = proto_replication::meridian::replication::v1::SwitchoverProgress {
                    time: Some(time::to_proto(self.now())),
                    step: Step::Forecast as i32,
                    detail: format!("{runs} workflow runs compared so far"),
                    result: None,
                };
                let _ = progress.try_send(message);
            }
        });
        match compared.await {
            Ok(()) => {}
            Err(ComparisonError::Unknown(why)) if self.accept_unknown => {
                tracing::warn!(namespace = %self.namespace.name, why, "continuing switchover without verification (--accept-unknown)");
                return Ok(None);
            }
            Err(ComparisonError::Unknown(why)) => {
                return Err(Stop::Refused(Box::new(SwitchoverResult {
                    reason: format!(
                        "cannot verify that {} has every run: {why}; fix the cause, or pass --accept-unknown \
                         to switch over without verification",
                        self.to
                    ),
                    unknown: true,
                    ..Default::default()
                })));
            }
            Err(ComparisonError::Interrupted(why) | ComparisonError::OldCopy(why)) => {
                return Err(refused(why));
            }
        }
        if check.is_resumed() {
            tracing::info!("the comparison started from the stored verification result");
        }
        let found = check.findings();
        if completeness::is_complete(&found) {
            return Ok(Some(found));
        }
        let reason = match replication_pause::describe(&self.namespace, self.now()) {
            Some(pause) => {
                let names = completeness::names(&found);
                format!(
                    "{} is missing data of {names}, and {pause}; retry after the pause",
                    self.to
                )
            }
            None => explain_incomplete(&found, self.namespace.name.as_str(), self.to.as_str()),
        };
        Err(Stop::Refused(Box::new(SwitchoverResult {
            reason,
            completeness: Some(found),
            ..Default::default()
        })))
    }

    /// How long it takes until everything accepted is durable on all shards.
    async fn rehearse_freeze(&self) -> Result<Duration, Stop> {
        let began = Instant::now();
        let request = FreezeNamespaceRequest {
            namespace_id: self.namespace.id.to_string(),
            hold: Some(time::duration_to_proto(FREEZE_WITHIN)),
            probe: true,
            ..Default::default()
        };
        let probed = self.deps.shards.freeze_all(&request).await;
        probed.map_err(|(_, s)| {
            refused(format!("cannot pause writes on a shard: {}", s.message()))
        })?;
        Ok(began.elapsed())
    }

    /// How long a change of the namespace's row takes, judged by reading it.
    async fn store_write(&self) -> Result<Duration, Stop> {
        let began = Instant::now();
        let read = self.deps.manager.get(&self.namespace.name).await;
        read.map_err(|refusal| refused(refusal.to_string()))?;
        Ok(began.elapsed() * READS_PER_WRITE)
    }

    /// Where the shards say that the target is.
    pub(super) async fn standing(&self) -> GetShardReplicationStatusResponse {
        let request = GetShardReplicationStatusRequest {
            shard_ids: Vec::new(),
            remote_clusters: vec![self.to.to_string()],
            ..Default::default()
        };
        let shards = &self.deps.shards;
        shards.get_shard_replication_status(request).await
    }

    fn missing_shards(&self, status: &GetShardReplicationStatusResponse) -> usize {
        let to = self.to.as_str();
        let connected = status.shards.iter().filter(|s| {
            let mut readers = s.remotes.iter();
            readers.any(|r| r.cluster == to && r.connected)
        });
        (self.deps.shards.shard_count() as usize).saturating_sub(connected.count())
    }

    /// How long the oldest change of this namespace has been unacknowledged. An upper bound of its lag.
    fn lag(&self, status: &GetShardReplicationStatusResponse) -> Duration {
        let (id, to) = (self.namespace.id.as_str(), self.to.as_str());
        let ours = status.namespaces.iter();
        let ours = ours.filter(|n| n.namespace_id == id && n.cluster == to);
        let lags = ours.map(|n| time::duration_from_proto(n.lag.as_ref()));
        lags.max().unwrap_or_default()
    }

    /// Changes of this namespace that the target has not acknowledged, if every shard can tell.
    pub(super) fn unacknowledged(
        &self,
        status: &GetShardReplicationStatusResponse,
        count: fn(&NamespaceStatus) -> i64,
    ) -> Result<i64, &'static str> {
        let (id, to) = (self.namespace.id.as_str(), self.to.as_str());
        let reports = |s: &proto_replication::meridian::replication::v1::ShardStatus| {
            let mut readers = s.remotes.iter().filter(|r| r.cluster == to).peekable();
            readers.peek().is_some() && readers.all(|r| r.ever_connected)
        };
        if status.shards.iter().filter(|s| reports(s)).count()
            < self.deps.shards.shard_count() as usize
        {
            return Err("some shards did not report their replication progress");
        }
        let ours = status.namespaces.iter();
        let mut ours = ours.filter(|n| n.namespace_id == id && n.cluster == to);
        ours.try_fold(0, |sum, n| match n.at_least {
            true => Err("too many tasks are pending to count them"),
            false => Ok(sum + count(n)),
        })
    }
}

/// Why a comparison blocks the switchover to `to`, and the remedies in order.
fn explain_incomplete(found: &Completeness, namespace: &str, to: &str) -> String {
    let names = completeness::names(found);
    let source_damage = format!(
        "{} has {}; run `meridian verify` and the `meridian verify --repair` commands that it prints",
        found.source_cluster,
        counted(found.source_damaged_runs, "damaged run")
    );
    if found.source_damaged_runs == found.lacking_runs && found.dead_letters == 0 {
        return format!("{source_damage}. Affected: {names}");
    }
    let entries = match found.dead_letters {
        0 => "",
        _ => ", and replay the target's DLQ with `meridian dlq replay`",
    };
    let missing = format!(
        "{to} is incomplete: missing data of {names}; resend the data with `meridian replication repair {} {}`{entries}",
        shell_option("--namespace", namespace),
        shell_option("--to", to)
    );
    let mut kinds = found.differences.iter().map(|difference| difference.kind());
    if found.source_damaged_runs > 0 {
        format!("{source_damage}. Also, {missing}")
    } else if kinds.any(|kind| matches!(kind, Kind::Damaged | Kind::Diverged)) {
        format!("{missing}; some runs are damaged or diverged, see `meridian verify`")
    } else {
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_in_the_active_cluster_is_not_blamed_on_the_target() {
        let explain = |lacking_runs| {
            let found = Completeness {
                source_cluster: "west".to_owned(),
                source_damaged_runs: 8,
                lacking_runs,
                ..Default::default()
            };
            explain_incomplete(&found, "orders", "east")
        };
        assert!(explain(8).starts_with("west has 8 damaged runs"));
        assert!(!explain(8).contains("east"));
        assert!(explain(9).starts_with("west has 8 damaged runs"));
        assert!(explain(9).contains("east is incomplete"));
    }
}

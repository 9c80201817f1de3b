//! Tracks whether the old active cluster has delivered the writes that a forced failover left behind.
//!
//! The failover's target stores one record. It stays in the open collection, and causes a warning,
//! until the old cluster has delivered everything and this one has recorded it, or an operator accepts the gap.
//! A lossless failover causes no warning, because no acknowledged write depends on the delivery.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_rpc::ReplicationClient;
use cluster_runtime::{SharedClock, terminal::shell_option};
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::{Clusters, Namespace, Registry};
use proto_failover::meridian::failover::v1::{
    CoverageState, GetDeliveryRequest, LedgerCoverage, LossWindow, Operation, OperationKind,
};
use proto_ids::{ClusterName, FormatLevel, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::GetShardReplicationStatusRequest;
use replication_peer::{
    releases,
    remotes::{self, Remotes},
};
use schema_store::{StoreError, record::RecordStore};
use tokio::{sync::watch, time::timeout};

use crate::{peer, records::Records, watermark::WatermarkStore};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);
const CONCURRENT_CALLS: usize = 32;
const PAGE: usize = 1_000;
/// Status names this many failovers, and counts the rest.
const WARNINGS_MAX: usize = 5;

/// The coverage of the forced failovers to this cluster. Cheap to clone.
#[derive(Clone)]
pub struct CoverageStore {
    open: Records<LedgerCoverage>,
    /// A record here overrides one that an interrupted move left in `open`.
    closed: Records<LedgerCoverage>,
    pub(crate) watermarks: WatermarkStore,
    clock: SharedClock,
}

#[derive(Clone)]
struct CoverageCheck {
    store: CoverageStore,
    remotes: Remotes,
    registry: Registry,
    shards: ReplicationClient,
    warnings: watch::Sender<Vec<String>>,
}

impl Job for CoverageCheck {
    const NAME: &'static str = "ledger-coverage";

    async fn run(&mut self, run: &Run) -> Next {
        let check = self
            .store
            .check_all(&self.remotes, &self.registry, &self.shards);
        match check.await {
            Ok(lines) => drop(self.warnings.send_replace(lines)),
            Err(error) => run.failed(error),
        }
        Next::After(CHECK_INTERVAL)
    }
}

impl CoverageStore {
    /// Keeps the records in `store`.
    pub fn new(store: Arc<dyn RecordStore>, clock: SharedClock) -> Self {
        Self {
            clock,
            open: Records::new(store.clone(), "ledger-coverage-open"),
            closed: Records::new(store.clone(), "ledger-coverage-closed"),
            watermarks: WatermarkStore::new(store),
        }
    }

    /// Starts to track an operation, if it made this cluster active without draining its source, or
    /// resumed on a restored database.
    /// `window` is awaited if the operation has no forecast that was made in this cluster.
    pub(crate) async fn track(
        &self,
        clusters: &Clusters,
        namespace: Option<&Namespace>,
        operation: &Operation,
        window: impl Future<Output = Option<LossWindow>>,
    ) -> Result<(), StoreError> {
        let request = operation.request.clone().unwrap_or_default();
        let here = clusters.current_name();
        let source = clusters.get(&ClusterName::new(&operation.source_cluster));
        let resumes_on_backup = operation.source_cluster == here.as_str()
            && namespace
                .is_some_and(|n| clusters.is_suspect(n, &here, operation.source_version.into()));
        // Other servers cannot report their delivery.
        let source = source.filter(|s| s.name != here && peer::has_service(s.release.as_ref()));
        let source = source.or_else(|| resumes_on_backup.then(|| clusters.current()));
        let is_forced =
            request.kind() != OperationKind::Switchover && operation.switchover.is_none();
        let is_target = request.target_cluster == here.as_str() && operation.failover_version != 0;
        // Below level 4 this cluster writes no entries, so its ledger can never be complete.
        let has_ledger = clusters.format_level() >= FormatLevel::V4;
        let Some(source) = source.filter(|_| is_forced && is_target && has_ledger) else {
            return Ok(());
        };
        let known = self.list(&operation.namespace_id).await?;
        if known
            .iter()
            .any(|c| c.failover_version == operation.failover_version)
        {
            return Ok(());
        }
        let forecast = (operation.preflight.as_ref()).and_then(|p| p.forecast.as_ref());
        let window = match forecast
            .filter(|f| f.window.is_some() || operation.coordinator == here.as_str())
        {
            Some(forecast) => forecast.window,
            None => window.await,
        };
        // The directory keeps the id from before the source's last recovery.
        let last_seen = self.watermarks.read(clusters, &source.name).await?;
        let last_seen = last_seen.map(|watermarks| watermarks.source_cluster_id);
        let coverage = LedgerCoverage {
            namespace_id: operation.namespace_id.clone(),
            operation_id: operation.id.clone(),
            source_cluster: source.name.to_string(),
            source_cluster_id: last_seen.unwrap_or_else(|| source.cluster_id.clone()),
            failover_version: operation.failover_version,
            failover_time: operation.start_time,
            window,
            source_version: operation.source_version,
            close_time: None,
            state: match resumes_on_backup {
                true => CoverageState::SourceLost.into(),
                false => CoverageState::Waiting.into(),
            },
            accepted_by: String::new(),
            is_lossless: is_own_takeover(operation, &here) && !resumes_on_backup,
            guarantee: match request.kind() {
                OperationKind::Automatic => {
                    format!("the witness showed that {here} had every acknowledged write")
                }
                _ => forecast.map(|f| f.guarantee.clone()).unwrap_or_default(),
            },
        };
        self.open
            .get_or_insert(&key(&coverage), coverage)
            .await
            .map(drop)
    }

    /// Returns the records of a namespace, oldest first.
    pub(crate) async fn list(&self, namespace_id: &str) -> Result<Vec<LedgerCoverage>, StoreError> {
        let prefix = format!("{namespace_id}/");
        // In this order, a record that moves concurrently is in at least one list.
        let mut all = list(&self.open, &prefix).await?;
        let closed = list(&self.closed, &prefix).await?;
        all.retain(|open| closed.iter().all(|c| c.operation_id != open.operation_id));
        all.extend(closed);
        all.sort_by_key(|coverage| coverage.failover_version);
        Ok(all)
    }

    /// Moves a record out of the open collection. Returns the stored record.
    pub(crate) async fn close(
        &self,
        mut coverage: LedgerCoverage,
    ) -> Result<LedgerCoverage, StoreError> {
        let key = key(&coverage);
        coverage.close_time = Some(time::to_proto(Timestamp::from_nanos(
            self.clock.now_nanos(),
        )));
        let stored = self.closed.get_or_insert(&key, coverage).await?;
        self.open.delete(&key).await.map(|()| stored)
    }

    /// Marks a closed record as expired, or deletes it.
    pub(crate) async fn expire(
        &self,
        coverage: &LedgerCoverage,
        keeps_marker: bool,
    ) -> Result<(), StoreError> {
        let key = key(coverage);
        self.open.delete(&key).await?;
        let marker = LedgerCoverage {
            state: CoverageState::Expired.into(),
            ..coverage.clone()
        };
        match keeps_marker {
            true if marker == *coverage => Ok(()),
            true => self.closed.put(&key, &marker).await,
            false => self.closed.delete(&key).await,
        }
    }

    /// Checks the open records periodically, and publishes a warning for each. Every frontend
    /// runs this, because each step can be repeated.
    pub fn watch(
        self,
        remotes: Remotes,
        registry: Registry,
        shards: ReplicationClient,
        jobs: &Jobs,
    ) -> watch::Receiver<Vec<String>> {
        let (sender, warnings) = watch::channel(Vec::new());
        let job = CoverageCheck {
            store: self,
            remotes,
            registry,
            shards,
            warnings: sender,
        };
        jobs.spawn(move || job.clone());
        warnings
    }

    async fn check_all(
        &self,
        remotes: &Remotes,
        registry: &Registry,
        shards: &ReplicationClient,
    ) -> Result<Vec<String>, StoreError> {
        let open = list(&self.open, "").await?;
        let checks = Vec::from_iter(open.into_iter().map(|c| self.check(remotes, registry, c)));
        let checked: Vec<_> = stream::iter(checks)
            .buffered(CONCURRENT_CALLS)
            .try_collect()
            .await?;
        let checked = Vec::from_iter(checked.into_iter().flatten());
        // The writes have arrived, so the tasks that record them are stored by now.
        let backlog = match checked
            .iter()
            .any(|(_, c)| c.state() == CoverageState::Complete)
        {
            true => ledger_backlog(shards).await,
            false => None,
        };
        let mut lines = Vec::new();
        for (namespace, coverage) in checked {
            let is_recorded = backlog.as_ref().is_some_and(|backlog| {
                let lowest = backlog.get(&coverage.namespace_id);
                lowest.is_none_or(|version| coverage.failover_version <= *version)
            });
            let is_delivered = coverage.state() == CoverageState::Complete && is_recorded;
            if is_delivered || is_lossless_without_source(&coverage) {
                self.close(coverage).await?;
            } else if !coverage.is_lossless {
                lines.push(warning(&namespace, &coverage));
            }
        }
        if let more @ 1.. = lines.len().saturating_sub(WARNINGS_MAX) {
            lines.truncate(WARNINGS_MAX);
            lines.push(format!(
                "the ledgers of {more} more forced failovers are incomplete"
            ));
        }
        Ok(lines)
    }

    /// Asks the source about an open record. Returns the record with its namespace, unless it is
    /// closed. The state `Complete` is not stored yet.
    async fn check(
        &self,
        remotes: &Remotes,
        registry: &Registry,
        mut coverage: LedgerCoverage,
    ) -> Result<Option<(Arc<Namespace>, LedgerCoverage)>, StoreError> {
        let namespace = registry.by_id(&coverage.namespace_id.as_str().into());
        let Some(namespace) = namespace.filter(|namespace| !namespace.is_deleted()) else {
            return Ok(None);
        };
        if self.closed.get(&key(&coverage)).await?.is_some() {
            return self.open.delete(&key(&coverage)).await.map(|()| None);
        }
        if coverage.state() == CoverageState::Waiting {
            let source = ClusterName::new(&coverage.source_cluster);
            coverage.set_state(match namespace.lives_in(&source) {
                true => ask_source(remotes, &source, &coverage).await,
                false => CoverageState::SourceLost,
            });
            if coverage.state() == CoverageState::SourceLost {
                self.open.put(&key(&coverage), &coverage).await?;
            }
        }
        Ok(Some((namespace, coverage)))
    }
}

/// Whether the witness allowed this cluster's failover. A forecast's guarantee is weaker, because
/// the source may have stopped waiting for its standby.
fn is_own_takeover(operation: &Operation, here: &ClusterName) -> bool {
    let kind = operation.request.as_ref().map(|request| request.kind());
    // Without this step, an interrupted operation is only presumed to have caused the failover.
    let has_moved = operation.steps.iter().any(|step| step.name == "flip");
    kind == Some(OperationKind::Automatic) && operation.coordinator == here.as_str() && has_moved
}

fn warning(namespace: &Namespace, coverage: &LedgerCoverage) -> String {
    let (name, source) = (&namespace.name, &coverage.source_cluster);
    let problem = match coverage.state() {
        CoverageState::SourceLost if coverage.claimed_guarantee().is_some() => format!(
            "no acknowledged write was lost with {source}'s database, if synchronous replication \
             was still on there"
        ),
        CoverageState::SourceLost => {
            format!("acknowledged writes may be lost with {source}'s database")
        }
        CoverageState::Complete => format!("the last writes of {source} are still being recorded"),
        _ => format!("{source} has not delivered its unreplicated writes yet"),
    };
    format!(
        "after forced failover {} of {name}, {problem}; see `meridian ledger show {}`",
        coverage.operation_id,
        shell_option("-n", name.as_str())
    )
}

/// Returns the lowest version of the unrecorded events by namespace id, if every shard reports it.
async fn ledger_backlog(shards: &ReplicationClient) -> Option<BTreeMap<String, i64>> {
    let request = GetShardReplicationStatusRequest {
        ledger_backlog_only: true,
        ..Default::default()
    };
    let call = shards.get_shard_replication_status(request);
    let all = timeout(BACKLOG_TIMEOUT, call).await.ok()?.shards;
    if !all
        .iter()
        .map(|shard| shard.shard_id)
        .eq(1..=shards.shard_count())
    {
        return None;
    }
    let mut lowest = BTreeMap::new();
    for shard in all {
        for (namespace_id, version) in shard.ledger_backlog?.lowest_versions {
            let known = lowest.entry(namespace_id).or_insert(version);
            *known = version.min(*known);
        }
    }
    Some(lowest)
}

async fn ask_source(
    remotes: &Remotes,
    source: &ClusterName,
    coverage: &LedgerCoverage,
) -> CoverageState {
    let request = remotes::request(GetDeliveryRequest {
        namespace_id: coverage.namespace_id.clone(),
        cluster_name: remotes.clusters().current_name().to_string(),
        source_version: coverage.source_version,
        drained_only: false,
    });
    let call = async { peer::client(remotes, source)?.get_delivery(request).await };
    let delivery = peer::within(CALL_TIMEOUT, source, call).await;
    let delivery = delivery.map(tonic::Response::into_inner).ok();
    // A rebuilt cluster may not know the namespace, but still reports its id.
    let id = match &delivery {
        Some(delivery) => Some(delivery.cluster_id.clone()),
        None => {
            let described = peer::within(CALL_TIMEOUT, source, releases::describe(remotes, source));
            described.await.ok().map(|described| described.cluster_id)
        }
    };
    let is_restored = delivery.as_ref().is_some_and(|d| d.may_have_lost_writes);
    if is_restored
        || id.is_some_and(|id| {
            id != coverage.source_cluster_id && !coverage.source_cluster_id.is_empty()
        })
    {
        CoverageState::SourceLost
    } else if delivery.is_some_and(|d| coverage.failover_version <= d.delivered_below_version) {
        CoverageState::Complete
    } else {
        CoverageState::Waiting
    }
}

async fn list(
    records: &Records<LedgerCoverage>,
    prefix: &str,
) -> Result<Vec<LedgerCoverage>, StoreError> {
    let mut all: Vec<(String, LedgerCoverage)> = Vec::new();
    loop {
        let page = records
            .list(prefix, all.last().map(|(key, _)| key.as_str()), PAGE)
            .await?;
        let is_last = page.len() < PAGE;
        all.extend(page);
        if is_last {
            return Ok(all.into_iter().map(|(_, coverage)| coverage).collect());
        }
    }
}

fn key(coverage: &LedgerCoverage) -> String {
    format!("{}/{}", coverage.namespace_id, coverage.operation_id)
}

/// Whether the record no longer changes, and causes no warning.
pub(crate) fn is_closed(coverage: &LedgerCoverage) -> bool {
    matches!(
        coverage.state(),
        CoverageState::Complete | CoverageState::Expired
    ) || !coverage.accepted_by.is_empty()
        || is_lossless_without_source(coverage)
}

/// Nothing more can arrive, and there is no gap for an operator to accept.
fn is_lossless_without_source(coverage: &LedgerCoverage) -> bool {
    coverage.is_lossless && coverage.state() == CoverageState::SourceLost
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_takeover_that_this_cluster_recorded_is_lossless() {
        for (kind, coordinator, step, expected) in [
            (OperationKind::Automatic, "east", "flip", true),
            (OperationKind::Forced, "east", "flip", false),
            (OperationKind::Automatic, "west", "flip", false),
            (OperationKind::Automatic, "east", "evidence", false),
        ] {
            let mut operation = Operation {
                coordinator: coordinator.into(),
                steps: vec![Default::default()],
                ..Default::default()
            };
            operation.request.get_or_insert_default().set_kind(kind);
            operation.steps[0].name = step.into();
            assert_eq!(is_own_takeover(&operation, &"east".into()), expected);
        }
    }
}

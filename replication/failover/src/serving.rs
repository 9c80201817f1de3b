//! Waits for a cluster to work, and stops waiting for one that has stalled.

use std::time::Duration;

use cluster_probe::Probe;
use futures::future::select_all;
use proto_failover::meridian::failover::v1::ServingReport;
use proto_ids::ClusterName;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use crate::{
    context::MoveContext,
    peer_serving::{self, Work},
    settings::PROBE_TIMEOUT,
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a new active cluster has to do work.
const WORK_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster has not shown that it can run workflows.
pub(crate) struct NoWork {
    pub cause: String,
}

async fn of(
    context: &MoveContext,
    cluster: &ClusterName,
    work: Work,
) -> Result<Option<ServingReport>, Status> {
    match (context.is_here(cluster), work) {
        (true, Work::Recent) => Ok(Some(context.deps.probe.report())),
        (true, Work::FromNowOn) => Ok(Some(context.deps.probe.fresh_report().await)),
        (false, _) => {
            peer_serving::report(context.remotes(), cluster, &context.namespace, work).await
        }
    }
}

/// Waits until every history host of the target has committed, and every matching host has
/// dispatched a task. An older release cannot show that, and is trusted.
pub(crate) async fn wait_for_work(context: &MoveContext) -> Result<(), NoWork> {
    poll_for_work(|| of(context, &context.target, Work::FromNowOn)).await
}

/// Like [`wait_for_work`], for this cluster.
pub(crate) async fn wait_for_own_work(probe: &Probe) -> Result<(), NoWork> {
    poll_for_work(|| async { Ok(Some(probe.fresh_report().await)) }).await
}

async fn poll_for_work<F>(fresh_report: impl Fn() -> F) -> Result<(), NoWork>
where
    F: Future<Output = Result<Option<ServingReport>, Status>>,
{
    let deadline = Instant::now() + WORK_TIMEOUT;
    loop {
        let cause = match fresh_report().await {
            Ok(None) => return Ok(()),
            Ok(Some(report)) => match cluster_probe::failure(&report) {
                None => return Ok(()),
                Some(service) => service.cause.clone(),
            },
            Err(error) => error.message().to_owned(),
        };
        if deadline <= Instant::now() {
            return Err(NoWork { cause });
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Abandons `call` when one of the clusters, whose shards it needs, stops working.
pub(crate) async fn unless_stalled<T>(
    context: &MoveContext,
    clusters: &[&ClusterName],
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let stalls = clusters
        .iter()
        .map(|cluster| Box::pin(until_stalled(context, cluster)));
    let stalls = select_all(Vec::from_iter(stalls));
    tokio::select! {
        biased;
        result = call => result,
        (cause, ..) = stalls => Err(Status::unavailable(cause)),
    }
}

async fn until_stalled(context: &MoveContext, cluster: &ClusterName) -> String {
    let limit = context.deps.cluster().settings.get(&PROBE_TIMEOUT);
    loop {
        sleep(POLL_INTERVAL).await;
        let Ok(report) = timeout(limit, of(context, cluster, Work::Recent)).await else {
            return format!("cluster {cluster} has stopped responding");
        };
        if let Some(service) = report
            .ok()
            .flatten()
            .as_ref()
            .and_then(cluster_probe::stall)
        {
            return format!("in {cluster}, {}", service.cause);
        }
    }
}

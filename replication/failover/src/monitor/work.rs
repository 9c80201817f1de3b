//! Waits for a cluster to work, and stops waiting for one that has stalled.

use std::time::Duration;

use futures::future::select_all;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::ServingReport;
use proto_ids::ClusterName;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::{Monitor, Work};
use crate::settings::PROBE_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a new active cluster has to do work.
const WORK_TIMEOUT: Duration = Duration::from_secs(10);
/// One round of the probe does not outlast a slow commit.
const FRESH_ATTEMPTS: usize = 3;

/// A cluster has not shown that it can run workflows.
pub(crate) struct NoWork {
    pub cause: String,
}

impl Monitor {
    /// Reports on the work that the cluster does from now on. Returns `None` if it sends no report.
    pub(crate) async fn fresh_report(
        &self,
        cluster: &ClusterName,
        namespace: &Namespace,
    ) -> Option<ServingReport> {
        let request = || self.report(cluster, namespace, Work::FromNowOn);
        for _ in 1..FRESH_ATTEMPTS {
            let report = request().await.ok()??;
            if cluster_probe::failure(&report).is_none() {
                return Some(report);
            }
        }
        request().await.ok()?
    }

    /// Waits until every history host of the cluster has committed, and every matching host has
    /// dispatched a task. An older release cannot show that, and is trusted.
    pub(crate) async fn wait_for_work(
        &self,
        cluster: &ClusterName,
        namespace: &Namespace,
    ) -> Result<(), NoWork> {
        let deadline = Instant::now() + WORK_TIMEOUT;
        loop {
            let cause = match self.report(cluster, namespace, Work::FromNowOn).await {
                Ok(report) => match report.as_ref().and_then(cluster_probe::failure) {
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
        &self,
        clusters: &[&ClusterName],
        namespace: &Namespace,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let stalls = clusters
            .iter()
            .map(|cluster| Box::pin(self.until_stalled(cluster, namespace)));
        let stalls = select_all(Vec::from_iter(stalls));
        tokio::select! {
            biased;
            result = call => result,
            (cause, ..) = stalls => Err(Status::unavailable(cause)),
        }
    }

    async fn until_stalled(&self, cluster: &ClusterName, namespace: &Namespace) -> String {
        let limit = self.settings.get(&PROBE_TIMEOUT);
        loop {
            sleep(POLL_INTERVAL).await;
            let Ok(report) = timeout(limit, self.report(cluster, namespace, Work::Recent)).await
            else {
                return format!("cluster {cluster} has stopped responding");
            };
            if let Ok(Some(report)) = &report
                && let Some(service) = cluster_probe::stall(report)
            {
                return format!("in {cluster}, {}", service.cause);
            }
        }
    }
}

//! Routes calls to the active cluster, as a load balancer and an SDK's retries do together.

mod worker_calls;

use std::time::Duration;

use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceRequest;
use scenarios_load::connect::timed;
use tokio::{sync::watch, time::sleep};
use tonic::Status;

use crate::{oracle::repeatable, workload::Side};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

pub(super) struct Balancer {
    sides: Vec<Side>,
    route: watch::Sender<Route>,
}

/// The cluster that has reported itself active under the highest failover version.
#[derive(Clone, Copy, Default)]
struct Route {
    side: usize,
    failover_version: i64,
}

impl Balancer {
    pub(super) fn new(sides: Vec<Side>) -> Self {
        Self {
            sides,
            route: watch::Sender::default(),
        }
    }

    /// Returns the index of the side that gets the calls.
    pub(super) fn active(&self) -> usize {
        self.route.borrow().side
    }

    /// Returns the failover version under which that side has reported itself active.
    pub(super) fn failover_version(&self) -> i64 {
        self.route.borrow().failover_version
    }

    /// Returns when the calls go to another side than at the time of this call.
    pub(super) fn route_changed(&self) -> impl Future<Output = ()> + use<> {
        let mut route = self.route.subscribe();
        async move {
            // Ignore the error: the balancer outlives its callers.
            let _ = route.changed().await;
        }
    }

    /// Checks every cluster until it is dropped.
    pub(super) async fn follow(&self) {
        futures::future::join_all((0..self.sides.len()).map(|side| self.check_forever(side))).await;
    }

    /// Retries a call until it has a final result. A change of route cancels the attempt in flight.
    pub(super) async fn call<T, F>(&self, attempt: impl Fn(Side) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let mut route = self.route.subscribe();
        loop {
            let side = route.borrow_and_update().side;
            let result = tokio::select! {
                biased;
                result = attempt(self.sides[side].clone()) => result,
                _ = route.changed() => continue,
            };
            if !result.as_ref().is_err_and(repeatable) {
                return result;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    async fn check_forever(&self, side: usize) {
        loop {
            if let Some(failover_version) = active_version(&self.sides[side]).await {
                self.route.send_if_modified(|route| {
                    let before = route.side;
                    if route.failover_version < failover_version {
                        *route = Route {
                            side,
                            failover_version,
                        };
                    }
                    route.side != before
                });
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Returns the failover version if the cluster reports itself active.
async fn active_version(side: &Side) -> Option<i64> {
    let request = DescribeNamespaceRequest {
        namespace: side.namespace(),
        ..Default::default()
    };
    let described = side
        .api()
        .describe_namespace(timed(request, CHECK_TIMEOUT))
        .await;
    let described = described.ok()?.into_inner();
    let active = described.replication_config?.active_cluster_name;
    (active == side.cluster).then_some(described.failover_version)
}

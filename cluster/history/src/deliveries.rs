//! Withdraws the start of a task that this host does not send to its worker.
//!
//! In a synchronous namespace, a start is stored a round trip before its response leaves. The
//! confirmation can time out meanwhile, or the poll can be cancelled. The task would then be
//! "started" without a worker until its timeout. In a task queue with a concurrency limit, such an
//! attempt would also hold a slot, so its start is withdrawn in any namespace.

use std::{sync::Arc, time::Duration};

use cluster_core::{
    MutableState, Request,
    component::{
        activity::{ActivityInfo, WithdrawActivityStart},
        workflow_task::WithdrawWorkflowTaskStart,
    },
};
use cluster_runtime::{TaskKind, Tasks};
use cluster_shard::{Shard, ShardError, SlotClaim, UpdateError};
use namespaces::Registry;
use parking_lot::Mutex;
use proto_ids::{
    RunKey,
    maps::HashSet,
    mutant::{self, Mutant},
};
use tokio::{sync::oneshot, time::sleep};

use crate::change;

/// A withdrawal outlasts a short write pause or a failed commit. After that, the task times out.
const WITHDRAW_ATTEMPTS_MAX: u32 = 20;
const WITHDRAW_BACKOFF: Duration = Duration::from_millis(250);

/// The deliveries in flight on one host.
pub struct Deliveries {
    registry: Registry,
    tasks: Tasks,
    /// The request ids of the activity starts that may still be withdrawn.
    unsettled: Arc<Mutex<HashSet<String>>>,
}

/// A task on its way to a worker. Dropping it withdraws the start. The default does nothing.
#[derive(Default)]
#[must_use]
pub struct Delivery(Option<oneshot::Sender<()>>);

impl Deliveries {
    /// Withdrawals run in `tasks`, because they outlive a cancelled call.
    pub fn new(registry: Registry, tasks: Tasks) -> Self {
        Self {
            registry,
            tasks,
            unsettled: Arc::default(),
        }
    }

    /// Call this under the run's lock, after starting its workflow task.
    pub fn of_workflow_task(&self, shard: &Shard, ms: &MutableState) -> Delivery {
        match &ms.execution_info.workflow_task {
            Some(task) if self.waits_for_standby(&ms.key) => {
                let started_time = task.started_time;
                self.watch(
                    shard,
                    &ms.key,
                    WithdrawWorkflowTaskStart { started_time },
                    || (),
                )
            }
            _ => Delivery::default(),
        }
    }

    /// Call this under the run's lock, after starting the activity.
    pub fn of_activity(
        &self,
        shard: &Shard,
        key: &RunKey,
        activity: &ActivityInfo,
        slot: Option<&SlotClaim>,
    ) -> Delivery {
        if slot.is_none() && !self.waits_for_standby(key) {
            return Delivery::default();
        }
        let request_id = activity.request_id.clone();
        let withdrawal = WithdrawActivityStart {
            scheduled_event_id: activity.scheduled_event_id,
            request_id: request_id.clone(),
        };
        let unsettled = self.unsettled.clone();
        unsettled.lock().insert(request_id.clone());
        self.watch(shard, key, withdrawal, move || {
            unsettled.lock().remove(&request_id);
        })
    }

    /// Whether this request's activity start may still be withdrawn. A retry of the request must not
    /// return the task then, or two workers could run one attempt.
    pub fn is_unsettled(&self, request_id: &str) -> bool {
        self.unsettled.lock().contains(request_id)
    }

    fn waits_for_standby(&self, key: &RunKey) -> bool {
        let namespace = self.registry.synchronous_by_id(&key.namespace_id);
        namespace.is_some_and(|namespace| namespace.confirming_standby().is_some())
    }

    fn watch(
        &self,
        shard: &Shard,
        key: &RunKey,
        withdrawal: impl Into<Request> + Clone + Send + 'static,
        on_settled: impl FnOnce() + Send + 'static,
    ) -> Delivery {
        let (sender, completed) = oneshot::channel();
        // A stalled shard admits only the writes that do not wait for the standby.
        let shard = shard.unconfirmed();
        let key = key.clone();
        self.tasks.spawn(TaskKind::Request, "delivery", async move {
            if completed.await.is_err() && !mutant::is(Mutant::UndeliveredStartKept) {
                Box::pin(withdraw(&shard, &key, withdrawal)).await;
            }
            on_settled();
        });
        Delivery(Some(sender))
    }
}

impl Delivery {
    /// Keeps the start. Call it when nothing can withhold the response any more.
    pub fn complete(self) {
        if let Some(sender) = self.0 {
            // The receiver is dropped only when the process stops.
            let _ = sender.send(());
        }
    }
}

async fn withdraw(shard: &Shard, key: &RunKey, withdrawal: impl Into<Request> + Clone) {
    for _ in 0..WITHDRAW_ATTEMPTS_MAX {
        let request = withdrawal.clone().into();
        match change::apply_request(shard, key, request).await {
            // A refusal means that the start was never stored, or that the task has ended.
            Ok(_) | Err(UpdateError::Refused(_) | UpdateError::NotFound) => return,
            Err(
                UpdateError::Handover(_)
                | UpdateError::Busy(_)
                | UpdateError::Shard(ShardError::Unavailable(_) | ShardError::Dropped(_)),
            ) => sleep(WITHDRAW_BACKOFF).await,
            Err(_) => break,
        }
    }
    tracing::info!(run = %key, "cannot withdraw the start of a task that no worker received");
}

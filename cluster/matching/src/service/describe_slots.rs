//! DescribeSlots: the slots in use of a task queue with a concurrency limit.

use std::time::Duration;

use cluster_rpc::status;
use proto_messages::meridian::{
    matching::v1::DescribeSlotsRequest,
    taskqueue::v1::{SlotState, SlotUse},
};
use tonic::Status;

use super::{ACTIVITY, MatchingService};
use crate::slot_count::CountState;

/// A queue that this call loads needs a moment to count its slots.
const SESSION_WAIT: Duration = Duration::from_secs(1);
const HOLDERS_MAX: usize = 100;

impl MatchingService {
    pub(super) async fn slots_described(
        &self,
        request: DescribeSlotsRequest,
    ) -> Result<SlotUse, Status> {
        let task_queue = request.task_queue.as_ref();
        let queue = self.queue(&request.namespace_id, task_queue, ACTIVITY, 0, None);
        let queue = queue.await?;
        queue.note_described();
        self.engine.catch_up_with_namespaces().await?;
        self.engine.limit_concurrency(&queue);
        let count = queue.slot_count().ok_or_else(|| {
            status::unavailable("the task queue was unloaded, or its limits were removed")
        })?;
        let mut state = count.state.subscribe();
        let is_known = state.wait_for(|state| !matches!(state, CountState::Paused(_)));
        // After the timeout, the response reports the pause.
        let _ = tokio::time::timeout(SESSION_WAIT, async { drop(is_known.await) }).await;
        self.engine.load_backlogs(queue.base()).await?;
        let mut waiting_tasks = 0;
        for member in self.engine.family(queue.base()) {
            self.engine.count_backlog(&member).await?;
            waiting_tasks += member.waiting_count();
        }
        let mut described = SlotUse {
            waiting_tasks: Some(waiting_tasks),
            ..Default::default()
        };
        match count.state.borrow().clone() {
            CountState::Complete => described.set_state(SlotState::Enforced),
            CountState::Counting => described.set_state(SlotState::Counting),
            CountState::Paused(cause) => {
                described.set_state(SlotState::Paused);
                described.cause = cause;
            }
            CountState::Standby => {
                described.set_state(SlotState::Standby);
                described.waiting_tasks = None;
            }
        }
        let slots = count.slots.lock();
        if let Some(in_use) = slots.in_use() {
            described.slots_in_use = Some(in_use as u64);
            described.keys_at_limit = Some(slots.keys_at_limit() as u64);
            if request.with_holders {
                described.holders = slots.holders(HOLDERS_MAX);
            }
        }
        Ok(described)
    }
}

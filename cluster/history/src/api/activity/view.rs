//! Builds the task of a started activity in two steps, so that history is not read under the run's lock.

use proto_ids::{EventId, RunKey};
use proto_messages::temporal::api::{
    history::v1::history_event::Attributes, workflowservice::v1::PollActivityTaskQueueResponse,
};
use tonic::Status;

use cluster_core::{BranchToken, MutableState, component::activity::ActivityInfo};
use cluster_shard::Shard;

use crate::{events, poll};

/// The parts of an activity task that the run's state has.
pub struct ActivityView {
    task: PollActivityTaskQueueResponse,
    /// The event with the input and the header, if the state has no copy of them.
    payloads: Option<ScheduledEvent>,
}

struct ScheduledEvent {
    run: RunKey,
    branch: BranchToken,
    batch: EventId,
    id: EventId,
}

impl ActivityView {
    /// Call this under the run's lock, after starting the activity.
    pub fn new(ms: &MutableState, activity: &ActivityInfo, namespace: &str) -> Self {
        Self {
            task: poll::activity_task(ms, activity, namespace),
            payloads: activity.payloads_in_history.then(|| ScheduledEvent {
                run: ms.key.clone(),
                branch: ms.versions.current().branch.clone(),
                batch: activity.scheduled_batch_id,
                id: activity.scheduled_event_id,
            }),
        }
    }

    /// Adds the payloads from the event cache or the store. The scheduled event must be committed.
    pub async fn into_task(self, shard: &Shard) -> Result<PollActivityTaskQueueResponse, Status> {
        let Some(ScheduledEvent {
            run,
            branch,
            batch,
            id,
        }) = self.payloads
        else {
            return Ok(self.task);
        };
        let event = Box::pin(events::one(shard, &run, &branch, batch, id)).await?;
        let Some(Attributes::ActivityTaskScheduledEventAttributes(a)) = event.attributes else {
            return Err(Status::data_loss(format!(
                "event {id} of run {run} does not schedule an activity"
            )));
        };
        Ok(PollActivityTaskQueueResponse {
            input: a.input,
            header: a.header,
            ..self.task
        })
    }
}

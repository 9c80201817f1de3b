//! Keeps a task that acts on another run from acting twice.
//!
//! The task changes the other run first, and records that in its own run afterwards. A failover can
//! find the change with a record that is only buffered, or without any.

use cluster_core::{
    DecisionContext, MutableState, Transition, component::workflow_task::TakeOverWorkflowTask,
};
use cluster_shard::{Outcome, QueuedTask, Shard};
use proto_ids::Timestamp;
use proto_messages::{
    meridian::history::v1::TaskRepeat, temporal::api::history::v1::HistoryEvent, time,
};

use crate::{
    change,
    queue::{ExecutorDeps, outcome::after_update},
    repeats::PROMPT,
};

/// Writes the events that the previous active cluster had buffered for the task's run. One of them
/// may record that the task is done.
pub(super) async fn write_remote_buffer(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
) -> Result<(), Outcome> {
    if deps.inherited_at_version(task).is_none() {
        return Ok(());
    }
    let take_over = |run: &mut MutableState, ctx: &DecisionContext<'_>| {
        let transition = if run.execution_info.remote_buffer.is_empty() {
            Transition::default()
        } else {
            run.handle(TakeOverWorkflowTask, ctx)?
        };
        Ok((transition, ()))
    };
    let written = Box::pin(change::update(shard, &task.run, take_over)).await;
    written.map(drop).map_err(after_update)
}

/// Returns the mark of a request that may have been sent before. The other run may have been
/// replaced since, so its shard then looks for the request in the earlier runs.
///
/// No attempt of the request is older than both `initiated_at` and the task. The first is ahead of
/// the wall clock if its run has skipped time, and a task is younger than its request if it was
/// replicated or rebuilt.
pub(super) fn repeat(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    initiated_at: Timestamp,
) -> Option<TaskRepeat> {
    let initiated_at = initiated_at.min(task.at);
    let is_late = PROMPT < Timestamp::from_nanos(deps.clock.now_nanos()).since(initiated_at);
    (is_late || deps.inherited_at_version(task).is_some()).then_some(TaskRepeat {
        initiated_time: initiated_at.nanos(),
    })
}

/// [`repeat`] for the request that this event has initiated.
pub(super) fn repeat_of_event(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    initiated: &HistoryEvent,
) -> Option<TaskRepeat> {
    let event_time = initiated.event_time.as_ref().map(time::from_proto);
    repeat(deps, task, event_time.unwrap_or(task.at))
}

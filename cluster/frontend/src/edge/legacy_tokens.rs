//! Task tokens for namespaces that are replicated to a cluster at format level 1.
//!
//! A worker may return a token to any cluster of the namespace, and a standby decodes the token
//! before it forwards the call. Level 1 cannot decode the current layout. That layout remains the
//! default because it is the only one that Temporal Server reads.

use std::any::Any;

use proto_messages::{
    meridian::history::v1::TaskToken,
    temporal::api::workflowservice::v1::{
        PollActivityTaskQueueResponse, PollWorkflowTaskQueueResponse,
        RespondWorkflowTaskCompletedResponse, StartWorkflowExecutionResponse,
    },
};

/// Rewrites every workflow and activity task token of a response in the level 1 layout.
pub(super) fn rewrite(response: &mut dyn Any) {
    if let Some(task) = response.downcast_mut::<PollWorkflowTaskQueueResponse>() {
        workflow_task(task);
    } else if let Some(task) = response.downcast_mut::<PollActivityTaskQueueResponse>() {
        activity_task(task);
    } else if let Some(started) = response.downcast_mut::<StartWorkflowExecutionResponse>() {
        started
            .eager_workflow_task
            .iter_mut()
            .for_each(workflow_task);
    } else if let Some(next) = response.downcast_mut::<RespondWorkflowTaskCompletedResponse>() {
        next.workflow_task.iter_mut().for_each(workflow_task);
        next.activity_tasks.iter_mut().for_each(activity_task);
    }
}

fn workflow_task(task: &mut PollWorkflowTaskQueueResponse) {
    // A query task carries a query token, which has the same layout at every level.
    if task.query.is_none() {
        TaskToken::rewrite_for_level_1(&mut task.task_token);
    }
}

fn activity_task(task: &mut PollActivityTaskQueueResponse) {
    TaskToken::rewrite_for_level_1(&mut task.task_token);
}

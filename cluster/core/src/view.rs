//! Values as messages to clients, tools and other clusters have them.

use std::time::Duration;

use proto_ids::{RunKey, Timestamp};
use proto_messages::{
    temporal::api::{
        common::v1::WorkflowExecution, enums::v1::TaskQueueKind, taskqueue::v1::TaskQueue,
    },
    time,
};

/// A moment; unset when there is none.
pub(crate) fn at(moment: Timestamp) -> Option<prost_types::Timestamp> {
    (!moment.is_zero()).then(|| time::to_proto(moment))
}

/// A length of time, set even when it is zero.
pub(crate) fn lasting(d: Duration) -> Option<prost_types::Duration> {
    Some(time::duration_to_proto(d))
}

/// A run.
pub(crate) fn execution(key: &RunKey) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: key.workflow_id.as_str().to_owned(),
        run_id: key.run_id.as_str().to_owned(),
    }
}

/// A task queue that a worker named, who may leave its kind out.
pub(crate) fn of_known_kind(mut queue: TaskQueue) -> TaskQueue {
    if queue.kind() == TaskQueueKind::Unspecified {
        queue.set_kind(TaskQueueKind::Normal);
    }
    queue
}

/// A task queue that is not sticky.
pub(crate) fn normal_queue(name: &str) -> TaskQueue {
    TaskQueue {
        name: name.to_owned(),
        kind: TaskQueueKind::Normal as i32,
        ..Default::default()
    }
}

/// By what Temporal Server tells workflows from other executions: FarmHash's Fingerprint32 of `workflow.workflow`.
pub const WORKFLOW_ARCHETYPE: u32 = 2_918_170_192;

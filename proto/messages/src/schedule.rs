//! The words by which the runs behind schedules are known: Temporal Server's names for them, and messages as payloads.

use prost::{Message, Name};

use crate::temporal::api::common::v1::{Payload, Payloads};

/// What the workflow id of such a run has before the schedule's id.
pub const ID_PREFIX: &str = "temporal-sys-scheduler:";

/// The beginning of the identity under which a schedule starts and ends its workflows.
pub const IDENTITY_PREFIX: &str = "temporal-scheduler-";

/// Its workflow type.
pub const WORKFLOW_TYPE: &str = "temporal-sys-scheduler-workflow";

/// Its task queue, which clients cannot name.
pub const TASK_QUEUE: &str = "temporal-sys-per-ns-tq";

/// Its value of the search attribute TemporalNamespaceDivision.
pub const DIVISION: &str = "TemporalScheduler";

/// The field of its memo, in lists, that holds the schedule's `ScheduleListInfo`.
pub const LIST_INFO: &str = "ScheduleInfo";

/// The workflow id of a schedule's run.
pub fn workflow_id(schedule_id: &str) -> String {
    format!("{ID_PREFIX}{schedule_id}")
}

/// A message as a payload that names its type.
pub fn payload<M: Message + Name>(message: &M) -> Payload {
    let metadata = [
        ("encoding", "binary/protobuf".to_owned()),
        ("messageType", M::full_name()),
    ];
    Payload {
        metadata: metadata
            .map(|(name, value)| (name.to_owned(), value.into()))
            .into(),
        data: message.encode_to_vec().into(),
        ..Default::default()
    }
}

/// The message of the first payload, if it is one of this type.
pub fn message<M: Message + Name + Default>(payloads: Option<&Payloads>) -> Option<M> {
    let payload = payloads?.payloads.first()?;
    let is_named = payload.metadata.get("messageType")?.as_ref() == M::full_name().as_bytes();
    is_named.then(|| M::decode(payload.data.as_ref()).ok())?
}

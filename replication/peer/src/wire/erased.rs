//! Reports events that a deletion erased before their cluster could send them.
//!
//! The report is a task without attributes whose raw form names the events. An active cluster sends
//! it as the run's deletion. A standby sends it as a [`REPORT_TYPE`] task, which changes no run.

use cluster_core::VersionItem;
use proto_ids::EventId;
use proto_messages::temporal::server::api::enums::v1::{ReplicationTaskType, TaskType};
use proto_replication::temporal::server::api::replication::v1::ReplicationTask;

/// Consecutive events of one failover version that their writer no longer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErasedEvents {
    /// The first event.
    pub first: EventId,
    /// The last event.
    pub last: VersionItem,
}

impl ErasedEvents {
    /// The type of a task that only reports. Every receiver accepts it, and older ones ignore it.
    pub const REPORT_TYPE: ReplicationTaskType = ReplicationTaskType::HistoryMetadataTask;

    /// Returns the events that `task` reports as erased.
    pub fn of(task: &ReplicationTask) -> Option<Self> {
        let raw = task.raw_task_info.as_ref()?;
        let is_report = task.attributes.is_none()
            && raw.task_type == TaskType::ReplicationHistory as i32
            && (1..raw.next_event_id).contains(&raw.first_event_id);
        is_report.then(|| Self {
            first: raw.first_event_id.into(),
            last: VersionItem {
                event_id: (raw.next_event_id - 1).into(),
                version: raw.version.into(),
            },
        })
    }
}

//! One run's state, put together from what its components hold. Rules change it only through the applier; the
//! shard kernel turns it into stored rows and back.

use std::{collections::BTreeSet, ops::Deref};

use proto_ids::{EventId, FailoverVersion, RunId, RunKey, Timestamp};
use proto_messages::meridian::record::v1::{RunVersioning, TaskVersioning};
use proto_messages::temporal::api::{
    common::v1::{Memo, SearchAttributes},
    enums::v1::WorkflowExecutionStatus,
    workflow::v1::ResetPoints,
};

pub use crate::transition_history::TransitionHistory;
use crate::{component, version::VersionHistories};

/// A run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MutableState {
    /// Which run.
    pub key: RunKey,
    /// The part that never changes after the first event.
    pub start: ReadOnly<component::start::StartInfo>,
    /// Small state that most decisions change.
    pub execution_info: ReadOnly<ExecutionInfo>,
    /// Branches of the history.
    pub versions: VersionHistories,
    /// Pending activities, by scheduled event.
    pub activities: component::activity::Activities,
    /// Pending timers, by timer id.
    pub timers: component::timer::UserTimers,
    /// How far its clock is ahead of the wall clock, and whether it skips more.
    pub time_skipping: component::time_skipping::TimeSkipping,
    /// Pending children, by initiated event.
    pub children: component::child::Children,
    /// Pending cancels of other runs, by initiated event.
    pub external_cancels: component::external_cancel::ExternalCancels,
    /// Pending signals to other runs, by initiated event.
    pub external_signals: component::external_signal::ExternalSignals,
    /// Request ids of signals already taken.
    pub signal_request_ids: component::signal::SignalRequestIds,
    /// Updates that history tells of, by update id.
    pub updates: component::update::Updates,
    /// Updates that the worker has not answered. They live in memory only.
    pub updates_in_flight: component::update::InFlightUpdates,
    /// Events that wait for the workflow task in flight to end; they have no event id yet.
    pub buffered: component::buffer::Buffer,
    /// The schedule that the run is, if it is one.
    pub schedule: component::schedule::OwnSchedule,
    /// The batch job that the run is, if it is one.
    pub batch: component::batch::OwnBatch,
    /// The standalone activity that the run is, if it is one.
    pub standalone: component::standalone::OwnActivity,
    /// What is told over HTTP when the run has ended.
    pub callbacks: component::callback::Callbacks,
    /// Pending Nexus operations, by scheduled event.
    pub nexus_operations: component::nexus::NexusOperations,
    /// When each part of the state last changed.
    pub transitions: TransitionHistory,
}

/// A part of the state that can be read everywhere and changed by the core alone. It is made from its value where a whole
/// state is put together.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReadOnly<T>(pub(crate) T);

impl<T> Deref for ReadOnly<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> From<T> for ReadOnly<T> {
    fn from(part: T) -> Self {
        Self(part)
    }
}

/// Small state that most decisions change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExecutionInfo {
    /// Open, or how it closed.
    pub status: WorkflowExecutionStatus,
    /// The run lost to another run of the same workflow id in another cluster: kept, never executed.
    pub zombie: bool,
    /// Id of the next event.
    pub next_event_id: EventId,
    /// Started event of the last completed workflow task; 0 for none.
    pub last_completed_started_event_id: EventId,
    /// Bytes of history so far.
    pub history_size: i64,
    /// What the history refers to and clients keep elsewhere.
    pub external_payloads: proto_messages::ExternalPayloads,
    /// Transitions so far (durable updates).
    pub state_transition_count: i64,
    /// Task id of the last event: where it stands among the writes of the cluster that made it. Runs whose
    /// last events have one version are ordered by it. 0 when that cluster does not tell.
    pub last_running_clock: i64,
    /// Last change.
    pub last_update_time: Timestamp,
    /// Close time; zero while open.
    pub close_time: Timestamp,
    /// The event that closed it, kept for the parent and for queries of the result.
    pub close_event_id: EventId,
    /// The close event's batch begins here (to read it back).
    pub close_batch_first_event_id: EventId,
    /// The run that continues this one; empty for none.
    pub new_run_id: RunId,
    /// The workflow task, scheduled or started.
    pub workflow_task: Option<component::workflow_task::WorkflowTask>,
    /// Whether the first workflow task was ever scheduled (children and delayed starts wait).
    pub first_workflow_task_scheduled: bool,
    /// The sticky queue.
    pub sticky: Option<component::workflow_task::Sticky>,
    /// Cancellation was requested, with this request id.
    pub cancel_request: Option<String>,
    /// Memo, as upserted.
    pub memo: Option<Memo>,
    /// Search attributes, as upserted.
    pub search_attributes: Option<SearchAttributes>,
    /// Points a reset by build id can go back to.
    pub reset_points: Option<ResetPoints>,
    /// Signals taken.
    pub signal_count: i64,
    /// Failed workflow task attempts in a row carry over here when a new one is made.
    pub workflow_task_attempt: i32,
    /// How the attempts since the last completed workflow task ended.
    pub workflow_task_problems: component::workflow_task::Problems,
    /// Most recent worker version stamp, in wire form; empty for none.
    pub most_recent_build_id: String,
    /// What the search attribute `BuildIds` tells.
    pub build_ids: Vec<String>,
    /// The deployment that the last workflow task's worker named, if that worker is unversioned.
    pub unversioned_deployment: String,
    /// Events of losing branches that were re-applied here: (run, event id, version), for dedup.
    pub reapplied: BTreeSet<(RunId, i64, i64)>,
    /// Why the run was reset, when it was: base run and id.
    pub reset_run_id: RunId,
    /// SDK name of the last worker.
    pub sdk_name: String,
    /// SDK version of the last worker.
    pub sdk_version: String,
    /// The workflow tried to close over events it had not seen. Until its next task completes, no more are let
    /// in while it works, so that the close wins in the end.
    pub close_attempted: bool,
    /// The pause of the run as a whole, while there is one.
    pub pause: Option<component::activity::Pause>,
    /// The chain's workflow-task heartbeat began here; zero when the last completion made progress.
    pub workflow_task_heartbeat_since: Timestamp,
    /// Its history tells of state that a Temporal Server keeps and is not sent, such as the version of a worker or skipped time.
    pub has_foreign_state: bool,
    /// It was terminated because another cluster's run of its workflow id took its place.
    pub ended_by_conflict: bool,
    /// When a repair last replaced the history in the active cluster; zero for never.
    pub repair_time: Timestamp,
    /// The events that another cluster has buffered after the last event. They have no effect here
    /// until this cluster takes the run over.
    pub remote_buffer: component::buffer::Buffer,
    /// The failover version under which a client asked to delete the run; zero for none.
    pub deletion_version: FailoverVersion,
    /// When a client asked this cluster to delete the run, by the wall clock. It is not replicated.
    pub deletion_time: Option<Timestamp>,
    /// The failover version under which an active cluster kept the run although another had deleted
    /// it; zero for none.
    pub kept_version: FailoverVersion,
    /// The latest calls of gateways, oldest first.
    pub receipts: Vec<proto_messages::meridian::record::v1::RunReceipt>,
    /// Worker Versioning state that is derived from events; `None` for an unversioned run.
    pub versioning: Option<Box<RunVersioning>>,
    /// Worker Versioning state of the workflow task. Like the sticky queue, it is not replicated.
    pub task_versioning: Option<Box<TaskVersioning>>,
}

impl MutableState {
    /// Whether the run is open.
    pub fn is_running(&self) -> bool {
        self.execution_info.close_time.is_zero()
            && self.execution_info.next_event_id > EventId::new(1)
    }

    /// Whether workers drive the run. Schedules, batch jobs and standalone activities and operations have no workflow tasks.
    pub fn has_worker(&self) -> bool {
        self.schedule.is_none()
            && self.batch.is_none()
            && self.standalone.is_none()
            && !self.is_standalone_operation()
    }

    /// Whether an event id is one that history holds, or that is unset.
    pub(crate) fn is_written(&self, id: EventId) -> bool {
        id < self.execution_info.next_event_id
    }

    /// Version of the last event.
    pub fn last_version(&self) -> FailoverVersion {
        self.versions
            .histories
            .get(self.versions.current)
            .and_then(|h| h.last())
            .map_or(FailoverVersion::default(), |i| i.version)
    }

    /// The lowest version that a deletion needs to remove this copy.
    pub fn copy_version(&self) -> FailoverVersion {
        self.last_version().max(self.execution_info.kept_version)
    }
}

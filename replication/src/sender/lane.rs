//! The lanes of a sender. A stream has one, or two that go through the same queue, each at its own pace and with marks of its
//! own. Closed runs that are sent again are of low priority; open ones are not, since a failover needs them.

use std::sync::atomic::{AtomicI64, Ordering};

use cluster_core::TaskKind;
use cluster_runtime::{
    Settings,
    rate::{Pacer, Rate},
};
use cluster_shard::QueuedTask;
use proto_ids::TaskId;
use proto_messages::temporal::server::api::enums::v1::{
    ReplicationFlowControlCommand, TaskPriority,
};
use tokio::sync::watch;

use super::settings::{LOW_TASKS_PER_SECOND, TASKS_PER_SECOND, TIERED};

/// A lane.
#[derive(Default)]
pub(super) struct Lane {
    /// Unspecified for the only one.
    pub priority: TaskPriority,
    sent: AtomicI64,
    is_paused: watch::Sender<bool>,
    pacer: Pacer,
}

impl Lane {
    /// Those of a new stream, the high one first.
    pub fn all(settings: &Settings) -> Vec<Self> {
        let lane = |priority| Self {
            priority,
            ..Self::default()
        };
        match settings.get(&TIERED) {
            true => vec![lane(TaskPriority::High), lane(TaskPriority::Low)],
            false => vec![lane(TaskPriority::Unspecified)],
        }
    }

    pub fn carries(&self, row: &QueuedTask) -> bool {
        let is_low = row.task.kind == TaskKind::SyncWorkflowState;
        self.priority == TaskPriority::Unspecified || is_low == (self.priority == TaskPriority::Low)
    }

    /// The highest mark that the client was sent. It may acknowledge that much.
    pub fn sent(&self) -> TaskId {
        TaskId::new(self.sent.load(Ordering::Acquire))
    }

    pub fn note_sent(&self, mark: TaskId) {
        self.sent.fetch_max(mark.get(), Ordering::AcqRel);
    }

    pub fn obey(&self, command: ReplicationFlowControlCommand) {
        self.is_paused
            .send_replace(command == ReplicationFlowControlCommand::Pause);
    }

    /// Waits for the turn of the next task.
    pub async fn turn(&self, settings: &Settings) {
        if *self.is_paused.borrow() {
            // The sender of the channel is here, so it cannot go away.
            let _ = self
                .is_paused
                .subscribe()
                .wait_for(|is_paused| !is_paused)
                .await;
        }
        let limit = match self.priority {
            TaskPriority::Low => &LOW_TASKS_PER_SECOND,
            _ => &TASKS_PER_SECOND,
        };
        let wait = self.pacer.reserve(Rate::per_second(settings.get(limit)));
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }
}

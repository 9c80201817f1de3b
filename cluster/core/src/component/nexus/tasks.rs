//! The pending tasks of Nexus operations: the call that a handler is owed, and timeouts.

use proto_ids::Timestamp;
use proto_messages::time::duration_from_proto;

use super::NexusOperationInfo;
use crate::{
    MutableState,
    component::PendingTasks,
    task::{TaskKind, Timeout},
};

impl NexusOperationInfo {
    /// The timeouts that can still end it, with their moments.
    pub fn deadlines(&self) -> impl Iterator<Item = (Timestamp, Timeout)> + use<> {
        let stage = match self.started_time {
            None => (
                self.scheduled_time,
                self.schedule_to_start_timeout,
                Timeout::ScheduleToStart,
            ),
            Some(started) => (started, self.start_to_close_timeout, Timeout::StartToClose),
        };
        let whole = (
            self.scheduled_time,
            self.schedule_to_close_timeout,
            Timeout::ScheduleToClose,
        );
        [stage, whole]
            .into_iter()
            .filter_map(|(since, length, timeout)| {
                let length = duration_from_proto(length.as_ref());
                (!length.is_zero()).then(|| (since.plus(length), timeout))
            })
    }

    /// The task of the call that is owed.
    pub(super) fn call_task(&self) -> Option<(Timestamp, TaskKind)> {
        let (call, attempts) = self.owed()?;
        // The first call is due at once, whatever the clock that wrote a later event says.
        let at = attempts.next.max(self.scheduled_time);
        Some((
            at,
            TaskKind::NexusCall {
                scheduled_event_id: self.scheduled_event_id,
                call,
                round: attempts.round,
            },
        ))
    }

    /// All of its tasks.
    pub(super) fn tasks(&self) -> impl Iterator<Item = (Timestamp, TaskKind)> + use<> {
        let scheduled_event_id = self.scheduled_event_id;
        let timeouts = self.deadlines().map(move |(at, timeout)| {
            (
                at,
                TaskKind::NexusTimeout {
                    scheduled_event_id,
                    timeout,
                },
            )
        });
        self.call_task().into_iter().chain(timeouts)
    }
}

pub(super) fn is_pending(ms: &MutableState, kind: &TaskKind) -> bool {
    let (TaskKind::NexusCall {
        scheduled_event_id, ..
    }
    | TaskKind::NexusTimeout {
        scheduled_event_id, ..
    }) = kind
    else {
        return false;
    };
    let operation = ms
        .nexus_operations
        .get(scheduled_event_id)
        .filter(|_| ms.is_running());
    operation.is_some_and(|operation| operation.tasks().any(|(_, own)| own == *kind))
}

pub(super) fn pending_tasks(ms: &MutableState, pending: &mut PendingTasks<'_>) {
    for operation in ms.nexus_operations.values().filter(|_| ms.is_running()) {
        for (at, kind) in operation.tasks() {
            pending.add(operation.version, Some(at), kind);
        }
    }
}

//! The pending tasks of activities. One timeout task under way is enough for each: when it fires, the next earliest
//! is armed.

use proto_ids::{EventId, Timestamp};
use smallvec::SmallVec;

use super::{ActivityInfo, Armed};
use crate::{
    MutableState,
    component::PendingTasks,
    task::{TaskKind, Timeout},
};

pub(super) fn is_pending(ms: &MutableState, kind: &TaskKind) -> bool {
    // A closed run still replicates the last state of its activities.
    if !ms.is_running() && !matches!(kind, TaskKind::SyncActivity { .. }) {
        return false;
    }
    let pending = |id: &EventId| ms.activities.get(id);
    match kind {
        TaskKind::Activity {
            scheduled_event_id,
            attempt,
            stamp,
        }
        | TaskKind::ActivityRetry {
            scheduled_event_id,
            attempt,
            stamp,
        } => pending(scheduled_event_id).is_some_and(|a| {
            a.is_attempt(*attempt, *stamp) && a.waits_for_worker() && !ms.is_paused()
        }),
        TaskKind::ActivityTimeout {
            scheduled_event_id,
            attempt,
            timeout,
        } => pending(scheduled_event_id).is_some_and(|a| {
            (*timeout == Timeout::ScheduleToClose || a.attempt == *attempt)
                && a.deadline(*timeout).is_some()
        }),
        TaskKind::WorkerCheck {
            scheduled_event_id, ..
        } => pending(scheduled_event_id).is_some_and(|a| a.worker_check().as_ref() == Some(kind)),
        TaskKind::SyncActivity { scheduled_event_id } => pending(scheduled_event_id).is_some(),
        _ => false,
    }
}

pub(super) fn pending_tasks(ms: &MutableState, pending: &mut PendingTasks<'_>) {
    if ms.is_running() {
        for activity in ms.activities.values() {
            if let Some((at, kind)) = activity.dispatch().filter(|_| !ms.is_paused()) {
                pending.add(activity.version, at, kind);
            }
            activity.pending_timeouts(pending);
            if pending.limits.checks_workers
                && let Some(kind) = activity.worker_check()
            {
                pending.add(activity.version, None, kind);
            }
        }
    }
}

impl ActivityInfo {
    /// Whether the current attempt was handed to a worker.
    pub fn is_started(&self) -> bool {
        !self.started_time.is_zero()
    }

    /// Whether this is the current attempt, by its number and the stamp it was made under.
    pub fn is_attempt(&self, attempt: i32, stamp: i32) -> bool {
        (self.attempt, self.stamp) == (attempt, stamp)
    }

    /// The number of the attempt as it counts: one that runs while the activity was reset is the first.
    pub fn counted_attempt(&self) -> i32 {
        if self.reset { 1 } else { self.attempt }
    }

    /// Whether the current attempt is to be given to a worker, now or after its back-off.
    pub(super) fn waits_for_worker(&self) -> bool {
        !self.is_started() && self.pause.is_none()
    }

    /// The task that dispatches the current attempt when it is due.
    pub(super) fn retry_task(&self) -> TaskKind {
        TaskKind::ActivityRetry {
            scheduled_event_id: self.scheduled_event_id,
            attempt: self.attempt,
            stamp: self.stamp,
        }
    }

    /// When a timeout of the current attempt expires; `None` when it does not apply.
    pub fn deadline(&self, timeout: Timeout) -> Option<Timestamp> {
        if self.pause.is_some() {
            return None;
        }
        let started = self.is_started();
        let (from, length) = match timeout {
            Timeout::ScheduleToStart if !started => {
                (self.attempt_scheduled_time, self.schedule_to_start_timeout)
            }
            Timeout::ScheduleToClose => (self.scheduled_time, self.schedule_to_close_timeout),
            Timeout::StartToClose if started => (self.started_time, self.start_to_close_timeout),
            Timeout::Heartbeat if started => (
                self.started_time.max(self.last_heartbeat_time),
                self.heartbeat_timeout,
            ),
            _ => return None,
        };
        (!length.is_zero()).then(|| from.plus(length))
    }

    /// All timeouts that apply now, earliest first.
    pub fn deadlines(&self) -> SmallVec<(Timestamp, Timeout), 4> {
        let kinds = [
            Timeout::ScheduleToStart,
            Timeout::ScheduleToClose,
            Timeout::StartToClose,
            Timeout::Heartbeat,
        ];
        let mut found: SmallVec<_, 4> = kinds
            .into_iter()
            .filter_map(|k| Some((self.deadline(k)?, k)))
            .collect();
        // Of two that are due together the one over all attempts counts: it comes first above, and the sort is stable.
        found.sort_by_key(|(at, _)| *at);
        found
    }

    /// Arms the earliest timeout unless it is armed already. One task under way is enough: when it fires,
    /// the next earliest is armed.
    pub(super) fn arm(&mut self) -> Option<(Timestamp, TaskKind)> {
        let (at, timeout) = self.deadlines().first().copied()?;
        let flag = self.armed.flag(timeout);
        if std::mem::replace(flag, true) {
            return None;
        }
        if timeout == Timeout::Heartbeat {
            self.armed.heartbeat_at = at;
        }
        Some((at, self.timeout_task(timeout)))
    }

    pub(super) fn timeout_task(&self, timeout: Timeout) -> TaskKind {
        TaskKind::ActivityTimeout {
            scheduled_event_id: self.scheduled_event_id,
            attempt: self.attempt,
            timeout,
        }
    }

    /// Forgets what was armed for the attempt that ended; the deadline over all attempts stays.
    pub(super) fn disarm_attempt(&mut self) {
        let schedule_to_close = self.armed.schedule_to_close;
        self.armed = Armed {
            schedule_to_close,
            ..Armed::default()
        };
    }

    /// The task that gives the current attempt to a worker, and its time.
    pub(crate) fn dispatch(&self) -> Option<(Option<Timestamp>, TaskKind)> {
        if !self.waits_for_worker() {
            return None;
        }
        // Only the attempt that history tells of is dispatched without a time.
        if !self.is_attempt(1, 0) {
            return Some((Some(self.attempt_scheduled_time), self.retry_task()));
        }
        let kind = TaskKind::Activity {
            scheduled_event_id: self.scheduled_event_id,
            attempt: self.attempt,
            stamp: self.stamp,
        };
        Some((None, kind))
    }

    fn pending_timeouts(&self, pending: &mut PendingTasks<'_>) {
        // What is armed is taken to be under way for good, so all of it has to be made again.
        let mut armed = self.armed;
        for (i, (at, timeout)) in self.deadlines().into_iter().enumerate() {
            // An outage can have moved the task beyond the deadline.
            let at = match timeout {
                Timeout::Heartbeat if armed.heartbeat => at.max(armed.heartbeat_at),
                _ => at,
            };
            if i == 0 || *armed.flag(timeout) {
                pending.add(self.version, Some(at), self.timeout_task(timeout));
            }
        }
    }
}

impl Armed {
    fn flag(&mut self, timeout: Timeout) -> &mut bool {
        match timeout {
            Timeout::ScheduleToStart => &mut self.schedule_to_start,
            Timeout::ScheduleToClose => &mut self.schedule_to_close,
            Timeout::StartToClose => &mut self.start_to_close,
            Timeout::Heartbeat => &mut self.heartbeat,
        }
    }

    /// Clears the flags whose task has fired by `now`, given the deadlines they were armed for.
    pub(super) fn clear_fired(&mut self, now: Timestamp) {
        if self.heartbeat && self.heartbeat_at <= now {
            self.heartbeat = false;
        }
    }
}

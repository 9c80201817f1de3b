//! The state of an activity that no event tells, as another cluster has it.

use proto_ids::EventId;
use proto_messages::temporal::api::{activity::v1::ActivityOptions, common::v1::RetryPolicy};

use super::{ActivityInfo, Armed, Pause, record::item_key};
use crate::{
    Delta, Limits, MutableState,
    task::{Task, TaskKind},
    transition::Applied,
};

impl MutableState {
    /// Takes over the in-flight state of an activity from another cluster. `None` when it is older than what is known here,
    /// or the activity is gone: nothing changed.
    pub fn sync_activity(&mut self, incoming: ActivityInfo, limits: &Limits) -> Option<Applied> {
        self.checked("an activity of another cluster", |ms| {
            ms.take_activity(incoming, limits)
        })
    }

    /// Gives an activity of a copied run the pause and the options that an operator had set. The
    /// caller rebuilds the run's tasks. Returns `None` if the activity is gone or has them already.
    pub fn restore_activity(
        &mut self,
        id: EventId,
        pause: Option<Pause>,
        options: &ActivityOptions,
        limits: &Limits,
    ) -> Option<Delta> {
        let mut changed = self.activities.get(&id)?.clone();
        if changed.pause == pause && changed.options() == *options {
            return None;
        }
        changed.pause = pause;
        changed.set_options(options);
        changed.changes = changed.changes.saturating_add(1);
        changed.version = changed.version.max(self.last_version());
        Some(self.sync_activity(changed, limits)?.delta)
    }

    fn take_activity(&mut self, incoming: ActivityInfo, limits: &Limits) -> Option<Applied> {
        let id = incoming.scheduled_event_id;
        if age(&incoming) <= age(self.activities.get(&id)?) {
            return None;
        }
        let mut applied = Applied::default();
        applied.delta.items.insert(item_key(&id));
        self.break_transitions(&applied.delta.items);
        let is_closed = !self.is_running();
        let local = self.activities.0.get_mut(&id)?;
        let earlier_check = local.worker_check();
        // Both sides of a forced failover count on from the same attempt: by the other writer it is another one.
        let is_other = !local.is_attempt(incoming.attempt, incoming.stamp)
            || incoming.version != local.version;
        // What is armed for the attempt stays armed: a standby keeps each timeout until the attempt ends, and
        // would keep one more for every heartbeat.
        if is_other {
            local.disarm_attempt();
        }
        // Timeouts that ran out during a pause were dropped, and others may be due at another time now.
        if (incoming.stamp, incoming.changes) != (local.stamp, local.changes) {
            local.armed = Armed::default();
        }
        local.take_changes(&incoming);
        let pause_changed = local.pause.is_some() != incoming.pause.is_some();
        local.pause = incoming.pause;
        local.version = incoming.version;
        local.attempt = incoming.attempt;
        local.attempt_scheduled_time = incoming.attempt_scheduled_time;
        local.started_time = incoming.started_time;
        if incoming.started_event_id != EventId::default() {
            local.started_event_id = incoming.started_event_id;
        }
        local.request_id = incoming.request_id;
        local.identity = incoming.identity;
        local.last_deployment_version = incoming.last_deployment_version;
        local.last_heartbeat_time = incoming.last_heartbeat_time;
        local.heartbeat_details = incoming.heartbeat_details;
        local.last_failure = incoming.last_failure;
        local.last_worker_identity = incoming.last_worker_identity;
        local.last_attempt_complete_time = incoming.last_attempt_complete_time;
        let version = local.version;
        // A closed run still describes its pending activities, but nothing dispatches them.
        if is_closed {
            if pause_changed {
                applied.tasks.push(Task {
                    version,
                    fire_at: None,
                    kind: TaskKind::Visibility,
                });
            }
            return Some(applied);
        }
        // A run that lost to another one is kept, but has no pending tasks.
        if self.execution_info.zombie {
            return Some(applied);
        }
        let mut add_task = |fire_at, kind| {
            applied.tasks.push(Task {
                version,
                fire_at,
                kind,
            })
        };
        if is_other && let Some((at, kind)) = local.dispatch() {
            add_task(at, kind);
        }
        if limits.checks_workers
            && let Some(kind) = local.worker_check()
            && earlier_check.as_ref() != Some(&kind)
        {
            add_task(None, kind);
        }
        if pause_changed {
            add_task(None, TaskKind::Visibility);
        }
        if let Some((at, kind)) = local.arm() {
            add_task(Some(at), kind);
        }
        self.set_wall_times(&mut applied.tasks);
        Some(applied)
    }

    /// Whether in-flight state of an activity that another cluster has is known here, or of no use: what
    /// [`Self::sync_activity`] would leave out. Always true for a closed run: its activities never
    /// execute again, and Temporal clusters and earlier releases do not replicate their state.
    pub fn knows_activity(&self, other: &ActivityInfo) -> bool {
        let local = self.activities.get(&other.scheduled_event_id);
        !self.is_running() || local.is_none_or(|local| age(other) <= age(local))
    }
}

impl ActivityInfo {
    /// Takes over what operators changed, beside the pause. Temporal's clusters tell only some of the retry policy.
    fn take_changes(&mut self, incoming: &Self) {
        self.stamp = incoming.stamp;
        self.changes = incoming.changes;
        self.slot.clone_from(&incoming.slot);
        self.request_ids.clone_from(&incoming.request_ids);
        self.reset = incoming.reset && incoming.is_started();
        self.reset_heartbeat = incoming.reset_heartbeat;
        if !incoming.task_queue.is_empty() {
            self.set_options(&incoming.options());
        } else if let (Some(policy), Some(theirs)) = (&self.retry_policy, &incoming.retry_policy) {
            let non_retryable_error_types = policy.non_retryable_error_types.clone();
            self.set_options(&ActivityOptions {
                retry_policy: Some(RetryPolicy {
                    non_retryable_error_types,
                    ..theirs.clone()
                }),
                ..self.options()
            });
        }
    }
}

/// The order of two states of one activity: by writer, then by attempt, then by what happened in it. Temporal's clusters do not
/// count changes, and what they tell of an attempt that runs is at most that it was paused.
fn age(a: &ActivityInfo) -> impl Ord + use<> {
    let attempt = (a.version, a.stamp, a.attempt, a.is_started());
    (attempt, a.last_heartbeat_time, a.changes, a.pause.is_some())
}

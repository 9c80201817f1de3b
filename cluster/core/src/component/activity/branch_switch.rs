//! Activity state across a change of current branch. No event records attempts, heartbeats, pauses
//! or changed options, so a run that is rebuilt from events takes them from the state it replaces.

use proto_ids::{
    EventId, Timestamp,
    mutant::{self, Mutant},
};

use super::{ActivityInfo, Armed};
use crate::{
    MutableState,
    task::{Task, TaskKind},
};

impl MutableState {
    /// Copies from `losing` the state of the activities that are pending on both branches.
    /// `last_shared` is the last event before the fork. The caller regenerates the run's tasks.
    pub fn keep_activity_state(&mut self, losing: &MutableState, last_shared: EventId) {
        if mutant::is(Mutant::ActivityStateDropped) {
            return;
        }
        for rebuilt in self.activities.0.values_mut() {
            let id = rebuilt.scheduled_event_id;
            // An attempt whose started event is only on the winning branch is not the one that
            // `losing` knows. The cluster that started it resends its state.
            if id > last_shared || rebuilt.started_event_id > last_shared {
                continue;
            }
            if let Some(known) = losing.activities.get(&id) {
                rebuilt.keep_state_of(known);
            }
        }
    }

    /// Tasks that replicate every pending activity that has state outside history.
    ///
    /// A cluster adds them when it learns of a fork. Receivers drop activity state that comes from a
    /// losing branch, and a losing branch may have closed an activity that is pending again. Each
    /// receiver keeps the newest state, so all clusters end with the same one.
    pub fn resend_activities(&self) -> Vec<Task> {
        if mutant::is(Mutant::ActivityStateDropped) {
            return Vec::new();
        }
        let changed = self.activities.values().filter(|a| a.has_own_state());
        let tasks = changed.map(|activity| Task {
            version: self.last_version(),
            fire_at: None,
            kind: TaskKind::SyncActivity {
                scheduled_event_id: activity.scheduled_event_id,
            },
        });
        tasks.collect()
    }
}

impl ActivityInfo {
    /// Takes everything from `known` except what refers to events. The version is `known`'s too, so
    /// that a later state of the winning cluster still replaces this one.
    fn keep_state_of(&mut self, known: &Self) {
        let started_on_losing_branch = known.started_event_id != self.started_event_id;
        let mut kept = Self {
            started_event_id: self.started_event_id,
            cancel_requested_event_id: self.cancel_requested_event_id,
            armed: Armed::default(),
            last_transition: 0,
            ..known.clone()
        };
        if started_on_losing_branch {
            kept.started_time = Timestamp::ZERO;
            kept.request_id.clear();
            kept.identity.clear();
        }
        if kept.has_own_state() {
            kept.arm();
            *self = kept;
        }
    }

    fn has_own_state(&self) -> bool {
        (self.attempt, self.stamp, self.changes) != (1, 0, 0)
            || self.is_started()
            || self.pause.is_some()
            || !self.last_heartbeat_time.is_zero()
    }
}

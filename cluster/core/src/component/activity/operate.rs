//! Operators pause, unpause and reset pending activities. No event tells of it: it is state of the activity, and travels
//! with it. An attempt that a worker has is never taken away; what was asked for holds from the next one on.

use std::time::Duration;

use proto_ids::EventId;

use super::{ActivityInfo, Pause, attempt::change};
use crate::{MutableState, Refusal, decision::Decision, request::Decide};

/// The pending activities that an operator means.
#[derive(Clone, Debug)]
pub enum Selection {
    /// The one with this id.
    Id(String),
    /// Those of a type.
    Type(String),
    /// All of them.
    All,
}

impl Selection {
    /// Their scheduled events; a selection of nothing is refused.
    pub(super) fn of(&self, ms: &MutableState) -> Result<Vec<EventId>, Refusal> {
        let is_meant = |activity: &&ActivityInfo| match self {
            Self::Id(id) => activity.activity_id == *id,
            Self::Type(name) => activity.activity_type.name == *name,
            Self::All => true,
        };
        let meant = ms.activities.values().filter(is_meant);
        let ids: Vec<_> = meant.map(|a| a.scheduled_event_id).collect();
        match ids.is_empty() {
            true => Err(Refusal::NoPendingActivity),
            false => Ok(ids),
        }
    }
}

/// Holds activities back: no further attempt is dispatched, and no timeout runs out.
#[derive(Clone, Debug)]
pub struct PauseActivity {
    /// Which.
    pub activities: Selection,
    /// The identity of the operator.
    pub identity: String,
    /// The reason.
    pub reason: String,
    /// Dedup id.
    pub request_id: String,
}

impl Decide for PauseActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let mut ids = self.activities.of(decision.ms)?;
        let pause = Pause {
            time: decision.now(),
            identity: self.identity,
            reason: self.reason,
            request_id: self.request_id,
            ..Pause::default()
        };
        let activities = &decision.ms.activities;
        let paused = |id: &EventId| activities.get(id).and_then(|a| a.pause.as_ref());
        let by_others = |id: &EventId| paused(id).is_some_and(|p| p.request_id != pause.request_id);
        if ids.iter().any(by_others) {
            return Err(Refusal::Precondition("activity is already paused".into()));
        }
        ids.retain(|id| paused(id).is_none());
        for id in ids {
            change(decision, id, |activity| {
                activity.pause = Some(pause.clone());
            });
        }
        Ok(())
    }
}

/// Lets paused activities go on. An attempt that waited is dispatched at once, whatever its back-off was.
#[derive(Clone, Debug)]
pub struct UnpauseActivity {
    /// Which. Those that are not paused are left alone.
    pub activities: Selection,
    /// Count attempts anew.
    pub reset_attempts: bool,
    /// Forget the details of heartbeats.
    pub reset_heartbeat: bool,
    /// Dispatch each at a random moment within this time.
    pub jitter: Duration,
}

impl Decide for UnpauseActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let mut ids = self.activities.of(decision.ms)?;
        let activities = &decision.ms.activities;
        ids.retain(|id| activities.get(id).is_some_and(|a| a.pause.is_some()));
        for id in ids {
            let due = decision.now().plus(decision.within(self.jitter));
            change(decision, id, |activity| {
                activity.pause = None;
                if self.reset_attempts {
                    activity.restart();
                }
                if self.reset_heartbeat {
                    activity.forget_heartbeat();
                }
                if !activity.is_started() {
                    activity.attempt_scheduled_time = due;
                }
            });
        }
        Ok(())
    }
}

/// Begins activities anew with their first attempt. One that a worker has goes on, and counts as the first.
#[derive(Clone, Debug)]
pub struct ResetActivity {
    /// Which.
    pub activities: Selection,
    /// Let the next attempt begin without the details of heartbeats.
    pub reset_heartbeat: bool,
    /// Leave those paused that are.
    pub keep_paused: bool,
    /// Give them the options again with which the workflow scheduled them.
    pub restore_options: bool,
    /// Dispatch each at a random moment within this time.
    pub jitter: Duration,
}

impl Decide for ResetActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        for id in self.activities.of(decision.ms)? {
            let due = decision.now().plus(decision.within(self.jitter));
            change(decision, id, |activity| {
                if !self.keep_paused {
                    activity.pause = None;
                }
                if self.restore_options {
                    activity.restore_options();
                }
                activity.restart();
                if activity.is_started() {
                    activity.reset_heartbeat |= self.reset_heartbeat;
                    return;
                }
                if self.reset_heartbeat {
                    activity.forget_heartbeat();
                }
                activity.last_failure = None;
                activity.attempt_scheduled_time = due;
            });
        }
        Ok(())
    }
}

impl ActivityInfo {
    /// Counts attempts anew.
    fn restart(&mut self) {
        if self.is_started() {
            self.reset = true;
        } else {
            self.attempt = 1;
        }
    }

    /// Forgets the details of heartbeats, and the last one with them unless a worker still owes the next.
    pub(super) fn forget_heartbeat(&mut self) {
        self.heartbeat_details = None;
        if !self.is_started() {
            self.last_heartbeat_time = Default::default();
        }
    }
}

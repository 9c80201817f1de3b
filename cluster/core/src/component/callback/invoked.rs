//! The end of an attempt to invoke a callback. The run may be closed, so this is no request as others are.

use std::time::Duration;

use proto_messages::temporal::api::enums::v1::CallbackState;

use super::record::item_key;
use crate::{DecisionContext, MutableState, Transition, decision::Decision, task::TaskKind};

/// How an attempt to invoke a callback ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Invoked {
    /// The target has taken it.
    Taken,
    /// The target has not.
    Failed {
        /// Why.
        text: String,
        /// The pause before the next attempt, of which up to a fifth is left out by chance; `None` when there is none.
        again: Option<Duration>,
    },
}

impl MutableState {
    /// Takes note of how an attempt to invoke a callback ended; attempts count from 0. `None` when it was not pending.
    pub fn callback_invoked(
        &mut self,
        id: &str,
        attempt: i32,
        ended: Invoked,
        ctx: &DecisionContext<'_>,
    ) -> Option<Transition> {
        self.checked("an attempt to invoke a callback", |ms| {
            let id = id.to_owned();
            let task = TaskKind::Callback { id, attempt };
            if !ms.is_pending(&task) {
                return None;
            }
            let mut decision = Decision::new(ms, ctx);
            decision.callback_invoked(task, ended);
            Some(decision.finish())
        })
    }
}

impl Decision<'_> {
    fn callback_invoked(&mut self, task: TaskKind, ended: Invoked) {
        let TaskKind::Callback { id, attempt } = task else {
            return;
        };
        let now = self.now();
        let (state, last_failure, again) = match ended {
            Invoked::Taken => (CallbackState::Succeeded, String::new(), None),
            Invoked::Failed { text, again: None } => (CallbackState::Failed, text, None),
            Invoked::Failed {
                text,
                again: Some(pause),
            } => {
                let least = pause.mul_f64(0.8);
                let pause = least + self.within(pause - least);
                (CallbackState::Scheduled, text, Some(now.plus(pause)))
            }
        };
        if let Some(callback) = self.ms.callbacks.0.get_mut(&id) {
            callback.attempt = attempt.saturating_add(1);
            callback.state = state;
            callback.last_attempt = now;
            callback.last_failure = last_failure;
            callback.next_attempt = again.unwrap_or_default();
        }
        self.touch(item_key(&id));
        match again {
            Some(_) => {
                let attempt = attempt.saturating_add(1);
                self.add_task(again, TaskKind::Callback { id, attempt });
            }
            None => self.replicate_end(),
        }
    }
}

//! Callbacks that need no more attempts, as clusters tell one another: whoever is active next does not repeat them. Attempts that
//! failed are not told; the next cluster begins with an attempt of its own.

use std::collections::BTreeSet;

use proto_ids::Timestamp;
use proto_messages::temporal::api::enums::v1::CallbackState;

use super::{CallbackInfo, record::item_key};
use crate::{MutableState, item::ItemKey, version::VersionItem};

/// The settled callbacks of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettledCallbacks {
    /// The run's last event. On another branch of its history the run or an update ended otherwise, or goes on, and they count
    /// for nothing.
    pub last_event: VersionItem,
    /// They.
    pub callbacks: Vec<SettledCallback>,
}

/// A callback that needs no more attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettledCallback {
    /// Its id within the run.
    pub id: String,
    /// Attempts.
    pub attempt: i32,
    /// When the last one ended.
    pub last_attempt: Timestamp,
    /// Why it failed for good; empty when its target has taken it.
    pub last_failure: String,
}

impl SettledCallback {
    fn of(callback: &CallbackInfo) -> Option<Self> {
        let is_settled = matches!(
            callback.state,
            CallbackState::Succeeded | CallbackState::Failed
        );
        is_settled.then(|| Self {
            id: callback.id.clone(),
            attempt: callback.attempt,
            last_attempt: callback.last_attempt,
            last_failure: callback.last_failure.clone(),
        })
    }

    /// The merge rule for a callback that two clusters settled: success wins, then the later attempt.
    fn rank(&self) -> (bool, Timestamp, i32, &str) {
        let failure = self.last_failure.as_str();
        (failure.is_empty(), self.last_attempt, self.attempt, failure)
    }

    fn replaces(&self, known: &CallbackInfo) -> bool {
        match Self::of(known) {
            Some(known) => known.rank() < self.rank(),
            None => known.state == CallbackState::Scheduled,
        }
    }
}

impl MutableState {
    /// The callbacks that need no more attempts.
    pub fn settled_callbacks(&self) -> SettledCallbacks {
        let callbacks: Vec<_> = self
            .callbacks
            .values()
            .filter_map(SettledCallback::of)
            .collect();
        match callbacks.is_empty() {
            true => SettledCallbacks::default(),
            false => SettledCallbacks {
                last_event: self.versions.current().last().unwrap_or_default(),
                callbacks,
            },
        }
    }

    /// Takes over what another cluster settled. Returns what changed.
    pub(crate) fn take_settled(&mut self, settled: SettledCallbacks) -> BTreeSet<ItemKey> {
        let mut changed = BTreeSet::new();
        if Some(settled.last_event) != self.versions.current().last() {
            return changed;
        }
        for told in settled.callbacks {
            let id = self.own_id(told.id.clone());
            let known = self.callbacks.0.get_mut(&id);
            let Some(callback) = known.filter(|known| told.replaces(known)) else {
                continue;
            };
            callback.state = match told.last_failure.is_empty() {
                true => CallbackState::Succeeded,
                false => CallbackState::Failed,
            };
            callback.attempt = told.attempt;
            callback.last_attempt = told.last_attempt;
            callback.last_failure = told.last_failure;
            callback.next_attempt = Timestamp::ZERO;
            changed.insert(item_key(&id));
        }
        changed
    }

    /// The id here of a callback that another cluster names. Temporal Server names those that a run began with after its start's
    /// request, and each of its clusters may know another one.
    fn own_id(&self, id: String) -> String {
        match id.rsplit_once('/') {
            Some((_, n)) if !self.callbacks.contains_key(&id) => format!("/{n}"),
            _ => id,
        }
    }
}

//! The task queue and fairness key whose concurrency limits a started attempt counts against.

use proto_messages::{meridian::record::v1::AttemptSlot, temporal::api::common::v1::Priority};

use super::ActivityInfo;

impl ActivityInfo {
    /// Returns the task queue of the current attempt.
    pub fn slot_task_queue(&self) -> &str {
        self.slot
            .as_ref()
            .map_or(&self.task_queue, |it| &it.task_queue)
    }

    /// Returns the fairness key of the current attempt; empty for none.
    pub fn slot_fairness_key<'a>(&'a self, of_run: Option<&'a Priority>) -> &'a str {
        if let Some(slot) = &self.slot {
            return &slot.fairness_key;
        }
        let priorities = self.priority.iter().chain(of_run);
        let mut keys = priorities.map(|priority| priority.fairness_key.as_str());
        keys.find(|key| !key.is_empty()).unwrap_or_default()
    }

    /// Call this before the options change. New options apply from the next attempt, so the running
    /// one must keep its slot.
    pub(super) fn keep_slot(&mut self, of_run: Option<&Priority>) {
        if self.is_started() && self.slot.is_none() {
            self.slot = Some(Box::new(AttemptSlot {
                task_queue: self.task_queue.clone(),
                fairness_key: self.slot_fairness_key(of_run).to_owned(),
            }));
        }
    }
}

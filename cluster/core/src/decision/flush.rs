//! Buffered events become history.

use proto_messages::temporal::api::history::v1::HistoryEvent;

use super::Decision;
use crate::{
    apply::Placing,
    component::{self, buffer},
};

impl Decision<'_> {
    /// Gives the buffered events their place in history. Results go last, and refer to started events
    /// that waited beside them. Returns whether there were any.
    pub(crate) fn flush_buffered_events(&mut self) -> bool {
        if self.ms.buffered.is_empty() {
            return false;
        }
        let buffered = std::mem::take(&mut self.ms.buffered);
        for row in buffered.rows() {
            self.touch(buffer::item_key(row));
        }
        let mut placing = Placing {
            started: Vec::new(),
            applied: &mut self.applied,
        };
        for mut event in buffered.into_history_order(component::is_result) {
            event.event_id = self.ms.execution_info.next_event_id.get();
            // Events keep the moment they arrived, but a batch has one version.
            event.version = self.version.get();
            event.task_id = self.ctx.clock;
            if let Some(component) = component::of_event(event.event_type()) {
                (component.place)(self.ms, &mut event, &mut placing);
            }
            self.ms.advance(&event, self.ctx.limits);
            self.events.push(event);
        }
        true
    }

    /// Removes a buffered event that will not be part of history.
    pub(crate) fn take_back_buffered(&mut self, index: usize) -> HistoryEvent {
        let (event, row) = self.ms.buffered.take_back(index);
        self.touch(buffer::item_key(row));
        event
    }
}

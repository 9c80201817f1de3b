//! The calls of gateways that have changed a run, so that a repeat gets the first response.
//!
//! A receipt without its effect would lose an acknowledged write, and an effect without its receipt
//! would be repeated. So a receipt names the state that its call has led to. It travels with that
//! state, and a cluster keeps it only if it has that state.

use bytes::Bytes;
use proto_ids::{
    EventId, FailoverVersion, Timestamp,
    mutant::{self, Mutant},
    timeouts::RECEIPT_LIFETIME,
};
use proto_messages::meridian::record::v1::RunReceipt;

use crate::{Durability, MutableState, TaskKind, Transition};

/// Bounds the row that every write of the run stores.
const RECEIPTS_MAX: usize = 256;

/// The receipts that another cluster has of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteReceipts {
    /// Oldest first.
    pub receipts: Vec<RunReceipt>,
    /// The version of that cluster's last event.
    pub last_version: FailoverVersion,
}

impl MutableState {
    /// Returns the response of a call that has taken effect in this run.
    pub fn first_response(&self, call_id: u64) -> Option<&Bytes> {
        let mut receipts = self.execution_info.receipts.iter();
        let found = receipts.rfind(|receipt| receipt.call_id == call_id);
        let found = found.filter(|_| !mutant::is(Mutant::ReceiptIgnored))?;
        Some(&found.response)
    }

    /// Records the call that has just made `transition`, which stores the receipt too. A call that
    /// changed nothing needs none.
    pub fn add_receipt(
        &mut self,
        call_id: u64,
        response: Bytes,
        transition: &Transition,
        now: Timestamp,
    ) {
        if transition.durability != Durability::Durable {
            return;
        }
        let last = self.versions.current().last().unwrap_or_default();
        // Tasks are applied in order, so the last of them completes the call's effect.
        let activity = transition
            .tasks
            .iter()
            .rev()
            .find_map(|task| match task.kind {
                TaskKind::SyncActivity { scheduled_event_id } => Some(scheduled_event_id),
                _ => None,
            });
        let is_pending = |id: &EventId| self.is_running() && self.activities.contains_key(id);
        let activity = activity.filter(|id| transition.events.is_empty() && is_pending(id));
        self.keep_receipts([RunReceipt {
            call_id,
            time: now.millis() / 1_000,
            last_event_id: last.event_id.get(),
            last_event_version: last.version.get(),
            buffered_events: u32::try_from(self.buffered.len()).unwrap_or(u32::MAX),
            activity: activity.unwrap_or_default().get(),
            response,
        }]);
    }

    /// Returns the receipts that travel with the state of an activity.
    pub fn receipts_of_activity(&self, scheduled_event_id: EventId) -> Vec<RunReceipt> {
        let receipts = self.execution_info.receipts.iter();
        let own = receipts.filter(|receipt| receipt.activity == scheduled_event_id.get());
        own.cloned().collect()
    }

    /// Keeps the receipts that came with an activity's state, once this run has that state or a
    /// later one. Returns whether any was new.
    pub fn sync_activity_receipts(&mut self, receipts: Vec<RunReceipt>) -> bool {
        self.keep_receipts(receipts)
    }

    /// Keeps the receipts whose effect this run has. Returns whether any was new.
    pub(crate) fn take_receipts(&mut self, remote: RemoteReceipts) -> bool {
        // The sender is on a losing branch, whose buffered events this branch may have passed over.
        if remote.last_version < self.last_version() {
            return false;
        }
        let mut receipts = remote.receipts;
        receipts.retain(|receipt| self.has_effect_of(receipt));
        self.keep_receipts(receipts)
    }

    fn has_effect_of(&self, receipt: &RunReceipt) -> bool {
        let (history, event_id) = (self.versions.current(), EventId::new(receipt.last_event_id));
        let has_events = history.version_of(event_id) == Some(receipt.last_event_version.into());
        let has_buffer = history.last().is_some_and(|last| event_id < last.event_id)
            || receipt.buffered_events as usize <= self.unwritten_events().len();
        // The state of a pending activity arrives in a task of its own, with its receipts.
        let awaits_activity =
            self.is_running() && self.activities.contains_key(&receipt.activity.into());
        has_events && has_buffer && !awaits_activity
    }

    fn keep_receipts(&mut self, received: impl IntoIterator<Item = RunReceipt>) -> bool {
        let kept = &mut self.execution_info.0.receipts;
        let mut added = Vec::new();
        for receipt in received.into_iter().take(RECEIPTS_MAX) {
            if kept.iter().all(|known| known.call_id != receipt.call_id) {
                added.push(receipt.call_id);
                kept.push(receipt);
            }
        }
        if added.is_empty() {
            return false;
        }
        kept.sort_by_key(|receipt| receipt.time);
        let newest = kept.last().map_or(0, |receipt| receipt.time);
        kept.retain(|receipt| newest.abs_diff(receipt.time) <= RECEIPT_LIFETIME.as_secs());
        kept.drain(..kept.len().saturating_sub(RECEIPTS_MAX));
        kept.iter().any(|receipt| added.contains(&receipt.call_id))
    }
}

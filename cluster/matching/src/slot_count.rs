//! A limited task queue's [`Slots`], as its queues, its polls and its tracker share them.

use std::sync::Arc;

use namespaces::ConcurrencyLimits;
use parking_lot::Mutex;
use proto_messages::meridian::history::v1::SlotTicket;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use crate::slots::Slots;

/// Whether the count can be relied on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CountState {
    /// Every started attempt is counted.
    Complete,
    /// Attempts that started before the limit was set may be missing.
    Counting,
    /// There is no session, for this reason.
    Paused(String),
    /// The namespace is active in another cluster.
    Standby,
}

/// Lock `slots` after a queue's state, never before.
#[derive(Debug)]
pub(crate) struct SlotCount {
    pub(crate) slots: Mutex<Slots>,
    pub(crate) state: watch::Sender<CountState>,
    /// Asks the tracker to offer the freed slots to all versions.
    pub(crate) has_freed: Notify,
}

/// A slot for the task that a poll is about to start.
#[derive(Debug)]
pub(crate) struct Reservation {
    count: Arc<SlotCount>,
    ticket: SlotTicket,
    is_sent: bool,
}

impl SlotCount {
    pub(crate) fn new(limits: ConcurrencyLimits) -> Self {
        let cause = "the shards have not reported their started attempts yet";
        Self {
            slots: Mutex::new(Slots::new(limits)),
            state: watch::Sender::new(CountState::Paused(cause.to_owned())),
            has_freed: Notify::new(),
        }
    }
}

impl Reservation {
    pub(crate) fn new(count: Arc<SlotCount>, ticket: SlotTicket) -> Self {
        Self {
            count,
            ticket,
            is_sent: false,
        }
    }

    /// Returns the ticket for history. From now on only history can free the slot, because even a
    /// call that fails may have started the attempt.
    pub(crate) fn send(&mut self) -> SlotTicket {
        self.is_sent = true;
        self.ticket
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut slots = self.count.slots.lock();
        if self.is_sent {
            slots.note_call_ended(self.ticket, Instant::now().into_std());
        } else {
            slots.cancel(self.ticket);
            self.count.has_freed.notify_one();
        }
    }
}

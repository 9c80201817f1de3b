//! The state of a pending timer.

use proto_ids::{EventId, FailoverVersion, Timestamp, maps::HashMap};

use crate::component::items::items;

/// A pending timer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TimerInfo {
    /// Version of its started event.
    pub version: FailoverVersion,
    /// Its id.
    pub timer_id: String,
    /// Its started event.
    pub started_event_id: EventId,
    /// When it fires.
    pub expiry: Timestamp,
    /// The number of the transition that last changed it; 0 when it has none.
    pub last_transition: i64,
}

items! {
    /// Pending timers, by timer id.
    UserTimers: String => TimerInfo, by |timer| timer.timer_id.clone()
}

/// The effects of earlier commands of a completion on timers.
#[derive(Default)]
pub(crate) struct Earlier<'a> {
    /// By timer id, whether the last command started (true) or cancelled (false) the timer.
    pub(super) timers: HashMap<&'a str, bool>,
}

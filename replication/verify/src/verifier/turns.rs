//! Paces the passes.

use proto_messages::meridian::record::v1::verification_pass::Kind as PassKind;
use tokio::time::Instant;

/// When the next page may be read. The fast passes share one rate and take turns, except that a
/// rescan goes first.
pub(super) struct PassTurns {
    fast: Instant,
    slow: Instant,
    pub last_index: usize,
    /// The cost of the last page, in compared runs. `None` if no shard could be listed.
    pub last_cost: Option<f64>,
}

impl PassTurns {
    pub fn new(now: Instant) -> Self {
        Self {
            fast: now,
            slow: now,
            last_index: 0,
            last_cost: None,
        }
    }

    pub fn of(&mut self, kind: PassKind) -> &mut Instant {
        match kind {
            PassKind::Scheduled => &mut self.slow,
            _ => &mut self.fast,
        }
    }
}

//! Orders the servers of a database by promotion, so that a replaced primary is recognized.

/// A writable server's place among the promotions of its database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timeline {
    /// Timelines of different origins have no order.
    pub(crate) origin: String,
    /// Rises with each promotion.
    pub(crate) number: u64,
    /// The server's identity, if `number` is stored data instead of the server's own count.
    pub(crate) server: Option<String>,
    /// Whether the server was promoted from timeline `number`, and has not stored its own yet.
    pub(crate) is_pending: bool,
}

impl Timeline {
    /// Whether `other` has a promotion that this timeline is missing.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        self.origin == other.origin && self.number < other.number
    }

    /// Whether this timeline is missing writes that were made on `used`.
    pub(super) fn is_superseded_by(&self, used: &Self) -> bool {
        let is_same_server = self.server.is_some() && self.server == used.server;
        let is_left = self.origin == used.origin && self.number == used.number && used.is_pending;
        !is_same_server && (self.is_older_than(used) || is_left)
    }
}

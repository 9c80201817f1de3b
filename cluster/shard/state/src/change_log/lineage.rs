//! The ids of a shard's successive owners, and how far the database has each owner's changes.
//!
//! Ids are random, because a restored database makes a new owner reuse positions.

/// How many ids are passed on. Every verification round carries the instance ids.
const IDS_MAX: usize = 8;
/// How many owner ids are passed on while a reader may need them. A backup whose job keeps moving
/// between restarting hosts reads nothing for a minute or more.
const NEEDED_IDS_MAX: usize = 64;

/// A position in a shard's change log, under one owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The owner's log id or instance id.
    pub log_id: u64,
    /// The task id of a change. Positions rise across owners.
    pub position: u64,
}

pub(super) struct Lineage {
    pub id: u64,
    /// The last position of each earlier id, newest first.
    pub earlier: Vec<LogPosition>,
}

impl Lineage {
    pub fn new(id: u64) -> Self {
        Self {
            id,
            earlier: Vec::new(),
        }
    }

    /// Whether the shard has every change that its owner had made at `at`.
    pub fn contains(&self, at: LogPosition) -> bool {
        let is_within = |end: &LogPosition| at.log_id == end.log_id && at.position <= end.position;
        at.log_id == self.id || self.earlier.iter().any(is_within)
    }

    pub fn at(&self, position: u64) -> LogPosition {
        LogPosition {
            log_id: self.id,
            position,
        }
    }

    /// Returns the next owner's earlier ids, given this owner's last position.
    pub fn ends(&self, last: u64) -> Vec<LogPosition> {
        let ends = [self.at(last)].into_iter().chain(self.earlier.clone());
        ends.take(IDS_MAX).collect()
    }

    /// Like [`Self::ends`], and with older ids whose last changes lie at or after `complete_after`.
    pub fn readable_ends(&self, last: u64, complete_after: u64) -> Vec<LogPosition> {
        let mut ends = self.ends(last);
        let older = self
            .earlier
            .iter()
            .take(NEEDED_IDS_MAX - 1)
            .skip(IDS_MAX - 1);
        ends.extend(older.filter(|end| complete_after <= end.position));
        ends
    }

    /// Notes that the database has a further change of the previous id.
    pub fn extend_previous(&mut self, position: u64) {
        if let Some(end) = self.earlier.first_mut() {
            end.position = end.position.max(position);
        }
    }
}

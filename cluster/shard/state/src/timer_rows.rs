//! The timer rows of a shard and the window of them that is in memory.
//!
//! Invariants: a timer row of this shard at or before `read` is in memory, done, or not stored; nothing beyond
//! `read` is trimmed; no decision rests on the clock of the owner before.

use std::{collections::BTreeSet, time::Duration};

use proto_ids::{
    TaskId, Timestamp,
    mutant::{self, Mutant},
};

/// Which timer rows are in memory, and which can go.
pub struct TimerRows {
    /// In memory, and their timers have not fired and ended.
    open: BTreeSet<(Timestamp, TaskId)>,
    /// Ended, and stored still.
    ended: BTreeSet<(Timestamp, TaskId)>,
    /// Commits arm their own timers due up to here; later ones are left to a read of their rows.
    edge: Timestamp,
    /// Rows due up to here have been read. Follows `edge` once the rows up to it are in memory.
    read: Timestamp,
    /// The last row that was read. It can be one of many with the time that follows `read`.
    cursor: (Timestamp, TaskId),
    /// When the next look at later rows is due, if there are any.
    look_at: Option<Timestamp>,
    /// How early a look comes before the first row it is for.
    lead: Duration,
}

impl TimerRows {
    /// The rows of a shard that was just acquired. Looks at later rows come half a window early, so that a whole
    /// page is read long before its first row is due.
    pub fn new(edge: Timestamp, window: Duration) -> Self {
        Self {
            open: BTreeSet::new(),
            ended: BTreeSet::new(),
            edge,
            read: Timestamp::from_nanos(i64::MIN),
            cursor: (Timestamp::from_nanos(i64::MIN), TaskId::new(i64::MAX)),
            look_at: None,
            lead: window / 2,
        }
    }

    /// Up to where commits arm their own timers.
    pub fn edge(&self) -> Timestamp {
        self.edge
    }

    /// Up to where rows have been read.
    pub fn read(&self) -> Timestamp {
        self.read
    }

    /// Rows whose timers have not ended.
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Whether no row is open.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Moves the edge to `until`, if that is later, because the look at later rows is due. Returns the edge, up to
    /// which rows have to be read now.
    pub fn advance(&mut self, until: Timestamp) -> Timestamp {
        self.look_at = None;
        self.edge = self.edge.max(until);
        self.edge
    }

    /// Notes that all rows up to `until` are in memory.
    pub fn have_read(&mut self, until: Timestamp) {
        assert!(
            until <= self.edge,
            "rows are read up to an edge that commits do not keep"
        );
        self.read = self.read.max(until);
        self.cursor = self.cursor.max((until, TaskId::new(i64::MAX)));
    }

    /// The position after which the next read begins.
    pub fn cursor(&self) -> (Timestamp, TaskId) {
        self.cursor
    }

    /// Notes that all rows up to this one are in memory.
    pub fn have_read_row(&mut self, fire_at: Timestamp, id: TaskId) {
        self.have_read(fire_at.minus(Duration::from_nanos(1)));
        self.cursor = self.cursor.max((fire_at, id));
    }

    /// Notes that there is a row at `at`, past the edge. Returns when to look, if no look is planned before.
    pub fn look_ahead(&mut self, at: Timestamp) -> Option<Timestamp> {
        self.look_by(at.minus(self.lead))
    }

    /// Plans a read at `look`. Returns that time if no read is planned before.
    pub fn look_by(&mut self, look: Timestamp) -> Option<Timestamp> {
        if self.look_at.is_some_and(|known| known <= look) {
            return None;
        }
        self.look_at = Some(look);
        Some(look)
    }

    /// Notes a row whose timer is in memory; false if that was known.
    pub fn open(&mut self, fire_at: Timestamp, id: TaskId) -> bool {
        self.open.insert((fire_at, id))
    }

    /// Takes back [`Self::open`]: the row is not stored, or not in memory.
    pub fn close(&mut self, fire_at: Timestamp, id: TaskId) {
        self.open.remove(&(fire_at, id));
    }

    /// Whether the row's timer is in memory and has not ended.
    pub fn is_open(&self, fire_at: Timestamp, id: TaskId) -> bool {
        self.open.contains(&(fire_at, id))
    }

    /// Notes that a row needs no more care; it goes with a later trim. Whether it was open.
    pub fn end(&mut self, fire_at: Timestamp, id: TaskId) -> bool {
        let was_open = self.open.remove(&(fire_at, id));
        if was_open {
            self.ended.insert((fire_at, id));
        }
        was_open
    }

    /// Ends the open rows of a task whose time is not known; whether it had one. For rare occasions: it looks at all.
    pub fn end_all_of(&mut self, id: TaskId) -> bool {
        let rows: Vec<_> = self
            .open
            .iter()
            .filter(|row| row.1 == id)
            .copied()
            .collect();
        self.open.retain(|row| row.1 != id);
        self.ended.extend(&rows);
        !rows.is_empty()
    }

    /// Notes a row that holds nothing to be done; it goes with a later trim.
    pub fn end_unread(&mut self, fire_at: Timestamp, id: TaskId) {
        self.ended.insert((fire_at, id));
    }

    /// Whether the task of a row that is stored still is done.
    pub fn has_ended(&self, fire_at: Timestamp, id: TaskId) -> bool {
        self.ended.contains(&(fire_at, id))
    }

    /// Up to here every stored row has ended: below the first one that has not, and not beyond what was read.
    pub fn bound(&self) -> (Timestamp, TaskId) {
        let read = (self.trimmed_until(), TaskId::new(i64::MAX - 1));
        match self.open.first() {
            Some((at, id)) => read.min((*at, TaskId::new(id.get() - 1))),
            None => read,
        }
    }

    fn trimmed_until(&self) -> Timestamp {
        match mutant::is(Mutant::TimersTrimmedUnread) {
            true => self.edge,
            false => self.read,
        }
    }

    /// Up to where rows can go, when that makes any go: time passing on an idle shard is no reason to write.
    pub fn to_trim(&self) -> Option<(Timestamp, TaskId)> {
        let bound = self.bound();
        let first = self.ended.first();
        first.is_some_and(|first| *first <= bound).then_some(bound)
    }

    /// Forgets rows that are being trimmed.
    pub fn trimmed(&mut self, (at, id): (Timestamp, TaskId)) {
        self.ended = self.ended.split_off(&(at, id.next()));
    }

    /// Whether a trim up to `bound` still holds: since it was computed a clock may have been set back, and a row
    /// have come that is due before the ones that ended.
    pub fn still_ends(&self, bound: (Timestamp, TaskId)) -> bool {
        bound.0 <= self.trimmed_until() && self.open.first().is_none_or(|first| *first > bound)
    }
}

//! The buffered events, and the rows that store them.

use std::ops::Deref;

use proto_messages::temporal::api::{enums::v1::EventType, history::v1::HistoryEvent};

/// Events without an event id, in the order in which they arrived.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Buffer {
    events: Vec<HistoryEvent>,
    /// The row of each event. The numbers never fall.
    rows: Vec<Row>,
}

/// Where a buffer stores a further event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BufferLayout {
    /// With the event before it, which is then written again. Hosts below format level 7 read only
    /// the first row.
    #[default]
    SharedRow,
    /// In a new row.
    RowPerEvent,
}

/// The number of a row of buffered events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row(pub(super) u32);

impl Row {
    /// The only row of [`BufferLayout::SharedRow`].
    pub(crate) const SHARED: Self = Self(0);
}

impl Deref for Buffer {
    type Target = [HistoryEvent];

    fn deref(&self) -> &Self::Target {
        &self.events
    }
}

impl FromIterator<HistoryEvent> for Buffer {
    fn from_iter<I: IntoIterator<Item = HistoryEvent>>(events: I) -> Self {
        let mut buffer = Self::default();
        buffer.insert_row(Row::SHARED, events.into_iter().collect());
        buffer
    }
}

impl Buffer {
    /// Appends an event, and returns its row.
    pub(crate) fn push(&mut self, event: HistoryEvent, layout: BufferLayout) -> Row {
        let last = self.rows.last().copied().unwrap_or(Row::SHARED);
        let row = match layout {
            BufferLayout::SharedRow => last,
            BufferLayout::RowPerEvent => Row(last.0.saturating_add(1)),
        };
        self.events.push(event);
        self.rows.push(row);
        row
    }

    /// Removes an event that will not be part of history, and returns it with its row.
    pub(crate) fn take_back(&mut self, index: usize) -> (HistoryEvent, Row) {
        (self.events.remove(index), self.rows.remove(index))
    }

    /// Returns each row once, in order.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        self.rows.chunk_by(Row::eq).map(|same| same[0])
    }

    pub(crate) fn events_in(&self, row: Row) -> &[HistoryEvent] {
        let start = self.rows.partition_point(|other| *other < row);
        let end = self.rows.partition_point(|other| *other <= row);
        &self.events[start..end]
    }

    /// Adds a stored row. The store returns rows in any order.
    pub(super) fn insert_row(&mut self, row: Row, events: Vec<HistoryEvent>) {
        let at = self.rows.partition_point(|other| *other < row);
        let rows = std::iter::repeat_n(row, events.len());
        self.rows.splice(at..at, rows);
        self.events.splice(at..at, events);
    }

    /// Returns the events in the order in which they become history: results go last.
    pub(crate) fn into_history_order(
        self,
        is_result: fn(EventType) -> bool,
    ) -> impl Iterator<Item = HistoryEvent> {
        let (results, others): (Vec<_>, Vec<_>) =
            (self.events.into_iter()).partition(|event| is_result(event.event_type()));
        others.into_iter().chain(results)
    }
}

//! Selects the names that a list reads.
//!
//! A bucket has indexes by start and by close time, whose names sort by that time. S3 has a pair
//! for each workflow type and id. A scan uses one kind, and skips to its time range in each index.
//!
//! Files have only close times. A run closes after its start, so a start time bounds them from below.

use std::ops::RangeInclusive;

use proto_ids::{NamespaceId, Timestamp};
use schema_store::visibility::query::Column;

use super::filter::Filter;
use crate::{
    error::Result,
    location::Location,
    names::{Layout, TimeIndex, time_in_name},
    storage::Listing,
};

/// Sorts after every time.
const AFTER_TIMES: char = ':';
/// The host that closes a run may have a clock that is behind, by up to this much.
const CLOCK_SKEW_NANOS: i64 = 3_600 * 1_000_000_000;

#[derive(Clone)]
pub(super) struct Scan {
    /// The prefix of all names.
    pub(super) prefix: String,
    /// Whether the time follows the prefix directly, in ascending order.
    is_one_index: bool,
    layout: Layout,
    index: TimeIndex,
    /// The times of the names that can match, in nanoseconds.
    range: RangeInclusive<i64>,
}

impl Scan {
    /// Uses the index in which the filter's range is shorter.
    pub(super) fn new(layout: Layout, namespace: &NamespaceId, filter: &Filter) -> Self {
        let [start, close] = [Column::StartTime, Column::CloseTime].map(|at| filter.range(at));
        let length =
            |range: &RangeInclusive<i64>| i128::from(*range.end()) - i128::from(*range.start());
        let (index, range) = if layout == Layout::File {
            let low = start.start().saturating_sub(CLOCK_SKEW_NANOS);
            (TimeIndex::Close, low.max(*close.start())..=*close.end())
        } else if length(&start) < length(&close) {
            (TimeIndex::Start, start)
        } else {
            (TimeIndex::Close, close)
        };
        let workflow_id = filter.required(Column::WorkflowId);
        let workflow_type = filter.required(Column::WorkflowType);
        // Names in buckets have whole seconds.
        let low = range.start();
        let low = low.saturating_sub(low.rem_euclid(1_000_000_000));
        Self {
            prefix: layout.visibility_prefix(namespace, index, workflow_id, workflow_type),
            is_one_index: match layout {
                Layout::File => false,
                Layout::S3 => workflow_id.or(workflow_type).is_some(),
                Layout::Gcs => true,
            },
            layout,
            index,
            range: low..=*range.end(),
        }
    }

    /// Returns the next names. In a bucket, they include names that the scan does not admit.
    pub(super) async fn list(&self, location: &Location, after: Option<&str>) -> Result<Listing> {
        let Some(files) = location.directory() else {
            return location.list(&self.prefix, after).await;
        };
        let scan = self.clone();
        let admits = move |name: &str| scan.admits(name);
        files.list(&self.prefix, after, admits).await
    }

    /// Whether the record with this name can match.
    pub(super) fn admits(&self, name: &str) -> bool {
        let parsed = self.layout.parse_visibility(name);
        parsed.is_some_and(|name| name.index == self.index && self.range.contains(&name.at.nanos()))
    }

    /// Returns the name after which the first listing starts.
    pub(super) fn start(&self) -> Option<String> {
        self.is_one_index.then(|| self.range_start(&self.prefix))
    }

    /// Returns the name after which to continue a listing that ended with `last`, or `None` if no
    /// later name can match.
    pub(super) fn resume(&self, last: &str) -> Option<String> {
        let parsed = self.layout.parse_visibility(last);
        let Some(name) = parsed.filter(|_| self.layout != Layout::File) else {
            return Some(last.to_owned());
        };
        let next = match name.index != self.index || *self.range.end() < name.at.nanos() {
            true if name.head == self.prefix => return None,
            true => format!("{}{AFTER_TIMES}", name.head),
            false => self.range_start(name.head),
        };
        Some(next.max(last.to_owned()))
    }

    fn range_start(&self, head: &str) -> String {
        let low = Timestamp::from_nanos(*self.range.start());
        format!("{head}{}", time_in_name(low))
    }
}

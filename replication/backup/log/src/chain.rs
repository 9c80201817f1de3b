//! Finds the segments of a chain, and records those that are lost. Pure.

use std::ops::Range;

/// Release 0.6.0 stored each chain as a manifest of its own.
pub use proto_failover::meridian::backup::v1::Manifest as Chain;
use proto_failover::meridian::backup::v1::{Part, SegmentSpan};

use proto_ids::Timestamp;

use crate::{names::SegmentName, times};

/// Beyond this many, the last span also covers the segments between its losses.
const LOST_SPANS_MAX: usize = 100;

/// Returns the number of the chain's next segment.
pub fn end_segment(parts: &[Part]) -> u64 {
    parts.last().map_or(0, |part| part.end_segment)
}

/// Returns `None` at the end of the chain.
pub fn segment_name(chain_id: &str, parts: &[Part], number: u64) -> Option<SegmentName> {
    let part = parts.iter().find(|part| number < part.end_segment)?;
    Some(SegmentName {
        chain_id: chain_id.to_owned(),
        number,
        writer_id: part.writer_id.clone(),
    })
}

/// Returns the segments that restores may need.
pub fn needed_segments(chain: &Chain) -> Range<u64> {
    let end = end_segment(&chain.parts);
    chain.bases.first().map_or(end, |base| base.first_segment)..end
}

/// Returns the segments from a base to the next.
pub fn segments_of_base(chain: &Chain, index: usize) -> Range<u64> {
    let first_of = |index: usize| {
        let base = chain.bases.get(index);
        base.map_or(end_segment(&chain.parts), |base| base.first_segment)
    };
    first_of(index)..first_of(index + 1)
}

/// Returns the parts without the bases that have no change before `until`.
pub fn parts_until(chain: &Chain, until: Timestamp) -> Vec<Part> {
    let mut later = (chain.bases.iter()).filter(|it| until <= times::from_wire(it.changes_after));
    let end = later.next().map_or(u64::MAX, |base| base.first_segment);
    let cut = |part: &Part| Part {
        end_segment: part.end_segment.min(end),
        ..part.clone()
    };
    chain.parts.iter().map(cut).collect()
}

/// Whether a segment from a base to the next is known to be lost.
pub fn has_loss(chain: &Chain, base_index: usize) -> bool {
    let segments = segments_of_base(chain, base_index);
    let mut lost = chain.lost.iter();
    lost.any(|span| span.first_segment.max(segments.start) < span.end_segment.min(segments.end))
}

/// Adds a span that follows the others.
pub fn push_lost(lost: &mut Vec<SegmentSpan>, segments: Range<u64>) {
    let is_full = LOST_SPANS_MAX <= lost.len();
    match lost.last_mut() {
        _ if segments.is_empty() => {}
        Some(last) if last.end_segment == segments.start || is_full => {
            last.end_segment = segments.end;
        }
        _ => lost.push(SegmentSpan {
            first_segment: segments.start,
            end_segment: segments.end,
        }),
    }
}

/// Replaces what the chain records about the `checked` segments.
pub fn record_check(chain: &mut Chain, checked: Range<u64>, missing: &[SegmentSpan]) {
    let known = std::mem::take(&mut chain.lost);
    let before = (known.iter()).map(|it| it.first_segment..it.end_segment.min(checked.start));
    let within = missing.iter().map(|it| it.first_segment..it.end_segment);
    let after = (known.iter()).map(|it| it.first_segment.max(checked.end)..it.end_segment);
    for segments in before.chain(within).chain(after) {
        push_lost(&mut chain.lost, segments);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_adds_the_missing_segments_and_removes_those_that_are_back() {
        let span = |(first_segment, end_segment)| SegmentSpan {
            first_segment,
            end_segment,
        };
        let mut chain = Chain {
            lost: [(1, 6), (8, 12)].map(span).into(),
            ..Chain::default()
        };
        record_check(&mut chain, 4..10, &[span((9, 10))]);
        assert_eq!(chain.lost, [(1, 4), (9, 12)].map(span));
    }
}

//! Finds the segments of a chain. Pure.

use proto_failover::meridian::backup::v1::Part;

use super::names::SegmentName;

/// Returns the number of the chain's next segment.
pub(crate) fn end_segment(parts: &[Part]) -> u64 {
    parts.last().map_or(0, |part| part.end_segment)
}

/// Returns `None` at the end of the chain.
pub(crate) fn segment_name(chain_id: &str, parts: &[Part], number: u64) -> Option<SegmentName> {
    let part = parts.iter().find(|part| number < part.end_segment)?;
    Some(SegmentName {
        chain_id: chain_id.to_owned(),
        number,
        writer_id: part.writer_id.clone(),
    })
}

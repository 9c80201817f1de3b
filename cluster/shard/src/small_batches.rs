//! Stores the small event batches of one commit in one row, and separates them on reading.
//!
//! A workflow task's start is written together with its completion, and a standby often stores a
//! short run in one commit. Batches must keep their bounds above the store, because they are the unit
//! of replication. A shared row is a valid node with all the events, and begins with each batch's
//! size. Protobuf decoders skip that header as an unknown field.

use bytes::{Buf, BufMut, BytesMut};
use schema_store::{
    StoreError,
    execution::HistoryNode,
    history::{Direction, HistoryRange, HistoryStore, segments},
};

use crate::compressed_rows::read_history_rows;

/// A read asks for as many rows as it needs batches, so these bound what it reads in vain.
const ROW_BYTES_MAX: usize = 4 << 10;
const BATCHES_MAX: usize = 16;
/// The key of field 1001. The header's length follows in one byte, and then its entries.
const HEADER_KEY: [u8; 2] = [0xca, 0x3e];
/// A batch's number of events and of bytes, in 16 bits each.
const ENTRY_BYTES: usize = 4;

/// Returns the nodes that store these batches.
pub(crate) fn pack(batches: Vec<HistoryNode>) -> Vec<HistoryNode> {
    let mut rows: Vec<Vec<HistoryNode>> = Vec::new();
    for batch in batches {
        match rows.last_mut() {
            Some(row) if can_append(row, &batch) => row.push(batch),
            _ => rows.push(vec![batch]),
        }
    }
    rows.into_iter().map(join).collect()
}

fn can_append(row: &[HistoryNode], next: &HistoryNode) -> bool {
    let bytes: usize = row.iter().map(|batch| batch.data.len()).sum();
    let follows =
        |last: &HistoryNode| last.branch_id == next.branch_id && last.next_node_id == next.node_id;
    row.len() < BATCHES_MAX
        && bytes + next.data.len() <= ROW_BYTES_MAX
        && row.last().is_some_and(follows)
}

fn join(mut row: Vec<HistoryNode>) -> HistoryNode {
    if let [_, .., last] = &row[..] {
        let mut data = BytesMut::from(&HEADER_KEY[..]);
        // The limits of a row keep these casts exact.
        data.put_u8((row.len() * ENTRY_BYTES) as u8);
        for batch in &row {
            data.put_u16((batch.next_node_id - batch.node_id) as u16);
            data.put_u16(batch.data.len() as u16);
        }
        for batch in &row {
            data.put_slice(&batch.data);
        }
        row[0].next_node_id = last.next_node_id;
        row[0].data = data.freeze();
    }
    row.swap_remove(0)
}

/// Returns the batches of a shared row, or `None` if its header does not describe it.
fn unpack(row: &HistoryNode) -> Option<Vec<HistoryNode>> {
    let (&length, rest) = row.data.strip_prefix(&HEADER_KEY)?.split_first()?;
    let (entries, mut rest) = rest.split_at_checked(length.into())?;
    let mut batches = Vec::new();
    let mut node_id = row.node_id;
    for entry in entries.as_chunks::<ENTRY_BYTES>().0 {
        let mut entry = &entry[..];
        let next_node_id = node_id.checked_add(entry.get_u16().into())?;
        let data = rest.split_off(..usize::from(entry.get_u16()))?;
        batches.push(HistoryNode {
            node_id,
            next_node_id,
            data: row.data.slice_ref(data),
            ..row.clone()
        });
        node_id = next_node_id;
    }
    (rest.is_empty() && node_id == row.next_node_id).then_some(batches)
}

/// [`HistoryStore::history_read`] as if each small batch had a row of its own.
pub(crate) async fn read(
    store: &dyn HistoryStore,
    range: &HistoryRange,
) -> Result<Vec<HistoryNode>, StoreError> {
    let mut found = Vec::new();
    for row in read_history_rows(store, range.clone()).await? {
        if !row.data.starts_with(&HEADER_KEY) {
            found.push(row);
            continue;
        }
        let mut batches = unpack(&row).ok_or_else(|| {
            StoreError::Corrupt(format!(
                "the row at event {} of branch {} is damaged",
                row.node_id, row.branch_id
            ))
        })?;
        // An ancestor's row can reach past the fork.
        let of_branch = segments(&range.branch)
            .into_iter()
            .filter(|segment| segment.branch_id == row.branch_id);
        let fork = of_branch
            .map(|segment| segment.end)
            .max()
            .unwrap_or(i64::MAX);
        // The row overlaps the range, so a batch remains, and a short page still means the end.
        batches.retain(|batch| {
            range.from < batch.next_node_id && batch.node_id < range.until.min(fork)
        });
        if range.direction == Direction::Reverse {
            batches.reverse();
        }
        found.append(&mut batches);
    }
    found.truncate(range.limit);
    Ok(found)
}

//! Stores an event batch that is too large for one row as several nodes, and joins them on reading.
//!
//! A batch must stay whole above the store, because it is the unit that replicates atomically. Each
//! part is a valid node with some of the events, and begins with the event ids of the whole batch.
//! Protobuf decoders skip that header as an unknown field.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::encoding::decode_varint;
use schema_store::{
    StoreError,
    capability::ROW_BYTES_MAX,
    execution::HistoryNode,
    history::{Direction, HistoryRange, HistoryStore},
};

use crate::{compressed_rows::read_history_rows, small_batches};

/// A part ends before the event that would take it beyond this size.
const PART_BYTES: usize = 4 << 20;
/// The key of field 1000 with a length of 16 bytes. The first and the next event id follow.
const HEADER_KEY: [u8; 3] = [0xc2, 0x3e, 16];
const HEADER_BYTES: usize = HEADER_KEY.len() + 16;
/// The key of `History.events`.
const EVENT_KEY: u8 = 0x0a;

pub(crate) fn is_large(node: &HistoryNode) -> bool {
    ROW_BYTES_MAX < node.data.len()
}

/// Returns the nodes that store this one.
pub(crate) fn split(node: HistoryNode) -> Vec<HistoryNode> {
    let events = is_large(&node).then(|| encoded_events(&node)).flatten();
    let Some(events) = events else {
        return vec![node];
    };
    let mut parts = Vec::new();
    let (mut events, mut next_node_id) = (events.into_iter().peekable(), node.node_id);
    while let Some(first) = events.next() {
        let node_id = next_node_id;
        let mut data = BytesMut::from(&HEADER_KEY[..]);
        data.put_i64(node.node_id);
        data.put_i64(node.next_node_id);
        let mut next = Some(first);
        while let Some(event) = next {
            data.put_slice(event);
            next_node_id += 1;
            next = events.next_if(|event| data.len() + event.len() <= PART_BYTES);
        }
        parts.push(HistoryNode {
            node_id,
            next_node_id,
            data: data.freeze(),
            ..node.clone()
        });
    }
    parts
}

/// Returns each event with its key and length; `None` unless there is one for each event id.
fn encoded_events(node: &HistoryNode) -> Option<Vec<&[u8]>> {
    let (mut events, mut rest) = (Vec::new(), &node.data[..]);
    while let [EVENT_KEY, tail @ ..] = rest {
        let mut tail = tail;
        let length = usize::try_from(decode_varint(&mut tail).ok()?).ok()?;
        let after = tail.get(length..)?;
        events.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    let is_complete = rest.is_empty() && events.len() as i64 == node.next_node_id - node.node_id;
    is_complete.then_some(events)
}

/// Returns the event ids of the batch if the node is a part of one.
fn batch_of(node: &HistoryNode) -> Option<Range<i64>> {
    let mut ids = node.data.strip_prefix(&HEADER_KEY)?.get(..16)?;
    Some(ids.get_i64()..ids.get_i64())
}

/// [`HistoryStore::history_read`] that returns one node for each batch.
pub(crate) async fn read_batches(
    store: &dyn HistoryStore,
    mut range: HistoryRange,
) -> Result<Vec<HistoryNode>, StoreError> {
    let mut batches = Vec::new();
    loop {
        let mut nodes = small_batches::read(store, &range).await?;
        let mut parts = nodes.iter().enumerate();
        let Some((at, ids)) = parts.find_map(|(at, node)| Some((at, batch_of(node)?))) else {
            batches.append(&mut nodes);
            return Ok(batches);
        };
        let part = nodes.swap_remove(at);
        batches.extend(nodes.into_iter().take(at));
        let whole = Box::pin(join(store, &range, part, ids)).await?;
        match range.direction {
            Direction::Forward => range.from = readable_end(&range, &whole),
            Direction::Reverse => range.until = whole.node_id,
        }
        batches.push(whole);
        range.limit -= at + 1;
        if range.limit == 0 || range.until <= range.from {
            return Ok(batches);
        }
    }
}

/// The end of the node, or the event id inside it at which the branch forks.
fn readable_end(range: &HistoryRange, node: &HistoryNode) -> i64 {
    let ancestors = range.branch.ancestors.iter();
    let forks = ancestors.filter(|(id, _, _)| *id == node.branch_id);
    forks.fold(node.next_node_id, |end, (_, _, fork)| end.min(*fork))
}

/// Reads the batch of `part`, up to the part in which the branch forks.
async fn join(
    store: &dyn HistoryStore,
    range: &HistoryRange,
    part: HistoryNode,
    ids: Range<i64>,
) -> Result<HistoryNode, StoreError> {
    let mut whole = HistoryNode {
        node_id: ids.start,
        next_node_id: ids.end,
        data: Bytes::new(),
        ..part
    };
    let end = readable_end(range, &whole);
    let parts = read_history_rows(
        store,
        HistoryRange {
            from: ids.start,
            until: end,
            limit: usize::try_from(end.saturating_sub(ids.start)).map_or(1, |ids| ids.max(1)),
            direction: Direction::Forward,
            ..range.clone()
        },
    );
    let (mut data, mut next) = (BytesMut::new(), ids.start);
    for part in parts.await? {
        if part.node_id == next && batch_of(&part).as_ref() == Some(&ids) {
            data.put_slice(&part.data[HEADER_BYTES..]);
            next = part.next_node_id;
        }
    }
    if next < end || !(ids.start..next).contains(&part.node_id) {
        return Err(StoreError::Corrupt(format!(
            "event {next} of branch {} is missing",
            whole.branch_id
        )));
    }
    (whole.next_node_id, whole.data) = (next, data.freeze());
    Ok(whole)
}

#[cfg(test)]
mod tests {
    use proto_ids::{RunKey, ShardId, Timestamp};
    use proto_messages::{
        Wire,
        temporal::api::history::v1::{
            History, HistoryEvent, WorkflowExecutionSignaledEventAttributes,
            history_event::Attributes,
        },
    };
    use schema_store::{
        Store,
        execution::{BranchRecord, CommitBatch, Expected, Fence, RowWrite, RunUpdate},
        memory::MemoryStore,
    };

    use super::*;

    const SHARD: ShardId = ShardId::new(1);

    /// A batch whose events have 1.5 MiB each, so two fit in a part.
    fn node(branch_id: &str, ids: Range<i64>) -> HistoryNode {
        node_with(3 << 19, branch_id, ids)
    }

    fn node_with(event_bytes: usize, branch_id: &str, ids: Range<i64>) -> HistoryNode {
        let event = |event_id| HistoryEvent {
            event_id,
            attributes: Some(Attributes::WorkflowExecutionSignaledEventAttributes(
                WorkflowExecutionSignaledEventAttributes {
                    signal_name: "s".repeat(event_bytes),
                    ..Default::default()
                },
            )),
            ..Default::default()
        };
        let events = ids.clone().map(event).collect();
        HistoryNode {
            tree_id: "tree".to_owned(),
            branch_id: branch_id.to_owned(),
            node_id: ids.start,
            next_node_id: ids.end,
            data: History { events }.to_wire(),
        }
    }

    /// Branch `b` forks from `a` at event 5, inside the second part of a large batch.
    fn branch(id: &str) -> BranchRecord {
        BranchRecord {
            shard: SHARD,
            tree_id: "tree".to_owned(),
            branch_id: id.to_owned(),
            ancestors: Vec::from_iter((id == "b").then(|| ("a".to_owned(), 1, 5))),
        }
    }

    async fn store(history: Vec<HistoryNode>) -> Store {
        let store = MemoryStore::new().store();
        let acquired = store.shard.shard_acquire(SHARD, "me", Timestamp::ZERO);
        let range = acquired.await.unwrap().range;
        let update = RunUpdate {
            shard: SHARD,
            key: RunKey::new("n", "w", "r"),
            expected: Expected::Any,
            row: RowWrite::Keep,
            items: Vec::new(),
            items_replaced: false,
            current: None,
            branches: vec![branch("a"), branch("b")],
            history,
            outbox: Vec::new(),
            timers: Vec::new(),
        };
        let shard = SHARD;
        let batch = CommitBatch {
            lane: "lane".to_owned(),
            seq: 1,
            fences: vec![Fence { shard, range }],
            updates: vec![update],
            ..Default::default()
        };
        store.execution.commit(batch).await.unwrap();
        store
    }

    fn range(of: &str, ids: Range<i64>, limit: usize, direction: Direction) -> HistoryRange {
        HistoryRange {
            shard: SHARD,
            branch: branch(of),
            from: ids.start,
            until: ids.end,
            limit,
            direction,
        }
    }

    #[tokio::test]
    async fn shared_rows_read_like_separate_ones() {
        let nodes = [
            ("a", 1..3),
            ("a", 3..4),
            ("a", 4..6),
            ("a", 6..7),
            ("a", 7..9),
            ("a", 9..10),
            ("b", 5..6),
            ("b", 6..10),
        ];
        let nodes = Vec::from(nodes.map(|(branch, ids)| node_with(600, branch, ids)));
        let rows = small_batches::pack(nodes.clone());
        let events = |row: &HistoryNode| History::from_wire(row.data.clone()).unwrap().events.len();
        assert_eq!(Vec::from_iter(rows.iter().map(events)), [6, 3, 5]);
        let separate = store(nodes).await.history;
        let shared = store(rows).await.history;
        for ids in (1..11).flat_map(|from| (from + 1..12).map(move |until| from..until)) {
            for (branch, limit) in [("a", 1), ("a", 3), ("a", 9), ("b", 1), ("b", 3), ("b", 9)] {
                for direction in [Direction::Forward, Direction::Reverse] {
                    let range = range(branch, ids.clone(), limit, direction);
                    let expected = separate.history_read(range.clone()).await.unwrap();
                    assert!(
                        read_batches(&*shared, range.clone()).await.unwrap() == expected,
                        "{range:?}"
                    );
                }
            }
        }
    }

    #[tokio::test]
    async fn a_truncated_shared_row_is_reported() {
        let whole = small_batches::pack(vec![node_with(1, "a", 1..2), node_with(1, "a", 2..3)]);
        for length in 2..whole[0].data.len() {
            let mut rows = whole.clone();
            rows[0].data.truncate(length);
            let read = read_batches(
                &*store(rows).await.history,
                range("a", 1..3, 9, Direction::Forward),
            )
            .await;
            assert!(matches!(read, Err(StoreError::Corrupt(_))), "{length}");
        }
    }

    #[tokio::test]
    async fn compressed_rows_read_like_plain_ones() {
        let batches = vec![
            node_with(600, "a", 1..3),
            node_with(600, "a", 3..4),
            node("a", 4..11),
            node_with(1, "a", 11..12),
        ];
        let packed = small_batches::pack(batches.clone()).into_iter();
        let mut rows = Vec::from_iter(packed.flat_map(split));
        let mut compressor = crate::compressed_rows::RowCompressor::default();
        rows.iter_mut().for_each(|row| compressor.compress(row));
        assert!(rows.iter().all(|row| row.data.len() < 1_000));

        let all = range("a", 1..12, 9, Direction::Forward);
        let read = read_batches(&*store(rows.clone()).await.history, all.clone()).await;
        assert!(read.unwrap() == batches);

        rows[0].data.truncate(20);
        let read = read_batches(&*store(rows).await.history, all).await;
        assert!(matches!(read, Err(StoreError::Corrupt(_))));
    }

    #[test]
    fn each_part_is_a_valid_node() {
        let parts = split(node("a", 2..9));
        let ids = |part: &HistoryNode| {
            let events = History::from_wire(part.data.clone()).unwrap().events;
            let ids = Vec::from_iter(events.iter().map(|event| event.event_id));
            assert_eq!(ids, Vec::from_iter(part.node_id..part.next_node_id));
            ids.len()
        };
        assert_eq!(Vec::from_iter(parts.iter().map(ids)), [2, 2, 2, 1]);
        assert!(split(node("a", 2..6)) == [node("a", 2..6)]);
    }

    #[tokio::test]
    async fn any_read_returns_whole_batches() {
        use Direction::{Forward, Reverse};
        let nodes = [("a", 1..2), ("a", 2..9), ("a", 9..10), ("b", 5..10)];
        let nodes = nodes.map(|(branch, ids)| node(branch, ids));
        let store = store(nodes.into_iter().flat_map(split).collect()).await;
        let all = 1..i64::MAX;
        for (of, ids, limit, direction, expected) in [
            ("a", all.clone(), 9, Forward, vec![1..2, 2..9, 9..10]),
            ("a", all.clone(), 2, Forward, vec![1..2, 2..9]),
            ("a", all.clone(), 3, Reverse, vec![9..10, 2..9, 1..2]),
            ("a", 5..10, 2, Forward, vec![2..9, 9..10]),
            ("a", 1..5, 9, Reverse, vec![2..9, 1..2]),
            ("b", all.clone(), 9, Forward, vec![1..2, 2..6, 5..10]),
            ("b", all.clone(), 9, Reverse, vec![5..10, 2..6, 1..2]),
        ] {
            let read = read_batches(&*store.history, range(of, ids, limit, direction));
            let read = read.await.unwrap();
            let ids = Vec::from_iter(read.iter().map(|n| n.node_id..n.next_node_id));
            assert_eq!(ids, expected);
            let mut both = read.iter().zip(ids);
            assert!(both.all(|(read, ids)| *read == node(&read.branch_id, ids)));
        }
    }

    #[tokio::test]
    async fn a_missing_part_is_an_error() {
        let mut parts = split(node("a", 1..8));
        parts.remove(1);
        let store = store(parts).await;
        let read = read_batches(&*store.history, range("a", 1..8, 9, Direction::Forward)).await;
        assert!(matches!(read, Err(StoreError::Corrupt(text)) if text.contains("event 3")));
    }
}

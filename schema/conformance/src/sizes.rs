//! The largest writes that the server makes.

use bytes::Bytes;
use schema_store::{
    Store,
    capability::{ROW_BYTES_MAX, STATE_BYTES_MAX},
    execution::{BranchRecord, HistoryNode, ItemRowKey, ItemWrite},
    history::{Direction, HistoryRange},
};

use super::{SHARD, acquire, batch, creation, key};

pub(super) const AREA: crate::Area = crate::Area::Runs;

/// A value of bytes that no text format stores unescaped.
fn value(bytes: usize) -> Bytes {
    vec![0xff; bytes].into()
}

pub(super) async fn the_largest_state_is_one_commit(store: Store) {
    const SMALL: usize = 1_000;
    let fence = acquire(&store, SHARD).await;
    let small = value((STATE_BYTES_MAX - ROW_BYTES_MAX) / SMALL);
    let values = std::iter::repeat_n(small, SMALL).chain([value(ROW_BYTES_MAX)]);
    let mut run = creation(key("w", "r"));
    for (id, value) in values.enumerate() {
        let (id, value) = (id.to_string(), Some(value));
        let key = ItemRowKey { kind: 1, id };
        run.items.push(ItemWrite { key, value });
    }
    let mut written = run.items.clone();
    let committed = store.execution.commit(batch(fence, 1, vec![run])).await;
    committed.expect("commit");

    let stored = store.execution.run_load(SHARD, &key("w", "r")).await;
    let mut stored = Vec::from_iter(stored.expect("load").expect("run").items);
    stored.sort_by(|a, b| a.0.id.cmp(&b.0.id));
    written.sort_by(|a, b| a.key.id.cmp(&b.key.id));
    let written = written.into_iter().map(|item| item.value);
    assert!(written.eq(stored.into_iter().map(|(_, value)| Some(value))));
}

pub(super) async fn history_does_not_count_toward_the_size_of_a_commit(store: Store) {
    let fence = acquire(&store, SHARD).await;
    let branch = BranchRecord {
        shard: SHARD,
        tree_id: "tree".to_owned(),
        branch_id: "branch".to_owned(),
        ancestors: Vec::new(),
    };
    let node = |node_id| HistoryNode {
        tree_id: branch.tree_id.clone(),
        branch_id: branch.branch_id.clone(),
        node_id,
        next_node_id: node_id + 1,
        data: value(ROW_BYTES_MAX),
    };
    let nodes = [1, 2, 3].map(node);
    let mut run = creation(key("w", "r"));
    (run.history, run.branches) = (nodes.to_vec(), vec![branch.clone()]);
    let committed = store.execution.commit(batch(fence, 1, vec![run])).await;
    committed.expect("commit");

    let range = HistoryRange {
        shard: SHARD,
        branch,
        from: 1,
        until: i64::MAX,
        limit: 10,
        direction: Direction::Forward,
    };
    assert!(store.history.history_read(range).await.expect("read") == nodes);
}

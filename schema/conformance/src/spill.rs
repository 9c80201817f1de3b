//! Spill queues: pages are read in order and trimmed by queue, under the shard's fence.

use proto_ids::ShardId;
use schema_store::{
    CommitError, Store,
    execution::{CommitBatch, Fence},
    spill::{SpillPosition, SpillWrites},
};

use super::{SHARD, acquire, batch, blob, old};

pub(super) const AREA: crate::Area = crate::Area::Runs;

fn position(shard: ShardId, (queue, position): (&str, i64)) -> SpillPosition {
    SpillPosition {
        shard,
        queue: queue.to_owned(),
        position,
    }
}

fn change(fence: Fence, seq: i64, pages: &[(&str, i64)], trims: &[(&str, i64)]) -> CommitBatch {
    let page = |key: &(&str, i64)| (position(fence.shard, *key), blob(&format!("{key:?}")));
    CommitBatch {
        spill: SpillWrites {
            pages: pages.iter().map(page).collect(),
            trims: Vec::from_iter(trims.iter().map(|key| position(fence.shard, *key))),
        },
        ..batch(fence, seq, Vec::new())
    }
}

async fn extents(store: &Store, shard: ShardId) -> Vec<String> {
    let extents = store.execution.spill_list(shard).await.expect("list");
    let texts = (extents.iter()).map(|e| format!("{} {}-{}", e.queue, e.first, e.last));
    let mut texts = Vec::from_iter(texts);
    texts.sort();
    texts
}

pub(super) async fn pages_are_listed_read_and_trimmed(store: Store) {
    let fence = acquire(&store, SHARD).await;
    let other = acquire(&store, ShardId::new(2)).await;
    let pages = [("a", 3), ("a", 9), ("a", 300), ("ab", 1), ("b", 5)];
    for batch in [
        change(fence, 1, &pages, &[]),
        change(other, 2, &[("a", 2)], &[]),
    ] {
        store.execution.commit(batch).await.expect("commit");
    }
    assert_eq!(extents(&store, SHARD).await, ["a 3-300", "ab 1-1", "b 5-5"]);
    for (after, until, limit, expected) in [
        (0, 999, 9, vec![3, 9, 300]),
        (3, 9, 9, vec![9]),
        (0, 999, 1, vec![3]),
        (9, 299, 9, vec![]),
    ] {
        let after = position(SHARD, ("a", after));
        let read = store.execution.spill_read(&after, until, limit).await;
        let page = |at| (at, blob(&format!("{:?}", ("a", at))));
        let expected = Vec::from_iter(expected.into_iter().map(page));
        assert_eq!(read.expect("read"), expected);
    }

    let trim = CommitBatch {
        follows: Some(1),
        ..change(fence, 3, &[("a", 301)], &[("a", 9), ("b", 7)])
    };
    store.execution.commit(trim).await.expect("commit");
    assert_eq!(extents(&store, SHARD).await, ["a 300-301", "ab 1-1"]);
    assert_eq!(extents(&store, other.shard).await, ["a 2-2"]);
}

pub(super) async fn an_old_owner_changes_no_page(store: Store) {
    acquire(&store, SHARD).await;
    let fence = acquire(&store, SHARD).await;
    let first = change(fence, 1, &[("a", 1)], &[]);
    store.execution.commit(first).await.expect("commit");
    let late = change(old(fence), 2, &[("a", 2)], &[("a", 1)]);
    let refused = store.execution.commit(late).await;
    assert!(
        matches!(refused, Err(CommitError::Fenced(_))),
        "{refused:?}"
    );
    assert_eq!(extents(&store, SHARD).await, ["a 1-1"]);
}

//! Rollback detection. Each backend tests separately that a promotion changes its timeline.

use schema_store::{
    CommitError, Store,
    execution::{CommitBatch, LANE_COMMITS_KEPT},
};

use super::{SHARD, acquire, batch, creation, key};

pub(super) const AREA: crate::Area = crate::Area::Rollback;

pub(super) async fn a_commit_needs_the_batch_that_it_follows(store: Store) {
    let fence = acquire(&store, SHARD).await;
    let wrapped = 2 + LANE_COMMITS_KEPT;
    for (lane, seq, follows, is_stored) in [
        ("lane", 1, None, true),
        ("lane", 2, Some(1), true),
        ("lane", 4, Some(3), false),
        ("other", 3, Some(2), false),
        // An older batch in the same slot does not count.
        ("lane", wrapped + 1, Some(wrapped), false),
        // Failed batches leave gaps.
        ("lane", wrapped + 2, Some(2), true),
    ] {
        let run = key(lane, &seq.to_string());
        let batch = CommitBatch {
            lane: lane.to_owned(),
            follows,
            ..batch(fence, seq, vec![creation(run.clone())])
        };
        match (store.execution.commit(batch).await, is_stored) {
            (Ok(()), true) | (Err(CommitError::RolledBack), false) => {}
            (outcome, _) => panic!("{run}: {outcome:?}"),
        }
        let loaded = store.execution.run_load(SHARD, &run).await.expect("load");
        assert_eq!(loaded.is_some(), is_stored, "{run}");
    }
}

pub(super) async fn the_timeline_is_reported_and_stable(store: Store) {
    let read = async || store.cluster.cluster_timeline().await.expect("timeline");
    let (first, concurrent) = futures::join!(read(), read());
    assert!(first.is_some(), "the store reports no timeline");
    assert_eq!(concurrent, first);
    let batch = batch(acquire(&store, SHARD).await, 1, Vec::new());
    store.execution.commit(batch).await.expect("commit");
    assert_eq!(read().await, first);
}

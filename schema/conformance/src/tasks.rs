//! Rows of tasks: read in order, trimmed up to a position.

use proto_ids::{ShardId, TaskId};

use super::{SHARD, acquire, at, batch, batch::timer, blob, creation, key, outbox, update};
use schema_store::{
    Store,
    execution::{Fence, ShardProgress},
};

pub(super) const AREA: crate::Area = crate::Area::Runs;

/// Shard 1 with outbox rows up to 3, 4 and 9 and four timers; shard 2 with one of each.
async fn fill_queues(store: &Store) -> Fence {
    let fence = acquire(store, SHARD).await;
    let other = acquire(store, ShardId::new(2)).await;
    let mut filled = creation(key("w", "r"));
    filled.outbox = vec![outbox(1, 3), outbox(4, 4), outbox(5, 9)];
    filled.timers = vec![timer(300, 1), timer(100, 2), timer(100, 3), timer(200, 4)];
    let mut elsewhere = update(ShardId::new(2), key("w", "r"));
    elsewhere.outbox = vec![outbox(1, 1)];
    elsewhere.timers = vec![timer(1, 1)];
    for batch in [
        batch(fence, 1, vec![filled]),
        batch(other, 2, vec![elsewhere]),
    ] {
        store.execution.commit(batch).await.expect("commit");
    }
    fence
}

/// Acknowledges outbox rows up to 4 and timers up to the first of the second 100.
async fn trim_queues(store: &Store, fence: Fence) {
    let mut trim = batch(fence, 3, Vec::new());
    trim.progress.push(ShardProgress {
        shard: SHARD,
        state: blob("acked"),
        trim_outbox: Some(TaskId::new(4)),
        trim_timers: Some((at(100), TaskId::new(2))),
    });
    store.execution.commit(trim).await.expect("commit");
}

pub(super) async fn outbox_and_timers_are_read_and_trimmed(store: Store) {
    let fence = fill_queues(&store).await;
    let tasks = async |after: i64, limit| {
        let rows = store
            .execution
            .outbox_read(SHARD, TaskId::new(after), limit)
            .await
            .expect("outbox");
        rows.into_iter()
            .map(|row| row.last_task_id.get())
            .collect::<Vec<_>>()
    };
    let timers = async |after: (i64, i64), until, limit| {
        let after = (at(after.0), TaskId::new(after.1));
        let rows = store
            .execution
            .timer_read(SHARD, after, at(until), limit)
            .await
            .expect("timers");
        rows.into_iter()
            .map(|row| row.task_id.get())
            .collect::<Vec<_>>()
    };
    assert_eq!(tasks(0, 2).await, vec![3, 4]);
    assert_eq!(tasks(3, 9).await, vec![4, 9]);
    assert_eq!(timers((0, 0), 300, 9).await, vec![2, 3, 4, 1]);
    assert_eq!(timers((100, 2), 200, 9).await, vec![3, 4]);
    assert_eq!(timers((100, 2), 200, 1).await, vec![3]);
    assert_eq!(timers((200, 4), 200, 9).await, Vec::<i64>::new());
    assert_eq!(timers((300, 4), 200, 9).await, Vec::<i64>::new());
    trim_queues(&store, fence).await;
    assert_eq!(tasks(4, 9).await, vec![9]);
    assert_eq!(timers((100, 2), 300, 9).await, vec![3, 4, 1]);
    let untouched = store
        .execution
        .outbox_read(ShardId::new(2), TaskId::new(0), 9)
        .await
        .expect("outbox");
    assert_eq!(untouched, vec![outbox(1, 1)], "a trim stays in its shard");
    let untouched = store
        .execution
        .timer_read(ShardId::new(2), (at(0), TaskId::new(0)), at(9), 9)
        .await;
    assert_eq!(untouched.expect("timers"), vec![timer(1, 1)]);
}

/// A timer can be due before others that are done already, and be written after those were trimmed.
pub(super) async fn rows_that_come_after_a_trim_stay(store: Store) {
    let fence = fill_queues(&store).await;
    trim_queues(&store, fence).await;
    let mut late = update(SHARD, key("late", "r"));
    late.timers = vec![timer(50, 10)];
    let late = batch(fence, 4, vec![late]);
    store.execution.commit(late).await.expect("commit");
    for _ in 0..2 {
        let first = (at(0), TaskId::new(0));
        let read = store.execution.timer_read(SHARD, first, at(50), 9).await;
        assert_eq!(read.expect("timers"), vec![timer(50, 10)]);
    }
}

pub(super) async fn what_is_trimmed_is_gone(store: Store) {
    let fence = fill_queues(&store).await;
    trim_queues(&store, fence).await;
    let execution = &store.execution;
    let tasks = execution.outbox_read(SHARD, TaskId::new(0), 9).await;
    assert_eq!(tasks.expect("outbox"), vec![outbox(5, 9)]);
    let first = (at(0), TaskId::new(0));
    let timers = execution.timer_read(SHARD, first, at(300), 9).await;
    assert_eq!(timers.expect("timers").len(), 3);
}

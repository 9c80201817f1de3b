//! Matching's backlog.

use proto_ids::{RangeId, TaskId};

use super::blob;
use schema_store::{
    Store,
    error::StoreError,
    task_queue::{BacklogAppend, BacklogTask, Position, TaskQueueKey},
};

pub(super) const AREA: crate::Area = crate::Area::TaskQueues;

fn queue(name: &str, kind: i32) -> TaskQueueKey {
    TaskQueueKey {
        namespace_id: "ns".into(),
        name: name.to_owned(),
        kind,
    }
}

/// The units of an id are its priority, and the tens are its turn.
fn at(id: i64) -> Position {
    Position {
        priority: (id % 10) as i32,
        turn: id / 10 % 10,
        task_id: TaskId::new(id),
    }
}

async fn delete(store: &Store, key: &TaskQueueKey, range: RangeId, ids: &[i64]) {
    let positions = ids.iter().copied().map(at).collect();
    let deleted = store.task_queue.task_queue_delete(key, range, &positions);
    deleted.await.expect("delete");
}

fn append(key: &TaskQueueKey, range: RangeId, ids: &[i64]) -> BacklogAppend {
    let task = |id: &i64| BacklogTask {
        position: at(*id),
        data: blob(&format!("task {id}")),
    };
    BacklogAppend {
        key: key.clone(),
        range,
        tasks: ids.iter().map(task).collect(),
    }
}

async fn acquire(store: &Store, key: &TaskQueueKey) -> RangeId {
    let keys = [key.clone()].into();
    let acquired = store.task_queue.task_queue_acquire(&keys).await;
    acquired.expect("acquire")[key]
}

async fn ids(store: &Store, key: &TaskQueueKey, after: i64, limit: usize) -> Vec<i64> {
    let tasks = store
        .task_queue
        .task_queue_read(key, at(after).next(), limit)
        .await
        .expect("read");
    tasks
        .into_iter()
        .map(|task| task.position.task_id.get())
        .collect()
}

pub(super) async fn backlog(store: Store) {
    let queues = &store.task_queue;
    let (one, two) = (queue("q", 1), queue("q", 2));
    assert_eq!(queues.task_queue_range(&one).await.expect("range"), None);
    let range = acquire(&store, &one).await;
    assert_eq!(range, RangeId::new(1));
    let other = acquire(&store, &two).await;
    let appends = vec![
        append(&one, range, &[3, 21, 200, 211, 111, 100, 302]),
        append(&two, other, &[100, 21]),
    ];
    queues.task_queue_append(appends).await.expect("append");
    let ordered = [100, 200, 111, 211, 21, 302, 3];
    assert_eq!(ids(&store, &one, 0, 10).await, ordered);
    for pair in ordered.windows(2) {
        assert_eq!(ids(&store, &one, pair[0], 1).await, [pair[1]]);
    }
    let tasks = queues.task_queue_read(&two, at(100), 10).await;
    assert_eq!(tasks.expect("read"), append(&two, other, &[100, 21]).tasks);
    for _ in 0..2 {
        delete(&store, &one, range, &[200, 111, 21, 302, 999]).await;
        assert_eq!(ids(&store, &one, 0, 10).await, [100, 211, 3]);
    }
    assert_eq!(ids(&store, &two, 0, 10).await, [100, 21]);
    let again = acquire(&store, &one).await;
    assert_eq!(again, RangeId::new(2));
    assert_eq!(
        queues.task_queue_range(&one).await.expect("range"),
        Some(again)
    );
}

pub(super) async fn a_task_can_precede_deleted_ones(store: Store) {
    let key = queue("q", 1);
    let range = acquire(&store, &key).await;
    let many = Vec::from_iter((0..1_000).map(|n| 100 * n + 51));
    for round in [&many[..], &[100_021], &[100_111]] {
        let appended = store
            .task_queue
            .task_queue_append(vec![append(&key, range, round)]);
        appended.await.expect("append");
        assert_eq!(ids(&store, &key, 0, 2_000).await, round);
        delete(&store, &key, range, round).await;
    }
    assert!(ids(&store, &key, 0, 10).await.is_empty());
}

pub(super) async fn ranges_fence(store: Store) {
    let (one, two) = (queue("one", 1), queue("two", 1));
    let old = acquire(&store, &one).await;
    let new = acquire(&store, &one).await;
    let other = acquire(&store, &two).await;
    let appends = vec![append(&two, other, &[1]), append(&one, old, &[1])];
    match store.task_queue.task_queue_append(appends).await {
        Err(StoreError::Fenced(text)) => assert!(text.contains("one"), "{text}"),
        other => panic!("expected a fence, got {other:?}"),
    }
    assert!(ids(&store, &one, 0, 10).await.is_empty());
    let again = vec![append(&two, other, &[1])];
    let again = store.task_queue.task_queue_append(again).await;
    again.expect("an append can be repeated");
    assert_eq!(ids(&store, &two, 0, 10).await, vec![1]);
    let unknown = vec![append(&queue("never", 1), RangeId::new(1), &[1])];
    let outcome = store.task_queue.task_queue_append(unknown).await;
    assert!(matches!(outcome, Err(StoreError::Fenced(_))), "{outcome:?}");
    store
        .task_queue
        .task_queue_append(vec![append(&one, new, &[1])])
        .await
        .expect("append");
    let outcome = store
        .task_queue
        .task_queue_delete(&one, old, &[at(1)].into())
        .await;
    assert!(matches!(outcome, Err(StoreError::Fenced(_))), "{outcome:?}");
    assert_eq!(ids(&store, &one, 0, 10).await, vec![1]);
}

pub(super) async fn many_are_acquired_at_once(store: Store) {
    let keys = (0..1_000).map(|n| queue(&format!("q{}", n / 2), 1 + n % 2));
    let known = queue("q7", 2);
    acquire(&store, &known).await;
    let acquired = store.task_queue.task_queue_acquire(&keys.collect()).await;
    let acquired = acquired.expect("acquire");
    assert_eq!(acquired.len(), 1_000);
    for (key, range) in acquired {
        assert_eq!(range.get(), 1 + i64::from(key == known), "{key:?}");
    }
    let none = store.task_queue.task_queue_acquire(&[].into()).await;
    assert!(none.expect("acquire").is_empty());
}

//! Matching's backlog.

use proto_ids::{RangeId, TaskId};

use super::blob;
use schema_store::{
    Store,
    error::StoreError,
    task_queue::{BacklogAppend, BacklogTask, TaskQueueKey, TaskQueueRecord},
};

pub(super) const AREA: crate::Area = crate::Area::TaskQueues;

fn queue(name: &str, kind: i32) -> TaskQueueKey {
    TaskQueueKey {
        namespace_id: "ns".into(),
        name: name.to_owned(),
        kind,
    }
}

fn append(key: &TaskQueueKey, range: RangeId, ids: &[i64]) -> BacklogAppend {
    let task = |id: &i64| BacklogTask {
        task_id: TaskId::new(*id),
        data: blob(&format!("task {id}")),
    };
    BacklogAppend {
        key: key.clone(),
        range,
        tasks: ids.iter().map(task).collect(),
    }
}

async fn acquire(store: &Store, key: &TaskQueueKey) -> TaskQueueRecord {
    let keys = [key.clone()].into();
    let acquired = store.task_queue.task_queue_acquire(&keys).await;
    acquired.expect("acquire")[key].clone()
}

async fn ids(store: &Store, key: &TaskQueueKey, after: i64, limit: usize) -> Vec<i64> {
    let tasks = store
        .task_queue
        .task_queue_read(key, TaskId::new(after), limit)
        .await
        .expect("read");
    tasks.into_iter().map(|task| task.task_id.get()).collect()
}

pub(super) async fn backlog(store: Store) {
    let (one, two) = (queue("q", 1), queue("q", 2));
    let first = acquire(&store, &one).await;
    assert_eq!((first.range, first.ack), (RangeId::new(1), TaskId::new(0)));
    let other = acquire(&store, &two).await;
    let appends = vec![
        append(&one, first.range, &[3, 1, 2]),
        append(&two, other.range, &[1]),
    ];
    store
        .task_queue
        .task_queue_append(appends)
        .await
        .expect("append");
    assert_eq!(ids(&store, &one, 0, 10).await, vec![1, 2, 3]);
    assert_eq!(ids(&store, &one, 1, 1).await, vec![2]);
    for (queue, after, wanted) in [(&one, 0, 3), (&one, 2, 1), (&one, 3, 0), (&two, 0, 1)] {
        let counted = store.task_queue.task_queue_count(queue, TaskId::new(after));
        assert_eq!(counted.await.expect("count"), wanted);
    }
    let tasks = store
        .task_queue
        .task_queue_read(&two, TaskId::new(0), 10)
        .await
        .expect("read");
    assert_eq!(tasks, append(&two, other.range, &[1]).tasks);
    store
        .task_queue
        .task_queue_ack(&one, first.range, TaskId::new(2))
        .await
        .expect("ack");
    store
        .task_queue
        .task_queue_ack(&one, first.range, TaskId::new(1))
        .await
        .expect("ack");
    assert_eq!(ids(&store, &one, 0, 10).await, vec![3]);
    assert_eq!(ids(&store, &two, 0, 10).await, vec![1]);
    let again = acquire(&store, &one).await;
    assert_eq!(
        (again.range, again.ack),
        (RangeId::new(2), TaskId::new(2)),
        "an ack never falls"
    );
}

pub(super) async fn ranges_fence(store: Store) {
    let (one, two) = (queue("one", 1), queue("two", 1));
    let old = acquire(&store, &one).await.range;
    let new = acquire(&store, &one).await.range;
    let other = acquire(&store, &two).await.range;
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
        .task_queue_ack(&one, old, TaskId::new(1))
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
    for (key, record) in acquired {
        assert_eq!(record.range.get(), 1 + i64::from(key == known), "{key:?}");
    }
    let none = store.task_queue.task_queue_acquire(&[].into()).await;
    assert!(none.expect("acquire").is_empty());
}

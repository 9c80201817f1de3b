//! Taking the fences of task queues: whatever waits is one transaction, so that the thousands of queues that are polled
//! after a restart neither take long nor hold up the commits of workflows.

use std::{sync::Arc, time::Duration};

use cluster_rpc::status;
use cluster_runtime::task::{TaskKind, Tasks};
use proto_ids::RangeId;
use schema_store::{
    StoreError,
    task_queue::{Acquired, TaskQueueKey, TaskQueueStore},
};
use tokio::sync::{Mutex, mpsc, oneshot};
use tonic::Status;

/// Queues in one transaction at most, and as many may wait for the next.
const BATCH: usize = 256;
/// After this a transaction is given up: its connection may have fallen silent, and all others wait behind it.
const PATIENCE: Duration = Duration::from_secs(10);

type Wanted = (TaskQueueKey, oneshot::Sender<Result<RangeId, String>>);

/// Handle of the task that acquires; it ends with the handle.
pub(super) struct Acquisitions(mpsc::Sender<Wanted>);

impl Acquisitions {
    pub(super) fn start(store: Arc<dyn TaskQueueStore>, tasks: &Tasks) -> Self {
        let (send, receive) = mpsc::channel(BATCH);
        let inbox = Arc::new(Mutex::new(receive));
        tasks.spawn_restarting(TaskKind::Background, "task-queue-acquisitions", move || {
            let (inbox, store) = (inbox.clone(), store.clone());
            async move { run(&mut *inbox.lock().await, store.as_ref()).await }
        });
        Self(send)
    }

    /// Returns a range that no owner has had. A caller that leaves may have acquired it all the same.
    pub(super) async fn acquire(&self, key: TaskQueueKey) -> Result<RangeId, Status> {
        let (done, answer) = oneshot::channel();
        let stopping = || status::unavailable("matching is shutting down");
        self.0.send((key, done)).await.map_err(|_| stopping())?;
        let answer = answer.await.map_err(|_| stopping())?;
        answer.map_err(|why| status::unavailable(format!("cannot acquire the task queue: {why}")))
    }
}

async fn run(inbox: &mut mpsc::Receiver<Wanted>, store: &dyn TaskQueueStore) {
    let mut batch = Vec::new();
    while inbox.recv_many(&mut batch, BATCH).await > 0 {
        // One caller at a time loads a queue: where a key is here twice, the first has left.
        batch.retain(|(_, done)| !done.is_closed());
        let mut pieces = vec![std::mem::take(&mut batch)];
        while let Some(mut piece) = pieces.pop() {
            match acquire(store, &piece).await {
                // A name that the store refuses stops no other.
                Err(StoreError::Invalid(_)) if piece.len() > 1 => {
                    pieces.extend([piece.split_off(piece.len() / 2), piece]);
                }
                acquired => answer(piece, acquired),
            }
        }
    }
}

async fn acquire(store: &dyn TaskQueueStore, wanted: &[Wanted]) -> Result<Acquired, StoreError> {
    let keys = wanted.iter().map(|(key, _)| key.clone()).collect();
    let acquired = tokio::time::timeout(PATIENCE, store.task_queue_acquire(&keys)).await;
    acquired.unwrap_or_else(|_| {
        Err(StoreError::Unknown(format!(
            "no response within {PATIENCE:?}"
        )))
    })
}

fn answer(wanted: Vec<Wanted>, mut acquired: Result<Acquired, StoreError>) {
    for (key, done) in wanted {
        let range = match &mut acquired {
            Ok(all) => all
                .remove(&key)
                .ok_or_else(|| "the store returned no row for it".to_owned()),
            Err(error) => Err(error.to_string()),
        };
        // A caller that left does not need to know.
        let _ = done.send(range);
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use futures::future::join_all;
    use parking_lot::Mutex;
    use proto_ids::NamespaceId;
    use schema_store::task_queue::{BacklogAppend, BacklogTask, Position};

    use super::*;

    /// Notes the sizes of batches; refuses the queue "bad", and never answers for "silent".
    #[derive(Default)]
    struct Choosy(Mutex<Vec<usize>>);

    #[async_trait]
    impl TaskQueueStore for Choosy {
        async fn task_queue_acquire(
            &self,
            keys: &std::collections::BTreeSet<TaskQueueKey>,
        ) -> Result<Acquired, StoreError> {
            self.0.lock().push(keys.len());
            if keys.contains(&key("silent")) {
                std::future::pending::<()>().await;
            }
            if keys.contains(&key("bad")) {
                return Err(StoreError::Invalid("too long".into()));
            }
            let store = schema_store::memory::MemoryStore::new().store();
            store.task_queue.task_queue_acquire(keys).await
        }

        async fn task_queue_append(&self, _: Vec<BacklogAppend>) -> Result<(), StoreError> {
            unreachable!()
        }

        async fn task_queue_read(
            &self,
            _: &TaskQueueKey,
            _: Position,
            _: usize,
        ) -> Result<Vec<BacklogTask>, StoreError> {
            unreachable!()
        }

        async fn task_queue_range(&self, _: &TaskQueueKey) -> Result<Option<RangeId>, StoreError> {
            unreachable!()
        }

        async fn task_queue_delete(
            &self,
            _: &TaskQueueKey,
            _: RangeId,
            _: &std::collections::BTreeSet<Position>,
        ) -> Result<(), StoreError> {
            unreachable!()
        }

        async fn task_queue_delete_all(&self, _: &NamespaceId) -> Result<(), StoreError> {
            unreachable!()
        }
    }

    fn key(name: &str) -> TaskQueueKey {
        TaskQueueKey {
            namespace_id: "ns".into(),
            name: name.into(),
            kind: 1,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queues_are_acquired_together_and_none_stops_the_others() {
        let (store, tasks) = (Arc::new(Choosy::default()), Tasks::new("test"));
        let acquisitions = Acquisitions::start(store.clone(), &tasks);
        let taken = async |names: &[&str]| {
            let all = join_all(names.iter().map(|name| acquisitions.acquire(key(name))));
            all.await.iter().map(Result::is_ok).collect::<Vec<_>>()
        };
        assert_eq!(taken(&["a", "b", "c"]).await, [true; 3]);
        assert_eq!(*store.0.lock(), [3]);
        assert_eq!(taken(&["a", "bad", "c"]).await, [true, false, true]);
        assert_eq!(taken(&["silent"]).await, [false]);
        assert_eq!(taken(&["a"]).await, [true]);
    }
}

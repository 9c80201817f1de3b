//! Taking the fences of task queues: whatever waits is one transaction, so that the thousands of queues that are polled
//! after a restart neither take long nor hold up the commits of workflows.

use std::sync::Arc;

use cluster_rpc::status;
use cluster_runtime::task::{TaskKind, Tasks};
use schema_store::task_queue::{TaskQueueKey, TaskQueueRecord, TaskQueueStore};
use tokio::sync::{Mutex, mpsc, oneshot};
use tonic::Status;

/// Queues in one transaction at most, and as many may wait for the next.
const BATCH: usize = 256;

type Wanted = (
    TaskQueueKey,
    oneshot::Sender<Result<TaskQueueRecord, String>>,
);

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

    /// The queue's row, with a range that nobody has had. A caller that leaves may have acquired it all the same.
    pub(super) async fn acquire(&self, key: TaskQueueKey) -> Result<TaskQueueRecord, Status> {
        let (done, answer) = oneshot::channel();
        let stopping = || status::unavailable("matching is shutting down");
        self.0.send((key, done)).await.map_err(|_| stopping())?;
        let answer = answer.await.map_err(|_| stopping())?;
        answer.map_err(|why| status::unavailable(format!("acquire the task queue: {why}")))
    }
}

async fn run(inbox: &mut mpsc::Receiver<Wanted>, store: &dyn TaskQueueStore) {
    let mut batch = Vec::new();
    while inbox.recv_many(&mut batch, BATCH).await > 0 {
        // One caller at a time loads a queue: where a key is here twice, the first has left.
        batch.retain(|(_, done)| !done.is_closed());
        let keys = batch.iter().map(|(key, _)| key.clone()).collect();
        let mut acquired = store.task_queue_acquire(&keys).await;
        for (key, done) in batch.drain(..) {
            let record = match &mut acquired {
                Ok(all) => all.remove(&key).ok_or_else(|| "it has no row".to_owned()),
                Err(error) => Err(error.to_string()),
            };
            // A caller that left does not need to know.
            let _ = done.send(record);
        }
    }
}

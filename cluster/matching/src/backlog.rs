//! Writing the backlog. Each queue uses one writer, which commits whatever is waiting as one
//! transaction, then hands the tasks to their queues in the order of their ids.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Weak},
};

use bytes::Bytes;
use cluster_rpc::status;
use cluster_runtime::{TaskKind, Tasks};
use proto_messages::Wire;
use proto_messages::meridian::matching::v1::AddTaskRequest;
use schema_store::{
    StoreError,
    task_queue::{BacklogAppend, BacklogTask, Position, TaskQueueStore},
};
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

use crate::{engine::Engine, queue::Queue};

/// Tasks in one transaction at most.
const BATCH: usize = 256;
/// Appends that may wait; beyond it callers wait to enqueue.
const WAITING: usize = 4_096;

struct Append {
    queue: Arc<Queue>,
    request: AddTaskRequest,
    turn: Option<i64>,
    done: oneshot::Sender<Result<(), Status>>,
}

/// Handle of the writers.
#[derive(Clone)]
pub(crate) struct Backlog(Vec<mpsc::Sender<Append>>);

/// The receiving end of a writer, for [`start`].
pub(crate) struct BacklogReceiver(mpsc::Receiver<Append>);

impl Backlog {
    pub(crate) fn new(writers: usize) -> (Self, Vec<BacklogReceiver>) {
        let channels = (0..writers.max(1)).map(|_| mpsc::channel(WAITING));
        let (senders, receivers) = channels.map(|(s, r)| (s, BacklogReceiver(r))).unzip();
        (Self(senders), receivers)
    }

    /// Returns once the task is durable. It gets a new turn unless it has one.
    pub(crate) async fn append(
        &self,
        queue: Arc<Queue>,
        request: AddTaskRequest,
        turn: Option<i64>,
    ) -> Result<(), Status> {
        let mut hasher = DefaultHasher::new();
        queue.key.hash(&mut hasher);
        let writer = &self.0[hasher.finish() as usize % self.0.len()];
        let (done, answer) = oneshot::channel();
        let append = Append {
            queue,
            request,
            turn,
            done,
        };
        let stopping = || status::unavailable("matching is shutting down");
        writer.send(append).await.map_err(|_| stopping())?;
        answer.await.map_err(|_| stopping())?
    }
}

/// Starts one writer.
pub(crate) fn start(
    receiver: BacklogReceiver,
    store: Arc<dyn TaskQueueStore>,
    engine: Weak<Engine>,
    tasks: &Tasks,
) {
    // Kept outside: what waits in it survives a panic of the writer.
    let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
    tasks.spawn_restarting(TaskKind::Background, "backlog-writer", move || {
        let (receiver, store, engine) = (receiver.clone(), store.clone(), engine.clone());
        async move { run(&mut *receiver.lock().await, store, engine).await }
    });
}

/// Writes appends until all handles are gone.
async fn run(receiver: &mut BacklogReceiver, store: Arc<dyn TaskQueueStore>, engine: Weak<Engine>) {
    let mut appends = Vec::with_capacity(BATCH);
    while receiver.0.recv_many(&mut appends, BATCH).await > 0 {
        let numbered = number(std::mem::take(&mut appends), &engine);
        write(numbered, store.as_ref(), &engine).await;
    }
}

struct Numbered {
    append: Append,
    position: Position,
    data: Bytes,
}

fn number(appends: Vec<Append>, engine: &Weak<Engine>) -> Vec<Numbered> {
    let mut numbered = Vec::with_capacity(appends.len());
    for append in appends {
        let Some(position) = append.queue.take_position(&append.request, append.turn) else {
            unload(engine, &append.queue);
            answer(
                append,
                Err(status::unavailable("the task queue is being reloaded")),
            );
            continue;
        };
        let data = append.request.to_wire();
        numbered.push(Numbered {
            append,
            position,
            data,
        });
    }
    numbered
}

/// Writes all in one transaction. When another process owns one of the queues nothing was written: then each
/// queue is tried alone, and the lost ones are unloaded.
async fn write(batch: Vec<Numbered>, store: &dyn TaskQueueStore, engine: &Weak<Engine>) {
    let mut groups: Vec<Vec<Numbered>> = Vec::new();
    for n in batch {
        match groups
            .iter_mut()
            .find(|g| Arc::ptr_eq(&g[0].append.queue, &n.append.queue))
        {
            Some(group) => group.push(n),
            None => groups.push(vec![n]),
        }
    }
    if groups.is_empty() {
        return;
    }
    match store
        .task_queue_append(groups.iter().map(|g| to_append(g)).collect())
        .await
    {
        Ok(()) => groups.into_iter().for_each(complete),
        Err(StoreError::Fenced(_)) if groups.len() > 1 => {
            for group in groups {
                let result = store.task_queue_append(vec![to_append(&group)]).await;
                complete_alone(group, result, engine);
            }
        }
        Err(error) if groups.len() == 1 => {
            if let Some(group) = groups.pop() {
                complete_alone(group, Err(error), engine);
            }
        }
        Err(error) => {
            for append in groups.into_iter().flatten().map(|n| n.append) {
                answer(append, Err(refusal(&error)));
            }
        }
    }
}

fn to_append(group: &[Numbered]) -> BacklogAppend {
    BacklogAppend {
        key: group[0].append.queue.key.clone(),
        range: group[0].append.queue.range(),
        tasks: group
            .iter()
            .map(|n| BacklogTask {
                position: n.position,
                data: n.data.clone(),
            })
            .collect(),
    }
}

fn complete(group: Vec<Numbered>) {
    for n in group {
        n.append
            .queue
            .appended(n.position, n.append.request.clone());
        answer(n.append, Ok(()));
    }
}

fn complete_alone(group: Vec<Numbered>, result: Result<(), StoreError>, engine: &Weak<Engine>) {
    match result {
        Ok(()) => complete(group),
        Err(error) => {
            if matches!(error, StoreError::Fenced(_)) {
                unload(engine, &group[0].append.queue);
            }
            for n in group {
                answer(n.append, Err(refusal(&error)));
            }
        }
    }
}

fn refusal(error: &StoreError) -> Status {
    status::unavailable(format!(
        "cannot append to the task queue's backlog: {error}"
    ))
}

fn unload(engine: &Weak<Engine>, queue: &Arc<Queue>) {
    if let Some(engine) = engine.upgrade() {
        engine.unload(queue, "another host acquired it");
    }
}

fn answer(append: Append, result: Result<(), Status>) {
    // A caller that left does not need to know.
    let _ = append.done.send(result);
}

//! Makes a worker drop a run from its cache before it gets a task of that run.
//!
//! SDKs built on Temporal Core apply a full history on top of their cached copy of the run, which
//! is wrong after the history went backwards. Such a worker first gets an *eviction task*, whose
//! history has no event that reaches workflow code. The worker responds to it, and drops the run
//! because the response is a failure or is refused. Only then does it get the real task, which
//! waits here meanwhile. docs/internals/worker-caches.md has the reasons.
//!
//! Nothing here is durable: a lost task times out, and a forgotten eviction is repeated.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use prost::Message;
use proto_ids::maps::{HashMap, HashSet};
use proto_messages::{
    Wire,
    meridian::history::v1::{Eviction, TaskToken},
    temporal::api::{
        enums::v1::EventType,
        history::v1::{
            History, HistoryEvent, WorkflowTaskStartedEventAttributes, history_event::Attributes,
        },
        workflowservice::v1::{
            PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse as Task,
        },
    },
};
use schema_store::task_queue::TaskQueueKey;
use tokio::time::Instant;

/// A task waits this long for its worker. No workflow task has a longer timeout.
const HELD_FOR: Duration = Duration::from_secs(120);
/// The encoded size of all held tasks. Beyond it the oldest are dropped, and time out.
const HELD_BYTES_MAX: usize = 64 << 20;
/// At least this many evictions are remembered, and at most twice as many.
const REMEMBERED: usize = 20_000;

/// A worker, and the normal or sticky queue that it polled. Its next poll of that queue takes the
/// held task before any other, so evictions do not start more tasks than the worker can run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Recipient {
    pub(crate) queue: TaskQueueKey,
    /// See [`worker_key`].
    pub(crate) worker: String,
}

/// The evictions of this host's task queues.
#[derive(Default)]
pub(crate) struct Evictions {
    state: Mutex<State>,
    /// Spares polls the lock.
    has_released: AtomicBool,
}

#[derive(Default)]
struct State {
    /// By a rising number, so the oldest is first.
    held: BTreeMap<u64, Held>,
    held_bytes: usize,
    next_number: u64,
    /// The numbers of the held tasks whose worker has dropped the run.
    released: HashMap<Recipient, VecDeque<u64>>,
    /// The newer and the older completed evictions.
    done: [HashSet<CachedRun>; 2],
}

struct Held {
    task: Task,
    cached: CachedRun,
    recipient: Recipient,
    /// Tells the task from one that had its number in an earlier process.
    nonce: u64,
    since: Instant,
}

/// One worker's copy of a run in one cache epoch.
#[derive(Clone, PartialEq, Eq, Hash)]
struct CachedRun {
    worker: String,
    run_id: String,
    cache_epoch: u64,
}

/// Names the worker that sent the poll. Older SDKs send only an identity.
pub(crate) fn worker_key(poll: &PollWorkflowTaskQueueRequest) -> &str {
    match poll.worker_instance_key.as_str() {
        "" => &poll.identity,
        key => key,
    }
}

impl Evictions {
    /// Returns what the worker gets now: `task` if it has dropped the run in this epoch, otherwise
    /// an eviction task. `nonce` is a random number.
    pub(crate) fn hold(
        &self,
        recipient: Recipient,
        cache_epoch: u64,
        task: Task,
        nonce: u64,
    ) -> Task {
        let execution = task.workflow_execution.as_ref();
        let cached = CachedRun {
            worker: recipient.worker.clone(),
            run_id: execution.map(|e| e.run_id.clone()).unwrap_or_default(),
            cache_epoch,
        };
        let mut state = self.state.lock();
        if state.done.iter().any(|done| done.contains(&cached)) {
            return task;
        }
        let number = state.next_number;
        let eviction = eviction_task(&task, &recipient.queue, number, nonce);
        state.next_number += 1;
        state.held_bytes += task.wire_len();
        let since = Instant::now();
        let held = Held {
            task,
            cached,
            recipient,
            nonce,
            since,
        };
        state.held.insert(number, held);
        state.drop_oldest(|state, _| HELD_BYTES_MAX < state.held_bytes);
        eviction
    }

    /// Records a worker's response to an eviction task. Returns the worker, whose next poll gets
    /// the held task; `None` if no task is held any more.
    pub(crate) fn release(&self, queue: &TaskQueueKey, eviction: &Eviction) -> Option<Recipient> {
        let mut state = self.state.lock();
        let held = state.held.get(&eviction.number)?;
        if held.nonce != eviction.nonce || held.recipient.queue != *queue {
            return None;
        }
        let (cached, recipient) = (held.cached.clone(), held.recipient.clone());
        if REMEMBERED <= state.done[0].len() {
            state.done[1] = mem::take(&mut state.done[0]);
        }
        state.done[0].insert(cached);
        let numbers = state.released.entry(recipient.clone()).or_default();
        if !numbers.contains(&eviction.number) {
            numbers.push_back(eviction.number);
        }
        self.has_released.store(true, Ordering::SeqCst);
        Some(recipient)
    }

    /// Whether a released task waits for this worker.
    pub(crate) fn has_task(&self, queue: &TaskQueueKey, worker: &str) -> bool {
        let recipient = self.recipient(queue, worker);
        recipient.is_some_and(|recipient| self.state.lock().released.contains_key(&recipient))
    }

    /// Removes and returns the first released task of this worker.
    pub(crate) fn take_task(&self, queue: &TaskQueueKey, worker: &str) -> Option<Task> {
        let recipient = self.recipient(queue, worker)?;
        let mut state = self.state.lock();
        let number = *state.released.get(&recipient)?.front()?;
        state.remove(number)
    }

    /// Drops the tasks whose worker has not come back.
    pub(crate) fn sweep(&self) {
        let mut state = self.state.lock();
        state.drop_oldest(|_, held| HELD_FOR <= held.since.elapsed());
        let has_released = !state.released.is_empty();
        self.has_released.store(has_released, Ordering::SeqCst);
    }

    /// Returns `None` if no worker has a released task.
    fn recipient(&self, queue: &TaskQueueKey, worker: &str) -> Option<Recipient> {
        self.has_released.load(Ordering::SeqCst).then(|| Recipient {
            queue: queue.clone(),
            worker: worker.to_owned(),
        })
    }
}

impl State {
    fn drop_oldest(&mut self, is_dropped: impl Fn(&Self, &Held) -> bool) {
        while let Some((&number, held)) = self.held.first_key_value()
            && is_dropped(self, held)
        {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) -> Option<Task> {
        let held = self.held.remove(&number)?;
        self.held_bytes -= held.task.wire_len();
        if let Some(numbers) = self.released.get_mut(&held.recipient) {
            numbers.retain(|other| *other != number);
            if numbers.is_empty() {
                self.released.remove(&held.recipient);
            }
        }
        Some(held.task)
    }
}

/// A worker that has the run has already processed both event ids, and completes the task without
/// calling workflow code. Any other worker fails it, because no event starts the workflow.
fn eviction_task(real: &Task, queue: &TaskQueueKey, number: u64, nonce: u64) -> Task {
    let execution = real.workflow_execution.clone().unwrap_or_default();
    let token = TaskToken {
        namespace_id: queue.namespace_id.to_string(),
        workflow_id: execution.workflow_id.clone(),
        run_id: execution.run_id.clone(),
        eviction: Some(Eviction {
            task_queue: queue.name.clone(),
            number,
            nonce,
        }),
        ..Default::default()
    };
    let event = |event_id, kind: EventType, attributes| HistoryEvent {
        event_id,
        event_time: Some(real.started_time.unwrap_or_default()),
        event_type: kind.into(),
        attributes: Some(attributes),
        ..Default::default()
    };
    let scheduled = Attributes::WorkflowTaskScheduledEventAttributes(Default::default());
    let started =
        Attributes::WorkflowTaskStartedEventAttributes(WorkflowTaskStartedEventAttributes {
            scheduled_event_id: 1,
            ..Default::default()
        });
    let events = vec![
        event(1, EventType::WorkflowTaskScheduled, scheduled),
        event(2, EventType::WorkflowTaskStarted, started),
    ];
    Task {
        task_token: token.encode_to_vec().into(),
        workflow_execution: Some(execution),
        workflow_type: real.workflow_type.clone(),
        workflow_execution_task_queue: real.workflow_execution_task_queue.clone(),
        started_event_id: 2,
        // SDKs report the failure only of a first attempt.
        attempt: 1,
        history: Some(History { events }),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::common::v1::WorkflowExecution;

    use super::*;

    fn queue() -> TaskQueueKey {
        TaskQueueKey {
            namespace_id: "orders".into(),
            name: "q".to_owned(),
            kind: 1,
        }
    }

    fn task(bytes: usize) -> Task {
        Task {
            task_token: vec![0xff; bytes].into(),
            workflow_execution: Some(WorkflowExecution {
                workflow_id: "w".into(),
                run_id: "r".into(),
            }),
            ..Default::default()
        }
    }

    /// Returns the eviction, or `None` if the worker got the task itself.
    fn hold(all: &Evictions, worker: &str, epoch: u64, task: Task) -> Option<Eviction> {
        let recipient = Recipient {
            queue: queue(),
            worker: worker.to_owned(),
        };
        let sent = all.hold(recipient, epoch, task.clone(), 7);
        (sent != task).then(|| TaskToken::read(&sent.task_token).unwrap().eviction.unwrap())
    }

    #[test]
    fn only_the_worker_that_responded_gets_the_task_and_only_once() {
        let all = Evictions::default();
        let eviction = hold(&all, "a", 1, task(1)).unwrap();
        assert_eq!(all.take_task(&queue(), "a"), None);
        let forged = Eviction {
            nonce: 8,
            ..eviction.clone()
        };
        assert_eq!(all.release(&queue(), &forged), None);
        for _ in 0..2 {
            assert_eq!(all.release(&queue(), &eviction).unwrap().worker, "a");
        }
        assert_eq!(all.take_task(&queue(), "b"), None);
        assert_eq!(all.take_task(&queue(), "a"), Some(task(1)));
        assert!(!all.has_task(&queue(), "a"));
    }

    #[test]
    fn an_eviction_holds_for_one_worker_in_one_epoch_once_it_is_answered() {
        let all = Evictions::default();
        hold(&all, "a", 1, task(1)).unwrap();
        let eviction = hold(&all, "a", 1, task(1)).unwrap();
        all.release(&queue(), &eviction);
        assert_eq!(hold(&all, "a", 1, task(1)), None);
        assert!(hold(&all, "b", 1, task(1)).is_some());
        assert!(hold(&all, "a", 2, task(1)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn held_tasks_are_bounded_in_size_and_time() {
        let all = Evictions::default();
        let [first, second] =
            ["a", "b"].map(|w| hold(&all, w, 1, task(HELD_BYTES_MAX / 2)).unwrap());
        assert_eq!(all.release(&queue(), &first), None);
        assert!(all.release(&queue(), &second).is_some());
        tokio::time::advance(HELD_FOR).await;
        all.sweep();
        assert!(!all.has_task(&queue(), "b"));
        assert_eq!(all.state.lock().held_bytes, 0);
    }
}

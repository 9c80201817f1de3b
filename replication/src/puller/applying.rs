//! The tasks of a connection until they are done: those of a workflow id in order, others side by side, those of high priority first.
//! A task that has failed is tried again without taking a place from others.

use std::time::Duration;

use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use proto_ids::maps::HashMap;
use tokio::time::Instant;
use tonic::Status;

use super::{
    failing::{Around, Failing},
    lanes::Lane,
    settings::{APPLY_AT_ONCE, APPLY_ATTEMPTS_MAX, APPLY_TIMEOUT, OUTSTANDING_MAX},
    stream::{PullStream, Waiting, WorkflowKey, is_worth_another_try},
};
use crate::keyed_queue::KeyedQueue;

/// Workflows whose quarantine is remembered.
const QUARANTINED_MAX: usize = 1_000;

pub(super) struct Applying<'a> {
    stream: &'a PullStream,
    queue: KeyedQueue<WorkflowKey, Waiting>,
    first_attempts: FuturesUnordered<Step<'a>>,
    /// Further attempts with their pauses, and dead letters that are being written.
    later: FuturesUnordered<Step<'a>>,
    failing: HashMap<WorkflowKey, Failing>,
    collected: usize,
    /// Attempts so far.
    begun: u64,
    /// The highest number of an attempt that succeeded.
    succeeded: u64,
}

type Step<'a> = BoxFuture<'a, (WorkflowKey, Waiting, Stepped)>;

enum Stepped {
    /// The attempt with this number.
    Tried(u64, Result<(), Status>),
    SetAside,
}

impl<'a> Applying<'a> {
    pub fn new(stream: &'a PullStream) -> Self {
        Self {
            stream,
            queue: KeyedQueue::default(),
            first_attempts: FuturesUnordered::new(),
            later: FuturesUnordered::new(),
            failing: HashMap::default(),
            collected: 0,
            begun: 0,
            succeeded: 0,
        }
    }

    /// Tasks that are not done.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Whether a task that was delayed here is still not done.
    pub fn has_collected(&self) -> bool {
        0 < self.collected
    }

    pub fn push(&mut self, key: WorkflowKey, waiting: Waiting) {
        self.collected += usize::from(waiting.was_collected);
        self.queue.push(key, waiting);
    }

    /// Works until a task is applied or safe among the dead letters; none when all are. Dropping the future loses nothing.
    pub async fn next_done(&mut self) -> Option<Waiting> {
        loop {
            self.start_ready();
            let (key, mut waiting, stepped) = tokio::select! {
                biased;
                Some(step) = self.later.next() => step,
                Some(step) = self.first_attempts.next() => step,
                else => return None,
            };
            match stepped {
                Stepped::Tried(number, Err(status)) => {
                    self.failed(key, waiting, number, status);
                    continue;
                }
                Stepped::Tried(number, Ok(())) => {
                    self.succeeded = self.succeeded.max(number);
                    self.failing.remove(&key);
                }
                Stepped::SetAside => {
                    waiting.is_dead_letter = true;
                    if self.failing.len() > QUARANTINED_MAX || !self.is_quarantined(&key) {
                        self.failing.remove(&key);
                    }
                }
            }
            self.stream
                .failures
                .lock()
                .forget(waiting.task.source_task_id);
            self.queue.finish(&key);
            self.collected -= usize::from(waiting.was_collected);
            return Some(waiting);
        }
    }

    fn start_ready(&mut self) {
        let at_once = self.stream.deps.settings.get(&APPLY_AT_ONCE).max(1);
        while self.first_attempts.len() < at_once {
            let urgent = self.queue.take_if(|waiting| waiting.lane == Lane::First);
            // Half of the places are kept for tasks of high priority.
            let has_spare = 2 * self.first_attempts.len() < at_once;
            let Some((key, waiting)) = urgent.or_else(|| has_spare.then(|| self.queue.take())?)
            else {
                break;
            };
            if self.is_quarantined(&key) {
                let status =
                    Status::aborted("an earlier task of the workflow could not be applied");
                self.later.push(self.set_aside(key, waiting, status, 0));
                continue;
            }
            let attempt = self.attempt(key, waiting, 1, None);
            self.first_attempts.push(attempt);
        }
    }

    fn attempt(
        &mut self,
        key: WorkflowKey,
        waiting: Waiting,
        nth: u32,
        after: Option<Duration>,
    ) -> Step<'a> {
        self.begun += 1;
        let (stream, number) = (self.stream, self.begun);
        Box::pin(async move {
            if let Some(pause) = after {
                tokio::time::sleep(pause).await;
            }
            let tried = stream.attempt(&waiting, nth).await;
            (key, waiting, Stepped::Tried(number, tried))
        })
    }

    fn failed(&mut self, key: WorkflowKey, waiting: Waiting, number: u64, status: Status) {
        let (stream, now) = (self.stream, Instant::now());
        let settings = &stream.deps.settings;
        let mut around = Around {
            succeeded: self.succeeded,
            is_crowded: self.len() > settings.get(&OUTSTANDING_MAX) / 2,
            is_alone: self.first_attempts.is_empty() && self.later.is_empty(),
            is_overdue: false,
            attempts_max: settings.get(&APPLY_ATTEMPTS_MAX),
            in_the_way_max: settings.get(&APPLY_TIMEOUT),
        };
        let task = waiting.task.source_task_id;
        around.is_overdue = stream.failures.lock().note(task, now, around);
        let failing = self
            .failing
            .entry(key.clone())
            .or_insert_with(|| Failing::new(now, number..=self.begun));
        let pause = failing
            .failed(now, around)
            .filter(|_| is_worth_another_try(&status));
        let attempts = failing.attempts;
        let step = match pause {
            Some(_) => self.attempt(key, waiting, attempts.saturating_add(1), pause),
            None => self.set_aside(key, waiting, status, attempts),
        };
        self.later.push(step);
    }

    fn is_quarantined(&self, key: &WorkflowKey) -> bool {
        self.failing
            .get(key)
            .is_some_and(|failing| failing.is_quarantined(Instant::now()))
    }

    fn set_aside(
        &self,
        key: WorkflowKey,
        waiting: Waiting,
        status: Status,
        attempts: u32,
    ) -> Step<'a> {
        let stream = self.stream;
        Box::pin(async move {
            stream.enqueue_dlq(&waiting, &status, attempts).await;
            (key, waiting, Stepped::SetAside)
        })
    }
}

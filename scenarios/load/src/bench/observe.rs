//! Turns what workers and starters see into histogram values.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    measure::{Recorder, Timed},
    worker::{WorkerEvent, WorkerObserver, wall_nanos},
};

/// When workflows whose first task has not arrived were to start, and when that was answered; by workflow id.
pub(super) struct Observer {
    recorder: Arc<Recorder>,
    starts: Mutex<HashMap<String, (Instant, Option<Instant>)>>,
    /// Whether runs count as done when their worker closes them, as nobody waits for their results.
    counts_runs: bool,
    eager_declined: AtomicUsize,
}

impl Observer {
    pub(super) fn new(recorder: Arc<Recorder>, counts_runs: bool) -> Self {
        Self {
            recorder,
            starts: Mutex::default(),
            counts_runs,
            eager_declined: AtomicUsize::new(0),
        }
    }

    /// How many activities the server did not dispatch eagerly on request, including the warm-up.
    pub(super) fn eager_declined(&self) -> usize {
        self.eager_declined.load(Ordering::Relaxed)
    }

    /// Notes that a workflow is about to start.
    pub(super) fn starting(&self, workflow_id: &str, intended: Instant) {
        self.starts
            .lock()
            .insert(workflow_id.to_owned(), (intended, None));
    }

    /// Notes that its start was answered.
    pub(super) fn started(&self, workflow_id: &str) {
        if let Some((_, answered)) = self.starts.lock().get_mut(workflow_id) {
            *answered = Some(Instant::now());
        }
    }

    /// Forgets a workflow that did not start.
    pub(super) fn forget(&self, workflow_id: &str) {
        self.starts.lock().remove(workflow_id);
    }
}

impl WorkerObserver for Observer {
    fn observe(&self, event: WorkerEvent<'_>) {
        match event {
            WorkerEvent::FirstTask { workflow_id } => {
                let intended = self.starts.lock().remove(workflow_id);
                if let Some((intended, answered)) = intended {
                    let since = answered.map_or(Duration::ZERO, |at| at.elapsed());
                    self.recorder.time(Timed::Dispatch, since);
                    self.recorder
                        .time(Timed::StartToFirstTask, intended.elapsed());
                }
            }
            WorkerEvent::WorkflowTaskAnswered {
                took,
                outcome,
                closing,
                eager_declined,
                ..
            } => match outcome {
                Ok(()) => {
                    self.recorder.time(Timed::RespondRpc, took);
                    self.eager_declined
                        .fetch_add(eager_declined, Ordering::Relaxed);
                    if closing && self.counts_runs {
                        self.recorder.completed();
                    }
                }
                Err(status) => self
                    .recorder
                    .failed("RespondWorkflowTaskCompleted", status.code()),
            },
            WorkerEvent::ActivityAnswered { took, outcome, .. } => match outcome {
                Ok(()) => self.recorder.time(Timed::ActivityRespondRpc, took),
                Err(status) => self
                    .recorder
                    .failed("RespondActivityTaskCompleted", status.code()),
            },
            WorkerEvent::TimerFired(fired) => {
                let late = |at: i128| {
                    Duration::from_nanos(u64::try_from(at - fired.due_nanos).unwrap_or(0))
                };
                self.recorder
                    .time(Timed::TimerLateness, late(fired.fired_nanos));
                self.recorder.time(Timed::TimerToWorker, late(wall_nanos()));
            }
            WorkerEvent::PollFailed(status) => self.recorder.failed("Poll", status.code()),
        }
    }
}

//! Runs each job in a task of its own, so that a job that hangs delays no other.

use std::{future::pending, sync::Arc};

use cluster_runtime::{Beat, Metrics, SharedClock, TaskKind, Tasks, retry::Pauses, task::Task};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::{
    election::Election,
    job::{Job, Next, Outcome, Run, changed},
    status::{JobStatus, PartStatus},
};

/// Starts the jobs of one service. Cheap to clone.
#[derive(Clone)]
pub struct Jobs {
    election: Election,
    clock: SharedClock,
    metrics: Metrics,
    tasks: Tasks,
}

struct Driver<J> {
    job: J,
    beat: Beat,
    election: Election,
    /// Outlasts a restart after a panic.
    status: Arc<Mutex<PartStatus>>,
}

impl Jobs {
    /// The jobs run until `tasks` stops.
    pub fn new(election: Election, clock: SharedClock, metrics: &Metrics, tasks: &Tasks) -> Self {
        Self {
            election,
            clock,
            metrics: metrics.clone(),
            tasks: tasks.clone(),
        }
    }

    /// Starts a job. After a panic the driver calls `create` again, because the job's state may be
    /// inconsistent.
    pub fn spawn<J: Job>(&self, create: impl Fn() -> J + Send + 'static) {
        self.drive(J::NAME, self.status(J::NAME).part(None), create);
    }

    /// Returns the task group, for work that outlasts the run that started it.
    pub fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    pub(crate) fn status(&self, name: &'static str) -> Arc<JobStatus> {
        Arc::new(JobStatus::new(name, self.clock.clone(), &self.metrics))
    }

    pub(crate) fn drive<J: Job>(
        &self,
        name: &'static str,
        status: PartStatus,
        create: impl Fn() -> J + Send + 'static,
    ) -> Task<()> {
        let status = Arc::new(Mutex::new(status));
        let beat = self.tasks.beat();
        let election = self.election.clone();
        let start = move || {
            let driver = Driver {
                job: create(),
                beat,
                election: election.clone(),
                status: status.clone(),
            };
            driver.drive()
        };
        self.tasks
            .spawn_restarting(TaskKind::Background, name, start)
    }
}

impl<J: Job> Driver<J> {
    async fn drive(mut self) {
        loop {
            self.run_while_elected().await;
            self.job.not_elected();
            while !self.is_elected() {
                changed(&mut self.election.ring).await;
            }
        }
    }

    fn is_elected(&self) -> bool {
        J::RING_KEY.is_none_or(|key| self.election.owns(key))
    }

    async fn run_while_elected(&mut self) {
        let mut next = self.job.first_run();
        let mut started = Instant::now();
        let mut backoff = None;
        loop {
            self.wait(next, due(next, self.beat, started, &mut backoff))
                .await;
            if !self.is_elected() {
                return;
            }
            started = Instant::now();
            let run = Run::new(self.election.clone());
            next = self.job.run(&run).await;
            self.status.lock().record(run.into_outcome());
        }
    }

    /// Returns when the next run is due, or when this host is not elected.
    async fn wait(&mut self, next: Next, due: Option<Instant>) {
        if next == Next::Now {
            // A job that never awaits must still let other tasks run, and a shutdown cancel it.
            return tokio::task::coop::consume_budget().await;
        }
        let is_wakeable = matches!(next, Next::WhenWoken | Next::WhenWokenOrAfter(_));
        // Only a wait that a ring change ends may mark the change as seen. Others watch a copy.
        let mut ring = self.election.ring.clone();
        while self.is_elected() {
            tokio::select! {
                biased;
                () = self.job.woken(), if is_wakeable => return,
                () = changed(&mut self.election.ring), if is_wakeable && J::WAKES_ON_RING_CHANGE => return,
                () = changed(&mut ring), if J::RING_KEY.is_some() => {}
                () = sleep_until_due(due) => return,
            }
        }
    }
}

impl<J> Drop for Driver<J> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let outcome = Outcome::Failed("the job panicked".to_owned());
            self.status.lock().record(outcome);
        }
    }
}

/// Returns the time of the next run, or `None` if only a wake-up starts it.
fn due(
    next: Next,
    beat: Beat,
    run_started: Instant,
    backoff: &mut Option<Pauses>,
) -> Option<Instant> {
    if !matches!(next, Next::Backoff(_)) {
        *backoff = None;
    }
    let now = Instant::now();
    // A pause can come from a setting, so the additions must not overflow.
    match next {
        Next::Now => Some(now),
        Next::After(pause) | Next::WhenWokenOrAfter(pause) => beat.after(pause),
        Next::Period(period) => run_started.checked_add(period),
        Next::Backoff(policy) => {
            now.checked_add(backoff.get_or_insert_with(|| policy.pauses()).next_pause())
        }
        Next::WhenWoken => None,
    }
}

async fn sleep_until_due(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => pending().await,
    }
}

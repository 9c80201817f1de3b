//! Jobs that have one task for each key, such as a namespace or a remote cluster, so that a key that
//! is slow or fails delays no other.

use std::{collections::BTreeMap, fmt::Display, future::pending, sync::Arc};

use cluster_runtime::task::Task;
use tokio::sync::watch;

use crate::{
    driver::Jobs,
    job::{Job, Next, Run, changed},
    status::JobStatus,
};

/// Lists the keys of a job. The driver keeps one [`KeyTask`] running for each key of this host, and
/// reports the job as failed while the last listing or the last round of any key has failed.
pub trait KeyedJob: Send + 'static {
    /// Names one task, also in logs.
    type Key: Clone + Ord + Display + Send + Sync + 'static;

    /// Names the job in logs and metrics.
    const NAME: &'static str;

    /// Assigns the keys to hosts.
    const PLACEMENT: Placement<Self::Key>;

    /// Returns all keys that have work, whichever host owns them. After an error, report it to `run`
    /// and return `None`, which keeps the running tasks.
    fn keys(&mut self, run: &Run) -> impl Future<Output = Option<Vec<Self::Key>>> + Send;

    /// Returns when the keys are first listed.
    fn first_listing(&self) -> Next {
        Next::Now
    }

    /// Returns when the keys are listed again. A ring change counts as a wake-up.
    fn next_listing(&self) -> Next {
        Next::WhenWoken
    }

    /// Returns when the keys may have changed. See [`Job::woken`].
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Cleans up after the task of a key has ended, because the key is gone or has moved to another
    /// host. The driver does not call this at a shutdown.
    fn stopped(&mut self, _key: &Self::Key, _run: &Run) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// Decides which host runs the task of a key. See [`Election`](crate::Election) for what that
/// guarantees.
pub enum Placement<K> {
    /// The owner of the ring key that this function returns.
    ByKey(fn(&K) -> String),
    /// The owner of this ring key has all keys. No other host lists them.
    OneHost(&'static str),
}

/// The work on one key.
///
/// The driver cancels a round at any await when the key is gone or has moved to another host. It
/// does so after the next listing, so a round can still start for a key that no longer has work.
pub trait KeyTask: Send + 'static {
    /// Does the work that is due, like [`Job::run`]. The first round starts immediately.
    fn round(&mut self, run: &Run) -> impl Future<Output = Next> + Send;

    /// Returns when there may be new work. See [`Job::woken`]. Each listing also wakes the task.
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// Compares the listed keys with the running tasks.
struct Supervisor<J: KeyedJob, F> {
    job: J,
    create_task: Arc<F>,
    jobs: Jobs,
    status: Arc<JobStatus>,
    listed: watch::Sender<()>,
    running: BTreeMap<J::Key, Running>,
}

/// Dropping it aborts the task, so a supervisor that panics leaves none behind.
struct Running(Task<()>);

/// Lets the driver of plain jobs run the rounds of one key.
struct Rounds<T> {
    task: T,
    listed: watch::Receiver<()>,
}

impl Jobs {
    /// Starts a keyed job. After a panic the driver calls `create` or `create_task` again, whichever
    /// made the part that panicked.
    pub fn spawn_keyed<J: KeyedJob, T: KeyTask>(
        &self,
        create: impl Fn() -> J + Send + 'static,
        create_task: impl Fn(&J::Key) -> T + Send + Sync + 'static,
    ) {
        let status = self.status(J::NAME);
        let listing = status.part(None);
        let create_task = Arc::new(create_task);
        let jobs = self.clone();
        self.drive(J::NAME, listing, move || Supervisor {
            job: create(),
            create_task: create_task.clone(),
            jobs: jobs.clone(),
            status: status.clone(),
            listed: watch::Sender::new(()),
            running: BTreeMap::new(),
        });
    }
}

impl<J, T, F> Supervisor<J, F>
where
    J: KeyedJob,
    T: KeyTask,
    F: Fn(&J::Key) -> T + Send + Sync + 'static,
{
    async fn keep_only(&mut self, mut keys: Vec<J::Key>, run: &Run) {
        keys.sort();
        let is_unwanted = |key: &J::Key, _: &mut Running| keys.binary_search(key).is_err();
        let unwanted: Vec<_> = self.running.extract_if(.., is_unwanted).collect();
        for (key, mut running) in unwanted {
            running.0.abort();
            // Until the task has ended, it could undo the cleanup or overlap with its successor.
            let _ = (&mut running.0).await;
            self.job.stopped(&key, run).await;
        }
        self.listed.send_replace(());
        for key in keys {
            if !self.running.contains_key(&key) {
                let running = self.start(key.clone());
                self.running.insert(key, running);
            }
        }
    }

    fn start(&self, key: J::Key) -> Running {
        let status = self.status.part(Some(key.to_string()));
        let create_task = self.create_task.clone();
        let listed = self.listed.subscribe();
        Running(self.jobs.drive(J::NAME, status, move || Rounds {
            task: create_task(&key),
            listed: listed.clone(),
        }))
    }
}

impl<J, T, F> Job for Supervisor<J, F>
where
    J: KeyedJob,
    T: KeyTask,
    F: Fn(&J::Key) -> T + Send + Sync + 'static,
{
    const NAME: &'static str = J::NAME;
    const WAKES_ON_RING_CHANGE: bool = true;

    fn first_run(&self) -> Next {
        self.job.first_listing()
    }

    async fn run(&mut self, run: &Run) -> Next {
        if let Placement::OneHost(ring_key) = J::PLACEMENT
            && !run.owns(ring_key)
        {
            self.keep_only(Vec::new(), run).await;
            run.skipped();
            return Next::WhenWoken;
        }
        if let Some(mut keys) = self.job.keys(run).await {
            if let Placement::ByKey(ring_key) = J::PLACEMENT {
                keys.retain(|key| run.owns(&ring_key(key)));
            }
            self.keep_only(keys, run).await;
        }
        self.job.next_listing()
    }

    async fn woken(&mut self) {
        self.job.woken().await;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl<T: KeyTask> Job for Rounds<T> {
    /// Unused: the rounds are reported under the name of their job.
    const NAME: &'static str = "rounds";

    async fn run(&mut self, run: &Run) -> Next {
        self.task.round(run).await
    }

    async fn woken(&mut self) {
        tokio::select! {
            biased;
            () = self.task.woken() => {}
            () = changed(&mut self.listed) => {}
        }
    }
}

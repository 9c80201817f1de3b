//! The job that fills copies of namespaces, and ends rehearsals.
//!
//! A copy's row says that there is work, and its progress record says where that continues. Every
//! step can be repeated, so a copy survives the loss of any host.

mod cut;
mod fill;
mod pace;
mod plan;
mod preview;
mod rehearsal;
mod report;
mod rewrite;
mod source;

use std::time::Duration;

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_runtime::retry;
use namespaces::{COPY_PROGRESS_COLLECTION, Namespace};
use proto_failover::meridian::backup::v1::CopyProgress;
use proto_ids::NamespaceId;
use tokio::time::{Instant, sleep};

pub(crate) use self::{plan::Plan, preview::preview};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    record::Record,
    supervisor::Supervisor,
    times,
};

const RETRY: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(200), Duration::from_secs(10));
/// How often a copy that has failed checks whether an operator has restarted it.
const POLL_EVERY: Duration = Duration::from_secs(1);

struct CopyJob(Supervisor);

pub(crate) fn start(deps: &BackupDeps, jobs: &Jobs) {
    let deps = deps.clone();
    jobs.spawn(move || CopyJob(Supervisor::new(CopyJob::NAME, &deps)));
}

impl Job for CopyJob {
    const NAME: &'static str = "namespace-copies";
    const WAKES_ON_RING_CHANGE: bool = true;

    async fn run(&mut self, run: &Run) -> Next {
        self.0
            .reconcile(run, |_, namespace| has_work(namespace), work_on)
    }

    async fn woken(&mut self) {
        self.0.changed().await;
    }
}

fn has_work(namespace: &Namespace) -> bool {
    !namespace.is_deleted() && (namespace.is_filling() || namespace.is_rehearsal())
}

pub(crate) async fn load_progress(
    deps: &BackupDeps,
    id: &NamespaceId,
) -> Result<Record<CopyProgress>> {
    Record::load(deps, COPY_PROGRESS_COLLECTION, id).await
}

async fn work_on(deps: BackupDeps, id: NamespaceId) {
    let mut pauses = RETRY.pauses();
    let mut last_success = Instant::now();
    while let Some(namespace) = deps.registry.by_id(&id).filter(|n| has_work(n)) {
        match Box::pin(step(&deps, &namespace)).await {
            Ok(pause) => {
                pauses.reset();
                last_success = Instant::now();
                sleep(pause).await;
            }
            Err(error) => {
                tracing::info!(namespace = %namespace.name, %error, "a step of a namespace's copy has failed");
                // If the error cannot be stored either, the next attempt meets it again.
                let _ = note_error(&deps, &namespace, &error, &mut last_success).await;
                sleep(pauses.next_pause()).await;
            }
        }
    }
}

/// Does what is due, and returns the pause before the next step.
async fn step(deps: &BackupDeps, namespace: &Namespace) -> Result<Duration> {
    let mut progress = load_progress(deps, &namespace.id).await?;
    if !progress.exists() {
        let text = "the copy's progress is lost; delete the namespace, and start again";
        return Err(Error::Refused(text.to_owned()));
    }
    if progress.value.end_time.is_some() {
        if namespace.is_rehearsal() {
            rehearsal::remove_if_abandoned(deps, namespace, &progress.value).await?;
        }
        return Ok(POLL_EVERY);
    }
    if namespace.is_filling() {
        fill::fill(deps, namespace, &mut progress).await?;
        return Ok(Duration::ZERO);
    }
    rehearsal::observe(deps, namespace, &mut progress).await
}

async fn note_error(
    deps: &BackupDeps,
    namespace: &Namespace,
    error: &Error,
    last_success: &mut Instant,
) -> Result<()> {
    let mut record = load_progress(deps, &namespace.id).await?;
    let progress = &mut record.value;
    // Each checkpoint clears the error, so the step has advanced since the last one.
    if progress.retried_error.is_empty() {
        *last_success = Instant::now();
    }
    // A rehearsal must end by itself, because its operator may be gone.
    let has_given_up =
        namespace.is_rehearsal() && rehearsal::wait(progress) < last_success.elapsed();
    if matches!(error, Error::Unavailable(_)) && !has_given_up {
        progress.retried_error = error.to_string();
    } else if progress.end_time.is_none() {
        progress.failure = error.to_string();
        progress.end_time = times::to_wire(deps.now());
    }
    record.save().await
}

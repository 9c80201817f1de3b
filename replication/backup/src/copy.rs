//! The job that fills copies of namespaces, and ends rehearsals.
//!
//! A copy's row says that there is work, and its progress record says where that continues. Every
//! step can be repeated, so a copy survives the loss of any host.

mod cut;
mod fill;
mod late_children;
mod links;
mod pace;
mod plan;
mod preview;
mod rehearsal;
mod report;
mod rewrite;
mod sample;
mod sample_additions;
mod source;
mod survey;

use std::time::Duration;

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use cluster_runtime::retry;
use namespaces::{COPY_PROGRESS_COLLECTION, Namespace, PacedWatch};
use proto_failover::meridian::backup::v1::CopyProgress;
use proto_ids::NamespaceId;
use replication_backup_log::times;
use tokio::time::Instant;

pub(crate) use self::{
    cut::{is_close, reported_activity},
    plan::Plan,
    preview::preview,
};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    record::Record,
};

const RETRY: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(200), Duration::from_secs(10));
/// How often a copy that has failed checks whether an operator has restarted it.
const POLL_EVERY: Duration = Duration::from_secs(1);

struct CopyJob {
    deps: BackupDeps,
    changes: PacedWatch,
}

/// The task of one copy.
struct CopyTask {
    deps: BackupDeps,
    id: NamespaceId,
    last_success: Instant,
}

pub(crate) fn start(deps: &BackupDeps, jobs: &Jobs) {
    let deps = deps.clone();
    let create = {
        let deps = deps.clone();
        move || CopyJob {
            deps: deps.clone(),
            changes: deps.registry.watch_paced(),
        }
    };
    jobs.spawn_keyed(create, move |id| CopyTask {
        deps: deps.clone(),
        id: id.clone(),
        last_success: Instant::now(),
    });
}

impl KeyedJob for CopyJob {
    type Key = NamespaceId;

    const NAME: &'static str = "namespace-copies";
    const PLACEMENT: Placement<NamespaceId> =
        Placement::ByKey(|id| format!("namespace-copies/{id}"));

    async fn keys(&mut self, _: &Run) -> Option<Vec<NamespaceId>> {
        let all = self.deps.registry.all().into_iter();
        let copies = all.filter(|namespace| has_work(namespace));
        Some(copies.map(|namespace| namespace.id.clone()).collect())
    }

    async fn woken(&mut self) {
        self.changes.changed().await;
    }
}

impl KeyTask for CopyTask {
    async fn round(&mut self, run: &Run) -> Next {
        let deps = &self.deps;
        let Some(namespace) = deps.registry.by_id(&self.id).filter(|n| has_work(n)) else {
            return Next::WhenWoken;
        };
        match Box::pin(step(deps, &namespace, run)).await {
            Ok(pause) => {
                self.last_success = Instant::now();
                Next::After(pause)
            }
            Err(error) => {
                run.failed(&error);
                // If the error cannot be stored either, the next attempt meets it again.
                let _ = note_error(deps, &namespace, &error, &mut self.last_success).await;
                Next::Backoff(RETRY)
            }
        }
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

/// Does what is due, and returns the pause before the next step.
async fn step(deps: &BackupDeps, namespace: &Namespace, run: &Run) -> Result<Duration> {
    let mut progress = load_progress(deps, &namespace.id).await?;
    if !progress.exists() {
        let text = "the copy's progress is lost; delete the namespace, and start again";
        return Err(Error::Refused(text.to_owned()));
    }
    if progress.value.end_time.is_some() {
        if !progress.value.failure.is_empty() {
            run.failed(&progress.value.failure);
        }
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

//! The job that keeps the backups of namespaces current, and reports their state.
//!
//! The active cluster writes a backup once its log admits it. A standby follows the log, so that its
//! status shows what it could restore, and so that it can continue the chain after a move.

mod buffer;
mod candidate;
mod changes;
mod follower;
mod garbage;
mod log;
mod opening;
mod recorder;
mod retention;
mod status;
mod witness;
mod writer;

use std::time::Duration;

use cluster_archive::canonical_uri;
use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use cluster_runtime::Metrics;
use namespaces::{Backup, FINAL_BACKUP_WITHIN, Namespace, PacedWatch};
use prometheus::GaugeVec;
use proto_ids::NamespaceId;

use self::{
    candidate::Candidacy, follower::Follower, log::Log, status::Observation, writer::Writer,
};
use crate::{deps::BackupDeps, error::Result, requests};

/// From the start of one round to the next. The change log delays a run by up to 18 s more.
const ROUND_EVERY: Duration = Duration::from_secs(5);
/// The same for a round that has left work.
const BUSY_ROUND_EVERY: Duration = Duration::from_millis(200);

struct BackupJob {
    deps: BackupDeps,
    changes: PacedWatch,
}

/// The task of one namespace.
struct BackupTask {
    deps: BackupDeps,
    id: NamespaceId,
    /// It outlasts an error of the storage, so that the next round retries the failed request.
    role: Option<(Log, Role)>,
    latest_time: GaugeVec,
    /// The name under which the gauge is exported.
    label: String,
    is_failing: bool,
}

enum Role {
    Follower(Follower),
    /// The namespace is active here, but the log has not admitted this host.
    Candidate,
    Writer(Box<Writer>),
}

pub(crate) fn start(deps: &BackupDeps, metrics: &Metrics, jobs: &Jobs) {
    let latest_time = metrics.float_gauges(
        "meridian_backup_restorable_timestamp_seconds",
        "The latest time to which the namespace's backup can restore it, in Unix seconds. 0 means none.",
        &["namespace"],
    );
    let deps = deps.clone();
    let create = {
        let deps = deps.clone();
        move || BackupJob {
            deps: deps.clone(),
            changes: deps.registry.watch_paced(),
        }
    };
    jobs.spawn_keyed(create, move |id| {
        let namespace = deps.registry.by_id(id);
        BackupTask {
            deps: deps.clone(),
            id: id.clone(),
            role: None,
            latest_time: latest_time.clone(),
            label: namespace.map(|n| n.name.to_string()).unwrap_or_default(),
            is_failing: false,
        }
    });
}

impl KeyedJob for BackupJob {
    type Key = NamespaceId;

    const NAME: &'static str = "namespace-backups";
    const PLACEMENT: Placement<NamespaceId> =
        Placement::ByKey(|id| format!("namespace-backups/{id}"));

    async fn keys(&mut self, _: &Run) -> Option<Vec<NamespaceId>> {
        let all = self.deps.registry.all().into_iter();
        let backed_up = all.filter(|namespace| is_backed_up(&self.deps, namespace));
        Some(backed_up.map(|namespace| namespace.id.clone()).collect())
    }

    async fn woken(&mut self) {
        self.changes.changed().await;
    }
}

/// A deleted namespace keeps its runs for a while, so that its backup reaches the deletion.
fn is_backed_up(deps: &BackupDeps, namespace: &Namespace) -> bool {
    let has_runs =
        |deletion: namespaces::Deletion| deps.now().since(deletion.since) < FINAL_BACKUP_WITHIN;
    namespace.backup().is_some()
        && namespace.lives_in(&deps.clusters.current_name())
        && namespace.deletion.is_none_or(has_runs)
}

impl KeyTask for BackupTask {
    async fn round(&mut self, run: &Run) -> Next {
        let namespace = self.deps.registry.by_id(&self.id);
        let namespace = namespace.filter(|namespace| is_backed_up(&self.deps, namespace));
        let Some((backup, namespace)) = namespace.and_then(|n| Some((n.backup()?, n))) else {
            // The time for a deleted namespace's last backup ends without a new listing.
            self.role = None;
            self.remove_gauge();
            return Next::WhenWoken;
        };
        let observed = Box::pin(self.observe(&namespace, &backup)).await;
        let has_more = observed.as_ref().is_ok_and(|found| found.has_more);
        let error = (observed.as_ref()).map_or_else(Some, |found| found.error.as_ref());
        if let Some(error) = error {
            run.failed(error);
        }
        let needs_operator = (observed.as_ref()).map_or(true, |it| it.status.needs_successor);
        if let (Some(error), true, false) = (error, needs_operator, self.is_failing) {
            tracing::warn!(namespace = %namespace.name, uri = backup.uri, %error,
                "cannot use the namespace's backup; retrying");
        }
        self.is_failing = needs_operator;
        let gauge = self.latest_time.with_label_values(&[&self.label]);
        if let Err(error) = status::store(&self.deps, &namespace, &backup, observed, &gauge).await {
            run.failed(format!("cannot store the state of the backup: {error}"));
        }
        Next::Period(if has_more {
            BUSY_ROUND_EVERY
        } else {
            ROUND_EVERY
        })
    }
}

impl BackupTask {
    async fn observe(&mut self, namespace: &Namespace, backup: &Backup) -> Result<Observation> {
        let is_active = namespace.is_active_in(&self.deps.clusters.current_name());
        let is_usable = |(log, role): &(Log, Role)| {
            let fits = match role {
                Role::Follower(_) => !is_active,
                Role::Candidate => is_active,
                Role::Writer(writer) => is_active && writer.is_for(namespace),
            };
            fits && !log.is_outdated() && log.uri() == canonical_uri(&backup.uri)
        };
        let (log, role) = match self.role.take().filter(is_usable) {
            Some(current) => self.role.insert(current),
            None => {
                let log = Log::open(&self.deps, &namespace.id, &backup.uri).await?;
                let role = if is_active {
                    Role::Candidate
                } else {
                    Role::Follower(Follower::default())
                };
                self.role.insert((log, role))
            }
        };
        loop {
            let requests = async || requests::load(&self.deps, &namespace.id, log.uri()).await;
            match role {
                Role::Follower(follower) => {
                    let observation = follower.round(log, namespace).await?;
                    return Ok(Observation::of_missing_key(log)
                        .await
                        .unwrap_or(observation));
                }
                Role::Writer(writer) => {
                    if let Some(observation) = Observation::of_missing_key(log).await {
                        return Ok(observation);
                    }
                    let requests = requests().await?;
                    return writer.round(log, namespace, backup, requests).await;
                }
                Role::Candidate => {
                    let declared_after = requests().await?.value.succeed_after;
                    match candidate::apply(log, namespace, declared_after).await? {
                        Candidacy::Admitted(writer) => *role = Role::Writer(writer),
                        Candidacy::Pending(observation) => return Ok(*observation),
                    }
                }
            }
        }
    }

    fn remove_gauge(&self) {
        // This fails only if the gauge is not set.
        let _ = self.latest_time.remove_label_values(&[&self.label]);
    }
}

impl Drop for BackupTask {
    fn drop(&mut self) {
        self.remove_gauge();
    }
}

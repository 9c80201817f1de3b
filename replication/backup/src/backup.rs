//! The job that keeps the backups of namespaces current, and reports their state.
//!
//! The active cluster writes a backup. A standby reads its manifests, so that its status shows what
//! it could restore, and whether it could continue the backup after a failover.

mod buffer;
mod changes;
mod retention;
mod writer;

use std::time::Duration;

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use cluster_runtime::Metrics;
use namespaces::{BACKUP_STATUS_COLLECTION, Backup, FINAL_BACKUP_WITHIN, Namespace, PacedWatch};
use prometheus::GaugeVec;
use proto_failover::meridian::backup::v1::BackupStatus;
use proto_ids::NamespaceId;
use proto_messages::time::duration_to_proto;

use self::writer::Writer;
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    record::Record,
    storage::{Catalog, Objects, Restorable},
    times,
};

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
    /// Dropped after an error, so that the next round starts from what the storage has.
    writer: Option<Writer>,
    latest_time: GaugeVec,
    /// The name under which the gauge is exported.
    label: String,
    is_failing: bool,
}

/// What a round has found.
struct Observation {
    restorable: Option<Restorable>,
    /// Why the round could not cover all shards.
    error: Option<Error>,
    has_more: bool,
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
            writer: None,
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
            self.writer = None;
            self.remove_gauge();
            return Next::WhenWoken;
        };
        let observed = Box::pin(self.observe(&namespace, &backup)).await;
        let has_more = observed.as_ref().is_ok_and(|found| found.has_more);
        if let Some(error) = observed
            .as_ref()
            .map_or_else(Some, |found| found.error.as_ref())
        {
            run.failed(error);
        }
        if let Err(error) = self.report(&namespace, &backup, observed).await {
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
    /// Continues the backup in the active cluster, and reads it in a standby.
    async fn observe(&mut self, namespace: &Namespace, backup: &Backup) -> Result<Observation> {
        let writer = self.writer.take();
        if !namespace.is_active_in(&self.deps.clusters.current_name()) {
            let catalog = Catalog::read(&Objects::open(&self.deps, &backup.uri)?).await?;
            catalog.check_owner(&namespace.id)?;
            let missing = "this cluster finds no backup there; all clusters need the same storage";
            return Ok(Observation {
                restorable: catalog.restorable(),
                error: (catalog.chains.is_empty()).then(|| Error::Unavailable(missing.to_owned())),
                has_more: false,
            });
        }
        let mut writer = match writer.filter(|writer| writer.is_for(namespace, backup)) {
            Some(writer) => writer,
            None => Writer::open(&self.deps, namespace, backup).await?,
        };
        let round = writer.round(namespace, backup).await?;
        let restorable = writer.restorable();
        self.writer = Some(writer);
        Ok(Observation {
            restorable,
            has_more: round.has_more && round.error.is_none(),
            error: round.error,
        })
    }

    async fn report(
        &mut self,
        namespace: &Namespace,
        backup: &Backup,
        observed: Result<Observation>,
    ) -> Result<()> {
        if let (Err(error), false) = (&observed, self.is_failing) {
            tracing::warn!(namespace = %namespace.name, uri = backup.uri, %error,
                "cannot use the namespace's backup; retrying");
        }
        self.is_failing = observed.is_err();
        if namespace.is_deleted() {
            // A record that is written now could outlive the removal of the namespace.
            return Ok(());
        }
        let record = Record::load(&self.deps, BACKUP_STATUS_COLLECTION, &namespace.id);
        let mut record: Record<BackupStatus> = record.await?;
        let status = &mut record.value;
        if status.uri != backup.uri {
            *status = BackupStatus::default();
        }
        status.namespace = namespace.name.to_string();
        status.uri.clone_from(&backup.uri);
        status.retention = Some(duration_to_proto(backup.retention));
        // After an error, the times that were last observed stay, and grow old.
        let error = observed.map_or_else(Some, |found| {
            status.earliest_time = found.restorable.and_then(|r| times::to_wire(r.earliest));
            status.latest_time = found.restorable.and_then(|r| times::to_wire(r.latest));
            found.error
        });
        status.error = error.map(|error| error.to_string()).unwrap_or_default();
        let seconds = times::from_wire(status.latest_time).millis() as f64 / 1_000.0;
        self.latest_time
            .with_label_values(&[&self.label])
            .set(seconds);
        record.save().await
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

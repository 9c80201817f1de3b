//! Describes a backup for `meridian status`, from what its storage has.

use std::time::Duration;

use namespaces::{BACKUP_STATUS_COLLECTION, Backup, Namespace};
use prometheus::Gauge;
use proto_failover::meridian::backup::v1::BackupStatus;
use proto_messages::time::duration_to_proto;
use replication_backup_log::times;

use super::log::Log;
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    record::Record,
};

/// A healthy backup is up to 25 s behind its changes, and a standby learns of its progress 5 s later.
const LAG_MAX: Duration = Duration::from_secs(60);
/// Without changes, the writer appends once a minute, and a standby reads every third manifest.
const IDLE_LAG_MAX: Duration = Duration::from_secs(240);
const GAPS_MAX: usize = 20;

/// What a round has found.
pub(super) struct Observation {
    pub status: BackupStatus,
    /// Why the backup does not advance.
    pub error: Option<Error>,
    pub has_more: bool,
}

impl Observation {
    pub fn of(log: &Log) -> Self {
        let (catalog, range) = (&log.catalog, log.catalog.confirmed());
        let is_quiet = catalog.manifest.is_idle && !log.is_head_overdue();
        let current_until = range.map(|range| {
            if is_quiet {
                // A job that stops must not leave a healthy status behind.
                (range.latest.plus(IDLE_LAG_MAX)).min(log.deps.now().plus(LAG_MAX))
            } else {
                range.latest.plus(LAG_MAX)
            }
        });
        let gaps = catalog.gaps();
        let newest = &gaps[gaps.len().saturating_sub(GAPS_MAX)..];
        let mut parts = catalog.chains().iter().flat_map(|chain| &chain.parts);
        let mut warnings = catalog.damage.clone();
        let shorter = catalog
            .manifest
            .retention
            .and(catalog.manifest.shorter_retention);
        warnings.extend(shorter.map(|shorter| {
            let from = times::text(times::from_wire(shorter.from_time));
            format!("its shorter retention takes effect at {from}")
        }));
        Self {
            status: BackupStatus {
                earliest_time: range.and_then(|range| times::to_wire(range.earliest)),
                latest_time: range.and_then(|range| times::to_wire(range.latest)),
                current_until_time: current_until.and_then(times::to_wire),
                gaps: newest.iter().map(Into::into).collect(),
                warnings,
                is_encrypted: range.is_some() && parts.all(|part| !part.key_id.is_empty()),
                ..BackupStatus::default()
            },
            error: None,
            has_more: false,
        }
    }

    /// Reports no times, if this host could not restore them with its keys.
    pub async fn of_missing_key(log: &Log) -> Option<Self> {
        let error = log.catalog.check_keys(&log.objects.keys).await.err()?;
        Some(Self {
            status: BackupStatus::default(),
            error: Some(error.into()),
            has_more: false,
        })
    }
}

/// Stores the result of a round, and exports its latest time.
pub(super) async fn store(
    deps: &BackupDeps,
    namespace: &Namespace,
    backup: &Backup,
    observed: Result<Observation>,
    latest_time: &Gauge,
) -> Result<()> {
    if namespace.is_deleted() {
        // A record that is written now could outlive the removal of the namespace.
        return Ok(());
    }
    let record = Record::load(deps, BACKUP_STATUS_COLLECTION, &namespace.id);
    let mut record: Record<BackupStatus> = record.await?;
    let status = &mut record.value;
    if status.uri != backup.uri {
        *status = BackupStatus::default();
    }
    // After an error, the times that were last observed stay, and grow old.
    let error = observed.map_or_else(Some, |found| {
        *status = found.status;
        found.error
    });
    let latest = times::from_wire(status.latest_time);
    if let Some(error) = error {
        status.error = error.to_string();
        let until = times::from_wire(status.current_until_time).min(latest.plus(LAG_MAX));
        status.current_until_time = times::to_wire(until);
    }
    status.namespace = namespace.name.to_string();
    status.uri.clone_from(&backup.uri);
    status.retention = Some(duration_to_proto(backup.retention));
    latest_time.set(latest.millis() as f64 / 1_000.0);
    record.save().await
}

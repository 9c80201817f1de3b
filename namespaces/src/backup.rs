//! A namespace's continuous backup.
//!
//! The setting is a key of the namespace's data, so it replicates and merges like any other setting.

use std::time::Duration;

use namespaces_keys::{BACKUP_KEY, Backup, BackupSetting};
use proto_ids::{ClusterName, FormatLevel};

use crate::{error::Refusal, namespace::Namespace, rules::Topology};

/// The record collection with the state of each backup, by namespace id.
pub const BACKUP_STATUS_COLLECTION: &str = "backup-status";
/// The same for this database's position in each backup.
pub const BACKUP_CURSOR_COLLECTION: &str = "backup-cursors";
/// The same for what operators have asked of each backup's writer.
pub const BACKUP_REQUEST_COLLECTION: &str = "backup-requests";

/// How long a deleted run or namespace is kept, at most, for its backup to read the last changes.
pub const FINAL_BACKUP_WITHIN: Duration = Duration::from_secs(60);

impl Namespace {
    /// Returns its backup. A value that this release would refuse counts as off.
    pub fn backup(&self) -> Option<Backup> {
        match BackupSetting::read(&self.data) {
            Ok(BackupSetting::On(backup)) => Some(backup),
            Ok(BackupSetting::Off) | Err(_) => None,
        }
    }
}

/// Validates a change of the setting. `before` is `None` for a new namespace.
pub(crate) fn check(
    topology: &Topology,
    before: Option<&Namespace>,
    after: &Namespace,
) -> Result<(), Refusal> {
    if after.data.get(BACKUP_KEY) == before.and_then(|before| before.data.get(BACKUP_KEY)) {
        return Ok(());
    }
    let wanted = BackupSetting::read(&after.data);
    if wanted.map_err(|error| Refusal::Invalid(error.to_string()))? == BackupSetting::Off {
        return Ok(());
    }
    let is_outdated = |name: &&ClusterName| topology.format_level(name) < Some(FormatLevel::V6);
    match after.clusters.iter().find(is_outdated) {
        Some(cluster) => Err(Refusal::Precondition(format!(
            "cluster {cluster} would not continue the backup of namespace {}, because it is not \
             known to run Meridian 0.6.0 or later on every host. Upgrade or connect it first",
            after.name
        ))),
        None => Ok(()),
    }
}

//! The handles that backups and copies use.

use cluster_archive::{LiveArchives, uris_overlap};
use cluster_audit::AuditLog;
use cluster_rpc::{HistoryClient, ReplicationClient};
use cluster_runtime::{Env, Settings, Tasks};
use namespaces::{Clusters, Manager, Registry};
use proto_ids::{NamespaceId, Timestamp};
use replication_backup_log::{KeyFile, Objects};
use schema_store::Store;

use crate::{
    error::{Error, Result},
    settings::KEY_FILE,
};

/// The dependencies of the jobs and of the service.
#[derive(Clone)]
pub struct BackupDeps {
    /// The storage providers.
    pub archives: LiveArchives,
    /// Namespaces.
    pub registry: Registry,
    /// Registers, advances and deletes copies.
    pub manager: Manager,
    /// Which cluster this is.
    pub clusters: Clusters,
    /// The owners of the shards.
    pub shards: ReplicationClient,
    /// Describes runs, and waits for their visibility.
    pub history: HistoryClient,
    /// For the keys of runs, for lists, and for records.
    pub store: Store,
    /// Records the operators' calls.
    pub audit: AuditLog,
    /// Live settings.
    pub settings: Settings,
    /// The clock and randomness.
    pub env: Env,
    /// The group of the service's tasks.
    pub tasks: Tasks,
}

impl BackupDeps {
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.env.clock.now_nanos())
    }

    /// Checks the URI, without calling the storage.
    pub(crate) fn objects(&self, uri: &str) -> Result<Objects> {
        let settings = self.settings.clone();
        let path = move || {
            let path = settings.get(&KEY_FILE);
            (!path.is_empty()).then(|| path.into())
        };
        Ok(Objects {
            store: self.archives.current().open_backup(uri)?,
            keys: KeyFile::new(KEY_FILE.name(), path),
        })
    }

    /// An operator removes a backup by deleting all objects below its URI, so none may contain another.
    pub(crate) fn check_apart(&self, id: &NamespaceId, uri: &str) -> Result<()> {
        for other in self.registry.all().iter().filter(|other| other.id != *id) {
            if let Some(backup) = other.backup().filter(|b| uris_overlap(&b.uri, uri)) {
                return Err(Error::Refused(format!(
                    "{} has the backup of another namespace ({}); choose a URI that is neither \
                     inside it nor above it",
                    backup.uri, other.name
                )));
            }
        }
        Ok(())
    }

    /// Returns an id for the names of objects.
    pub(crate) fn random_id(&self) -> String {
        format!("{:016x}", self.env.random.number())
    }
}

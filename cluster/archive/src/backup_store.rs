//! Opens the storage of a namespace's backup, with the providers and limits of the history archive.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::{
    admission::objection,
    error::{ArchiveError, Result},
    location::Location,
    names::PROBE,
    policy::Archives,
};

/// The objects below a backup's URI. It knows nothing of their format.
#[derive(Clone)]
pub struct BackupStore(Location);

impl Archives {
    /// Checks the URI's form, provider and root, without calling the storage.
    pub fn open_backup(&self, uri: &str) -> Result<BackupStore> {
        let policy = &self.history;
        let location = policy.providers.open(uri).map_err(|error| {
            ArchiveError::Invalid(format!(
                "cannot use {uri:?}: {error}. Backups use the providers of `archival.history`; see \
                 docs/guides/restore-a-namespace.md"
            ))
        })?;
        match objection(policy, uri, &[]) {
            Some(cause) => Err(ArchiveError::Invalid(format!(
                "cannot use {uri:?}: {cause}"
            ))),
            None => Ok(BackupStore(location)),
        }
    }

    /// Creates the backup's directory, and checks that this host can write, list and read there.
    pub async fn prepare_backup(&self, store: &BackupStore) -> Result<()> {
        if let Some(directory) = store.0.directory() {
            let server_files = self.history.server_files.clone();
            if directory.extends_any(server_files).await? {
                return Err(ArchiveError::invalid(
                    "the server's database uses this name",
                ));
            }
            directory.create_root(Vec::new()).await?;
        }
        store.0.probe(PROBE).await
    }
}

impl BackupStore {
    /// Creates or replaces an object, atomically and durably. A failed write may have happened.
    pub async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        self.0.put(name, data).await
    }

    /// Returns `None` if the object does not exist.
    pub async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        self.0.get(name).await
    }

    /// Deletes the object if it exists.
    pub async fn delete(&self, name: &str) -> Result<()> {
        self.0.delete(name).await
    }

    /// Returns the names of all objects in a folder, which ends with a slash.
    pub async fn list(&self, folder: &str) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        let mut after = None;
        loop {
            // Directories and buckets list in opposite orders, so each page names the next.
            let page = self.0.list(folder, after.as_deref()).await?;
            after = page.names.last().cloned();
            names.extend(page.names);
            if !page.is_truncated || after.is_none() {
                return Ok(names);
            }
        }
    }
}

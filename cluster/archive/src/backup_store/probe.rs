//! Tests every operation that a backup uses.

use std::{fmt, time::Duration};

use bytes::Bytes;
use cluster_runtime::retry;

use super::{BackupStore, canonical_uri, place::Place};
use crate::{
    error::{ArchiveError, Result},
    names::PROBE,
    policy::Archives,
};

const TEXT: Bytes = Bytes::from_static(b"Meridian writes this object to check its access.\n");
/// It is replaced and deleted, which the storage may forbid.
const SCRATCH: &str = ".meridian-probe-scratch";
const SCRATCH_BYTES_MAX: usize = 1 << 10;
/// GCS accepts one write a second for each name.
const RETRIES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(1_200), Duration::from_secs(2)).attempts(4);

/// An operation that the storage does not support, and without which a backup still works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageLimitation {
    /// It replaces an object that should only be created.
    IgnoresConditions,
    /// It forbids replacing an object.
    ForbidsReplacing,
    /// It forbids deleting an object.
    ForbidsDeleting,
}

impl fmt::Display for StorageLimitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::IgnoresConditions => {
                "the storage ignores conditional writes, so two databases that write in the same \
                 instant are not detected"
            }
            Self::ForbidsReplacing => {
                "the storage forbids replacing objects, so no workflow can be erased from the backup"
            }
            Self::ForbidsDeleting => {
                "the storage forbids deleting objects, so expired ones stay until a lifecycle rule \
                 removes them"
            }
        })
    }
}

impl Archives {
    /// Creates the backup's directory, and checks that this host can create, list and read objects.
    ///
    /// `in_use` are the URIs of the running backups. If the directory of one is missing, so may be
    /// the volume of this one.
    pub async fn prepare_backup(
        &self,
        uri: &str,
        in_use: &[String],
    ) -> Result<Vec<StorageLimitation>> {
        let store = self.open_backup(uri)?;
        let is_in_use = |other: &String| canonical_uri(other) == canonical_uri(uri);
        if let (Place::Directory(directory), false) = (&store.place, in_use.iter().any(is_in_use)) {
            let server_files = self.history.server_files.clone();
            if directory.extends_any(server_files).await? {
                return Err(ArchiveError::invalid(
                    "the server's database uses this name",
                ));
            }
            let roots = in_use.iter().filter_map(|other| {
                let location = self.history.providers.open(other).ok()?;
                Some(location.directory()?.root.clone())
            });
            directory.create_root(roots.collect()).await?;
        }
        store.probe().await
    }
}

impl BackupStore {
    /// Tries to create the test object while it exists.
    pub(super) async fn honours_conditions(&self) -> Result<bool> {
        let test = async || {
            let place = &self.place;
            if matches!(place, Place::Directory(_)) {
                return Ok(true);
            }
            let is_refused = match patiently(|| place.create(PROBE, TEXT)).await {
                Ok(true) => !patiently(|| place.create(PROBE, TEXT)).await?,
                Ok(false) => true,
                Err(ArchiveError::Invalid(_)) => false,
                Err(error) => return Err(error),
            };
            Ok(is_refused)
        };
        let learned = &self.learned.honours_conditions;
        learned.get_or_try_init(test).await.copied()
    }

    /// Whether the storage keeps the earlier versions of a replaced object, if it reports that.
    pub async fn keeps_versions(&self) -> Result<Option<bool>> {
        // An object from before versioning was turned on has no version.
        patiently(|| self.place.put(SCRATCH, TEXT)).await?;
        self.place.keeps_versions(SCRATCH).await
    }

    async fn probe(&self) -> Result<Vec<StorageLimitation>> {
        let mut limitations = Vec::new();
        if !self.honours_conditions().await? {
            limitations.push(StorageLimitation::IgnoresConditions);
        }
        patiently(|| self.create(PROBE, TEXT)).await?;
        patiently(|| self.create(SCRATCH, TEXT)).await?;
        let read = || patiently(|| self.place.get(SCRATCH, SCRATCH_BYTES_MAX));
        let stored = read().await?;
        if stored.is_none() || !patiently(|| self.place.exists(SCRATCH)).await? {
            return Err(ArchiveError::unavailable(
                "a written object cannot be read back",
            ));
        }
        let other = if stored == Some(TEXT) {
            TEXT.slice(1..)
        } else {
            TEXT
        };
        if !is_allowed(patiently(|| self.place.put(SCRATCH, other.clone())).await)? {
            limitations.push(StorageLimitation::ForbidsReplacing);
        }
        if !is_allowed(patiently(|| self.place.delete(SCRATCH)).await)? || read().await?.is_some() {
            limitations.push(StorageLimitation::ForbidsDeleting);
        }
        Ok(limitations)
    }
}

async fn patiently<T, F: Future<Output = Result<T>>>(call: impl FnMut() -> F) -> Result<T> {
    retry::retry(&RETRIES, ArchiveError::is_transient, call).await
}

fn is_allowed(result: Result<()>) -> Result<bool> {
    match result {
        Err(ArchiveError::Forbidden(_)) => Ok(false),
        result => result.map(|()| true),
    }
}

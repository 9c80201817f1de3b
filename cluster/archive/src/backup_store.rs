//! The storage of a namespace's backup, with the providers and limits of the history archive.
//!
//! A backup has one place, however its URI is spelled. Release 0.6.0 wrote below `PATH//` if a
//! bucket's URI ended with a slash, so objects that exist there are read, replaced and deleted too.

mod place;
mod probe;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_runtime::retry;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use tokio::sync::OnceCell;

use self::place::Place;
pub use self::probe::StorageLimitation;
use crate::{
    admission::objection,
    error::{ArchiveError, Result},
    location::{Providers, Storage},
    policy::Archives,
    storage::{Directory, Listing},
};

/// A restore reads thousands of objects, and some request to a healthy bucket always fails.
const READ_RETRIES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(1)).attempts(5);

/// The objects below a backup's URI. It knows nothing of their format. Cheap to clone.
#[derive(Clone)]
pub struct BackupStore {
    place: Place,
    /// Where release 0.6.0 may have written.
    stray: Option<Place>,
    learned: Arc<Learned>,
}

/// What the first calls have found out about the storage.
#[derive(Default)]
struct Learned {
    has_strays: OnceCell<bool>,
    honours_conditions: OnceCell<bool>,
}

/// The result of [`BackupStore::create`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Created {
    /// The object has the caller's bytes, from this call or an earlier one.
    Own,
    /// It has other bytes, which are unchanged.
    Other,
}

/// Returns the one spelling of a backup's URI: without trailing slashes, and with only `%`, `?`,
/// `#` and characters outside ASCII percent-encoded.
pub fn canonical_uri(uri: &str) -> String {
    const AMBIGUOUS: &AsciiSet = &CONTROLS.add(b'%').add(b'?').add(b'#');
    let decoded = percent_decode_str(uri).decode_utf8_lossy();
    utf8_percent_encode(decoded.trim_end_matches('/'), AMBIGUOUS).to_string()
}

impl Archives {
    /// Checks the URI's form, provider and root, without calling the storage.
    pub fn open_backup(&self, uri: &str) -> Result<BackupStore> {
        let policy = &self.history;
        let store = policy.providers.open_backup(uri).map_err(|error| {
            ArchiveError::Invalid(format!(
                "cannot use {uri:?}: {error}. Backups use the providers of `archival.history`; see \
                 docs/guides/back-up-a-namespace.md"
            ))
        })?;
        match objection(policy, uri, &[]) {
            Some(cause) => Err(ArchiveError::Invalid(format!(
                "cannot use {uri:?}: {cause}"
            ))),
            None => Ok(store),
        }
    }
}

impl Providers {
    /// Checks the URI's form and provider, without calling the storage.
    pub fn open_backup(&self, uri: &str) -> Result<BackupStore> {
        let with_slash = format!("{}/", uri.strip_suffix('/').unwrap_or(uri));
        let (place, stray) = match self.open(&with_slash)?.storage {
            Storage::Directory(directory) => (Place::Directory(directory), None),
            Storage::Bucket(bucket) => {
                let below = |prefix| Place::Bucket {
                    store: bucket.store.clone(),
                    bucket: bucket.name.clone(),
                    prefix,
                };
                let stray = bucket.literal_prefix.clone().map(below);
                (below(bucket.prefix.clone()), stray)
            }
        };
        Ok(BackupStore {
            place,
            stray,
            learned: Arc::default(),
        })
    }
}

impl BackupStore {
    /// Creates an object unless it exists, atomically and durably. A failed call may have created
    /// it, so repeat the call with the same bytes.
    pub async fn create(&self, name: &str, data: Bytes) -> Result<Created> {
        let is_created = if self.honours_conditions().await? {
            self.place.create(name, data.clone()).await?
        } else if self.exists(name).await? {
            false
        } else {
            self.place.put(name, data.clone()).await?;
            true
        };
        if is_created {
            return Ok(Created::Own);
        }
        match self.place.get(name, data.len()).await {
            Ok(Some(stored)) if stored == data => Ok(Created::Own),
            Ok(Some(_)) | Err(ArchiveError::Damaged(_)) => Ok(Created::Other),
            Ok(None) => Err(ArchiveError::Unavailable(format!(
                "the storage reports that {name} exists, but does not return it"
            ))),
            Err(error) => Err(error),
        }
    }

    /// Creates or replaces an object, atomically and durably. A failed write may have happened.
    pub async fn replace(&self, name: &str, data: Bytes) -> Result<()> {
        // Reads prefer the other place, so an interrupted call is visible as unfinished.
        if let Some(stray) = self.stray().await?
            && stray.exists(name).await?
        {
            stray.put(name, data.clone()).await?;
        }
        self.place.put(name, data).await
    }

    /// Returns `None` if the object does not exist. Fails with `Damaged` if it is larger.
    pub async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>> {
        if let Some(data) = retry_read(|| self.place.get(name, bytes_max)).await? {
            return Ok(Some(data));
        }
        match self.stray().await? {
            Some(stray) => retry_read(|| stray.get(name, bytes_max)).await,
            None => Ok(None),
        }
    }

    /// Whether a listing has the object.
    pub async fn exists(&self, name: &str) -> Result<bool> {
        let page = self.page(name, None).await?;
        Ok(page.names.iter().any(|found| found == name))
    }

    /// Deletes the object if it exists, unless the bucket retains it.
    pub async fn delete(&self, name: &str) -> Result<()> {
        if let Some(stray) = self.stray().await? {
            stray.delete(name).await?;
        }
        self.place.delete(name).await
    }

    /// Deletes the temporary files that a killed host has left in a directory. A write that is in
    /// progress fails, and can be repeated.
    pub async fn delete_partial_files(&self) -> Result<()> {
        if matches!(self.place, Place::Directory(_)) {
            for name in self.list(Directory::PARTIAL).await? {
                self.place.delete(&name).await?;
            }
        }
        Ok(())
    }

    /// Lists the names in one folder that start with `prefix` and follow `after`, in ascending order.
    pub async fn page(&self, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let listing = retry_read(|| self.place.page(prefix, after)).await?;
        match self.stray().await? {
            Some(stray) => Ok(listing.merge(retry_read(|| stray.page(prefix, after)).await?)),
            None => Ok(listing),
        }
    }

    /// Returns all names in one folder that start with `prefix`.
    pub async fn list(&self, prefix: &str) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::<String>::new();
        loop {
            let page = self.page(prefix, names.last().map(String::as_str)).await?;
            let is_last = !page.is_truncated || page.names.is_empty();
            names.extend(page.names);
            if is_last {
                return Ok(names);
            }
        }
    }

    /// Returns the first `limit` folders directly below the URI.
    pub async fn folders(&self, limit: usize) -> Result<Vec<String>> {
        retry_read(|| self.place.folders(limit)).await
    }

    async fn stray(&self) -> Result<Option<&Place>> {
        let Some(stray) = &self.stray else {
            return Ok(None);
        };
        let has_strays = async || match retry_read(|| stray.page("", None)).await {
            // The server does not accept such keys.
            Err(ArchiveError::Invalid(_)) => Ok(false),
            listing => listing.map(|listing| !listing.names.is_empty()),
        };
        let has_strays = self.learned.has_strays.get_or_try_init(has_strays).await?;
        Ok(has_strays.then_some(stray))
    }
}

async fn retry_read<T, F: Future<Output = Result<T>>>(read: impl FnMut() -> F) -> Result<T> {
    retry::retry(&READ_RETRIES, ArchiveError::is_transient, read).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_place_have_one_canonical_form() {
        for uri in [
            "s3://b/my orders",
            "s3://b/my%20%6Frders/",
            "s3://b/my orders//",
        ] {
            assert_eq!(canonical_uri(uri), "s3://b/my orders");
        }
        for uri in ["s3://b/100%25", "s3://b/a%3Fb", "file:///caf%C3%A9"] {
            assert_eq!(canonical_uri(uri), uri);
        }
    }
}

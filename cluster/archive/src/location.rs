//! Resolves an archival URI to its storage. All names are relative to the URI's path.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    error::{ArchiveError, Result},
    names::{Exact, Layout, is_safe_path},
    storage::{Bucket, Directory, FileModes, Listing, ObjectStore},
};

/// With the longest name, a key stays within S3's 1,024 bytes.
const PREFIX_BYTES_MAX: usize = 180;

/// `None` if the provider is not configured. A provider that cannot be built fails its calls, not
/// the start of the server.
pub type Provider<T> = Option<std::result::Result<T, ArchiveError>>;

/// The storage behind each URI scheme.
#[derive(Clone, Default)]
pub struct Providers {
    /// For `file://`.
    pub file: Provider<FileModes>,
    /// For `s3://`.
    pub s3: Provider<Arc<dyn ObjectStore>>,
    /// For `gs://`.
    pub gcs: Provider<Arc<dyn ObjectStore>>,
}

/// The place that a URI names.
#[derive(Clone)]
pub struct Location {
    pub(crate) layout: Layout,
    pub(crate) storage: Storage,
}

#[derive(Clone)]
pub(crate) enum Storage {
    Directory(Directory),
    Bucket(Bucket),
}

impl Providers {
    /// Checks the URI's form and provider, without calling the storage.
    pub fn open(&self, uri: &str) -> Result<Location> {
        let malformed = || {
            ArchiveError::invalid(
                "the URI must be file:///PATH, s3://BUCKET/PATH or gs://BUCKET/PATH",
            )
        };
        let (scheme, rest) = uri.split_once("://").ok_or_else(malformed)?;
        let (host, literal) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let path = literal.get(1..).unwrap_or_default().trim_end_matches('/');
        let decode = |text| percent_encoding::percent_decode_str(text).decode_utf8();
        let path = decode(path).map_err(|_| malformed())?;
        if rest.contains(['?', '#']) || !(path.is_empty() || is_safe_path(&path)) {
            return Err(ArchiveError::invalid(
                "the URI must not contain `.`, `..`, an empty segment or a query",
            ));
        }
        let is_bucket = host.starts_with(|c: char| c.is_ascii_alphanumeric())
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let (layout, store) = match scheme {
            "file" if host.is_empty() && !path.is_empty() => {
                let (root, modes) = (
                    format!("/{path}").into(),
                    configured(&self.file, "filestore")?,
                );
                return Ok(Location {
                    layout: Layout::File,
                    storage: Storage::Directory(Directory {
                        root,
                        modes,
                        must_exist: false,
                    }),
                });
            }
            "s3" if is_bucket => (Layout::S3, configured(&self.s3, "s3store")?),
            "gs" if is_bucket => (Layout::Gcs, configured(&self.gcs, "gstorage")?),
            _ => return Err(malformed()),
        };
        if PREFIX_BYTES_MAX < path.len() {
            return Err(ArchiveError::Invalid(format!(
                "the URI's path exceeds {PREFIX_BYTES_MAX} bytes"
            )));
        }
        let literal = decode(literal).map_err(|_| malformed())?;
        Ok(Location {
            layout,
            storage: Storage::Bucket(Bucket::new(store, layout, host, &literal)),
        })
    }
}

fn configured<T: Clone>(provider: &Provider<T>, key: &str) -> Result<T> {
    provider.clone().ok_or_else(|| {
        ArchiveError::Invalid(format!(
            "the configuration of this cluster has no valid archival provider `{key}`"
        ))
    })?
}

impl Location {
    /// Returns the same place, which also uses Temporal's names if this workflow's id is hashed.
    #[must_use]
    pub fn for_workflow(&self, workflow_id: &str) -> Self {
        self.with_exact(Exact::WorkflowId(workflow_id.to_owned()))
    }

    pub(crate) fn with_exact(&self, exact: Exact) -> Self {
        let mut location = self.clone();
        if let Storage::Bucket(bucket) = &mut location.storage {
            bucket.exact = Some(exact);
        }
        location
    }

    /// Writes a small object and reads it back. It is left in place for concurrent probes.
    /// A probe never creates the archive.
    pub(crate) async fn probe(&self, name: &str) -> Result<()> {
        const TEXT: &[u8] = b"Meridian writes this object to check its access.\n";
        self.put(name, Bytes::from_static(TEXT)).await?;
        // Listing is a permission of its own in a bucket, and slow in a large directory.
        if self.directory().is_none() {
            self.list(name, None).await?;
        }
        match self.get(name).await? {
            Some(data) if data == TEXT => Ok(()),
            _ => Err(ArchiveError::unavailable(
                "a written object cannot be read back",
            )),
        }
    }

    /// Makes a read fail while the directory is missing, instead of finding nothing.
    pub(crate) fn require_root(&mut self) {
        if let Storage::Directory(directory) = &mut self.storage {
            directory.must_exist = true;
        }
    }

    pub(crate) fn directory(&self) -> Option<&Directory> {
        match &self.storage {
            Storage::Directory(directory) => Some(directory),
            Storage::Bucket(_) => None,
        }
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        match &self.storage {
            Storage::Directory(files) => files.publish(files.append(None, data).await?, name).await,
            Storage::Bucket(bucket) => bucket.put(name, data).await,
        }
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        match &self.storage {
            Storage::Directory(files) => {
                files
                    .if_exists(name, |path| Ok(std::fs::read(path)?.into()))
                    .await
            }
            Storage::Bucket(bucket) => bucket.get(name).await,
        }
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        match &self.storage {
            Storage::Directory(files) => files
                .if_exists(name, |path| std::fs::remove_file(path))
                .await
                .map(drop),
            Storage::Bucket(bucket) => bucket.delete(name).await,
        }
    }

    pub(crate) async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Listing> {
        match &self.storage {
            Storage::Directory(files) => files.list(prefix, after, |_| true).await,
            Storage::Bucket(bucket) => bucket.list(prefix, after).await,
        }
    }
}

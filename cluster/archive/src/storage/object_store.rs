//! The calls that an archive needs from an object store.

use async_trait::async_trait;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use schema_http::{Transfer, WebError, is_too_large};

use crate::error::{ArchiveError, Result};

/// The most names in a [`Listing`].
pub(crate) const LISTING_MAX: usize = 1_000;

/// One page of names.
#[derive(Debug, Default)]
pub struct Listing {
    /// The names, in the store's order.
    pub names: Vec<String>,
    /// Whether more names follow.
    pub is_truncated: bool,
}

impl Listing {
    /// The result ends where the first truncated listing ends, because later names may be missing.
    pub(crate) fn merge(self, other: Self) -> Self {
        if other.names.is_empty() {
            return self;
        }
        let listings = [self, other];
        let truncated = listings.iter().filter(|listing| listing.is_truncated);
        let end = truncated.filter_map(|listing| listing.names.last()).min();
        let end = end.cloned();
        let mut names = Vec::from_iter(listings.into_iter().flat_map(|listing| listing.names));
        names.retain(|name| end.as_ref().is_none_or(|end| name <= end));
        names.sort();
        names.dedup();
        Self {
            names,
            is_truncated: end.is_some(),
        }
    }
}

/// A strongly consistent object store. Every call has a deadline. A failed write may have happened.
///
/// A call fails with `Invalid` if the store does not support the form of its key or prefix.
#[async_trait]
pub trait ObjectStore: Send + Sync {
    /// Creates or replaces the object, atomically and durably.
    async fn put(&self, bucket: &str, key: &str, data: Bytes) -> Result<()>;

    /// Returns the object, or `None` if it does not exist.
    async fn get(&self, bucket: &str, key: &str) -> Result<Option<Bytes>>;

    /// Deletes the object if it exists, unless the bucket retains it.
    async fn delete(&self, bucket: &str, key: &str) -> Result<()>;

    /// Lists the keys that start with `prefix` and follow `after`, in ascending order.
    async fn list(&self, bucket: &str, prefix: &str, after: Option<&str>) -> Result<Listing>;

    /// Creates the object unless it exists, and returns whether it did. Some servers ignore the
    /// condition. Only backups need this call.
    async fn create(&self, _bucket: &str, _key: &str, _data: Bytes) -> Result<bool> {
        Err(ArchiveError::invalid("this storage cannot hold a backup"))
    }

    /// Like [`Self::get`], but fails with `Damaged` if the object is larger.
    async fn get_at_most(
        &self,
        bucket: &str,
        key: &str,
        bytes_max: usize,
    ) -> Result<Option<Bytes>> {
        match self.get(bucket, key).await? {
            Some(data) if bytes_max < data.len() => Err(too_large(key)),
            data => Ok(data),
        }
    }

    /// Whether the bucket keeps the object's earlier versions, if it reports that.
    async fn keeps_versions(&self, _bucket: &str, _key: &str) -> Result<Option<bool>> {
        Ok(None)
    }
}

/// The limit of an object in an archive.
pub(super) const OBJECT_BYTES_MAX: usize = 256 << 20;

/// For a call whose response has no object.
pub(super) const SMALL_RESPONSE: Transfer = Transfer {
    response_bytes_max: 16 << 20,
};

pub(crate) fn too_large(name: &str) -> ArchiveError {
    ArchiveError::Damaged(format!(
        "the object {name} is larger than any that Meridian writes"
    ))
}

/// The error of a call to `server` that has got no whole response.
pub(super) fn call_failed(server: &str, url: &str, error: &WebError) -> ArchiveError {
    if is_too_large(error) {
        return too_large(url);
    }
    ArchiveError::Unavailable(format!("{server}: {error}"))
}

/// Percent-encodes everything but the unreserved characters of RFC 3986.
pub(super) fn escape(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

//! The calls that an archive needs from an object store.

use async_trait::async_trait;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::error::Result;

/// The most names in a [`Listing`].
pub(super) const LISTING_MAX: usize = 1_000;

/// One page of names.
#[derive(Debug, Default)]
pub struct Listing {
    /// The names, in the store's order.
    pub names: Vec<String>,
    /// Whether more names follow.
    pub is_truncated: bool,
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

//! Keyed records: durable state for features that need no table of their own.
//!
//! A feature owns a collection and encodes its own values. Records are local to a cluster, are not
//! fenced by a shard, and share no transaction with any other data.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;

/// The longest collection name. With the longest key, it fits an index entry of every backend.
pub const COLLECTION_BYTES_MAX: usize = 255;
/// The longest key.
pub const KEY_BYTES_MAX: usize = 2048;
/// The largest value.
pub const VALUE_BYTES_MAX: usize = 4 << 20;

/// A key and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Unique in the collection. Keys are compared and ordered as bytes.
    pub key: String,
    /// Opaque to the store.
    pub value: Bytes,
}

/// Linearizable reads and conditional writes of single records.
///
/// A write is conditional on the value that the caller read. Unlike a version counter, that stays
/// correct if the record was deleted and created again. After [`StoreError::Unknown`], read the
/// record to learn the outcome.
#[async_trait]
pub trait RecordStore: Send + Sync + 'static {
    /// Returns the record's value.
    async fn record_get(&self, collection: &str, key: &str) -> Result<Option<Bytes>, StoreError>;

    /// Stores `value` durably if the stored value is `expected`; `None` expects no record.
    ///
    /// # Errors
    ///
    /// `Conflict` if the stored value differs, and `Invalid` if a size limit is exceeded.
    async fn record_set(
        &self,
        collection: &str,
        key: &str,
        expected: Option<&[u8]>,
        value: Bytes,
    ) -> Result<(), StoreError>;

    /// Returns the first `limit` records whose keys start with `prefix` and follow `after`, in key
    /// order. A page with fewer records is the last.
    async fn record_list(
        &self,
        collection: &str,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError>;

    /// Deletes the record durably if its value is `expected`.
    ///
    /// # Errors
    ///
    /// `Conflict` if the record is missing or has another value.
    async fn record_delete(
        &self,
        collection: &str,
        key: &str,
        expected: &[u8],
    ) -> Result<(), StoreError>;
}

/// The collection and key of the record that [`allow_buckets`] writes.
pub const BUCKETS_ALLOWED: (&str, &str) = ("store-layout", "buckets");

/// Lets a partitioned store spread new records over several partitions. Idempotent.
///
/// Call this only at format level 5, because earlier releases read one partition.
pub async fn allow_buckets(store: &dyn RecordStore) -> Result<(), StoreError> {
    let ((collection, key), value) = (BUCKETS_ALLOWED, Bytes::from_static(b"1"));
    match store.record_set(collection, key, None, value).await {
        Err(StoreError::Conflict(_)) => Ok(()),
        written => written,
    }
}

/// Checks the size limits. Every backend calls this before it writes.
pub fn check_sizes(collection: &str, key: &str, value: &[u8]) -> Result<(), StoreError> {
    let sizes = [
        ("collection name", collection.len(), COLLECTION_BYTES_MAX),
        ("key", key.len(), KEY_BYTES_MAX),
        ("value", value.len(), VALUE_BYTES_MAX),
    ];
    match sizes.into_iter().find(|(_, size, limit)| limit < size) {
        Some((part, size, limit)) => Err(StoreError::Invalid(format!(
            "the record's {part} has {size} bytes; the limit is {limit}"
        ))),
        None => Ok(()),
    }
}

/// Returns the keys that [`RecordStore::record_list`] selects. The start may exceed the end.
pub fn key_range(prefix: &str, after: Option<&str>) -> std::ops::Range<Vec<u8>> {
    let successor = after.map_or_else(Vec::new, |key| [key.as_bytes(), &[0]].concat());
    // UTF-8 never contains the byte 0xff.
    successor.max(prefix.into())..[prefix.as_bytes(), &[0xff]].concat()
}

/// The error of a write whose condition failed.
pub fn conflict(collection: &str, key: &str) -> StoreError {
    StoreError::Conflict(format!("record {key:?} of {collection}"))
}

//! A collection of protobuf messages in the record store, with a deadline on every call.

use std::{fmt::Write, marker::PhantomData, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_runtime::retry;
use prost::Message;
use ring::digest;
use schema_store::{StoreError, record::RecordStore};

const STORE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: retry::Policy = retry::Policy {
    attempts: Some(4),
    ..retry::Policy::exponential(Duration::from_millis(20), Duration::from_millis(200))
};

#[derive(Clone)]
pub(crate) struct Records<T> {
    store: Arc<dyn RecordStore>,
    collection: &'static str,
    message: PhantomData<T>,
}

impl<T: Message + Default> Records<T> {
    pub fn new(store: Arc<dyn RecordStore>, collection: &'static str) -> Self {
        Self {
            store,
            collection,
            message: PhantomData,
        }
    }

    pub async fn get(&self, key: &str) -> Result<Option<T>, StoreError> {
        let stored = call(|| self.store.record_get(self.collection, key)).await?;
        stored.map(|value| self.decode(value)).transpose()
    }

    /// Replaces the record, whatever its value.
    pub async fn put(&self, key: &str, value: &T) -> Result<(), StoreError> {
        call(|| async {
            let stored = self.store.record_get(self.collection, key).await?;
            self.set(key, stored.as_deref(), value).await
        })
        .await
    }

    /// Stores `value` unless the record exists. Returns the record's value.
    pub async fn get_or_insert(&self, key: &str, value: T) -> Result<T, StoreError> {
        let stored = call(|| async {
            match self.store.record_get(self.collection, key).await? {
                None => self.set(key, None, &value).await.map(|()| None),
                stored => Ok(stored),
            }
        });
        stored.await?.map_or(Ok(value), |value| self.decode(value))
    }

    /// Changes an existing record by compare-and-set, unless `change` fails. Returns the new value.
    pub async fn update<E>(
        &self,
        key: &str,
        change: impl Fn(&mut T) -> Result<(), E>,
    ) -> Result<Option<Result<T, E>>, StoreError> {
        call(|| async {
            let Some(stored) = self.store.record_get(self.collection, key).await? else {
                return Ok(None);
            };
            let mut value = self.decode(stored.clone())?;
            let changed = change(&mut value);
            if changed.is_ok() && value.encode_to_vec() != stored {
                self.set(key, Some(&stored), &value).await?;
            }
            Ok(Some(changed.map(|()| value)))
        })
        .await
    }

    /// Deletes the record if it has this value.
    pub async fn delete_if(&self, key: &str, value: &T) -> Result<(), StoreError> {
        let expected = value.encode_to_vec();
        call(|| async {
            match self
                .store
                .record_delete(self.collection, key, &expected)
                .await
            {
                Err(StoreError::Conflict(_)) => Ok(()),
                deleted => deleted,
            }
        })
        .await
    }

    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        call(|| async {
            match self.store.record_get(self.collection, key).await? {
                Some(value) => self.store.record_delete(self.collection, key, &value).await,
                None => Ok(()),
            }
        })
        .await
    }

    pub async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, T)>, StoreError> {
        let page = call(|| {
            self.store
                .record_list(self.collection, prefix, after, limit)
        })
        .await?;
        page.into_iter()
            .map(|record| Ok((record.key, self.decode(record.value)?)))
            .collect()
    }

    async fn set(&self, key: &str, expected: Option<&[u8]>, value: &T) -> Result<(), StoreError> {
        let value = value.encode_to_vec().into();
        self.store
            .record_set(self.collection, key, expected, value)
            .await
    }

    fn decode(&self, value: Bytes) -> Result<T, StoreError> {
        T::decode(value).map_err(|error| {
            StoreError::Invalid(format!(
                "cannot decode a record of {}: {error}",
                self.collection
            ))
        })
    }
}

async fn call<T, F>(attempt: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let is_transient = |error: &StoreError| !matches!(error, StoreError::Invalid(_));
    tokio::time::timeout(STORE_TIMEOUT, retry::retry(&RETRY, is_transient, attempt))
        .await
        .unwrap_or_else(|_| Err(StoreError::Unavailable("the call timed out".into())))
}

/// Returns the SHA-256 digest in hexadecimal.
pub(crate) fn fingerprint(value: &str) -> String {
    hex(digest::digest(&digest::SHA256, value.as_bytes()).as_ref())
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        // Writing to a string cannot fail.
        let _ = write!(text, "{byte:02x}");
        text
    })
}

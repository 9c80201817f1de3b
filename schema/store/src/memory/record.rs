//! Keyed records in memory.

use async_trait::async_trait;
use bytes::Bytes;

use super::MemoryStore;
use crate::{
    error::StoreError,
    record::{Record, RecordStore, check_sizes, conflict},
};

#[async_trait]
impl RecordStore for MemoryStore {
    async fn record_get(&self, collection: &str, key: &str) -> Result<Option<Bytes>, StoreError> {
        let id = (collection.to_owned(), key.to_owned());
        Ok(self.state().records.get(&id).cloned())
    }

    async fn record_set(
        &self,
        collection: &str,
        key: &str,
        expected: Option<&[u8]>,
        value: Bytes,
    ) -> Result<(), StoreError> {
        check_sizes(collection, key, &value)?;
        let id = (collection.to_owned(), key.to_owned());
        let records = &mut self.state().records;
        if records.get(&id).map(Bytes::as_ref) != expected {
            return Err(conflict(collection, key));
        }
        records.insert(id, value);
        Ok(())
    }

    async fn record_list(
        &self,
        collection: &str,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let start = (
            collection.to_owned(),
            prefix.max(after.unwrap_or_default()).to_owned(),
        );
        let state = self.state();
        let page = state
            .records
            .range(start..)
            .take_while(|((owner, key), _)| owner == collection && key.starts_with(prefix))
            .filter(|((_, key), _)| Some(key.as_str()) != after)
            .map(|((_, key), value)| Record {
                key: key.clone(),
                value: value.clone(),
            });
        Ok(page.take(limit).collect())
    }

    async fn record_delete(
        &self,
        collection: &str,
        key: &str,
        expected: &[u8],
    ) -> Result<(), StoreError> {
        let id = (collection.to_owned(), key.to_owned());
        let records = &mut self.state().records;
        if records.get(&id).map(Bytes::as_ref) != Some(expected) {
            return Err(conflict(collection, key));
        }
        records.remove(&id);
        Ok(())
    }
}

//! A message in the record store that is changed by compare-and-set.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use proto_ids::NamespaceId;
use schema_store::record::RecordStore;

use crate::{
    deps::BackupDeps,
    error::{Error, Result, in_time},
};

/// The record of a namespace in one collection.
pub(crate) struct Record<T> {
    /// The default if the record does not exist.
    pub value: T,
    stored: Option<Bytes>,
    store: Arc<dyn RecordStore>,
    collection: &'static str,
    key: String,
}

impl<T: Message + Default> Record<T> {
    pub async fn load(
        deps: &BackupDeps,
        collection: &'static str,
        id: &NamespaceId,
    ) -> Result<Self> {
        let store = deps.store.record.clone();
        let stored = in_time(store.record_get(collection, id.as_str())).await?;
        let value = T::decode(stored.clone().unwrap_or_default()).map_err(|error| {
            Error::Refused(format!("cannot decode a record of {collection}: {error}"))
        })?;
        Ok(Self {
            value,
            stored,
            store,
            collection,
            key: id.to_string(),
        })
    }

    pub fn exists(&self) -> bool {
        self.stored.is_some()
    }

    /// Stores `value`. Fails if another host has written the record since it was loaded. After any
    /// error, load it again.
    pub async fn save(&mut self) -> Result<()> {
        let value = Bytes::from(self.value.encode_to_vec());
        let expected = self.stored.as_deref();
        if expected != Some(&value) {
            let store = &self.store;
            in_time(store.record_set(self.collection, &self.key, expected, value.clone())).await?;
            self.stored = Some(value);
        }
        Ok(())
    }

    /// Deletes the record, unless another host has written it since it was loaded.
    pub async fn delete(self) -> Result<()> {
        match &self.stored {
            Some(stored) => {
                in_time(self.store.record_delete(self.collection, &self.key, stored)).await
            }
            None => Ok(()),
        }
    }
}

//! Binds a separate visibility store to one main database.
//!
//! Row versions are task ids of that database, so the rows of another database would hide or
//! overwrite them. The owner is a row in a namespace that no request can name. The first writer
//! wins, because a write with the same version changes nothing.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId};
use schema_store::{
    StoreError,
    record::RecordStore,
    visibility::{
        VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore, VisibilityWrite,
        query::Query,
    },
};

/// The namespace id and run id of the owner's row.
const RESERVED_ID: &str = "00000000-0000-0000-0000-000000000000";
/// The record of the main database that has its id.
const COLLECTION: &str = "visibility-owner";
const KEY: &str = "database";

/// A main database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    cluster: String,
    /// Unlike the cluster id, it survives a restore.
    database_id: String,
}

/// A visibility store that is unavailable unless it belongs to the owner.
pub struct OwnedStore {
    store: Arc<dyn VisibilityStore>,
    owner: Owner,
    is_claimed: AtomicBool,
}

impl Owner {
    /// Reads the main database's id. A database without one takes `new_id`, which must be unique.
    pub async fn load(
        records: &dyn RecordStore,
        cluster: &str,
        new_id: &str,
    ) -> Result<Self, StoreError> {
        loop {
            if let Some(id) = records.record_get(COLLECTION, KEY).await? {
                return Ok(Self {
                    cluster: cluster.to_owned(),
                    database_id: String::from_utf8_lossy(&id).into_owned(),
                });
            }
            let id = Bytes::from(new_id.to_owned());
            match records.record_set(COLLECTION, KEY, None, id).await {
                Ok(()) | Err(StoreError::Conflict(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn to_row(&self) -> VisibilityWrite {
        VisibilityWrite::Put(Box::new(VisibilityRecord {
            namespace_id: RESERVED_ID.into(),
            run_id: RESERVED_ID.into(),
            workflow_id: self.database_id.as_str().into(),
            workflow_type: self.cluster.clone(),
            version: 1,
            // Running. The SQL stores take a row without a status for a tombstone.
            status: 1,
            ..Default::default()
        }))
    }

    fn to_error(&self) -> StoreError {
        StoreError::Invalid(format!(
            "the visibility store belongs to another database, of cluster {:?}. Give each cluster \
             its own index or database. If the other database no longer exists, delete the index \
             or create the visibility database again, and run `meridian schema upgrade`",
            self.cluster
        ))
    }
}

impl OwnedStore {
    /// Wraps the store without contacting it.
    pub fn new(store: Arc<dyn VisibilityStore>, owner: Owner) -> Self {
        Self {
            store,
            owner,
            is_claimed: AtomicBool::new(false),
        }
    }

    /// Takes a store that has no owner.
    ///
    /// # Errors
    ///
    /// `Invalid` if it belongs to another database.
    pub async fn claim(&self) -> Result<(), StoreError> {
        let mut found = self.stored_owner().await?;
        if found.is_none() {
            let row = self.owner.to_row();
            self.store.visibility_write(vec![row]).await?;
            found = self.stored_owner().await?;
        }
        let Some(found) = found else {
            let text = "the visibility store did not keep its owner";
            return Err(StoreError::Unavailable(text.to_owned()));
        };
        let is_own = found.database_id == self.owner.database_id;
        self.is_claimed.store(is_own, Relaxed);
        is_own.then_some(()).ok_or_else(|| found.to_error())
    }

    async fn stored_owner(&self) -> Result<Option<Owner>, StoreError> {
        let (namespace_id, run_id) = (RESERVED_ID.into(), RESERVED_ID.into());
        let row = self.store.visibility_get(&namespace_id, &run_id).await?;
        Ok(row.map(|row| Owner {
            cluster: row.workflow_type,
            database_id: row.workflow_id.to_string(),
        }))
    }

    /// Returns the store once it is claimed. A wrong owner is an outage, because no row is at fault.
    async fn claimed(&self) -> Result<&dyn VisibilityStore, StoreError> {
        if !self.is_claimed.load(Relaxed) {
            self.claim().await.map_err(|error| match error {
                StoreError::Invalid(text) => StoreError::Unavailable(text),
                other => other,
            })?;
        }
        Ok(&*self.store)
    }
}

#[async_trait]
impl VisibilityStore for OwnedStore {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        self.claimed().await?.visibility_write(writes).await
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        let store = self.claimed().await?;
        (store.visibility_list(namespace_id, query, page_size, after)).await
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        let store = self.claimed().await?;
        store.visibility_count(namespace_id, query).await
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        let store = self.claimed().await?;
        store.visibility_get(namespace_id, run_id).await
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        let is_complete = self.claimed().await?.visibility_is_complete(shard).await?;
        // The store may have been created again, without its owner.
        if !is_complete {
            self.is_claimed.store(false, Relaxed);
        }
        Ok(is_complete)
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        self.claimed().await?.visibility_set_complete(shard).await
    }

    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        self.claimed().await?.visibility_refresh().await
    }

    /// The cluster's name suffices, because a backup may be older than its database's id.
    async fn visibility_clear(&self) -> Result<(), StoreError> {
        let is_foreign = |found: &Owner| {
            found.cluster != self.owner.cluster && found.database_id != self.owner.database_id
        };
        if let Some(found) = self.stored_owner().await?.filter(is_foreign) {
            return Err(found.to_error());
        }
        self.is_claimed.store(false, Relaxed);
        self.store.visibility_clear().await
    }
}

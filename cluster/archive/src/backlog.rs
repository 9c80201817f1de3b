//! The runs that wait for the archive. They wait in the database, so that an outage of the archive
//! costs no memory and delays no task queue.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use proto_ids::{FailoverVersion, NamespaceId, RunKey, ShardId};
use schema_store::{
    StoreError,
    record::{Record, RecordStore},
};

/// Keys are `NAMESPACE/SHARD/RUN/TRIGGER/VERSION`.
const COLLECTION: &str = "archival-backlog";

/// A cluster's backlog.
#[derive(Clone)]
pub struct Backlog(Arc<dyn RecordStore>);

/// The reason why a run is in the backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The run has closed.
    Closed = 0,
    /// The run's retention has passed. The entry replaces its retention timer.
    Expired = 1,
}

/// A run in the backlog.
#[derive(Clone, Debug)]
pub struct BacklogEntry {
    /// The run.
    pub run: RunKey,
    /// The run's shard.
    pub shard: ShardId,
    /// The reason.
    pub trigger: Trigger,
    /// The version of the branch that closed or expired.
    pub version: FailoverVersion,
    stored: StoredEntry,
    record: Record,
}

#[derive(Clone, PartialEq, Message)]
struct StoredEntry {
    #[prost(string, tag = "1")]
    workflow_id: String,
    #[prost(string, tag = "2")]
    run_id: String,
    #[prost(int32, tag = "3")]
    shard: i32,
    #[prost(bool, tag = "4")]
    is_expired: bool,
    #[prost(int64, tag = "5")]
    version: i64,
    #[prost(string, tag = "6")]
    last_error: String,
}

impl Backlog {
    /// The size of the first page of a pass.
    pub const FIRST_PAGE: usize = 64;

    /// The backlog in this store.
    pub fn new(store: Arc<dyn RecordStore>) -> Self {
        Self(store)
    }

    /// Adds the entry durably, unless it exists.
    pub async fn add(
        &self,
        shard: ShardId,
        run: &RunKey,
        trigger: Trigger,
        version: FailoverVersion,
    ) -> Result<(), StoreError> {
        let key = format!(
            "{}/{shard}/{}/{}/{version}",
            run.namespace_id, run.run_id, trigger as u8
        );
        let stored = StoredEntry {
            workflow_id: run.workflow_id.to_string(),
            run_id: run.run_id.to_string(),
            shard: shard.get(),
            is_expired: trigger == Trigger::Expired,
            version: version.get(),
            last_error: String::new(),
        };
        ignore_conflict(
            self.0
                .record_set(COLLECTION, &key, None, stored.encode_to_vec().into())
                .await,
        )
    }

    /// Removes the entry, unless another host has changed it.
    pub async fn remove(&self, entry: &BacklogEntry) -> Result<(), StoreError> {
        let Record { key, value } = &entry.record;
        ignore_conflict(self.0.record_delete(COLLECTION, key, value).await)
    }

    /// Stores the cause of a failed attempt, for [`Self::first_failure`].
    pub async fn set_error(
        &self,
        entry: &BacklogEntry,
        last_error: String,
    ) -> Result<(), StoreError> {
        let Record { key, value } = &entry.record;
        let new = Bytes::from(
            StoredEntry {
                last_error,
                ..entry.stored.clone()
            }
            .encode_to_vec(),
        );
        if new == value {
            return Ok(());
        }
        ignore_conflict(self.0.record_set(COLLECTION, key, Some(value), new).await)
    }

    /// The namespaces that have entries, at one read each.
    pub async fn namespaces(&self) -> Result<Vec<NamespaceId>, StoreError> {
        let mut found: Vec<NamespaceId> = Vec::new();
        loop {
            let after = found.last().map(|id| format!("{id}/{}", char::MAX));
            let next = self
                .0
                .record_list(COLLECTION, "", after.as_deref(), 1)
                .await?;
            match next.first().and_then(|record| record.key.split_once('/')) {
                Some((id, _)) => found.push(id.into()),
                None => return Ok(found),
            }
        }
    }

    /// The next entries after a cursor of [`BacklogEntry`]. An empty page is the last.
    pub async fn page(
        &self,
        namespace: &NamespaceId,
        after: Option<&str>,
        size: usize,
    ) -> Result<Vec<BacklogEntry>, StoreError> {
        let records = self
            .0
            .record_list(COLLECTION, &format!("{namespace}/"), after, size)
            .await?;
        // An unreadable entry must not block the others. Its run stays in the database.
        Ok(records
            .into_iter()
            .filter_map(|record| BacklogEntry::decode(namespace, record))
            .collect())
    }

    /// A run whose last attempt failed, and the cause. Only the first page is read: other entries
    /// leave the backlog, so failing ones end up there.
    pub async fn first_failure(
        &self,
        namespace: &NamespaceId,
    ) -> Result<Option<(RunKey, String)>, StoreError> {
        let entries = self.page(namespace, None, Self::FIRST_PAGE).await?;
        Ok(entries
            .into_iter()
            .map(|entry| (entry.run, entry.stored.last_error))
            .find(|(_, error)| !error.is_empty()))
    }
}

impl BacklogEntry {
    /// The cursor that continues after this entry.
    pub fn cursor(&self) -> String {
        self.record.key.clone()
    }

    /// The cursor that skips the rest of this entry's shard.
    pub fn cursor_after_shard(&self) -> String {
        format!("{}/{}/{}", self.run.namespace_id, self.shard, char::MAX).max(self.cursor())
    }

    fn decode(namespace: &NamespaceId, record: Record) -> Option<Self> {
        let stored = StoredEntry::decode(record.value.clone()).ok()?;
        Some(Self {
            run: RunKey::new(
                namespace.clone(),
                stored.workflow_id.as_str(),
                stored.run_id.as_str(),
            ),
            shard: ShardId::new(stored.shard),
            trigger: if stored.is_expired {
                Trigger::Expired
            } else {
                Trigger::Closed
            },
            version: stored.version.into(),
            stored,
            record,
        })
    }
}

fn ignore_conflict(result: Result<(), StoreError>) -> Result<(), StoreError> {
    match result {
        Err(StoreError::Conflict(_)) => Ok(()),
        other => other,
    }
}

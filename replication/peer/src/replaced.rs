//! Stores the copies of runs that repairs replaced, for their namespace's retention.
//!
//! A copy is a header and the parts of its encoded history. The header is written first and deleted
//! last, so the parts of an interrupted write expire too. A repair commits only after the last part.

use std::sync::Arc;

use bytes::Bytes;
use namespaces::{Namespace, Registry};
use prost::Message;
use proto_ids::{NamespaceId, RunKey, Timestamp};
use proto_messages::{temporal::api::common::v1::WorkflowExecution, time};
use proto_replication::meridian::replication::v1::{ReplacedCopy, ReplacedHistory};
use schema_store::{StoreError, record::RecordStore};

/// Keys are `NAMESPACE_ID/COPY_ID`. A copy's id starts with its run id.
const HEADERS: &str = "replaced-copies";
/// Keys are `NAMESPACE_ID/COPY_ID/PART`.
const PARTS: &str = "replaced-copy-parts";

const PART_BYTES: usize = 1 << 20;

/// Headers in one page.
pub const PAGE: usize = 1_000;

/// The replaced copies of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct ReplacedCopies(Arc<dyn RecordStore>);

impl ReplacedCopies {
    /// Uses this cluster's record store.
    pub fn new(records: Arc<dyn RecordStore>) -> Self {
        Self(records)
    }

    /// Stores a copy durably and returns its id. Sets the header's id, run, time and part count.
    pub async fn add(
        &self,
        run: &RunKey,
        now: Timestamp,
        header: ReplacedCopy,
        history: &ReplacedHistory,
    ) -> Result<String, StoreError> {
        let data = Bytes::from(history.encode_to_vec());
        let header = ReplacedCopy {
            id: format!("{}.{:x}", run.run_id, now.nanos()),
            execution: Some(WorkflowExecution {
                workflow_id: run.workflow_id.to_string(),
                run_id: run.run_id.to_string(),
            }),
            replace_time: Some(time::to_proto(now)),
            part_count: i32::try_from(data.len().div_ceil(PART_BYTES)).unwrap_or(i32::MAX),
            ..header
        };
        let key = format!("{}/{}", run.namespace_id, header.id);
        let encoded = header.encode_to_vec().into();
        self.0.record_set(HEADERS, &key, None, encoded).await?;
        for (index, part) in data.chunks(PART_BYTES).enumerate() {
            let (key, part) = (format!("{key}/{index}"), data.slice_ref(part));
            self.0.record_set(PARTS, &key, None, part).await?;
        }
        Ok(header.id)
    }

    /// Returns up to [`PAGE`] headers whose ids start with `prefix` and follow `after`.
    pub async fn list(
        &self,
        namespace: &Namespace,
        prefix: &str,
        after: &str,
    ) -> Result<Vec<ReplacedCopy>, StoreError> {
        let [prefix, after] = [prefix, after].map(|id| format!("{}/{id}", namespace.id));
        let records = self.0.record_list(HEADERS, &prefix, Some(&after), PAGE);
        let records = records.await?.into_iter();
        Ok(records
            .map(|r| header(namespace, &r.key, r.value))
            .collect())
    }

    /// Returns whether no namespace has a copy.
    pub async fn is_empty(&self) -> Result<bool, StoreError> {
        Ok(self.0.record_list(HEADERS, "", None, 1).await?.is_empty())
    }

    /// Returns a copy's header.
    pub async fn get(
        &self,
        namespace: &Namespace,
        id: &str,
    ) -> Result<Option<ReplacedCopy>, StoreError> {
        let key = format!("{}/{id}", namespace.id);
        let value = self.0.record_get(HEADERS, &key).await?;
        Ok(value.map(|value| header(namespace, &key, value)))
    }

    /// Returns one part of a copy's encoded history.
    pub async fn part(
        &self,
        namespace: &NamespaceId,
        id: &str,
        index: i32,
    ) -> Result<Option<Bytes>, StoreError> {
        let key = format!("{namespace}/{id}/{index}");
        self.0.record_get(PARTS, &key).await
    }

    /// Returns a copy's history, or `None` if it is incomplete or cannot be decoded.
    pub async fn history(
        &self,
        namespace: &NamespaceId,
        header: &ReplacedCopy,
    ) -> Result<Option<ReplacedHistory>, StoreError> {
        let mut data = Vec::new();
        for index in 0..header.part_count {
            match self.part(namespace, &header.id, index).await? {
                Some(part) => data.extend_from_slice(&part),
                None => return Ok(None),
            }
        }
        Ok(ReplacedHistory::decode(Bytes::from(data)).ok())
    }

    /// Deletes a copy, if it exists.
    pub async fn delete(&self, namespace: &NamespaceId, id: &str) -> Result<(), StoreError> {
        let (key, parts) = (format!("{namespace}/{id}"), format!("{namespace}/{id}/"));
        while let Some(part) = self.0.record_list(PARTS, &parts, None, 1).await?.pop() {
            self.0.record_delete(PARTS, &part.key, &part.value).await?;
        }
        match self.0.record_get(HEADERS, &key).await? {
            Some(value) => self.0.record_delete(HEADERS, &key, &value).await,
            None => Ok(()),
        }
    }

    /// Deletes the copies whose retention has passed, and those of deleted namespaces.
    pub async fn expire(&self, registry: &Registry, now: Timestamp) -> Result<(), StoreError> {
        let mut after: Option<String> = None;
        loop {
            let page = self.0.record_list(HEADERS, "", after.as_deref(), PAGE);
            let page = page.await?;
            let is_last = page.len() < PAGE;
            for record in page {
                let (namespace_id, id) = record.key.split_once('/').unwrap_or_default();
                let namespace_id = NamespaceId::new(namespace_id);
                let namespace = registry.resolve_id(&namespace_id).await?;
                let is_expired = namespace.is_none_or(|namespace| {
                    let end = header(&namespace, &record.key, record.value).expire_time;
                    namespace.is_deleted() || end.is_some_and(|end| time::from_proto(&end) <= now)
                });
                if is_expired {
                    self.delete(&namespace_id, id).await?;
                }
                after = Some(record.key);
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

/// Decodes a header. An unreadable header describes a damaged copy, and hides no other copy.
fn header(namespace: &Namespace, key: &str, value: Bytes) -> ReplacedCopy {
    let stored = ReplacedCopy::decode(value).unwrap_or_else(|_| ReplacedCopy {
        is_damaged: true,
        ..ReplacedCopy::default()
    });
    let replaced = stored.replace_time.as_ref().map(time::from_proto);
    ReplacedCopy {
        id: key.split_once('/').unwrap_or_default().1.to_owned(),
        expire_time: replaced.map(|at| time::to_proto(at.plus(namespace.retention))),
        ..stored
    }
}

//! Stores the ledger's entries, and copies them to the cluster that wrote their events.
//!
//! An event has one entry. Two entries for the same event merge by their rank, in any order.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::Namespace;
use prost::Message;
use proto_failover::meridian::failover::v1::{CopyLedgerEntriesRequest, Disposition, LedgerEntry};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_ids::{ClusterName, FormatLevel, NamespaceId};
use proto_messages::temporal::api::enums::v1::EventType;
use schema_store::{StoreError, record::RecordStore};
use tonic::Status;

use crate::remotes::{self, Remotes};

/// Keys are `NAMESPACE_ID/VERSION/WORKFLOW_ID/RUN_ID/EVENT_ID`.
const ENTRIES: &str = "ledger-entries";
/// Keys have only the start of a long workflow id. The run id keeps them unique.
const WORKFLOW_ID_BYTES: usize = 256;
const CONCURRENT_WRITES: usize = 8;
const STORE_TIMEOUT: Duration = Duration::from_secs(20);

/// The most entries in one page or one copy request.
pub const PAGE: usize = 500;

/// The ledger of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct LedgerStore(Arc<dyn RecordStore>);

impl LedgerStore {
    /// Uses this cluster's record store.
    pub fn new(records: Arc<dyn RecordStore>) -> Self {
        Self(records)
    }

    /// Durably stores each entry, unless its event has an entry of a higher rank.
    pub async fn merge(
        &self,
        namespace: &NamespaceId,
        entries: &[LedgerEntry],
    ) -> Result<(), StoreError> {
        let writes: Vec<_> = entries
            .iter()
            .map(|entry| within(self.merge_one(namespace, entry)))
            .collect();
        stream::iter(writes)
            .buffer_unordered(CONCURRENT_WRITES)
            .try_collect()
            .await
    }

    /// Deletes the namespace's entries for which `is_expired` holds.
    pub async fn delete_where(
        &self,
        namespace: &NamespaceId,
        is_expired: impl Fn(&LedgerEntry) -> bool,
    ) -> Result<(), StoreError> {
        let (prefix, mut after) = (format!("{namespace}/"), None);
        loop {
            let page = within(self.0.record_list(ENTRIES, &prefix, after.as_deref(), PAGE)).await?;
            for record in &page {
                if decode(record.value.clone()).is_ok_and(|entry| is_expired(&entry)) {
                    match within(self.0.record_delete(ENTRIES, &record.key, &record.value)).await {
                        // The entry was just revised.
                        Err(StoreError::Conflict(_)) => {}
                        deleted => deleted?,
                    }
                }
            }
            after = page.get(PAGE - 1).map(|last| last.key.clone());
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn merge_one(
        &self,
        namespace: &NamespaceId,
        entry: &LedgerEntry,
    ) -> Result<(), StoreError> {
        let prefix = workflow_prefix(namespace, entry.version, &entry.workflow_id);
        let key = format!("{prefix}{}/{:020}", entry.run_id, entry.event_id);
        loop {
            let stored = self.0.record_get(ENTRIES, &key).await?;
            let known = stored
                .clone()
                .and_then(|value| LedgerEntry::decode(value).ok());
            if known.is_some_and(|known| rank(entry) <= rank(&known)) {
                return Ok(());
            }
            let value = entry.encode_to_vec().into();
            match self
                .0
                .record_set(ENTRIES, &key, stored.as_deref(), value)
                .await
            {
                Err(StoreError::Conflict(_)) => {}
                written => return written,
            }
        }
    }

    /// Returns a page of entries by version and workflow id, and the token of the next page, which is
    /// empty after the last one.
    pub async fn list(
        &self,
        namespace: &NamespaceId,
        page_token: &str,
    ) -> Result<(Vec<LedgerEntry>, String), StoreError> {
        let prefix = format!("{namespace}/");
        let after = format!("{prefix}{page_token}");
        let page = within(self.0.record_list(ENTRIES, &prefix, Some(&after), PAGE)).await?;
        let next = page
            .get(PAGE - 1)
            .map(|last| last.key[prefix.len()..].to_owned());
        let entries: Result<_, _> = page
            .into_iter()
            .map(|record| decode(record.value))
            .collect();
        Ok((entries?, next.unwrap_or_default()))
    }

    /// Returns the entries of a workflow id by version, run and event. Costs two reads for each
    /// failover version that has entries.
    pub async fn list_workflow(
        &self,
        namespace: &NamespaceId,
        workflow_id: &str,
    ) -> Result<Vec<LedgerEntry>, StoreError> {
        let (all, mut entries) = (format!("{namespace}/"), Vec::new());
        let mut next_version = Some(0_i64);
        while let Some(from) = next_version {
            let after = format!("{all}{from:020}");
            let mut first = within(self.0.record_list(ENTRIES, &all, Some(&after), 1)).await?;
            let Some(first) = first.pop() else { break };
            let version = decode(first.value)?.version.max(from);
            let prefix = workflow_prefix(namespace, version, workflow_id);
            let mut after = Some(prefix.clone());
            while let Some(key) = after {
                let page = within(self.0.record_list(ENTRIES, &prefix, Some(&key), PAGE)).await?;
                after = page.get(PAGE - 1).map(|last| last.key.clone());
                for record in page {
                    entries.push(decode(record.value)?);
                }
            }
            next_version = version.checked_add(1);
        }
        // Other ids share the prefix if they are long or contain a slash.
        entries.retain(|entry| entry.workflow_id == workflow_id);
        Ok(entries)
    }
}

/// Sends entries of one version to the cluster that wrote their events, if it can store them. The
/// ledger then survives the loss of either cluster.
pub async fn copy_to_writer(
    remotes: &Remotes,
    namespace: &Namespace,
    entries: &[LedgerEntry],
) -> Result<(), Status> {
    let clusters = remotes.clusters();
    let Some(writer) = entries
        .first()
        .map(|e| clusters.cluster_of(e.version.into()))
    else {
        return Ok(());
    };
    let known = clusters.remotes().into_iter().find(|c| c.name == writer);
    let level = known.and_then(|known| known.release.as_ref().map(|r| r.format_level));
    if !namespace.lives_in(&writer) || level < Some(FormatLevel::V4) {
        return Ok(());
    }
    copy_to(remotes, &writer, namespace, entries).await
}

/// Sends entries that this cluster has recorded to another cluster.
pub async fn copy_to(
    remotes: &Remotes,
    cluster: &ClusterName,
    namespace: &Namespace,
    entries: &[LedgerEntry],
) -> Result<(), Status> {
    let clusters = remotes.clusters();
    let mut client = FailoverServiceClient::new(remotes.channel_to(cluster)?)
        .peer(&remotes.label(cluster))
        .metadata(remotes.token()?);
    for entries in entries.chunks(PAGE) {
        let request = remotes::request(CopyLedgerEntriesRequest {
            namespace_id: namespace.id.to_string(),
            cluster_name: clusters.current_name().to_string(),
            entries: entries.to_vec(),
        });
        client.copy_ledger_entries(request).await?;
    }
    Ok(())
}

fn workflow_prefix(namespace: &NamespaceId, version: i64, workflow_id: &str) -> String {
    let start = &workflow_id[..workflow_id.floor_char_boundary(WORKFLOW_ID_BYTES)];
    format!("{namespace}/{version:020}/{start}/")
}

/// The entry of an event beats one for erased events, and a final disposition beats a pending one.
/// Then the later failover's decision wins, and then the later revision. The encoding breaks ties, so
/// that all copies keep the same entry.
fn rank(entry: &LedgerEntry) -> impl Ord {
    (
        entry.event_type() != EventType::Unspecified,
        entry.disposition() != Disposition::Pending,
        entry.recorder_version,
        entry.revision,
        entry.reapplied_event_id != 0,
        entry.encode_to_vec(),
    )
}

fn decode(value: Bytes) -> Result<LedgerEntry, StoreError> {
    LedgerEntry::decode(value)
        .map_err(|error| StoreError::Corrupt(format!("cannot decode a ledger entry: {error}")))
}

async fn within<T>(call: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
    let timed_out = |_| Err(StoreError::Unavailable("the call timed out".into()));
    tokio::time::timeout(STORE_TIMEOUT, call)
        .await
        .unwrap_or_else(timed_out)
}

#[cfg(test)]
mod tests {
    use schema_store::memory::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn entries_of_one_event_converge_in_any_order() {
        let entry = |disposition: Disposition, recorder_version| LedgerEntry {
            disposition: disposition.into(),
            recorder_version,
            ..Default::default()
        };
        let all = [
            entry(Disposition::Kept, 2),
            entry(Disposition::Reapplied, 3),
            entry(Disposition::Pending, 4),
        ];
        let namespace = NamespaceId::new("orders");
        for order in [
            [0, 1, 2],
            [0, 2, 1],
            [1, 0, 2],
            [1, 2, 0],
            [2, 0, 1],
            [2, 1, 0],
        ] {
            let store = LedgerStore::new(MemoryStore::new().store().record);
            for index in order {
                store.merge(&namespace, &all[index..=index]).await.unwrap();
            }
            assert_eq!(store.list(&namespace, "").await.unwrap().0, all[1..2]);
        }
    }

    #[tokio::test]
    async fn a_revision_replaces_its_entry_in_any_order() {
        let entry = |reapplied_event_id, revision| LedgerEntry {
            reapplied_event_id,
            revision,
            ..Default::default()
        };
        let namespace = NamespaceId::new("orders");
        for order in [[entry(9, 0), entry(0, 1)], [entry(0, 1), entry(9, 0)]] {
            let store = LedgerStore::new(MemoryStore::new().store().record);
            for entry in order {
                store.merge(&namespace, &[entry]).await.unwrap();
            }
            assert_eq!(store.list(&namespace, "").await.unwrap().0, [entry(0, 1)]);
        }
    }

    #[tokio::test]
    async fn a_workflow_id_has_entries_of_all_versions_and_of_no_other_id() {
        let store = LedgerStore::new(MemoryStore::new().store().record);
        let entry = |workflow_id: &str, version, event_id| LedgerEntry {
            workflow_id: workflow_id.into(),
            version,
            event_id,
            ..Default::default()
        };
        let mut own: Vec<_> = (0..=PAGE as i64).map(|id| entry("b", 1, id)).collect();
        own.push(entry("b", 101, 1));
        let others = [entry("a", 1, 1), entry("b/c", 1, 1), entry("c", 2, 1)];
        let namespace = NamespaceId::new("orders");
        store.merge(&namespace, &own).await.unwrap();
        store.merge(&namespace, &others).await.unwrap();
        assert_eq!(store.list_workflow(&namespace, "b").await.unwrap(), own);
    }

    #[tokio::test]
    async fn pages_return_each_entry_once() {
        let store = LedgerStore::new(MemoryStore::new().store().record);
        let entry = |event_id| LedgerEntry {
            workflow_id: "é".repeat(2_000),
            event_id,
            ..Default::default()
        };
        let all: Vec<_> = (1..=PAGE as i64 + 1).map(entry).collect();
        let namespace = NamespaceId::new("orders");
        store.merge(&namespace, &all).await.unwrap();
        let (first, token) = store.list(&namespace, "").await.unwrap();
        let (second, token) = store.list(&namespace, &token).await.unwrap();
        assert_eq!(([first, second].concat(), token), (all, String::new()));
    }
}

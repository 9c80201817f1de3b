//! Writes, loads and deletes the [records of Worker Deployments](crate::deployment_records).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cluster_deployments::DeploymentRecord;
use futures::future::try_join_all;
use prost::Message;
use proto_ids::NamespaceId;
use schema_store::{
    Store, StoreError,
    namespace::{NamespaceRecord, NamespaceStore},
    record::RecordStore,
};

use crate::{
    deployment_records::{RecordId, RecordValue, Staged, StoredDeployment},
    namespace::Namespace,
};

const COLLECTION: &str = "worker-deployments";

/// Records that are read or written concurrently, and that a sweep lists at a time.
const BATCH: usize = 16;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct DeploymentStore {
    namespaces: Arc<dyn NamespaceStore>,
    records: Arc<dyn RecordStore>,
}

impl DeploymentStore {
    pub(crate) fn new(store: &Store) -> Self {
        Self {
            namespaces: store.namespace.clone(),
            records: store.record.clone(),
        }
    }

    /// Stores the records unless they exist. They have no effect until a row names them.
    pub(crate) async fn put(&self, id: &NamespaceId, staged: &Staged) -> Result<(), StoreError> {
        for batch in staged.records.chunks(BATCH) {
            let mut writes = Vec::new();
            for (record, value) in batch {
                let (key, value) = (record.key(id), value.clone());
                writes.push(async move {
                    ignore_conflict(self.records.record_set(COLLECTION, &key, None, value).await)
                });
            }
            try_join_all(writes).await?;
        }
        Ok(())
    }

    /// Returns the namespace of `row`, or of a later row. Reads only the records that `known` is
    /// missing.
    ///
    /// A damaged record must not block a failover. Its deployment is taken from `known` or left
    /// out, and the next write stores the result.
    pub(crate) async fn load(
        &self,
        mut row: NamespaceRecord,
        known: Option<&Namespace>,
    ) -> Result<Namespace, StoreError> {
        loop {
            let mut namespace = decode(&row)?;
            if namespace.deployment_records.is_empty() {
                return Ok(namespace);
            }
            let missing = self.fill(&mut namespace, known).await?;
            if missing.is_empty() {
                return Ok(namespace);
            }
            match self.namespaces.namespace_get(&row.id).await? {
                // A sweep has deleted the records that the later write replaced.
                Some(later) if later != row => row = later,
                Some(_) => {
                    tracing::error!(namespace = %namespace.name, deployments = ?missing,
                        "records of Worker Deployments are missing or corrupt");
                    return Ok(namespace);
                }
                None => return Ok(namespace),
            }
        }
    }

    /// Deletes the namespace's records that were replaced, or whose write has failed.
    pub(crate) async fn sweep(
        &self,
        id: &NamespaceId,
        known: Option<&Namespace>,
    ) -> Result<(), StoreError> {
        // The counter first. A later row can name only the records of the row below, and records
        // with at least this counter.
        let counter = self.namespaces.namespace_version().await?;
        let mut used = BTreeSet::new();
        if let Some(row) = self.namespaces.namespace_get(id).await? {
            let mut namespace = decode(&row)?;
            if let Some(name) = self.fill(&mut namespace, known).await?.first() {
                let text = format!("a record of Worker Deployment {name}");
                return Err(StoreError::NotFound(text));
            }
            for stored in namespace.deployment_records.0.values() {
                used.insert(stored.latest);
                used.extend(stored.locations.values().copied());
            }
        }
        let (prefix, mut after) = (format!("{id}/"), None::<String>);
        loop {
            let page = (self.records).record_list(COLLECTION, &prefix, after.as_deref(), BATCH);
            let page = page.await?;
            for record in &page {
                let found = record.key.strip_prefix(&prefix).and_then(RecordId::parse);
                if found.is_some_and(|found| found.counter < counter && !used.contains(&found)) {
                    let deleted =
                        (self.records).record_delete(COLLECTION, &record.key, &record.value);
                    ignore_conflict(deleted.await)?;
                }
            }
            if page.len() < BATCH {
                return Ok(());
            }
            after = page.last().map(|record| record.key.clone());
        }
    }

    /// Loads the deployments that the row names, and returns the names of the unreadable ones.
    async fn fill(
        &self,
        namespace: &mut Namespace,
        known: Option<&Namespace>,
    ) -> Result<Vec<String>, StoreError> {
        let (mut all, mut missing) = (namespace.deployments.records().clone(), Vec::new());
        let cached = known.map(|known| known.deployments.clone());
        let cached = cached.unwrap_or_default();
        for (name, unloaded) in std::mem::take(&mut namespace.deployment_records.0) {
            let before = known.and_then(|known| known.deployment_records.0.get(&name));
            let before = before.cloned().unwrap_or_default();
            let stored = match before == unloaded {
                true => Some(before),
                false => (self.read_deployment(&namespace.id, unloaded.latest, &before)).await?,
            };
            if let Some(stored) = stored {
                all.insert(name.clone(), stored.content.clone());
                namespace.deployment_records.0.insert(name, stored);
                continue;
            }
            if let Some(content) = cached.records().get(&name) {
                all.insert(name.clone(), content.clone());
            }
            missing.push(name);
        }
        namespace.deployments = cached.with_records(all);
        Ok(missing)
    }

    /// Returns `None` if one of its records is missing or corrupt.
    async fn read_deployment(
        &self,
        id: &NamespaceId,
        latest: RecordId,
        before: &StoredDeployment,
    ) -> Result<Option<Arc<StoredDeployment>>, StoreError> {
        let Some(RecordValue { changes, locations }) = self.read(id, latest).await? else {
            return Ok(None);
        };
        let mut content = DeploymentRecord::from(changes.unwrap_or_default());
        let mut unread = BTreeMap::<RecordId, Vec<&String>>::new();
        for (build_id, record) in &locations {
            let is_unchanged = before.locations.get(build_id) == Some(record);
            match before.content.versions.get(build_id) {
                Some(version) if is_unchanged => {
                    content.versions.insert(build_id.clone(), version.clone());
                }
                _ if *record == latest => {}
                _ => unread.entry(*record).or_default().push(build_id),
            }
        }
        for batch in Vec::from_iter(unread).chunks(BATCH) {
            let mut reads = Vec::new();
            for (record, _) in batch {
                reads.push(self.read(id, *record));
            }
            let values = try_join_all(reads).await?;
            for ((_, build_ids), value) in batch.iter().zip(values) {
                let mut found = value.and_then(|value| value.changes).unwrap_or_default();
                for build_id in build_ids {
                    let Some((build_id, version)) = found.versions.remove_entry(*build_id) else {
                        return Ok(None);
                    };
                    content.versions.insert(build_id, version.into());
                }
            }
        }
        Ok(Some(Arc::new(StoredDeployment {
            latest,
            locations,
            content: content.into(),
        })))
    }

    async fn read(
        &self,
        id: &NamespaceId,
        record: RecordId,
    ) -> Result<Option<RecordValue>, StoreError> {
        let value = self.records.record_get(COLLECTION, &record.key(id)).await?;
        Ok(value.and_then(|value| RecordValue::decode(value).ok()))
    }
}

pub(crate) fn decode(row: &NamespaceRecord) -> Result<Namespace, StoreError> {
    Namespace::from_record(row).map_err(|error| StoreError::Corrupt(error.to_string()))
}

fn ignore_conflict(result: Result<(), StoreError>) -> Result<(), StoreError> {
    match result {
        Err(StoreError::Conflict(_)) => Ok(()),
        other => other,
    }
}

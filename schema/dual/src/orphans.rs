//! Deletes the rows of runs that were deleted while a store received no writes, or that the main
//! database lost in a rollback.
//!
//! A row is written only after its run is durable, and a run that is created again gets a higher
//! version. So this cannot delete the row of an existing run.

use futures::future::try_join_all;
use proto_ids::{NamespaceId, RunKey, ShardId};
use schema_store::{
    Store, StoreError,
    visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite, query::Query},
};

const PAGE: usize = 128;

pub(crate) struct Orphans<'a> {
    pub(crate) main: &'a Store,
    pub(crate) visibility: &'a dyn VisibilityStore,
    pub(crate) shard_count: i32,
}

impl Orphans<'_> {
    pub(crate) async fn remove(&self) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let namespaces = self.main.namespace.namespace_list(after, PAGE).await?;
            for namespace in &namespaces {
                tracing::info!(namespace = %namespace.name, "removing visibility rows of deleted runs");
                self.remove_from(&namespace.id).await?;
            }
            after = namespaces.get(PAGE - 1).map(|last| last.name.clone());
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn remove_from(&self, namespace_id: &NamespaceId) -> Result<(), StoreError> {
        let (all, mut after) = (Query::default(), None);
        loop {
            let page = self
                .visibility
                .visibility_list(namespace_id, &all, PAGE, after)
                .await?;
            let checks = page.records.into_iter().map(|row| self.deletion_of(row));
            let deletions: Vec<_> = try_join_all(checks).await?.into_iter().flatten().collect();
            if !deletions.is_empty() {
                self.visibility.visibility_write(deletions).await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn deletion_of(
        &self,
        row: VisibilityRecord,
    ) -> Result<Option<VisibilityWrite>, StoreError> {
        let shard = ShardId::for_workflow(&row.namespace_id, &row.workflow_id, self.shard_count);
        let key = RunKey::new(row.namespace_id, row.workflow_id, row.run_id);
        match self.main.execution.run_load(shard, &key).await {
            Ok(None) => Ok(Some(VisibilityWrite::Delete {
                namespace_id: key.namespace_id,
                run_id: key.run_id,
                version: row.version,
            })),
            Ok(Some(_)) | Err(StoreError::Corrupt(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

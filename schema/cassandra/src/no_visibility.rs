//! Cassandra cannot serve list queries, so the configuration must name another visibility store.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId};
use schema_store::{
    StoreError,
    visibility::{
        VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore, VisibilityWrite,
        query::Query,
    },
};

/// Rejects every call.
pub(crate) struct NoVisibility;

#[async_trait]
impl VisibilityStore for NoVisibility {
    async fn visibility_write(&self, _: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        unsupported()
    }

    async fn visibility_list(
        &self,
        _: &NamespaceId,
        _: &Query,
        _: usize,
        _: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        unsupported()
    }

    async fn visibility_count(
        &self,
        _: &NamespaceId,
        _: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        unsupported()
    }

    async fn visibility_get(
        &self,
        _: &NamespaceId,
        _: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        unsupported()
    }

    async fn visibility_is_complete(&self, _: ShardId) -> Result<bool, StoreError> {
        unsupported()
    }

    async fn visibility_set_complete(&self, _: ShardId) -> Result<(), StoreError> {
        unsupported()
    }
}

fn unsupported<T>() -> Result<T, StoreError> {
    let problem = "Cassandra does not store visibility; set persistence.visibilityStore";
    Err(StoreError::Invalid(problem.to_owned()))
}

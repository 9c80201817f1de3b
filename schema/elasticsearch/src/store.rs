//! The store's handle, and its implementation of the visibility trait.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_runtime::{Env, SharedClock};
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proto_ids::{NamespaceId, RunId, ShardId, Timestamp};
use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore,
        VisibilityWrite, query::Query,
    },
};
use serde_json::{Value as Json, json};

use crate::{
    connection::Connection,
    document,
    filter::Filter,
    index,
    options::Options,
    search::Search,
    write::{self, Action},
};

/// After this many deletions, a host removes up to twice as many expired tombstones.
const SWEEP_AFTER_DELETIONS: usize = 256;

/// The servers' default limit on the hits of one search.
const SWEEP_MAX: usize = 10_000;

/// One index. Lists and counts show a write after about a second.
pub struct Elasticsearch {
    connection: Connection,
    clock: SharedClock,
    deletions_since_sweep: AtomicUsize,
}

impl Elasticsearch {
    /// Creates the handle without contacting a server.
    pub fn new(options: Options, env: &Env) -> Result<Self, StoreError> {
        Ok(Self {
            connection: Connection::new(options, env.network.clone())?,
            clock: env.clock.clone(),
            deletions_since_sweep: AtomicUsize::new(0),
        })
    }

    /// Returns the alias under which the servers know the index.
    pub fn alias(&self) -> &str {
        &self.connection.alias
    }

    /// Returns the version of the index's mapping, or 0 if the index does not exist.
    ///
    /// # Errors
    ///
    /// `Invalid` if the credentials are rejected or this binary cannot use the index, and
    /// `Unavailable` during an outage.
    pub async fn mapping_version(&self) -> Result<i64, StoreError> {
        index::mapping_version(&self.connection).await
    }

    /// Creates the index unless it exists.
    pub async fn create_index(&self) -> Result<(), StoreError> {
        index::create(&self.connection).await
    }

    /// Reads a document's latest version, without waiting for a refresh.
    async fn document(&self, id: &str) -> Result<Option<Json>, StoreError> {
        let id = utf8_percent_encode(id, NON_ALPHANUMERIC);
        let path = format!("{}/_doc/{id}", self.alias());
        let response = self.connection.send(Method::GET, &path, "").await?;
        match response.body["found"] == false {
            true => Ok(None),
            false => response.success().map(Some),
        }
    }

    fn search<'a>(&'a self, namespace_id: &NamespaceId, query: &'a Query) -> Search<'a> {
        Search {
            connection: &self.connection,
            query,
            filter: Filter::new(namespace_id, query),
        }
    }
}

#[async_trait]
impl VisibilityStore for Elasticsearch {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        let actions = writes.iter().map(|write| Action::of(write, now)).collect();
        write::bulk(&self.connection, actions).await?;

        let added = writes
            .iter()
            .filter(|write| !matches!(write, VisibilityWrite::Put(_)))
            .count();
        let deletions = self.deletions_since_sweep.fetch_add(added, Relaxed) + added;
        if SWEEP_AFTER_DELETIONS <= deletions {
            self.deletions_since_sweep.store(0, Relaxed);
            let limit = SWEEP_MAX.min(2 * deletions);
            if let Err(error) = write::sweep(&self.connection, now, limit).await {
                tracing::warn!(%error, "cannot remove expired visibility tombstones");
            }
        }
        Ok(())
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        query.check_list()?;
        let after = after.map(|token| Position::decode(&token, &query.order_by));
        let search = self.search(namespace_id, query);
        search.list(page_size.max(1), after.transpose()?).await
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        self.search(namespace_id, query).count().await
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        let found = self.document(&document::id(namespace_id, run_id)).await?;
        let live = found.filter(|found| found["_source"]["deleted_at"].is_null());
        live.as_ref().map(document::decode).transpose()
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        Ok(self.document(&mark_id(shard)).await?.is_some())
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        let mark = Action::index(&json!({ "_id": mark_id(shard) }), &json!({}));
        write::bulk(&self.connection, vec![mark]).await
    }

    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        let path = format!("{}/_refresh", self.alias());
        let response = self.connection.send(Method::POST, &path, "").await?;
        match response.success()?["_shards"]["failed"].as_u64() {
            Some(0) => Ok(()),
            _ => Err(StoreError::Unavailable(
                "Elasticsearch did not refresh every shard of the index".to_owned(),
            )),
        }
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        index::delete(&self.connection).await?;
        index::create(&self.connection).await
    }
}

/// The mark is in the index itself, so that a new index is filled from the runs.
fn mark_id(shard: ShardId) -> String {
    format!("complete-shard-{shard}")
}

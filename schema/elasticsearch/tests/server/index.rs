//! A new index whose writes are searchable on return.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use cluster_runtime::Env;
use proto_ids::{NamespaceId, RunId, ShardId};
use schema_elasticsearch::{Authentication, Elasticsearch, Options};
use schema_http::{Tls, TlsOptions, WebClient};
use schema_store::{
    StoreError,
    visibility::{query::Query, *},
};

pub struct Index {
    pub store: Elasticsearch,
    client: WebClient,
    url: String,
}

impl Index {
    /// The first of its URLs refuses connections.
    pub async fn create(env: &Env) -> Self {
        let url = std::env::var("ELASTICSEARCH_URL").expect("ELASTICSEARCH_URL");
        let dead = tokio::net::TcpSocket::new_v4().unwrap();
        dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let tls = Tls::new(TlsOptions::default()).unwrap();
        let options = Options {
            urls: vec![
                format!("http://{}", dead.local_addr().unwrap()),
                url.clone(),
            ],
            index: uuid::Uuid::new_v4().to_string(),
            authentication: Authentication::None,
            tls,
        };
        let store = Elasticsearch::new(options, env).unwrap();
        store.create_index().await.unwrap();
        Self {
            url: format!("{url}/{}-1", store.alias()),
            client: WebClient::new(env.network.clone()).for_store(Duration::from_secs(60)),
            store,
        }
    }

    pub async fn admin(&self, method: &str, path: &str, body: &'static str) -> serde_json::Value {
        let request = http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header("content-type", "application/json");
        let response = self
            .client
            .call(request.body(body.into()).unwrap())
            .await
            .unwrap();
        assert!(response.status().is_success(), "{response:?}");
        serde_json::from_slice(response.body()).unwrap()
    }
}

#[async_trait]
impl VisibilityStore for Index {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        self.store.visibility_write(writes).await?;
        self.store.visibility_refresh().await
    }

    async fn visibility_list(
        &self,
        id: &NamespaceId,
        query: &Query,
        size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        self.store.visibility_list(id, query, size, after).await
    }

    async fn visibility_count(
        &self,
        id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        self.store.visibility_count(id, query).await
    }

    async fn visibility_get(
        &self,
        id: &NamespaceId,
        run: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        self.store.visibility_get(id, run).await
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        self.store.visibility_is_complete(shard).await
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        self.store.visibility_set_complete(shard).await
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        self.store.visibility_clear().await
    }
}

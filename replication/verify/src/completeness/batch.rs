//! Starts and ends a comparison's watch on many shards, with one call for each host.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, future::join_all, stream};
use proto_replication::meridian::replication::v1::{
    ListChangedRunsRequest, ListChangedRunsResponse,
};

use super::{Check, ComparisonError, here};

/// The most shards in one call.
const BATCH_MAX: usize = 512;
/// Concurrent calls for the shards that a host left out of a batch.
const CONCURRENCY: usize = 32;

/// By shard id.
type Responses = BTreeMap<i32, ListChangedRunsResponse>;

impl Check {
    /// Returns the request that starts this comparison's watch on a shard.
    pub(super) fn watch_request(&self, shard_id: i32) -> ListChangedRunsRequest {
        ListChangedRunsRequest {
            shard_id,
            namespace_id: self.peer.namespace_id.to_string(),
            watch: self.watch.clone(),
            ..Default::default()
        }
    }

    /// Sends each request to its shard. A host that fails does not cancel the calls to the others.
    pub(super) async fn call_shards(
        &self,
        requests: Vec<ListChangedRunsRequest>,
    ) -> Result<Responses, ComparisonError> {
        let hosts = self.shards.group_by_host(requests, |r| r.shard_id);
        let calls = hosts.into_iter().map(|requests| self.call_host(requests));
        let mut all = Responses::new();
        for responses in join_all(calls).await {
            all.extend(responses?);
        }
        Ok(all)
    }

    async fn call_host(
        &self,
        mut requests: Vec<ListChangedRunsRequest>,
    ) -> Result<Responses, ComparisonError> {
        let mut responses = Responses::new();
        for batch in requests.chunks(BATCH_MAX) {
            let request = ListChangedRunsRequest {
                batch: batch[1..].to_vec(),
                ..batch[0].clone()
            };
            let (shard_id, mut response) = self.call_shard(request).await?;
            responses.extend(std::mem::take(&mut response.batch));
            responses.insert(shard_id, response);
        }
        // These shards have moved, or the host is of an earlier release.
        requests.retain(|request| !responses.contains_key(&request.shard_id));
        let calls = stream::iter(requests).map(|request| self.call_shard(request));
        let rest: Responses = calls.buffer_unordered(CONCURRENCY).try_collect().await?;
        responses.extend(rest);
        Ok(responses)
    }

    async fn call_shard(
        &self,
        request: ListChangedRunsRequest,
    ) -> Result<(i32, ListChangedRunsResponse), ComparisonError> {
        let shard_id = request.shard_id;
        match self.shards.list_changed_runs(request).await {
            Ok(response) => Ok((shard_id, response)),
            Err(status) => Err(here(shard_id, &status)),
        }
    }
}

//! A request's positions in the change logs of all shards. It needs one call for each host, and one for
//! each shard that has changes.

use std::collections::{BTreeMap, BTreeSet};

use cluster_rpc::ReplicationClient;
use cluster_runtime::Random;
use futures::{
    StreamExt, TryStreamExt,
    future::{join_all, try_join_all},
    stream,
};
use proto_ids::{ClusterName, NamespaceId};
use proto_messages::meridian::record::v1::VerificationShard;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, ListChangedRunsRequest, ListChangedRunsResponse, RunCountChange,
    RunStanding, WatchPosition,
};
use replication_peer::comparison::PAGE;

use crate::error::{ComparisonError, here};

/// The most shards in one call.
const BATCH_MAX: usize = 512;
/// Concurrent calls to one host.
const CONCURRENCY: usize = 32;
/// A read ends once it has this many runs, which limits the memory that a backlog takes.
const READ_MAX: usize = 8 * PAGE;

/// By shard id.
type Responses = BTreeMap<i32, ListChangedRunsResponse>;

pub(super) struct Watch {
    shards: ReplicationClient,
    namespace_id: String,
    name: String,
    /// Up to where the changes have been read, by shard id.
    positions: BTreeMap<i32, i64>,
    /// How fast runs were being resent when the watch began.
    pub resent_per_second: f64,
}

impl Watch {
    pub fn new(shards: ReplicationClient, namespace_id: &NamespaceId, random: &Random) -> Self {
        Self {
            shards,
            namespace_id: namespace_id.to_string(),
            name: random.uuid().to_string(),
            positions: BTreeMap::new(),
            resent_per_second: 0.0,
        }
    }

    /// Begins at the end of every shard's log.
    pub async fn begin(&mut self) -> Result<(), ComparisonError> {
        let requests = (1..=self.shards.shard_count()).map(|id| self.request(id));
        self.start(requests.collect()).await.map(drop)
    }

    /// Begins at the positions that the verification against `cluster` has stored. Returns, by shard id,
    /// how the number of runs has changed since. A shard whose log does not reach back is left out, and
    /// begins at its end.
    pub async fn resume(
        &mut self,
        cluster: &ClusterName,
        stored: &[VerificationShard],
    ) -> Result<BTreeMap<i32, RunCountChange>, ComparisonError> {
        let requests = (1..).zip(stored).map(|(id, at)| ListChangedRunsRequest {
            resume_after: Some(ChangeLogPosition {
                log_id: at.log_id,
                position: at.position,
            }),
            resume_cluster: cluster.to_string(),
            ..self.request(id)
        });
        let responses = self.start(requests.collect()).await?.into_iter();
        Ok(responses
            .filter_map(|(id, r)| Some((id, r.resumed?)))
            .collect())
    }

    /// Returns the shards that may have changes to [read](Self::read).
    pub async fn changed_shards(&self) -> Result<Vec<i32>, ComparisonError> {
        let positions = self.positions.iter();
        let positions = positions.map(|(&shard_id, &after)| WatchPosition { shard_id, after });
        let hosts = (self.shards).group_by_host(positions.collect(), |at| at.shard_id);
        let changed = try_join_all(hosts.into_iter().map(|host| self.changed_on_host(host)));
        Ok(changed.await?.concat())
    }

    /// Reads the changed runs of some of the shards, and removes those that have no more.
    pub async fn read(
        &mut self,
        unread: &mut Vec<i32>,
    ) -> Result<Vec<RunStanding>, ComparisonError> {
        let at_once = CONCURRENCY * self.shards.shards_by_host().len().max(1);
        let mut runs = Vec::new();
        while !unread.is_empty() && runs.len() < READ_MAX {
            let shard_ids = unread.split_off(unread.len().saturating_sub(at_once));
            let reads = shard_ids
                .iter()
                .map(|id| self.read_shard(*id, self.positions[id], Vec::new()));
            for (shard_id, page) in shard_ids.iter().zip(try_join_all(reads).await?) {
                self.positions.insert(*shard_id, page.through);
                unread.extend(page.more.then_some(shard_id));
                runs.extend(page.runs);
            }
        }
        Ok(runs)
    }

    /// Keeps the watch alive without reading its changes. It must not be read afterwards.
    pub async fn skip_changes(&self) -> Result<(), ComparisonError> {
        for shard_id in self.positions.keys() {
            self.read_shard(*shard_id, i64::MAX, Vec::new()).await?;
        }
        Ok(())
    }

    /// `complete_in` is a cluster that was found to have all runs.
    pub async fn end(&self, complete_in: Option<&ClusterName>) {
        let requests = self.positions.keys().map(|id| ListChangedRunsRequest {
            after: -1,
            complete_in: complete_in.map(ToString::to_string).unwrap_or_default(),
            ..self.request(*id)
        });
        // A shard that cannot be reached forgets the watch by itself.
        let _ = self.call_shards(requests.collect()).await;
    }

    async fn start(
        &mut self,
        requests: Vec<ListChangedRunsRequest>,
    ) -> Result<Responses, ComparisonError> {
        let responses = self.call_shards(requests).await?;
        for (shard_id, response) in &responses {
            self.check_kept(*shard_id, response)?;
            self.positions.insert(*shard_id, response.through);
            self.resent_per_second += response.sent_again_per_second;
        }
        Ok(responses)
    }

    async fn changed_on_host(
        &self,
        positions: Vec<WatchPosition>,
    ) -> Result<Vec<i32>, ComparisonError> {
        let mut unchanged = BTreeSet::new();
        if let [first, others @ ..] = positions.as_slice()
            && !others.is_empty()
        {
            // Reading a page does not consume it, so the first shard is read again afterwards.
            let response = self.read_shard(first.shard_id, first.after, others.to_vec());
            unchanged.extend(response.await?.unchanged_shard_ids);
        }
        let shard_ids = positions.into_iter().map(|position| position.shard_id);
        Ok(shard_ids.filter(|id| !unchanged.contains(id)).collect())
    }

    async fn read_shard(
        &self,
        shard_id: i32,
        after: i64,
        other_shards: Vec<WatchPosition>,
    ) -> Result<ListChangedRunsResponse, ComparisonError> {
        let request = ListChangedRunsRequest {
            after,
            other_shards,
            ..self.request(shard_id)
        };
        let (_, response) = self.call_shard(request).await?;
        self.check_kept(shard_id, &response)?;
        Ok(response)
    }

    fn check_kept(
        &self,
        shard_id: i32,
        response: &ListChangedRunsResponse,
    ) -> Result<(), ComparisonError> {
        if response.began && self.positions.contains_key(&shard_id) {
            return Err(ComparisonError::Interrupted(format!(
                "shard {shard_id} changed owner during the comparison, or its change log \
                 overflowed; retry the command"
            )));
        }
        Ok(())
    }

    fn request(&self, shard_id: i32) -> ListChangedRunsRequest {
        ListChangedRunsRequest {
            shard_id,
            namespace_id: self.namespace_id.clone(),
            watch: self.name.clone(),
            ..Default::default()
        }
    }

    /// Sends each request to its shard. A host that fails does not cancel the calls to the others.
    async fn call_shards(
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

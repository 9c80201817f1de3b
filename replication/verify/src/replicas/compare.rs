//! Hands runs to the comparison engine on the hosts that own them.

use futures::future::try_join_all;
use proto_ids::FormatLevel;
use proto_replication::meridian::replication::v1::{
    CompareWithPeerRequest, CompareWithPeerResponse, ComparedRun, ListShardRunsRequest, RunStanding,
};
use replication_peer::comparison::{self, PAGE};

use super::Replicas;
use crate::{
    error::{ComparisonError, here},
    key::{Key, execution_of},
};

impl Replicas {
    /// Compares the present state of runs, on all their hosts concurrently. With `scrub`, their stored
    /// bytes are checked too.
    pub async fn compare_keys(
        &self,
        keys: &[Key],
        scrub: bool,
    ) -> Result<Vec<ComparedRun>, ComparisonError> {
        let mut keys = Vec::from_iter(keys.iter().map(|key| (self.shard_of(&key.0), key)));
        keys.sort_unstable();
        keys.dedup();
        let mut hosts = Vec::new();
        for keys in self.shards.group_by_host(keys, |(shard_id, _)| *shard_id) {
            let requests = keys.chunks(PAGE).map(|page| CompareWithPeerRequest {
                shard_id: page[0].0,
                remote_cluster: self.peer.cluster.to_string(),
                namespace_id: self.peer.namespace_id.to_string(),
                namespace: self.peer.namespace.to_string(),
                executions: page.iter().map(|(_, key)| execution_of(key)).collect(),
                is_background: self.is_background,
                scrub,
            });
            hosts.push(self.compare_on_host(requests.collect()));
        }
        Ok(try_join_all(hosts).await?.into_iter().flatten().collect())
    }

    /// Compares states of runs that were read earlier.
    pub async fn compare_states(
        &self,
        runs: Vec<RunStanding>,
    ) -> Result<Vec<ComparedRun>, ComparisonError> {
        self.accept(self.peer.compare_summaries(runs).await)
    }

    /// Reads this cluster's state of the runs. With `scrub`, their stored bytes are checked too.
    pub async fn read_runs(
        &self,
        keys: &[Key],
        scrub: bool,
    ) -> Result<Vec<RunStanding>, ComparisonError> {
        let request = ListShardRunsRequest {
            namespace_id: self.peer.namespace_id.to_string(),
            executions: keys.iter().map(execution_of).collect(),
            is_background: self.is_background,
            scrub,
            ..Default::default()
        };
        let runs = comparison::read_runs(&self.shards, request).await;
        runs.map_err(|failure| here(failure.shard_id, &failure.status))
    }

    async fn compare_on_host(
        &self,
        requests: Vec<CompareWithPeerRequest>,
    ) -> Result<Vec<ComparedRun>, ComparisonError> {
        let mut runs = Vec::new();
        for request in requests {
            runs.extend(self.accept(self.compare_page(request).await?)?);
        }
        Ok(runs)
    }

    /// Runs the engine in this process if the owner is of an earlier release, or could not read a run.
    async fn compare_page(
        &self,
        request: CompareWithPeerRequest,
    ) -> Result<CompareWithPeerResponse, ComparisonError> {
        if self.peer.remotes.clusters().format_level() >= FormatLevel::V5 {
            let response = self.shards.compare_with_peer(request.clone()).await;
            let response = response.map_err(|status| here(request.shard_id, &status))?;
            if !response.is_unread {
                return Ok(response);
            }
        }
        let response = Box::pin(self.peer.compare_runs(&self.shards, &request)).await;
        response.map_err(|failure| here(failure.shard_id, &failure.status))
    }

    fn accept(
        &self,
        response: CompareWithPeerResponse,
    ) -> Result<Vec<ComparedRun>, ComparisonError> {
        if proto_replication::stated(&response.peer_error).is_some() {
            return Err(ComparisonError::Unknown(response.peer_error));
        }
        if !self.basis.accept(&response.instances) {
            let cluster = &self.peer.cluster;
            let text = format!("cluster {cluster} reloaded a shard during the comparison");
            return Err(ComparisonError::Interrupted(text));
        }
        Ok(response.runs)
    }
}

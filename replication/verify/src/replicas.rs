//! The calls that concern the two replicas of a namespace: this cluster's and a remote cluster's.
//! They keep no state.

use cluster_rpc::ReplicationClient;
use namespaces::Namespace;
use proto_ids::{ClusterName, FormatLevel};
use proto_replication::meridian::replication::v1::{
    CompareRunsRequest, CompareRunsResponse, ShardProgress,
};
use replication_peer::{
    comparison::Peer,
    remotes::{self, Remotes},
    tally::{self, Doubt},
};
use tonic::Status;

use crate::{basis::Basis, error::ComparisonError};

mod compare;
mod delivery;
mod repair;

#[derive(Clone)]
pub(crate) struct Replicas {
    pub shards: ReplicationClient,
    pub peer: Peer,
    /// The instances of the remote shards whose responses are accepted.
    basis: Basis,
    /// Whether the calls yield to clients.
    is_background: bool,
}

impl Replicas {
    pub fn new(
        shards: ReplicationClient,
        remotes: Remotes,
        namespace: &Namespace,
        cluster: ClusterName,
    ) -> Self {
        Self {
            shards,
            peer: Peer {
                remotes,
                cluster,
                namespace: namespace.name.clone(),
                namespace_id: namespace.id.clone(),
            },
            basis: Basis::default(),
            is_background: false,
        }
    }

    /// Makes comparisons extend `basis`, and fail if a remote shard responds under an instance id that
    /// `basis` does not have.
    pub fn resting_on(mut self, basis: &Basis) -> Self {
        self.basis = basis.clone();
        self
    }

    pub fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    /// Checks that the remote cluster is no old copy, and reads its state of the namespace, with its
    /// dead letters and its damaged runs.
    pub async fn read_remote(&self) -> Result<CompareRunsResponse, ComparisonError> {
        let checked = tally::check(&self.peer.remotes, &self.peer.cluster).await;
        checked.map_err(|doubt| match doubt {
            Doubt::OldCopy(copy) => ComparisonError::OldCopy(copy.to_string()),
            Doubt::Unknown(status) => self.unknown(&status),
        })?;
        self.call(CompareRunsRequest {
            dead_letters_of: self.own_name(),
            ..Default::default()
        })
        .await
    }

    /// Returns the remote shards, with how far each has replicated to this cluster. Empty for a
    /// Temporal cluster and for releases before 0.3.0.
    pub async fn remote_progress(&self) -> Result<Vec<ShardProgress>, ComparisonError> {
        let request = CompareRunsRequest {
            progress_of: self.own_name(),
            ..Default::default()
        };
        let mut shards = self.call(request).await?.shards;
        // A level 3 host does not log the changes that it receives, so they cannot be rechecked.
        if self.peer.remotes.clusters().format_level() < FormatLevel::V4 {
            for shard in &mut shards {
                shard.earlier_instance_ids.clear();
                shard.earlier_instances.clear();
            }
        }
        Ok(shards)
    }

    /// Tells a partial remote cluster that it has every run of this one.
    pub async fn report_filled(&self) -> Result<(), ComparisonError> {
        let request = remotes::request(CompareRunsRequest {
            namespace_id: self.peer.namespace_id.to_string(),
            filled_by: self.own_name(),
            ..Default::default()
        });
        let reported = async {
            let mut client = self.peer.remotes.extension(&self.peer.cluster)?;
            client.compare_runs(request).await
        };
        reported
            .await
            .map(drop)
            .map_err(|status| self.unknown(&status))
    }

    async fn call(
        &self,
        request: CompareRunsRequest,
    ) -> Result<CompareRunsResponse, ComparisonError> {
        let response = self.peer.call(request).await;
        response.map_err(|status| self.unknown(&status))
    }

    fn unknown(&self, status: &Status) -> ComparisonError {
        ComparisonError::Unknown(self.peer.describe_failure(status))
    }

    fn own_name(&self) -> String {
        self.peer.remotes.clusters().current_name().to_string()
    }

    fn shard_of(&self, workflow_id: &str) -> i32 {
        let id = self.peer.namespace_id.as_str();
        self.shards.shard_of(id, workflow_id).get()
    }
}

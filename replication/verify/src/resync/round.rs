//! One round: reads the changed runs from the shards' logs and compares them. At rest it costs one
//! call to each history host and one to the remote cluster, whatever the number of namespaces.

use std::time::Duration;

use futures::future::join_all;
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceRequest;
use proto_replication::meridian::replication::v1::{
    PollShardChangesRequest, ShardChanges, ShardProgress,
};
use replication_peer::remotes;
use schema_store::StoreError;
use tokio::time::Instant;

use super::standing::{Backfill, Standing};
use crate::{
    error::ComparisonError,
    progress,
    settings::{PASS_INTERVAL, RUNS_PER_SECOND},
    verifier::{Polled, RemoteNamespace, RoundLimits, SilentShards},
};

/// The logs return no change that is younger than this.
const LOG_DELAY: Duration = Duration::from_secs(3);
/// How often a cluster that does not report its progress is asked again.
const REPROBE_EVERY: Duration = Duration::from_secs(30);

/// Why a round did not compare every changed run.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error("replication with cluster {0} is disabled")]
    Disabled(ClusterName),
    #[error("cannot read the requests for a full pass: {0}")]
    Store(#[from] StoreError),
    #[error(transparent)]
    Remote(#[from] ComparisonError),
    #[error(transparent)]
    Shards(#[from] SilentShards),
}

#[derive(Default)]
pub(super) struct Round {
    /// Whether the logs have more entries that are ready to be read.
    pub has_backlog: bool,
    /// Why some shards were left out. The result then stays as old as it is.
    pub obstacle: Option<RoundError>,
}

impl Standing {
    pub(super) async fn round(&mut self) -> Result<Round, RoundError> {
        self.sync_directory();
        let context = self.context.clone();
        let (deps, verifier) = (&context.deps, &mut self.driver.verifier);
        if verifier.namespaces.is_empty() {
            verifier.record.passes.clear();
            return Ok(Round::default());
        }
        let requests = deps
            .store
            .requests(&verifier.cluster, verifier.record.last_request_id);
        for (request_id, id) in requests.await? {
            verifier.accept_request(request_id, &id);
        }
        let peer = deps.remotes.clusters().get(&verifier.cluster);
        if !peer.is_some_and(|peer| remotes::may_replicate(&peer, &deps.settings)) {
            self.backfills.values_mut().for_each(Backfill::cancel);
            return Err(RoundError::Disabled(verifier.cluster.clone()));
        }
        let began = Instant::now();
        verifier.round_time = self.context.now();
        let remote = self.probe_remote().await?;
        self.check_namespaces().await;
        let request = self.driver.verifier.poll_request(&self.saved.shards);
        let limit = request.limit;
        let changes = self.read_changes(request, &remote, began).await;
        let mut local = changes.iter().filter_map(|shard| shard.progress.as_ref());
        self.drive_backfills(local.any(|shard| shard.needs_resync));
        let here = deps.remotes.clusters().current_name();
        let polled = Polled {
            here,
            changes,
            remote,
            began,
        };
        let changes = self.driver.verifier.take_changes(polled, limit)?;

        self.execute(self.driver.verifier.rechecks(Instant::now()))
            .await;
        self.execute(changes.comparisons).await;
        if let Ok(read_time) = changes.read_time {
            self.repair_findings().await;
            let limits = RoundLimits {
                may_resend: deps.settings.get(&RUNS_PER_SECOND) > 0,
                pass_interval: deps.settings.get(&PASS_INTERVAL),
            };
            self.driver
                .verifier
                .end_round(read_time, limits, Instant::now());
        }
        Ok(Round {
            has_backlog: changes.has_backlog,
            obstacle: changes.read_time.err().map(RoundError::from),
        })
    }

    /// Follows the databases of both clusters, and the namespaces that they share.
    fn sync_directory(&mut self) {
        let (deps, verifier) = (&self.context.deps, &mut self.driver.verifier);
        let (clusters, now) = (deps.remotes.clusters(), Instant::now());
        if let Some(remote) = clusters.get(&verifier.cluster)
            && verifier.sync_databases(&clusters.current(), &remote, now)
        {
            self.backfills.clear();
            (self.saved_at, self.skip_probes_until) = (None, None);
        }
        verifier.sync_namespaces(
            deps.registry.all(),
            &clusters.current_name(),
            self.context.now(),
            now,
        );
        self.backfills
            .retain(|id, _| verifier.namespaces.contains_key(id));
    }

    /// Reads the remote cluster's shards. Empty if it does not report them.
    async fn probe_remote(&mut self) -> Result<Vec<ShardProgress>, ComparisonError> {
        let is_skipped = self
            .skip_probes_until
            .is_some_and(|until| Instant::now() < until);
        let namespaces = &self.driver.verifier.namespaces;
        let index = self.probe_index % namespaces.len().max(1);
        let Some(state) = namespaces.values().nth(index).filter(|_| !is_skipped) else {
            return Ok(Vec::new());
        };
        let shards = self
            .driver
            .replicas(&state.namespace)
            .remote_progress()
            .await;
        match &shards {
            Ok(shards) if shards.is_empty() => {
                self.skip_probes_until = Some(Instant::now() + REPROBE_EVERY);
            }
            Ok(_) => {}
            // The remote cluster may only be missing this namespace.
            Err(_) => self.probe_index = index + 1,
        }
        shards
    }

    async fn check_namespaces(&mut self) {
        let due = self.driver.verifier.due_checks(Instant::now());
        let reads = Vec::from_iter(due.iter().map(|namespace| self.read_remote(namespace)));
        for (namespace, result) in due.iter().zip(join_all(reads).await) {
            self.driver
                .verifier
                .record_check(&namespace.id, result, Instant::now());
        }
    }

    async fn read_remote(&self, namespace: &Namespace) -> Result<RemoteNamespace, ComparisonError> {
        let replicas = self.driver.replicas(namespace);
        let describe = async {
            let request = remotes::request(DescribeNamespaceRequest {
                namespace: namespace.name.to_string(),
                ..Default::default()
            });
            let mut client = self.driver.remotes.workflows(&replicas.peer.cluster)?;
            client.describe_namespace(request).await
        };
        let (summary, described) = tokio::join!(replicas.read_remote(), describe);
        Ok(RemoteNamespace {
            summary: summary?,
            described: described.ok().map(tonic::Response::into_inner),
        })
    }

    /// Reads the logs, given the remote shards as they were shortly after `probed`.
    ///
    /// Changes that came from the remote cluster are skipped only if its known instances outlived
    /// them. Otherwise their sender may be an instance that was never probed and was lost in a
    /// restore.
    async fn read_changes(
        &self,
        mut request: PollShardChangesRequest,
        remote: &[ShardProgress],
        probed: Instant,
    ) -> Vec<ShardChanges> {
        if !self.driver.verifier.basis.has_new_instance(remote) {
            let changes = progress::poll(&self.driver.shards, request.clone()).await;
            if probed.elapsed() < LOG_DELAY {
                return changes;
            }
        }
        request.recheck_received = true;
        progress::poll(&self.driver.shards, request).await
    }
}

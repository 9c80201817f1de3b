//! A standalone activity of a Temporal Server, which has a state of it and no events. The core makes events of that state, and they
//! go the way of all others. A task that has only what changed has the whole fetched.

use cluster_core::{
    NonHistoryState,
    component::standalone::{ToldActivity, ToldHistory},
};
use cluster_shard::{ReadError, Txn};
use proto_ids::{ClusterName, RunKey};
use proto_messages::{standalone::ARCHETYPE, temporal::api::common::v1::WorkflowExecution};
use proto_replication::{
    meridian::replication::v1::Outcome,
    temporal::server::api::adminservice::v1::SyncWorkflowStateRequest,
};
use replication_peer::{
    remotes::request,
    wire::{self, EventCheck, IncomingHistory},
};
use tonic::{Code, Status};

use super::{
    absorb,
    activity::{self, Taken},
    context::{Applier, ApplyTarget, Progress},
    status,
};

impl Applier {
    /// The state that it has there now; none when it is gone.
    pub(super) async fn fetch_standalone(
        &self,
        source: &ClusterName,
        key: &RunKey,
    ) -> Result<Option<Box<ToldActivity>>, Status> {
        let wanted = SyncWorkflowStateRequest {
            namespace_id: key.namespace_id.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.activity_id().unwrap_or_default().to_owned(),
                run_id: key.run_id.to_string(),
            }),
            target_cluster_id: i32::try_from(self.here().initial_version).unwrap_or_default(),
            archetype_id: ARCHETYPE,
            ..Default::default()
        };
        let mut admin = self.deps().remotes.admin(source)?;
        let artifact = match admin.sync_workflow_state(request(wanted)).await {
            Ok(answer) => answer.into_inner().versioned_transition_artifact,
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            Err(status) => return Err(status),
        };
        match wire::of_standalone(artifact.as_ref()) {
            Ok(None) => Err(Status::data_loss(format!(
                "cluster {source} returned incomplete state for {key}"
            ))),
            told => told.map_err(|error| Status::data_loss(error.to_string())),
        }
    }

    /// Brings the run to that state. What a crash leaves of it is a state between, from which the task goes on when it comes again.
    pub(super) async fn standalone(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        told: &ToldActivity,
        progress: &mut Progress,
    ) -> Result<Outcome, Status> {
        let writer = self.deps().clusters.cluster_of(told.version);
        let is_from_writer = told.version.get() != 0 && writer == at.source;
        let history = match at.shard.read(key, |run| told.end_of(run)).await {
            // Its writer has events of its own, and sends them if it can.
            Ok(end) if !is_from_writer => end.filter(|_| !self.hears_from(at, &writer)),
            Ok(_) | Err(ReadError::NotFound) => {
                let aliases = &at.namespace.custom_search_attribute_aliases;
                Some(told.history(key, aliases).map_err(|refusal| {
                    let text = format!(
                        "cannot start the replicated activity in this cluster: {refusal:?}"
                    );
                    Status::invalid_argument(text)
                })?)
            }
            Err(error) => return Err(status::read(error)),
        };
        if let Some(ToldHistory { items, batches }) = history {
            let history = IncomingHistory {
                items,
                batches,
                new_run: None,
                check: EventCheck::Derived,
                non_history: NonHistoryState {
                    // It may lose, and its request to cancel with it.
                    cancel_request_id: String::new(),
                    ..told.non_history()
                },
            };
            self.history(at, key, history, progress).await?;
        }
        let take = async |txn: &mut Txn| {
            match txn.peek(&key.run_id).await? {
                None => return Ok(Taken::Skipped),
                Some(run) if run.last_version() != told.version => return Ok(Taken::Duplicate),
                Some(_) => {}
            }
            absorb::take_non_history(txn, &key.run_id, told.non_history()).await?;
            match told.pending(is_from_writer) {
                Some(pending) => activity::sync(txn, &key.run_id, pending).await,
                None => Ok(Taken::Duplicate),
            }
        };
        let taken = at
            .shard
            .replicate(&key.namespace_id, &key.workflow_id, take);
        Ok(
            match taken.await.map_err(|error| status::txn(error, key))? {
                Taken::Skipped => Outcome::Skipped,
                Taken::Duplicate if progress.events == 0 => Outcome::Duplicate,
                _ => Outcome::Applied,
            },
        )
    }

    /// Whether that is a third cluster of the namespace.
    fn hears_from(&self, at: &ApplyTarget, cluster: &ClusterName) -> bool {
        let is_third = *cluster != at.source && *cluster != self.here().name;
        is_third && at.namespace.clusters.contains(cluster)
    }
}

//! A standalone activity of a Temporal Server, which has a state of it and no events. The core makes events of that state, and they
//! go the way of all others. A task that has only what changed has the whole fetched.

use cluster_core::component::standalone::ToldActivity;
use cluster_shard::{ReadError, Txn};
use proto_ids::{ClusterName, RunKey};
use proto_messages::{
    meridian::replication::v1::Outcome,
    standalone::ARCHETYPE,
    temporal::{
        api::common::v1::WorkflowExecution, server::api::adminservice::v1::SyncWorkflowStateRequest,
    },
};
use tonic::{Code, Status};

use super::{
    Applier, ApplyTarget, Progress, absorb,
    activity::{self, Taken},
    status,
};
use crate::{
    remotes::request,
    wire::{self, IncomingHistory},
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
                "{source} tells only a part of {key}"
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
        let aliases = &at.namespace.custom_search_attribute_aliases;
        let (news, is_known) = match at
            .shard
            .read(key, |run| told.news(key, Some(run), aliases))
            .await
        {
            Ok(news) => (news, true),
            Err(ReadError::NotFound) => (told.news(key, None, aliases), false),
            Err(error) => return Err(status::read(error)),
        };
        let news = news.map_err(|refusal| {
            Status::invalid_argument(format!("the activity cannot be started here: {refusal:?}"))
        })?;
        if news.items.is_empty() {
            self.reapply_event(at, key, &news.lost).await?;
            return Ok(Outcome::Duplicate);
        }
        if !news.batches.is_empty() {
            let history = IncomingHistory {
                items: news.items,
                batches: news.batches,
                new_run: None,
                non_history: news.non_history.clone(),
            };
            self.history(at, key, history, progress).await?;
        }
        // What it only passes on was made of a state that is here, or comes from its writer, and has lost detail on the way.
        let is_first_hand =
            told.version.get() == 0 || self.deps().clusters.cluster_of(told.version) == at.source;
        let pending = news.pending.filter(|_| is_first_hand || !is_known);
        let take = async |txn: &mut Txn| {
            if txn.peek(&key.run_id).await?.is_none() {
                return Ok(Taken::Skipped);
            }
            absorb::take_non_history(txn, &key.run_id, news.non_history).await?;
            match pending {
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
}

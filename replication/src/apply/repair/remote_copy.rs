//! The calls that a repair makes to another cluster.

use bytes::Bytes;
use cluster_core::{BranchDigest, EventBatch, NonHistoryState, VersionItem};
use proto_ids::{ClusterName, EventId, RunKey, ShardId};
use proto_messages::{
    Wire,
    temporal::{
        api::{common::v1::WorkflowExecution, history::v1::HistoryEvent},
        server::api::{enums::v1::TaskType, persistence::v1::ReplicationTaskInfo},
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    AddTasksRequest, DescribeMutableStateRequest, GetWorkflowExecutionRawHistoryV2Request,
    GetWorkflowExecutionRawHistoryV2Response, ReapplyEventsRequest, add_tasks_request,
};
use replication_ndc::{branch, divergence::BranchCopy};
use replication_peer::{
    dlq::CATEGORY,
    dropped_fields::DroppedFields,
    remotes::{Remotes, request},
    wire::{self, Checkpoint},
};
use tonic::{Code, Status};

use super::local_copy::flatten;
use crate::apply::backfill::whole_history_request;

/// Batches in one page.
const PAGE: i32 = 1_000;

/// Ten times the default limit on the size of a history.
const HISTORY_BYTES_MAX: usize = 512 << 20;

/// Bytes of events in one call, below what a Temporal cluster accepts in one message.
const CALL_BYTES_MAX: usize = 2 << 20;

/// The current branch of another cluster's copy of a run. It is complete, and it matches its
/// digest if it has one.
pub(super) struct RemoteCopy {
    pub(super) items: Vec<VersionItem>,
    pub(super) batches: Vec<EventBatch>,
    pub(super) branch: BranchCopy,
    pub(super) non_history: NonHistoryState,
}

/// A run in another cluster.
#[derive(Clone, Copy)]
pub(super) struct RemoteRun<'a> {
    pub(super) remotes: &'a Remotes,
    pub(super) dropped_fields: &'a DroppedFields,
    pub(super) cluster: &'a ClusterName,
    pub(super) key: &'a RunKey,
}

impl RemoteRun<'_> {
    /// Fetches the copy. Returns `None` if the cluster does not have the run, and DATA_LOSS if its
    /// copy is damaged.
    pub(super) async fn fetch(self) -> Result<Option<RemoteCopy>, Status> {
        let Some(mut page) = self.page(PAGE, Bytes::new()).await? else {
            return Ok(None);
        };
        let items = wire::items_from_wire(&page.version_history.take().unwrap_or_default().items);
        branch::check(&items).map_err(|error| self.damaged(error))?;
        let last = items.last().copied().unwrap_or_default().event_id;
        let state = page.run_state.take();
        let checkpoints = Checkpoint::read(state.as_ref()).map_err(|error| self.damaged(error))?;
        let Some(batches) = self.read_batches(page, &items, last).await? else {
            return Ok(None);
        };
        let events = flatten(&batches);
        let digest = checkpoints.iter().find(|c| c.event_id == last);
        if digest.is_some_and(|end| end.digest != BranchDigest::EMPTY.extend_all(&events)) {
            return Err(self.damaged("its events do not match their digest"));
        }
        let non_history = state.as_ref().map(wire::non_history_from_wire);
        Ok(Some(RemoteCopy {
            items,
            batches,
            branch: BranchCopy {
                events,
                is_verified: digest.is_some(),
            },
            non_history: non_history.unwrap_or_default(),
        }))
    }

    /// Returns the last event of the current branch, or `None` if the cluster does not have the run.
    pub(super) async fn last_event(self) -> Result<Option<VersionItem>, Status> {
        let page = self.page(1, Bytes::new()).await?;
        Ok(page.map(|page| {
            let items = wire::items_from_wire(&page.version_history.unwrap_or_default().items);
            items.last().copied().unwrap_or_default()
        }))
    }

    /// Returns the version history of every branch that the cluster has of the run.
    pub(super) async fn branches(self, namespace: String) -> Result<Vec<Vec<VersionItem>>, Status> {
        let wanted = DescribeMutableStateRequest {
            namespace,
            execution: Some(self.execution()),
            skip_force_reload: true,
            ..Default::default()
        };
        let mut admin = self.remotes.admin(self.cluster)?;
        let response = admin
            .describe_mutable_state(request(wanted))
            .await?
            .into_inner();
        let state = response
            .database_mutable_state
            .or(response.cache_mutable_state);
        let versions = state.and_then(|state| state.execution_info?.version_histories);
        let histories = versions.unwrap_or_default().histories;
        Ok(histories
            .iter()
            .map(|history| wire::items_from_wire(&history.items))
            .collect())
    }

    /// Has the cluster, which must be active, reapply events of this run.
    pub(super) async fn reapply(self, mut events: &[HistoryEvent]) -> Result<(), Status> {
        while !events.is_empty() {
            let mut bytes = 0;
            let fitting = events.iter().take_while(|event| {
                bytes += event.wire_len();
                bytes <= CALL_BYTES_MAX
            });
            let (chunk, rest) = events.split_at(fitting.count().max(1));
            events = rest;
            let wanted = ReapplyEventsRequest {
                workflow_execution: Some(self.execution()),
                events: Some(wire::events_to_blob(chunk)),
                namespace_id: self.key.namespace_id.to_string(),
            };
            let mut admin = self.remotes.admin(self.cluster)?;
            admin.reapply_events(request(wanted)).await?;
        }
        Ok(())
    }

    /// Has the cluster resend the attempts, heartbeats and pauses of these activities.
    pub(super) async fn resend_activities(self, activities: &[VersionItem]) -> Result<(), Status> {
        let known = self.remotes.clusters().get(self.cluster);
        let Some(cluster) = known.filter(|c| c.shard_count > 0 && !activities.is_empty()) else {
            return Ok(());
        };
        let key = self.key;
        let task = |scheduled: &VersionItem| {
            let raw = ReplicationTaskInfo {
                namespace_id: key.namespace_id.to_string(),
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
                task_type: TaskType::ReplicationSyncActivity as i32,
                scheduled_event_id: scheduled.event_id.get(),
                version: scheduled.version.get(),
                archetype_id: cluster_core::WORKFLOW_ARCHETYPE,
                ..ReplicationTaskInfo::default()
            };
            add_tasks_request::Task {
                category_id: CATEGORY,
                blob: Some(wire::blob(raw.to_wire())),
            }
        };
        let shard = ShardId::for_workflow(&key.namespace_id, &key.workflow_id, cluster.shard_count);
        let wanted = AddTasksRequest {
            shard_id: shard.get(),
            tasks: activities.iter().map(task).collect(),
        };
        let mut admin = self.remotes.admin(self.cluster)?;
        admin.add_tasks(request(wanted)).await.map(drop)
    }

    /// Reads pages until the batch with event `last`. Events written since then are left out.
    async fn read_batches(
        self,
        mut page: GetWorkflowExecutionRawHistoryV2Response,
        items: &[VersionItem],
        last: EventId,
    ) -> Result<Option<Vec<EventBatch>>, Status> {
        let (mut batches, mut next, mut bytes) = (Vec::new(), EventId::new(1), 0);
        loop {
            self.dropped_fields
                .report(self.key, &page.history_batches)
                .await?;
            for blob in &page.history_batches {
                let batch = wire::batch_from_blob(blob).map_err(|error| self.damaged(error))?;
                let version_of = |id| branch::version_of(items, id) == Some(batch.version());
                let end = EventId::new(batch.next_event_id().get() - 1);
                if batch.first_event_id() != next || !version_of(next) || !version_of(end) {
                    return Err(self.damaged(format!("event {next} is missing or misplaced")));
                }
                bytes += blob.data.len();
                next = end.next();
                batches.push(batch);
                if end == last {
                    return Ok(Some(batches));
                }
            }
            if bytes > HISTORY_BYTES_MAX {
                return Err(self.damaged(format!("it exceeds {HISTORY_BYTES_MAX} bytes")));
            }
            // The run may be in the middle of its deletion, or have switched branches.
            let incomplete = || {
                let (cluster, key) = (self.cluster, self.key);
                Status::unavailable(format!(
                    "cluster {cluster} did not return event {next} of {key}"
                ))
            };
            if page.history_batches.is_empty() || page.next_page_token.is_empty() {
                return Err(incomplete());
            }
            page = match self.page(PAGE, page.next_page_token).await {
                Ok(Some(page)) => page,
                Ok(None) => return Ok(None),
                Err(status) if status.code() == Code::InvalidArgument => return Err(incomplete()),
                Err(status) => return Err(status),
            };
        }
    }

    async fn page(
        self,
        maximum_page_size: i32,
        next_page_token: Bytes,
    ) -> Result<Option<GetWorkflowExecutionRawHistoryV2Response>, Status> {
        let wanted = GetWorkflowExecutionRawHistoryV2Request {
            next_page_token,
            with_checkpoints: true,
            ..whole_history_request(self.key, maximum_page_size)
        };
        let mut admin = self.remotes.admin(self.cluster)?;
        let call = admin.get_workflow_execution_raw_history_v2(request(wanted));
        match call.await {
            Ok(page) => Ok(Some(page.into_inner())),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status),
        }
    }

    fn execution(self) -> WorkflowExecution {
        WorkflowExecution {
            workflow_id: self.key.workflow_id.to_string(),
            run_id: self.key.run_id.to_string(),
        }
    }

    fn damaged(self, why: impl std::fmt::Display) -> Status {
        Status::data_loss(format!(
            "cluster {}'s copy of {} is damaged: {why}",
            self.cluster, self.key
        ))
    }
}

//! The apply service: what worker hosts and frontends of the same cluster ask of the owner of a shard.

use std::time::Duration;

use proto_ids::{ClusterName, NamespaceId, RunKey, ShardId, TaskId, maps::HashMap};
use proto_messages::{temporal::api::common::v1::WorkflowExecution, time};
use proto_replication::meridian::replication::v1::{
    ActivateRunsResponse, ApplyRequest, ApplyResponse, AwaitConfirmationRequest,
    AwaitConfirmationResponse, CompareRunsResponse, CompareShardRunsRequest,
    CompareWithPeerRequest, CompareWithPeerResponse, CopiedRunsRequest, DiscardUnconfirmedRequest,
    DiscardUnconfirmedResponse, ExportRunsRequest, ExportRunsResponse, FlushBufferedEventsRequest,
    FlushBufferedEventsResponse, FreezeNamespaceRequest, FreezeNamespaceResponse,
    GetHistoryDigestsResponse, GetReplaysResponse, GetShardHistoryDigestsRequest,
    GetShardReplicationStatusRequest, GetShardReplicationStatusResponse, ImportRunsRequest,
    ImportRunsResponse, ListChangedRunsRequest, ListChangedRunsResponse, ListShardRunKeysRequest,
    ListShardRunKeysResponse, ListShardRunsRequest, ListShardRunsResponse,
    ListShardUnreplicatedRequest, ListShardUnreplicatedResponse, PollShardChangesRequest,
    PollShardChangesResponse, RecreateRunRequest, RecreateRunResponse, RepairRunRequest,
    RepairRunResponse, RepeatDeletionsRequest, RepeatDeletionsResponse, UnfreezeNamespaceRequest,
    UnfreezeNamespaceResponse, UnreplicatedRun,
};
use proto_services::meridian::replication::v1::replication_apply_service_server::ReplicationApplyService;
use replication_peer::wire;
use tonic::{Request, Response, Status};

use super::{ReplicationHost, run_key, standing};
use crate::{apply::status, copy};

/// Rows looked at for one page of the tail.
const TAIL_PAGE_MAX: usize = 1_000;

/// Longest time a namespace stays shut by one call, whatever was asked for.
const HOLD_MAX: Duration = Duration::from_secs(60);

/// Runs in one call for digests.
const DIGESTS_MAX: usize = 100;

#[proto_async_impl::async_impl]
impl ReplicationApplyService for ReplicationHost {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let request = request.into_inner();
        let key = request.task.as_ref().map(wire::run_key).unwrap_or_default();
        let collected = request.task.as_ref().filter(|_| request.was_collected);
        let collected_version =
            collected.and_then(|task| Some(task.raw_task_info.as_ref()?.version));
        let mut response = self.applier.apply(request).await?;
        if let Some(version) = collected_version {
            self.deps
                .shards
                .note_collected(&key.namespace_id, version.into());
        }
        // Read afterwards: if this is still the source's version, every later version builds on the task.
        let namespace = self.deps.registry.by_id(&key.namespace_id);
        response.failover_version = namespace.map_or(0, |n| n.failover_version.get());
        Ok(Response::new(response))
    }

    async fn get_shard_replication_status(
        &self,
        request: Request<GetShardReplicationStatusRequest>,
    ) -> Result<Response<GetShardReplicationStatusResponse>, Status> {
        let request = request.into_inner();
        let mut answer = GetShardReplicationStatusResponse::default();
        let pages = match request.streams_only {
            true => 0,
            false => standing::PAGES_ASKED,
        };
        for shard in self.deps.shards.owned() {
            if !request.shard_ids.is_empty() && !request.shard_ids.contains(&shard.id().get()) {
                continue;
            }
            if request.ledger_backlog_only {
                answer
                    .shards
                    .push(self.applier.ledger_backlog(&shard).await?);
                continue;
            }
            // Before the queue is read: a buffered event must appear in at least one of the two.
            let writes = request
                .streams_only
                .then(|| standing::writes(&shard))
                .flatten();
            let clusters = &request.remote_clusters;
            let stands = match request.pending_only {
                true => standing::pending_only(self, &shard, clusters).await,
                false => standing::of(self, &shard, clusters, pages).await,
            };
            let (mut status, mut namespaces) = stands.map_err(status::shard)?;
            status.buffered_events_known = writes.is_some();
            status.writes = writes.unwrap_or_default();
            self.report_held(&shard, clusters, &mut status, &mut namespaces)
                .await?;
            answer.shards.push(status);
            standing::merge(&mut answer.namespaces, namespaces);
        }
        Ok(Response::new(answer))
    }

    async fn list_shard_unreplicated(
        &self,
        request: Request<ListShardUnreplicatedRequest>,
    ) -> Result<Response<ListShardUnreplicatedResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        let remote = ClusterName::new(&request.remote_cluster);
        let remote = self.deps.clusters.get(&remote).ok_or_else(|| {
            Status::invalid_argument(format!(
                "cluster {} is unknown to this cluster; add it with `meridian cluster upsert`",
                request.remote_cluster
            ))
        })?;
        let readers = shard.replication_readers_of(&remote.name, remote.shard_count);
        let acked = readers.into_iter().map(|(_, reader)| reader.acked).min();
        let from = acked
            .unwrap_or_default()
            .max(TaskId::new(request.after_task_id + 1));
        let until = *shard.replication_watermark().borrow();
        let limit = usize::try_from(request.page_size)
            .unwrap_or(0)
            .clamp(1, TAIL_PAGE_MAX);
        let tasks = shard
            .replication_read(from, until, limit)
            .await
            .map_err(status::shard)?;
        let next = if tasks.len() == limit {
            tasks.last().map_or(0, |t| t.task_id.get())
        } else {
            0
        };
        let mut runs: HashMap<RunKey, UnreplicatedRun> = HashMap::default();
        for task in tasks {
            let is_wanted = request.namespace_id.is_empty()
                || task.run.namespace_id.as_str() == request.namespace_id;
            if !is_wanted {
                continue;
            }
            let (first, end) = standing::events_of(&task.task);
            let run = runs
                .entry(task.run.clone())
                .or_insert_with(|| UnreplicatedRun {
                    namespace_id: task.run.namespace_id.to_string(),
                    execution: Some(WorkflowExecution {
                        workflow_id: task.run.workflow_id.to_string(),
                        run_id: task.run.run_id.to_string(),
                    }),
                    shard_id: shard.id().get(),
                    first_event_id: first,
                    since: Some(time::to_proto(task.at)),
                    ..UnreplicatedRun::default()
                });
            run.next_event_id = run.next_event_id.max(end);
            run.version = run.version.max(task.task.version.get());
        }
        let runs = runs.into_values().collect();
        Ok(Response::new(ListShardUnreplicatedResponse {
            runs,
            next_after_task_id: next,
        }))
    }

    async fn get_shard_history_digests(
        &self,
        request: Request<GetShardHistoryDigestsRequest>,
    ) -> Result<Response<GetHistoryDigestsResponse>, Status> {
        let request = request.into_inner();
        if request.executions.len() > DIGESTS_MAX {
            return Err(Status::invalid_argument(format!(
                "at most {DIGESTS_MAX} runs can be compared in one call"
            )));
        }
        let shard = self.shard(request.shard_id).await?;
        let mut digests = Vec::with_capacity(request.executions.len());
        for execution in request.executions {
            let key = run_key(&request.namespace_id, Some(&execution))?;
            digests.push(self.digest(&shard, &key, execution).await?);
        }
        Ok(Response::new(GetHistoryDigestsResponse { digests }))
    }

    async fn freeze_namespace(
        &self,
        request: Request<FreezeNamespaceRequest>,
    ) -> Result<Response<FreezeNamespaceResponse>, Status> {
        let request = request.into_inner();
        let namespace_id = NamespaceId::new(&request.namespace_id);
        let hold = time::duration_from_proto(request.hold.as_ref()).min(HOLD_MAX);
        let (shards, until) = (&self.deps.shards, tokio::time::Instant::now() + hold);
        let first = self.shard(request.shard_id).await?;
        let others = request.other_shard_ids.iter();
        let mut frozen: Vec<_> = others
            .filter_map(|id| shards.serving((*id).into()))
            .collect();
        let mut response = FreezeNamespaceResponse {
            other_shard_ids: frozen.iter().map(|shard| shard.id().get()).collect(),
            ..Default::default()
        };
        frozen.push(first.clone());
        if request.probe {
            self.senders.suspend_collection().await;
            let probed = shards.freeze_probe(&frozen, until).await;
            probed.map_err(status::shard)?;
            return Ok(Response::new(response));
        }
        let result = shards.freeze_shards(&namespace_id, &frozen, until).await;
        result.map_err(status::shard)?;
        // Frozen implies held: without the stored hold nothing would keep a later owner from writing.
        let held = self.deps.registry.by_id(&namespace_id);
        if !held.is_some_and(|namespace| namespace.pause.is_on()) {
            shards.unfreeze(&namespace_id);
            return Err(cluster_rpc::status::failed_precondition(format!(
                "cannot pause writes: namespace {namespace_id} is not in the handover state"
            )));
        }
        response.last_task_id = first.replication_watermark().borrow().get() - 1;
        Ok(Response::new(response))
    }

    async fn await_confirmation(
        &self,
        request: Request<AwaitConfirmationRequest>,
    ) -> Result<Response<AwaitConfirmationResponse>, Status> {
        let request = request.into_inner();
        let (id, shard) = (request.namespace_id.into(), ShardId::new(request.shard_id));
        let confirmed = self.deps.shards.await_confirmation(&id, shard).await;
        confirmed.map_err(status::shard)?;
        Ok(Response::new(AwaitConfirmationResponse {}))
    }

    async fn unfreeze_namespace(
        &self,
        request: Request<UnfreezeNamespaceRequest>,
    ) -> Result<Response<UnfreezeNamespaceResponse>, Status> {
        let namespace_id = NamespaceId::new(request.into_inner().namespace_id);
        self.deps.shards.unfreeze(&namespace_id);
        Ok(Response::new(UnfreezeNamespaceResponse {}))
    }

    async fn list_shard_runs(
        &self,
        request: Request<ListShardRunsRequest>,
    ) -> Result<Response<ListShardRunsResponse>, Status> {
        let listed = self.shard_runs(request.into_inner()).await;
        listed.map(Response::new)
    }

    async fn list_changed_runs(
        &self,
        request: Request<ListChangedRunsRequest>,
    ) -> Result<Response<ListChangedRunsResponse>, Status> {
        let changed = self.changed_runs_with_batch(request.into_inner()).await;
        changed.map(Response::new)
    }

    async fn poll_shard_changes(
        &self,
        request: Request<PollShardChangesRequest>,
    ) -> Result<Response<PollShardChangesResponse>, Status> {
        self.poll_changes(request.get_ref()).map(Response::new)
    }

    async fn list_shard_run_keys(
        &self,
        request: Request<ListShardRunKeysRequest>,
    ) -> Result<Response<ListShardRunKeysResponse>, Status> {
        self.run_keys(request.into_inner()).await.map(Response::new)
    }

    async fn compare_with_peer(
        &self,
        request: Request<CompareWithPeerRequest>,
    ) -> Result<Response<CompareWithPeerResponse>, Status> {
        Ok(Response::new(
            self.compare_own_runs(request.get_ref()).await,
        ))
    }

    async fn compare_shard_runs(
        &self,
        request: Request<CompareShardRunsRequest>,
    ) -> Result<Response<CompareRunsResponse>, Status> {
        let compared = self.compare_runs(request.into_inner()).await;
        compared.map(Response::new)
    }

    async fn repeat_deletions(
        &self,
        request: Request<RepeatDeletionsRequest>,
    ) -> Result<Response<RepeatDeletionsResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        let repeated = shard
            .repeat_deletions(Some(&request.namespace_id.into()))
            .await;
        repeated.map_err(status::shard)?;
        Ok(Response::new(RepeatDeletionsResponse {}))
    }

    async fn repair_shard_run(
        &self,
        request: Request<RepairRunRequest>,
    ) -> Result<Response<RepairRunResponse>, Status> {
        let request = request.into_inner();
        let key = run_key(&request.namespace_id, request.execution.as_ref())?;
        let reapplied = Box::pin(self.applier.repair_run(&key, &request)).await?;
        Ok(Response::new(RepairRunResponse {
            reapplied_events: i32::try_from(reapplied).unwrap_or(i32::MAX),
        }))
    }

    async fn discard_shard_unconfirmed(
        &self,
        request: Request<DiscardUnconfirmedRequest>,
    ) -> Result<Response<DiscardUnconfirmedResponse>, Status> {
        let request = request.into_inner();
        let key = run_key(&request.namespace_id, request.execution.as_ref())?;
        let discarded = Box::pin(self.applier.discard_unconfirmed(&key, &request)).await;
        discarded.map(Response::new)
    }

    async fn flush_buffered_events(
        &self,
        request: Request<FlushBufferedEventsRequest>,
    ) -> Result<Response<FlushBufferedEventsResponse>, Status> {
        let flushed = self.flush_buffered(request.into_inner()).await;
        flushed.map(Response::new)
    }

    async fn export_runs(
        &self,
        request: Request<ExportRunsRequest>,
    ) -> Result<Response<ExportRunsResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        copy::export(&shard, request).await.map(Response::new)
    }

    async fn recreate_run(
        &self,
        request: Request<RecreateRunRequest>,
    ) -> Result<Response<RecreateRunResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        copy::recreate(&shard, request).await.map(Response::new)
    }

    async fn import_runs(
        &self,
        request: Request<ImportRunsRequest>,
    ) -> Result<Response<ImportRunsResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        copy::import(&shard, request).await.map(Response::new)
    }

    async fn activate_runs(
        &self,
        request: Request<CopiedRunsRequest>,
    ) -> Result<Response<ActivateRunsResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        copy::activate(&shard, request).await.map(Response::new)
    }

    async fn get_replays(
        &self,
        request: Request<CopiedRunsRequest>,
    ) -> Result<Response<GetReplaysResponse>, Status> {
        let request = request.into_inner();
        let shard = self.shard(request.shard_id).await?;
        copy::replays(&shard, request).await.map(Response::new)
    }
}

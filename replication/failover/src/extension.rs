//! The extension service between clusters and for operators: status, the unreplicated tail, digests, and
//! planned failover. What only the active cluster of a namespace can tell or do is passed on to it, so that an
//! operator needs one address.

use std::sync::Arc;

use cluster_audit::{Action, Actor, AuditLog, Begun};
use cluster_membership::Roster;
use cluster_rpc::{guard::check_speaks_for, origin, status};
use cluster_runtime::task::{TaskKind, Tasks};
use namespaces::{Namespace, Registry, replication_pause};
use proto_ids::{ClusterName, NamespaceId, NamespaceName, ShardId};
use proto_messages::{temporal::api::workflowservice::v1::DescribeNamespaceRequest, time};
use proto_replication::meridian::replication::v1::*;
use proto_services::{
    WARNING_HEADER,
    meridian::replication::v1::replication_extension_service_server::ReplicationExtensionService,
};
use replication_peer::{remotes, replaced::ReplacedCopies, tally};
use replication_verify::{
    compared::check_completeness, completeness::Check, lacking::lacking,
    progress::unacknowledged_shards,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Request, Response, Status, Streaming,
    codegen::BoxStream,
    metadata::{AsciiMetadataValue, MetadataMap},
};

use crate::{access::Access, local::LocalCluster, operation::log::OperationLog};

mod changed_namespaces;
mod comparison;
mod forwarded;
mod full_pass;
mod mark_complete;
pub(crate) mod peers;
mod repair_run;
mod replaced_copies;
mod replication_status;
pub(crate) mod switchover;
mod verification;

/// Runs in one message of the tail.
const TAIL_PAGE: i32 = 500;
/// Runs whose digests are asked for at once, per shard.
const DIGESTS_PAGE: usize = 100;
/// Messages a slow reader may be behind.
const BEHIND: usize = 16;

/// The dependencies of the service.
#[derive(Clone)]
pub struct ExtensionDeps {
    /// This cluster's namespaces and shards, and its connections.
    pub cluster: LocalCluster,
    /// The records of switchovers and forced failovers.
    pub operations: OperationLog,
    /// Namespaces as they are.
    pub registry: Registry,
    /// The hosts of this cluster.
    pub roster: Roster,
    /// Tells who asked for switchovers.
    pub audit: AuditLog,
    /// The copies that repairs replaced.
    pub replaced: ReplacedCopies,
    /// The group switchovers run in: they outlive their callers.
    pub tasks: Tasks,
    /// Lines that operators see beside every status.
    pub warnings: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

/// Serves the extension.
pub struct Extension(ExtensionDeps);

impl Extension {
    /// Over the shards of this cluster.
    pub fn new(deps: ExtensionDeps) -> Arc<Self> {
        Arc::new(Self(deps))
    }
}

impl Extension {
    /// The cluster that has to answer instead of this one: where the namespace is active.
    fn elsewhere<T>(
        &self,
        request: &Request<T>,
        namespace: Option<Arc<Namespace>>,
    ) -> Option<ClusterName> {
        let namespace = namespace?;
        let here = self.0.cluster.clusters.current_name();
        let passed_on = forwarded::is_last_hop(request);
        (!passed_on && !namespace.is_active_in(&here)).then(|| namespace.active_cluster.clone())
    }

    fn access(&self) -> Access<'_> {
        Access {
            registry: &self.0.registry,
            clusters: &self.0.cluster.clusters,
        }
    }

    /// Tells what operators should know; other clusters have nothing to do with it.
    fn warn<T>(&self, request: &Request<T>, told: &mut MetadataMap) {
        if !self.access().is_from_other_cluster(request) {
            add_warnings(told, (self.0.warnings)());
        }
    }

    /// What is to be said of clusters that run on an old copy of their store.
    async fn old_copies(&self) -> Vec<String> {
        let remotes = &self.0.cluster.remotes;
        let others = remotes.clusters().remotes();
        let glances = others.iter().map(|c| tally::glance(remotes, &c.name));
        let found = futures::future::join_all(glances).await;
        found.iter().flatten().map(ToString::to_string).collect()
    }

    /// The namespace as it is now, for the audit log.
    async fn brief(&self, name: &NamespaceName) -> String {
        let now = self.0.cluster.manager.get(name).await;
        now.map_or_else(|_| String::new(), |namespace| namespace.brief())
    }

    async fn begin(&self, actor: &Actor, action: Action) -> Result<Begun, Status> {
        let begun = self.0.audit.begin(actor, action).await;
        begun.map_err(|error| status::unavailable(error.to_string()))
    }

    /// Relays a response stream of `cluster`, and names the cluster if the connection fails.
    fn relay<T: Send + 'static>(
        &self,
        cluster: &ClusterName,
        stream: Streaming<T>,
    ) -> BoxStream<T> {
        let peer = self.0.cluster.remotes.label(cluster);
        Box::pin(futures::TryStreamExt::map_err(
            stream,
            move |error: Status| status::name_peer(error, &peer),
        ))
    }
}

/// Adds lines for operators to the headers of a response.
pub(crate) fn add_warnings(headers: &mut MetadataMap, lines: impl IntoIterator<Item = String>) {
    for line in lines {
        let line = line.replace(|c: char| !c.is_ascii_graphic(), " ");
        if let Ok(line) = AsciiMetadataValue::try_from(line) {
            headers.append(WARNING_HEADER, line);
        }
    }
}

/// The call as it is passed on. Its deadline stays the caller's.
pub(crate) fn passed_on<T>(request: Request<T>) -> Request<T> {
    // Who gave the command counts there, too.
    let (given, _, message) = request.into_parts();
    let mut on = Request::new(message);
    *on.metadata_mut() = origin::onward(&given);
    on.metadata_mut()
        .insert(forwarded::PASSED_ON, AsciiMetadataValue::from_static("1"));
    remotes::add_version_headers(&mut on);
    on
}

#[proto_async_impl::async_impl]
impl ReplicationExtensionService for Extension {
    async fn get_replication_status(
        &self,
        request: Request<GetReplicationStatusRequest>,
    ) -> Result<Response<GetReplicationStatusResponse>, Status> {
        let receivers = &request.get_ref().remote_clusters;
        forwarded::check_own_link(&request, "GetReplicationStatus", receivers).await?;
        let mut answer = Response::new(self.replication_status(&request).await);
        self.warn(&request, answer.metadata_mut());
        Ok(answer)
    }

    async fn list_unreplicated(
        &self,
        request: Request<ListUnreplicatedRequest>,
    ) -> Result<Response<BoxStream<ListUnreplicatedResponse>>, Status> {
        let namespace = self
            .access()
            .of_id(&request, &request.get_ref().namespace_id)
            .await?;
        let receiver = std::slice::from_ref(&request.get_ref().remote_cluster);
        forwarded::check_own_link(&request, "ListUnreplicated", receiver).await?;
        // The empty id selects all namespaces, including those that a cluster does not share.
        if namespace.is_none() && self.access().is_from_other_cluster(&request) {
            return Err(status::namespace_not_found(&request.get_ref().namespace_id));
        }
        let active = self.elsewhere(&request, namespace);
        if let Some(active) = active.filter(|_| !request.get_ref().here) {
            let answer = self
                .0
                .cluster
                .forwarding_client(&active)?
                .list_unreplicated(passed_on(request))
                .await?;
            return Ok(Response::new(self.relay(&active, answer.into_inner())));
        }
        let request = request.into_inner();
        let (send, receive) = mpsc::channel(BEHIND);
        let shards = self.0.cluster.shards.clone();
        self.0
            .tasks
            .spawn(TaskKind::Stream, "unreplicated-tail", async move {
                let remote = ClusterName::new(&request.remote_cluster);
                for shard_id in unacknowledged_shards(&shards, &remote).await {
                    let mut after_task_id = 0;
                    loop {
                        let page = ListShardUnreplicatedRequest {
                            shard_id,
                            namespace_id: request.namespace_id.clone(),
                            remote_cluster: request.remote_cluster.clone(),
                            after_task_id,
                            page_size: TAIL_PAGE,
                        };
                        let page = shards.list_shard_unreplicated(page).await;
                        let next = page.as_ref().map_or(0, |p| p.next_after_task_id);
                        let failed = page.is_err();
                        let message = page.map(|p| ListUnreplicatedResponse { runs: p.runs });
                        if send.send(message).await.is_err() || failed {
                            return;
                        }
                        if next == 0 {
                            break;
                        }
                        after_task_id = next;
                    }
                }
            });
        Ok(Response::new(Box::pin(ReceiverStream::new(receive))))
    }

    async fn get_history_digests(
        &self,
        request: Request<GetHistoryDigestsRequest>,
    ) -> Result<Response<GetHistoryDigestsResponse>, Status> {
        self.access()
            .of_id(&request, &request.get_ref().namespace_id)
            .await?;
        let request = request.into_inner();
        let shards = &self.0.cluster.shards;
        let mut by_shard: std::collections::BTreeMap<ShardId, Vec<_>> = Default::default();
        for execution in request.executions {
            let shard = shards.shard_of(&request.namespace_id, &execution.workflow_id);
            by_shard.entry(shard).or_default().push(execution);
        }
        let mut all = GetHistoryDigestsResponse::default();
        for (shard, executions) in by_shard {
            for page in executions.chunks(DIGESTS_PAGE) {
                let part = GetShardHistoryDigestsRequest {
                    shard_id: shard.get(),
                    namespace_id: request.namespace_id.clone(),
                    executions: page.to_vec(),
                };
                all.digests
                    .extend(shards.get_shard_history_digests(part).await?.digests);
            }
        }
        Ok(Response::new(all))
    }

    async fn compare_runs(
        &self,
        request: Request<CompareRunsRequest>,
    ) -> Result<Response<CompareRunsResponse>, Status> {
        let namespace = self
            .access()
            .of_id(&request, &request.get_ref().namespace_id)
            .await?;
        let here = self.0.cluster.clusters.current_name();
        let Some(namespace) = namespace.filter(|n| n.lives_in(&here)) else {
            return Err(self.namespace_missing(&request));
        };
        let filled_by = ClusterName::new(&request.get_ref().filled_by);
        if filled_by == here {
            self.mark_complete(&request, &namespace).await?;
        } else if !filled_by.is_empty() {
            check_speaks_for(request.extensions(), filled_by.as_str())?;
            let manager = &self.0.cluster.manager;
            let noted = manager.note_filled(&namespace.id, &filled_by).await;
            noted.map_err(|refusal| status::unavailable(refusal.to_string()))?;
        }
        let (shards, dlq) = (&self.0.cluster.shards, &self.0.cluster.dead_letters);
        let state = self.verification_state(&request, &namespace).await?;
        let clusters = &self.0.cluster.clusters;
        let answer = lacking(shards, clusters, dlq, &namespace, request.into_inner()).await?;
        Ok(Response::new(CompareRunsResponse {
            shards: state.shards,
            damaged_copies: state.damaged_copies,
            rollback: state.rollback,
            ..answer
        }))
    }

    async fn get_verification(
        &self,
        request: Request<GetVerificationRequest>,
    ) -> Result<Response<GetVerificationResponse>, Status> {
        let mut response = Response::new(self.verifications(&request).await?);
        let name = request.get_ref().namespace.as_str();
        let namespace = self.0.registry.by_name(&name.into());
        let paused = namespace
            .and_then(|namespace| replication_pause::describe(&namespace, self.wall_time()));
        add_warnings(response.metadata_mut(), paused);
        Ok(response)
    }

    async fn verify(
        &self,
        request: Request<VerifyRequest>,
    ) -> Result<Response<BoxStream<VerifyProgress>>, Status> {
        let progress = self.full_pass(request).await?;
        Ok(Response::new(Box::pin(ReceiverStream::new(progress))))
    }

    async fn repair_run(
        &self,
        request: Request<RepairRunRequest>,
    ) -> Result<Response<RepairRunResponse>, Status> {
        self.replace_run(request).await.map(Response::new)
    }

    async fn discard_unconfirmed(
        &self,
        request: Request<DiscardUnconfirmedRequest>,
    ) -> Result<Response<DiscardUnconfirmedResponse>, Status> {
        let message = request.get_ref();
        check_speaks_for(request.extensions(), &message.cluster_name)?;
        if self
            .access()
            .of_id(&request, &message.namespace_id)
            .await?
            .is_none()
        {
            return Err(status::namespace_not_found(&message.namespace_id));
        }
        let shards = &self.0.cluster.shards;
        let discarded = shards.discard_shard_unconfirmed(request.into_inner());
        discarded.await.map(Response::new)
    }

    async fn list_replaced_copies(
        &self,
        request: Request<ListReplacedCopiesRequest>,
    ) -> Result<Response<ListReplacedCopiesResponse>, Status> {
        self.replaced_copies(&request).await.map(Response::new)
    }

    async fn get_replaced_copy(
        &self,
        request: Request<GetReplacedCopyRequest>,
    ) -> Result<Response<GetReplacedCopyResponse>, Status> {
        self.replaced_copy(&request).await.map(Response::new)
    }

    async fn check_completeness(
        &self,
        request: Request<CheckCompletenessRequest>,
    ) -> Result<Response<BoxStream<CheckCompletenessResponse>>, Status> {
        Self::check_may_compare(&request).await?;
        let name = NamespaceName::new(&request.get_ref().namespace);
        let namespace = self.access().named(&request, name.as_str()).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(name.as_str()))?;
        if let Some(other) = self.compared_by(&request, &namespace)? {
            let mut client = self.0.cluster.forwarding_client(&other)?;
            let answer = client.check_completeness(passed_on(request)).await?;
            return Ok(Response::new(self.relay(&other, answer.into_inner())));
        }
        let (send, receive) = mpsc::channel(BEHIND);
        let actor = origin::actor(request.metadata(), request.extensions());
        let request = request.into_inner();
        let begun = match request.send_again {
            true => {
                let action = Action {
                    what: "SendAgain".to_owned(),
                    namespace: name.to_string(),
                    target: format!("{name} to {}", request.to_cluster),
                    ..Default::default()
                };
                Some(self.begin(&actor, action).await?)
            }
            false => None,
        };
        let (audit, deps) = (self.0.audit.clone(), self.0.cluster.clone());
        let work = async move {
            let to = ClusterName::new(&request.to_cluster);
            let check = Check::new(deps.shards, deps.remotes, &namespace, to, &deps.env.random);
            let (store, settings) = (&deps.verifications, &deps.settings);
            let found = check_completeness(check, store, settings, request, send).await;
            if let Some(begun) = begun {
                let after = format!("{} runs were sent again", found.sent_again);
                audit.end(begun, found.failure(), after).await;
            }
        };
        self.0.tasks.spawn(TaskKind::Stream, "completeness", work);
        Ok(Response::new(Box::pin(ReceiverStream::new(receive))))
    }

    async fn get_namespace_view(
        &self,
        request: Request<GetNamespaceViewRequest>,
    ) -> Result<Response<GetNamespaceViewResponse>, Status> {
        let namespace = self
            .access()
            .named(&request, &request.get_ref().namespace)
            .await?;
        let request = request.into_inner();
        let cluster = ClusterName::new(&request.cluster);
        let deps = &self.0.cluster;
        let describe = DescribeNamespaceRequest {
            namespace: request.namespace.clone(),
            ..Default::default()
        };
        if cluster == deps.clusters.current_name() {
            let namespace =
                namespace.ok_or_else(|| status::namespace_not_found(&request.namespace))?;
            return Ok(Response::new(GetNamespaceViewResponse {
                active_cluster: namespace.active_cluster.to_string(),
                failover_version: namespace.failover_version.get(),
                is_partial: namespace.is_partial(),
                fenced_version: namespace.fences.to_wire().pop(),
            }));
        }
        let mut there = deps.remotes.workflows(&cluster)?;
        let described = there.describe_namespace(remotes::request(describe)).await?;
        let described = described.into_inner();
        let id = NamespaceId::new(described.namespace_info.unwrap_or_default().id);
        let is_partial = match deps.remotes.is_partial(&cluster, &id).await {
            Err(status) if !replication_peer::tally::is_passing(&status) => false,
            told => told?,
        };
        Ok(Response::new(GetNamespaceViewResponse {
            is_partial,
            fenced_version: None,
            active_cluster: described
                .replication_config
                .unwrap_or_default()
                .active_cluster_name,
            failover_version: described.failover_version,
        }))
    }

    async fn switchover(
        &self,
        request: Request<SwitchoverRequest>,
    ) -> Result<Response<BoxStream<SwitchoverProgress>>, Status> {
        self.start_switchover(request).await.map(Response::new)
    }

    async fn compare_namespaces(
        &self,
        request: Request<CompareNamespacesRequest>,
    ) -> Result<Response<CompareNamespacesResponse>, Status> {
        self.changed_namespaces(request).await.map(Response::new)
    }

    async fn tally(
        &self,
        request: Request<TallyRequest>,
    ) -> Result<Response<TallyResponse>, Status> {
        check_speaks_for(request.extensions(), &request.get_ref().cluster_name)?;
        let answer = tally::answer(&self.0.cluster.remotes, request.into_inner());
        answer.await.map(Response::new)
    }

    async fn get_handoff(
        &self,
        request: Request<GetHandoffRequest>,
    ) -> Result<Response<GetHandoffResponse>, Status> {
        let namespace = self
            .access()
            .of_id(&request, &request.get_ref().namespace_id)
            .await?;
        let id = NamespaceId::new(request.into_inner().namespace_id);
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(id.as_str()))?;
        let handoff = namespace.pause.deadline().map(|deadline| Handoff {
            namespace_id: id.to_string(),
            from_cluster: namespace.active_cluster.to_string(),
            deadline: Some(time::to_proto(deadline)),
            failover_version: namespace.failover_version.get(),
            ..Default::default()
        });
        Ok(Response::new(GetHandoffResponse { handoff }))
    }
}

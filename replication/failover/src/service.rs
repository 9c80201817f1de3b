//! The gRPC edge of the failover service: access checks and validation.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use cluster_jobs::Jobs;
use cluster_rpc::{guard::check_speaks_for, origin, status};
use cluster_runtime::Metrics;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::*;
use proto_failover_service::meridian::failover::v1::failover_service_server::FailoverService;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::SwitchoverProgress;
use replication_peer::{dlq::unavailable, ledger, remotes};
use tonic::{Request, Response, Status, codegen::BoxStream};

use crate::{
    automatic::{self, status::READ_TIMEOUT, warning::Warnings},
    context::{FailoverDeps, MoveContext},
    error::FailoverError,
    extension::switchover::SOURCE_VERSION_HEADER,
    ledger::{delivery, query},
    operation::{
        coordinator,
        unrecorded::{self, UnrecordedDeps},
    },
    pair_record, peer, plan,
    preflight::{checks, facts, gather, stock_failover},
    readiness::{self, metrics::ReadinessMetrics, survey::Progress},
    replicas,
    retention::{self, RetentionDeps},
    status::{WAIT_DEFAULT, WAIT_MAX},
    watermark::source,
};

mod access;

const FACTS_TIMEOUT: Duration = Duration::from_secs(2);
const PAGE_SIZE_MAX: usize = 50;
const PLANS_PER_PAGE: usize = 20;
const RUN_ID_BYTES_MAX: usize = 255;

/// Serves preflight checks and failover operations.
pub struct Failovers(Arc<FailoverDeps>);

impl Failovers {
    /// Creates the service, and starts its jobs.
    pub fn start(deps: FailoverDeps, metrics: Metrics, jobs: &Jobs) -> Arc<Self> {
        let deps = Arc::new(deps);
        let cluster = &deps.cluster;
        cluster.monitor.start_polling(jobs);
        let unrecorded = UnrecordedDeps {
            operations: deps.operations.clone(),
            watermarks: deps.watermarks.clone(),
            registry: deps.registry.clone(),
            clusters: cluster.clusters.clone(),
        };
        unrecorded::start(unrecorded, jobs);
        let retention = RetentionDeps {
            operations: deps.operations.clone(),
            ledger: deps.ledger.clone(),
            plans: deps.plans.clone(),
            registry: deps.registry.clone(),
            settings: cluster.settings.clone(),
            clock: cluster.env.clock.clone(),
        };
        retention::start(retention, jobs);
        crate::durability::start(cluster.clone(), deps.registry.clone(), jobs);
        automatic::start(deps.automatic(), &metrics, jobs);
        plan::coordinator::start(deps.clone(), cluster.clusters.clone(), jobs);
        Arc::new(Self(deps))
    }

    /// Starts the job that keeps the readiness metrics current.
    pub fn export_metrics(&self, metrics: &Metrics, jobs: &Jobs) {
        let registry = self.0.registry.clone();
        let clusters = self.0.cluster.clusters.clone();
        let job = ReadinessMetrics::new(self.0.clone(), registry, clusters, metrics);
        jobs.spawn(move || job.clone());
    }

    /// Fails unless `target` is up and has the writes of the namespace, as `UpdateNamespace` requires
    /// before it makes that cluster active.
    pub async fn check_stock_failover(
        &self,
        actor: &Actor,
        namespace: Arc<Namespace>,
        target: &str,
    ) -> Result<(), Status> {
        let is_synchronous = namespace.synchronous().is_some();
        // The caller may be a tenant, whose own credentials cannot read the other cluster's state.
        let context = MoveContext::for_plan(self.0.clone(), namespace, target, actor)?;
        let evidence = Box::pin(gather::with_comparison(&context)).await;
        match stock_failover::refusal(&checks::report(&evidence, false), is_synchronous) {
            Some(reason) => Err(status::failed_precondition(reason)),
            None => Ok(()),
        }
    }
}

#[proto_async_impl::async_impl]
impl FailoverService for Failovers {
    async fn preflight(
        &self,
        request: Request<PreflightRequest>,
    ) -> Result<Response<PreflightResponse>, Status> {
        let message = request.get_ref();
        let context = self
            .context(&request, &message.namespace, &message.target_cluster, true)
            .await?;
        context.check_target_is_standby()?;
        let automatic = self.0.automatic();
        let (evidence, warnings) = tokio::join!(
            gather::with_comparison(&context),
            Warnings::read(&automatic, Some(context.namespace.clone()))
        );
        let mut report = checks::report(&evidence, message.strict);
        warnings.add_to_report(&mut report);
        Ok(Response::new(PreflightResponse {
            report: Some(report),
        }))
    }

    async fn get_status(
        &self,
        request: Request<GetStatusRequest>,
    ) -> Result<Response<GetStatusResponse>, Status> {
        let message = request.get_ref();
        let wait = match message.wait.map(Duration::try_from) {
            None => WAIT_DEFAULT,
            Some(Ok(wait)) if !wait.is_zero() && wait <= WAIT_MAX => wait,
            Some(_) => {
                return Err(status::invalid_argument(
                    "wait must be positive, and at most 10 s",
                ));
            }
        };
        let only = self.selected(&request, &message.namespace).await?;
        Ok(Response::new(
            crate::status::report(&self.0, only, wait).await,
        ))
    }

    async fn list_host_files(
        &self,
        _: Request<ListHostFilesRequest>,
    ) -> Result<Response<ListHostFilesResponse>, Status> {
        let hosts = crate::host_files::list(self.0.records.clone(), &self.0.membership).await;
        Ok(Response::new(ListHostFilesResponse {
            hosts: hosts.map_err(unavailable)?,
            gateways: self.0.polled_queues.gateways().await.map_err(unavailable)?,
            pair: pair_record::read(&self.0).await.map_err(unavailable)?,
        }))
    }

    async fn record_pair(
        &self,
        request: Request<RecordPairRequest>,
    ) -> Result<Response<RecordPairResponse>, Status> {
        let actor = origin::actor(request.metadata(), request.extensions());
        pair_record::write(&self.0, request.into_inner(), &actor).await?;
        Ok(Response::new(RecordPairResponse {}))
    }

    async fn get_readiness(
        &self,
        request: Request<GetReadinessRequest>,
    ) -> Result<Response<GetReadinessResponse>, Status> {
        let only = self
            .selected(&request, &request.get_ref().namespace)
            .await?;
        let automatic = self.0.automatic();
        let (assessment, warnings) = tokio::join!(
            readiness::assess(&self.0, only.clone(), readiness::TimeLimit::PerCall),
            Warnings::read(&automatic, only)
        );
        let mut namespaces = assessment.into_verdicts();
        for readiness in &mut namespaces {
            warnings.add_to(readiness);
        }
        let cluster = self.0.cluster.clusters.current_name().to_string();
        Ok(Response::new(GetReadinessResponse {
            cluster,
            namespaces,
        }))
    }

    async fn get_automatic_failover(
        &self,
        request: Request<GetAutomaticFailoverRequest>,
    ) -> Result<Response<GetAutomaticFailoverResponse>, Status> {
        let only = self
            .selected(&request, &request.get_ref().namespace)
            .await?;
        Ok(Response::new(
            automatic::status::report(&self.0.automatic(), only, READ_TIMEOUT).await,
        ))
    }

    async fn survey_cluster(
        &self,
        request: Request<SurveyClusterRequest>,
    ) -> Result<Response<ClusterSurvey>, Status> {
        let message = request.get_ref();
        check_speaks_for(request.extensions(), &message.cluster_name)?;
        let caller = ClusterName::new(&message.cluster_name);
        if message.verdicts_only {
            let deps = self.0.automatic();
            let survey = automatic::standby::survey(&deps, &caller, &message.namespace_id);
            return Ok(Response::new(survey.await));
        }
        let survey = readiness::survey::take(&self.0, &caller, &message.namespace_id);
        Ok(Response::new(survey.await))
    }

    async fn start_operation(
        &self,
        request: Request<StartOperationRequest>,
    ) -> Result<Response<StartOperationResponse>, Status> {
        let message = request.get_ref();
        let context = self
            .context(
                &request,
                &message.namespace,
                &message.target_cluster,
                message.dry_run,
            )
            .await?;
        let operation = Some(coordinator::start(context, request.into_inner()).await?);
        Ok(Response::new(StartOperationResponse { operation }))
    }

    async fn get_operation(
        &self,
        request: Request<GetOperationRequest>,
    ) -> Result<Response<GetOperationResponse>, Status> {
        let (message, log) = (request.get_ref(), &self.0.operations);
        let namespace = self.namespace(&request, &message.namespace).await?;
        let known_steps = message
            .wait_after_steps
            .and_then(|steps| usize::try_from(steps).ok());
        let operation = Some(
            log.get(namespace.id.as_str(), &message.id, known_steps)
                .await?,
        );
        Ok(Response::new(GetOperationResponse { operation }))
    }

    async fn list_operations(
        &self,
        request: Request<ListOperationsRequest>,
    ) -> Result<Response<ListOperationsResponse>, Status> {
        let (message, log) = (request.get_ref(), &self.0.operations);
        let namespace = self.namespace(&request, &message.namespace).await?;
        let size = match usize::try_from(message.page_size) {
            Ok(size @ 1..PAGE_SIZE_MAX) => size,
            _ => PAGE_SIZE_MAX,
        };
        let after = Some(message.next_page_token.as_str()).filter(|token| !token.is_empty());
        let operations = log.store.list(namespace.id.as_str(), after, size).await?;
        let last = operations.get(size - 1);
        Ok(Response::new(ListOperationsResponse {
            next_page_token: last.map(|last| last.id.clone()).unwrap_or_default(),
            operations: unrecorded::without_superseded(&operations),
        }))
    }

    async fn get_cluster_facts(
        &self,
        request: Request<GetClusterFactsRequest>,
    ) -> Result<Response<ClusterFacts>, Status> {
        let message = request.get_ref();
        let namespace = self.namespace(&request, &message.namespace).await?;
        if let Some(cluster) = self.other_cluster(&request, &namespace)? {
            let mut client = peer::client(&self.0.cluster.remotes, &cluster)?;
            let call = client.get_cluster_facts(remotes::request(message.clone()));
            return peer::within(FACTS_TIMEOUT, &cluster, call).await;
        }
        let serving = match (message.serving_only, message.is_fresh) {
            (false, _) => {
                return Ok(Response::new(
                    facts::of(&self.0, namespace, message.is_target).await,
                ));
            }
            (true, false) => self.0.probe.report(),
            (true, true) => self.0.probe.fresh_report().await,
        };
        Ok(Response::new(ClusterFacts {
            serving: Some(serving),
            ..Default::default()
        }))
    }

    async fn get_write_progress(
        &self,
        request: Request<GetWriteProgressRequest>,
    ) -> Result<Response<GetWriteProgressResponse>, Status> {
        let standby = ClusterName::new(&request.get_ref().cluster_name);
        check_speaks_for(request.extensions(), standby.as_str())?;
        let progress = source::progress(&self.0, &standby, request.get_ref());
        progress.await.map(Response::new)
    }

    async fn copy_operation(
        &self,
        request: Request<CopyOperationRequest>,
    ) -> Result<Response<CopyOperationResponse>, Status> {
        let Some(operation) = &request.get_ref().operation else {
            return Err(status::invalid_argument("operation is not set"));
        };
        self.shared_namespace(&request, &operation.namespace_id, &operation.coordinator)
            .await?;
        let log = &self.0.operations;
        log.store.insert(operation).await?;
        log.track(operation).await.map_err(unavailable)?;
        Ok(Response::new(CopyOperationResponse {}))
    }

    async fn get_ledger(
        &self,
        request: Request<GetLedgerRequest>,
    ) -> Result<Response<GetLedgerResponse>, Status> {
        let message = request.get_ref();
        let namespace = self.namespace(&request, &message.namespace).await?;
        let mut response = Response::new(query::page(&self.0, &namespace, message).await?);
        crate::extension::add_warnings(response.metadata_mut(), query::level_warning(&self.0));
        Ok(response)
    }

    async fn accept_ledger(
        &self,
        request: Request<AcceptLedgerRequest>,
    ) -> Result<Response<AcceptLedgerResponse>, Status> {
        let message = request.get_ref();
        let namespace = self.namespace(&request, &message.namespace).await?;
        let actor = origin::actor(request.metadata(), request.extensions());
        let accepted = query::accept(&self.0, &namespace, &message.operation_id, &actor);
        let coverage = Some(accepted.await?);
        Ok(Response::new(AcceptLedgerResponse { coverage }))
    }

    async fn create_plan(
        &self,
        request: Request<CreatePlanRequest>,
    ) -> Result<Response<CreatePlanResponse>, Status> {
        let actor = origin::actor(request.metadata(), request.extensions());
        Ok(Response::new(
            plan::control::create(&self.0, request.into_inner(), &actor).await?,
        ))
    }

    async fn get_plan(
        &self,
        request: Request<GetPlanRequest>,
    ) -> Result<Response<GetPlanResponse>, Status> {
        let plan = Some(self.0.plans.get(&request.get_ref().name).await?);
        Ok(Response::new(GetPlanResponse { plan }))
    }

    async fn list_plans(
        &self,
        request: Request<ListPlansRequest>,
    ) -> Result<Response<ListPlansResponse>, Status> {
        let after = &request.get_ref().next_page_token;
        let mut plans = self.0.plans.list(after, PLANS_PER_PAGE).await?;
        plans.iter_mut().for_each(|plan| plan.steps = Vec::new());
        let last = plans.get(PLANS_PER_PAGE - 1);
        Ok(Response::new(ListPlansResponse {
            next_page_token: last.map(|last| last.name.clone()).unwrap_or_default(),
            plans,
        }))
    }

    async fn update_plan(
        &self,
        request: Request<UpdatePlanRequest>,
    ) -> Result<Response<UpdatePlanResponse>, Status> {
        let actor = origin::actor(request.metadata(), request.extensions());
        let plan = Some(plan::control::update(&self.0, request.get_ref(), &actor).await?);
        Ok(Response::new(UpdatePlanResponse { plan }))
    }

    async fn drop_replica(
        &self,
        request: Request<DropReplicaRequest>,
    ) -> Result<Response<DropReplicaResponse>, Status> {
        let message = request.get_ref();
        let namespace = self.namespace(&request, &message.namespace).await?;
        if namespace.id.as_str() != message.namespace_id {
            return Err(status::namespace_not_found(&message.namespace_id));
        }
        let actor = origin::actor(request.metadata(), request.extensions());
        replicas::drop_copy(&self.0, &namespace, &actor).await?;
        Ok(Response::new(DropReplicaResponse {}))
    }

    async fn merge_namespace(
        &self,
        request: Request<MergeNamespaceRequest>,
    ) -> Result<Response<MergeNamespaceResponse>, Status> {
        let message = request.get_ref();
        let Some(record) = &message.record else {
            return Err(status::invalid_argument("record is not set"));
        };
        self.shared_namespace(&request, &record.id, &message.cluster_name)
            .await?;
        let source = ClusterName::new(&message.cluster_name);
        Ok(Response::new(
            replicas::merge(&self.0, &source, record).await?,
        ))
    }

    async fn get_streams(
        &self,
        request: Request<GetStreamsRequest>,
    ) -> Result<Response<GetStreamsResponse>, Status> {
        let message = request.get_ref();
        let namespace = self
            .shared_namespace(&request, &message.namespace_id, &message.cluster_name)
            .await?;
        let target = ClusterName::new(&message.cluster_name);
        let progress = Progress::to(&self.0.cluster, &namespace, &target).await;
        Ok(Response::new(GetStreamsResponse {
            connected_shards: progress.connected_shards,
            lag: progress.lag,
        }))
    }

    /// This grants no new power: a cluster can already make itself active in a namespace it shares.
    async fn request_switchover(
        &self,
        request: Request<RequestSwitchoverRequest>,
    ) -> Result<Response<BoxStream<SwitchoverProgress>>, Status> {
        let message = request.get_ref();
        let Some(mut switchover) = message.switchover.clone() else {
            return Err(status::invalid_argument("switchover is not set"));
        };
        let cached = self
            .shared_namespace(&request, &message.namespace_id, &switchover.to_cluster)
            .await?;
        let (own, expected) = (&self.0.cluster, message.source_version);
        let stored = own
            .manager
            .get_by_id(&cached.id)
            .await
            .map_err(FailoverError::from)?;
        if stored.failover_version.get() != expected
            || !stored.is_active_in(&own.clusters.current_name())
        {
            return Err(status::failed_precondition(format!(
                "{} is active in {} with version {}, but the request expects version {expected}",
                stored.name, stored.active_cluster, stored.failover_version
            )));
        }
        switchover.namespace = stored.name.to_string();
        let mut request = request.map(|_| switchover);
        request
            .metadata_mut()
            .insert(SOURCE_VERSION_HEADER, expected.into());
        self.0.replication.switchover(request).await
    }

    async fn copy_ledger_entries(
        &self,
        request: Request<CopyLedgerEntriesRequest>,
    ) -> Result<Response<CopyLedgerEntriesResponse>, Status> {
        let message = request.get_ref();
        let namespace = self
            .shared_namespace(&request, &message.namespace_id, &message.cluster_name)
            .await?;
        let is_valid = |entry: &LedgerEntry| {
            entry.recorder == message.cluster_name && entry.run_id.len() <= RUN_ID_BYTES_MAX
        };
        if ledger::PAGE < message.entries.len() || !message.entries.iter().all(is_valid) {
            return Err(status::invalid_argument(format!(
                "a cluster can copy at most {} entries, which it must have recorded itself",
                ledger::PAGE
            )));
        }
        let merged = self.0.ledger.merge(&namespace.id, &message.entries);
        merged.await.map_err(unavailable)?;
        Ok(Response::new(CopyLedgerEntriesResponse {}))
    }

    async fn get_delivery(
        &self,
        request: Request<GetDeliveryRequest>,
    ) -> Result<Response<GetDeliveryResponse>, Status> {
        let message = request.get_ref();
        let namespace = self
            .shared_namespace(&request, &message.namespace_id, &message.cluster_name)
            .await?;
        let target = ClusterName::new(&message.cluster_name);
        Ok(Response::new(
            delivery::report(&self.0, &namespace, &target, message).await?,
        ))
    }
}

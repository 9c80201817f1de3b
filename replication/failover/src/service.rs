//! The gRPC edge of the failover service: access checks and validation.

use std::sync::Arc;

use cluster_rpc::{
    guard::{check_speaks_for, not_shared},
    status,
};
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_messages::meridian::failover::v1::*;
use proto_services::meridian::failover::v1::failover_service_server::FailoverService;
use tonic::{Request, Response, Status, async_trait};

use crate::{
    context::{FailoverDeps, MoveContext},
    error::FailoverError,
    operation::coordinator,
    preflight::{checks, facts, gather},
    watermark::source,
};

const PAGE_SIZE_MAX: usize = 50;

/// Serves preflight checks and failover operations.
pub struct Failovers(Arc<FailoverDeps>);

impl Failovers {
    /// Creates the service.
    pub fn new(deps: FailoverDeps) -> Arc<Self> {
        Arc::new(Self(Arc::new(deps)))
    }

    /// Returns the cached namespace, if the caller may access it.
    async fn namespace<T>(
        &self,
        request: &Request<T>,
        name: &str,
    ) -> Result<Arc<Namespace>, Status> {
        let found = self.0.extension.named(request, name).await?;
        found.ok_or_else(|| status::namespace_not_found(name))
    }

    /// Reads the namespace from the store, because the cache may predate the last failover.
    async fn context<T>(
        &self,
        request: &Request<T>,
        namespace: &str,
        target: &str,
    ) -> Result<MoveContext, Status> {
        let cached = self.namespace(request, namespace).await?;
        let stored = self.0.cluster().manager.get(&cached.name).await;
        let stored = stored.map_err(FailoverError::from)?;
        Ok(MoveContext::new(self.0.clone(), request, stored, target)?)
    }
}

#[async_trait]
impl FailoverService for Failovers {
    async fn preflight(
        &self,
        request: Request<PreflightRequest>,
    ) -> Result<Response<PreflightResponse>, Status> {
        let message = request.get_ref();
        let context = self
            .context(&request, &message.namespace, &message.target_cluster)
            .await?;
        context.check_target_is_standby()?;
        let evidence = gather::with_comparison(&context).await;
        let report = Some(checks::report(&evidence, message.strict));
        Ok(Response::new(PreflightResponse { report }))
    }

    async fn start_operation(
        &self,
        request: Request<StartOperationRequest>,
    ) -> Result<Response<StartOperationResponse>, Status> {
        let message = request.get_ref();
        let context = self
            .context(&request, &message.namespace, &message.target_cluster)
            .await?;
        let operation = Some(coordinator::start(context, request.into_inner()).await?);
        Ok(Response::new(StartOperationResponse { operation }))
    }

    async fn get_operation(
        &self,
        request: Request<GetOperationRequest>,
    ) -> Result<Response<GetOperationResponse>, Status> {
        let (message, log) = (request.get_ref(), &self.0.services().operations);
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
        let (message, log) = (request.get_ref(), &self.0.services().operations);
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
            operations,
        }))
    }

    async fn get_cluster_facts(
        &self,
        request: Request<GetClusterFactsRequest>,
    ) -> Result<Response<ClusterFacts>, Status> {
        let message = request.get_ref();
        let namespace = self.namespace(&request, &message.namespace).await?;
        Ok(Response::new(
            facts::collect(&self.0, &namespace, message.is_target).await,
        ))
    }

    async fn get_write_progress(
        &self,
        request: Request<GetWriteProgressRequest>,
    ) -> Result<Response<GetWriteProgressResponse>, Status> {
        let standby = ClusterName::new(&request.get_ref().cluster_name);
        check_speaks_for(request.extensions(), standby.as_str())?;
        let progress = source::progress(self.0.cluster(), &self.0.services().registry, &standby);
        progress.await.map(Response::new)
    }

    async fn copy_operation(
        &self,
        request: Request<CopyOperationRequest>,
    ) -> Result<Response<CopyOperationResponse>, Status> {
        let Some(operation) = &request.get_ref().operation else {
            return Err(status::invalid_argument("operation is not set"));
        };
        check_speaks_for(request.extensions(), &operation.coordinator)?;
        let id = &operation.namespace_id;
        let namespace = self.0.extension.of_id(&request, id).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(id))?;
        if !namespace.lives_in(&ClusterName::new(&operation.coordinator)) {
            return Err(not_shared(&operation.coordinator, namespace.name.as_str()));
        }
        self.0.services().operations.store.insert(operation).await?;
        Ok(Response::new(CopyOperationResponse {}))
    }
}

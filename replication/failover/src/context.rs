//! The dependencies of the failover service, and the context of one operator's request.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_audit::{Actor, AuditLog, Proof};
use cluster_authorization::Authorization;
use cluster_membership::Membership;
use cluster_probe::Probe;
use cluster_rpc::origin;
use futures::future::BoxFuture;
use namespaces::{Namespace, Registry};
use proto_failover::meridian::failover::v1::{AcceptedTokens, CertificateFacts, CheckResult};
use proto_ids::{ClusterName, NamespaceId, Timestamp};
use proto_services::meridian::replication::v1::replication_extension_service_server::ReplicationExtensionService;
use replication_peer::{ledger::LedgerStore, remotes::Remotes};
use replication_witness::Witness;
use schema_store::{queue::QueueStore, record::RecordStore};
use tokio::sync::watch;
use tonic::{Extensions, Request, Status, metadata::MetadataMap};

use crate::{
    access::Access, automatic::deps::AutomaticDeps, error::FailoverError, local::LocalCluster,
    monitor::Monitor, operation::log::OperationLog, peer, plan::store::PlanStore,
    preflight::polled_queues::PolledQueues, watermark::WatermarkStore,
};

/// A preflight check that the target cluster runs on itself. Returns `None` if it does not apply to
/// the namespace. It must bound its own duration, to about a second. A costly check may
/// reuse a result that is no older than the given duration.
pub type TargetCheck =
    Box<dyn Fn(Arc<Namespace>, Duration) -> BoxFuture<'static, Option<CheckResult>> + Send + Sync>;

/// For each namespace whose runs wait for a failing archive, the cause.
pub type ArchivalFailures = watch::Receiver<BTreeMap<NamespaceId, String>>;

/// The dependencies of the failover service.
pub struct FailoverDeps {
    /// This cluster's namespaces and shards, and its connections.
    pub cluster: LocalCluster,
    /// The cached namespaces.
    pub registry: Registry,
    /// The records of switchovers and forced failovers.
    pub operations: OperationLog,
    /// Records who moved a namespace.
    pub audit: AuditLog,
    /// Compares runs and switches over with a caller's credentials, here or in the active cluster.
    pub replication: Arc<dyn ReplicationExtensionService>,
    /// The store of the dead-letter queues.
    pub queues: Arc<dyn QueueStore>,
    /// The entries of the ledger.
    pub ledger: LedgerStore,
    /// The plans that this cluster coordinates.
    pub plans: PlanStore,
    /// How far this cluster is as a standby.
    pub watermarks: WatermarkStore,
    /// The hosts of this cluster that are running.
    pub membership: Membership,
    /// The task queues that workers poll.
    pub polled_queues: PolledQueues,
    /// Observes whether this cluster can run workflows.
    pub probe: Probe,
    /// Decides between the clusters in an automatic failover.
    pub witness: Witness,
    /// Stores this cluster's heartbeat.
    pub records: Arc<dyn RecordStore>,
    /// The state of the archival backlog.
    pub archival_failures: ArchivalFailures,
    /// Lists the certificates that this process uses.
    pub certificates: Box<dyn Fn() -> Vec<CertificateFacts> + Send + Sync>,
    /// `None` if this cluster does not authorize calls.
    pub authorization: Option<Authorization>,
    /// The preflight checks of other components.
    pub target_checks: Vec<TargetCheck>,
}

/// A validated request to move a namespace.
#[derive(Clone)]
pub(crate) struct MoveContext {
    pub deps: Arc<FailoverDeps>,
    /// As stored when the request arrived.
    pub namespace: Arc<Namespace>,
    pub target: ClusterName,
    /// A plan outlives its operator's credentials, so it may make only calls between clusters.
    is_for_plan: bool,
    /// Why the plan counts the active cluster as down. It is then not called again.
    pub source_outage: Option<Status>,
    metadata: MetadataMap,
    extensions: Extensions,
}

impl FailoverDeps {
    pub(crate) fn access(&self) -> Access<'_> {
        Access {
            registry: &self.registry,
            clusters: &self.cluster.clusters,
        }
    }

    /// Returns the part that automatic failover needs.
    pub(crate) fn automatic(&self) -> AutomaticDeps {
        AutomaticDeps {
            cluster: self.cluster.clone(),
            registry: self.registry.clone(),
            probe: self.probe.clone(),
            witness: self.witness.clone(),
            records: self.records.clone(),
            operations: self.operations.clone(),
            audit: self.audit.clone(),
        }
    }

    pub(crate) fn accepted_tokens(&self, namespace: &str) -> AcceptedTokens {
        let authorization = self.authorization.iter();
        AcceptedTokens {
            is_unchecked: self.authorization.is_none(),
            issuers: authorization
                .flat_map(|it| it.token_issuers(namespace))
                .collect(),
        }
    }

    pub(crate) fn is_here(&self, cluster: &ClusterName) -> bool {
        *cluster == self.cluster.clusters.current_name()
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.cluster.env.clock.now_nanos())
    }
}

impl MoveContext {
    pub fn new<T>(
        deps: Arc<FailoverDeps>,
        request: &Request<T>,
        namespace: Arc<Namespace>,
        target: &str,
    ) -> Result<Self, FailoverError> {
        let target = ClusterName::new(target);
        if !namespace.is_global {
            return Err(FailoverError::LocalNamespace(namespace.name.clone()));
        }
        if !namespace.lives_in(&target) {
            let clusters: Vec<_> = namespace.clusters.iter().map(|c| c.as_str()).collect();
            return Err(FailoverError::NotAReplica {
                namespace: namespace.name.clone(),
                target,
                clusters: clusters.join(", "),
            });
        }
        Ok(Self {
            deps,
            namespace,
            target,
            is_for_plan: false,
            source_outage: None,
            metadata: origin::onward(request.metadata()),
            extensions: request.extensions().clone(),
        })
    }

    /// A context that authenticates as this cluster, and names `actor` for the audit log.
    pub fn for_plan(
        deps: Arc<FailoverDeps>,
        namespace: Arc<Namespace>,
        target: &str,
        actor: &Actor,
    ) -> Result<Self, FailoverError> {
        let token = deps.cluster.remotes.token();
        let mut metadata = token.map_err(|error| FailoverError::Token(error.message().into()))?;
        origin::tell(actor, &mut metadata);
        let request = Request::from_parts(metadata, Extensions::new(), ());
        Ok(Self {
            is_for_plan: true,
            ..Self::new(deps, &request, namespace, target)?
        })
    }

    pub fn source(&self) -> &ClusterName {
        &self.namespace.active_cluster
    }

    pub fn check_target_is_standby(&self) -> Result<(), FailoverError> {
        if *self.source() != self.target {
            return Ok(());
        }
        let (name, version) = (self.namespace.name.clone(), self.namespace.failover_version);
        Err(FailoverError::AlreadyActive(
            name,
            self.target.clone(),
            version,
        ))
    }

    pub fn is_here(&self, cluster: &ClusterName) -> bool {
        self.deps.is_here(cluster)
    }

    pub fn remotes(&self) -> &Remotes {
        &self.deps.cluster.remotes
    }

    pub fn monitor(&self) -> &Monitor {
        &self.deps.cluster.monitor
    }

    /// See [`Monitor::unless_stalled`].
    pub async fn unless_stalled<T>(
        &self,
        clusters: &[&ClusterName],
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        self.monitor()
            .unless_stalled(clusters, &self.namespace, call)
            .await
    }

    pub fn actor(&self) -> Actor {
        origin::actor(&self.metadata, &self.extensions)
    }

    /// Whether this cluster requests the switchover under its own identity. An operator's token is
    /// forwarded instead, but a certificate cannot be. The active cluster accepts only a move to
    /// the requesting cluster, which the same operator could force here.
    pub fn calls_as_cluster(&self) -> bool {
        let is_certificate_only = self.actor().proof == Proof::Certificate
            && !self.metadata.contains_key("authorization");
        let source = self.deps.cluster.clusters.get(self.source());
        self.is_for_plan
            || is_certificate_only
                && self.is_here(&self.target)
                && !self.deps.access().is_from_other_cluster(&self.request(()))
                && source.is_some_and(|source| peer::has_service(source.release.as_ref()))
    }

    /// Builds a request with the operator's credentials, which another cluster checks again.
    pub fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), self.extensions.clone(), message)
    }
}

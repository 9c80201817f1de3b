//! Access control of a listener. The services for peers and operators, and changes to the cluster list, are served where the
//! caller has proved who it is, or is on this machine; elsewhere they answer PERMISSION_DENIED with the way out.
//!
//! A handler finds who called as [`AuthenticatedPeer`] among the request's extensions, when the caller showed a
//! certificate: `request.extensions().get::<AuthenticatedPeer>()`, or [`check_speaks_for`] where the request
//! claims to come from a cluster.
//!
//! A cluster that is known by its certificate is no client: it may call what replication needs, and pass on calls of clients
//! about namespaces that it shares. What it is refused, here or further in, is counted, logged and audited with its name.
//! An authorization further in that knows a cluster by its token, or finds that a certificate is not a cluster's, says so by
//! an [`AuthenticatedPeer`] in the answer's extensions.

use std::{
    collections::HashMap,
    convert::Infallible,
    future::Future,
    ops::Deref,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use certs::Peer;
use cluster_audit::{Action, Actor, AuditLog, Proof};
use cluster_runtime::{Metrics, Sampled};
use futures::{FutureExt, TryFutureExt};
use hyper::body::Body as HttpBody;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use proto_rpcs::Scope;
use rustls_pki_types::CertificateDer;
use tonic::{Code, Status, body::Body, service::Routes};
use tower::{Layer, Service};

use crate::{
    gateway::ThroughGateway,
    serve::{Connection, ShownCertificates},
};

/// How the paths begin that are for peers and operators.
const GUARDED: [&str; 8] = [
    "temporal.api.operatorservice.v1.OperatorService/AddOrUpdateRemoteCluster",
    "temporal.api.operatorservice.v1.OperatorService/RemoveRemoteCluster",
    proto_rpcs::ADMIN_SERVICE.name,
    "meridian.replication.v1.",
    "meridian.audit.v1.",
    "meridian.failover.v1.",
    "meridian.backup.v1.",
    "meridian.taskqueue.v1.",
];

/// What clusters ask of one another's admin service: streams, namespaces and histories. Which namespace a request is about is
/// looked at by whoever reads it.
pub const BETWEEN_CLUSTERS: [&str; 11] = [
    "StreamWorkflowReplicationMessages",
    "GetNamespaceReplicationMessages",
    "GetNamespace",
    "GetWorkflowExecutionRawHistoryV2",
    "GetWorkflowExecutionRawHistory",
    "SyncWorkflowState",
    "AddTasks",
    "ReapplyEvents",
    "DescribeMutableState",
    // Refused, with the reason: a peer that pulls must not look for the fault in its certificate.
    "GetReplicationMessages",
    "GetDLQReplicationMessages",
];

/// How a cluster gets its copy of another one's audit log.
pub const AUDIT_REPLICATION: (&str, &str) = (
    "meridian.audit.v1.AuditService",
    "GetAuditReplicationEntries",
);

/// Whether clusters call this method of each other's failover service.
pub fn is_failover_peer_call(service: &str, method: &str) -> bool {
    service == proto_rpcs::http::FAILOVER_SERVICE
        && [
            "GetClusterFacts",
            "GetWriteProgress",
            "CopyOperation",
            "CopyLedgerEntries",
            "GetDelivery",
            "GetStreams",
            "MergeNamespace",
            "RequestSwitchover",
            "SurveyCluster",
        ]
        .contains(&method)
}

/// Certificates whose holders are remembered. Reading one takes longer than a small call.
const PEERS_MAX: usize = 1_024;

/// Whether callers of a listener are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// They are on this machine, or have proved who they are by a certificate.
    Known,
    /// Any process that can reach the port. The extensions of its requests have this value.
    Anybody,
}

/// What other clusters may call on a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Nothing: it is for the services of this cluster.
    Nothing {
        /// What their certificates name. Others of the same CA are refused then, too: clients, and clusters that were removed.
        own_name: Option<Arc<str>>,
    },
    /// What replication needs, and calls of clients that they pass on.
    Replication,
    /// What an authorization behind the guard allows, which knows the permissions that a call has beside its certificate.
    Authorized,
}

/// How the certificates of other clusters are known.
#[derive(Clone)]
pub struct OtherClusters(Arc<OtherClustersInner>);

type NameOf = dyn Fn(&AuthenticatedPeer) -> Option<String> + Send + Sync;

struct OtherClustersInner {
    name_of: Box<NameOf>,
    refused: IntCounterVec,
    lines: Sampled,
    audit: AuditLog,
}

impl OtherClusters {
    /// `name_of` tells the cluster that a certificate is of.
    pub fn new(
        metrics: &Metrics,
        audit: AuditLog,
        name_of: impl Fn(&AuthenticatedPeer) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(OtherClustersInner {
            name_of: Box::new(name_of),
            refused: metrics.counters(
                "meridian_cluster_calls_refused_total",
                "Unauthorized calls from other clusters, which are identified by certificate or token.",
                &["remote_cluster"],
            ),
            lines: Sampled::default(),
            audit,
        }))
    }

    /// Notes a refused call, if it came from a cluster.
    fn note(
        &self,
        (peer, proof): (&AuthenticatedPeer, Proof),
        from: Option<&Connection>,
        path: &str,
    ) {
        let Some(cluster) = (self.0.name_of)(peer) else {
            return;
        };
        let actor = Actor {
            who: format!("cluster {cluster}"),
            proof,
            from: from.map_or_else(String::new, |from| from.peer().to_string()),
            why: String::new(),
        };
        let action = Action {
            what: path.rsplit('/').next().unwrap_or_default().to_owned(),
            ..Default::default()
        };
        self.0.audit.refused(
            &actor,
            action,
            "the cluster is not authorized for this call",
        );
        self.0.refused.with_label_values(&[&cluster]).inc();
        self.0.lines.say(|unsaid| {
            tracing::warn!(
                remote_cluster = cluster,
                path,
                unsaid,
                "denied an unauthorized call from a remote cluster"
            );
        });
    }
}

/// Whether a call is served only on ports whose callers are [`Callers::Known`].
pub fn is_guarded(path: &str) -> bool {
    let path = path.trim_start_matches('/');
    GUARDED.iter().any(|prefix| path.starts_with(prefix))
}

/// The refusal of a call that no other cluster may make.
pub fn not_for_clusters(path: &str) -> Status {
    Status::permission_denied(format!(
        "the client certificate belongs to a remote cluster, and clusters may not call {}",
        path.trim_start_matches('/')
    ))
}

impl GuardLayer {
    fn check(&self, peer: Option<&AuthenticatedPeer>, path: &str) -> Result<(), Status> {
        if self.callers == Callers::Anybody && is_guarded(path) {
            return Err(Status::permission_denied(
                "the admin, replication, failover, backup and audit services and changes to the cluster list \
                 are disabled on this port, because it is reachable from other machines and does not \
                 authenticate callers. Use the port in services.frontend.rpc.peerPort, or set \
                 global.tls.frontend.server.requireClientAuth",
            ));
        }
        let Some(peer) = peer else { return Ok(()) };
        match &self.reach {
            Reach::Authorized => Ok(()),
            Reach::Nothing {
                own_name: Some(own),
            } if !peer.speaks_for(own) => Err(Status::permission_denied(format!(
                "this port accepts only the services of cluster {own}, which is not among the DNS names of the \
                 client certificate ({})",
                peer.subject
            ))),
            _ if (self.others.0.name_of)(peer).is_none() => Ok(()),
            Reach::Replication if is_for_clusters(path) => Ok(()),
            _ => Err(not_for_clusters(path)),
        }
    }
}

/// Whether clusters call this of one another.
fn is_for_clusters(path: &str) -> bool {
    let (service, method) = path
        .trim_start_matches('/')
        .split_once('/')
        .unwrap_or_default();
    let Some(known) = proto_rpcs::SERVICES.iter().find(|s| s.name == service) else {
        // Health and descriptions of the API, and the service between clusters of this kind.
        return (service, method) == AUDIT_REPLICATION
            || is_failover_peer_call(service, method)
            || service.starts_with("grpc.")
            || service.starts_with("meridian.replication.v1.");
    };
    if service == proto_rpcs::ADMIN_SERVICE.name {
        return method == "DescribeCluster" || BETWEEN_CLUSTERS.contains(&method);
    }
    let row = known.rpcs.iter().find(|rpc| rpc.name == method);
    method == "GetSystemInfo" || row.is_some_and(|rpc| rpc.scope == Scope::Namespace)
}

/// The caller, as the TLS handshake proved it. In the extensions of every request that came over a connection
/// with a client certificate.
#[derive(Clone, Debug)]
pub struct AuthenticatedPeer {
    holder: Arc<Peer>,
    /// False if its CA may not issue the certificates of clusters.
    may_be_cluster: bool,
}

impl AuthenticatedPeer {
    /// A caller whose token says that it is this cluster. It counts like a certificate with that name.
    pub fn of_token(subject: &str, cluster: &str) -> Self {
        Self::from(Peer {
            subject: subject.to_owned(),
            dns_names: vec![cluster.to_owned()],
            ..Default::default()
        })
    }

    pub(crate) fn client(holder: Arc<Peer>) -> Self {
        Self {
            holder,
            may_be_cluster: false,
        }
    }

    /// The same holder as a mere client, whichever cluster its certificate names.
    #[must_use]
    pub fn as_client(&self) -> Self {
        Self::client(self.holder.clone())
    }

    /// Whether the certificate names the cluster among its DNS names, and may do so.
    pub fn speaks_for(&self, cluster: &str) -> bool {
        let mut names = self.dns_names.iter();
        self.may_be_cluster && names.any(|name| name.eq_ignore_ascii_case(cluster))
    }
}

impl Deref for AuthenticatedPeer {
    type Target = Peer;

    fn deref(&self) -> &Peer {
        &self.holder
    }
}

impl From<Peer> for AuthenticatedPeer {
    fn from(peer: Peer) -> Self {
        Self {
            holder: Arc::new(peer),
            may_be_cluster: true,
        }
    }
}

/// Whether the request may come from the cluster that it claims to come from. Without a client certificate
/// nothing is known that could contradict it; such callers are on this machine.
pub fn check_speaks_for(extensions: &tonic::Extensions, cluster: &str) -> Result<(), Status> {
    match extensions.get::<AuthenticatedPeer>() {
        Some(peer) if !peer.may_be_cluster => Err(Status::permission_denied(format!(
            "the call claims to come from cluster {cluster}, but the CA of the client certificate \
             ({}) does not match global.authorization.clusterIssuer",
            peer.subject,
        ))),
        Some(peer) if !peer.speaks_for(cluster) => Err(Status::permission_denied(format!(
            "the call claims to come from cluster {cluster}, but the client certificate ({}) names {}; issue a \
             certificate with {cluster} among its DNS names",
            peer.subject,
            peer.dns_names.join(", "),
        ))),
        _ => Ok(()),
    }
}

/// Refuses a cluster that calls about a namespace which does not live there.
pub fn not_shared(cluster: &str, namespace: &str) -> Status {
    Status::permission_denied(format!(
        "namespace {namespace} is not replicated to the calling cluster {cluster}; a cluster may access only \
         the namespaces that it shares"
    ))
}

/// The routes behind the guard.
pub fn guarded(routes: Routes, callers: Callers, others: &OtherClusters, reach: Reach) -> Routes {
    let layer = GuardLayer {
        callers,
        peers: Arc::default(),
        others: others.clone(),
        reach,
    };
    routes.into_axum_router().layer(layer).into()
}

#[derive(Clone)]
struct GuardLayer {
    callers: Callers,
    peers: Arc<Peers>,
    others: OtherClusters,
    reach: Reach,
}

#[derive(Clone)]
struct Guard<S> {
    inner: S,
    layer: GuardLayer,
}

/// Holders by certificate.
#[derive(Default)]
struct Peers(Mutex<HashMap<CertificateDer<'static>, AuthenticatedPeer>>);

impl Peers {
    fn of(&self, extensions: &http::Extensions) -> Option<AuthenticatedPeer> {
        let shown = extensions.get::<ShownCertificates>()?;
        let certificate = shown.first()?;
        let mut known = self.0.lock();
        if let Some(peer) = known.get(certificate) {
            return Some(peer.clone());
        }
        let peer = AuthenticatedPeer::from(shown.holder()?);
        if known.len() >= PEERS_MAX {
            known.clear();
        }
        known.insert(certificate.clone(), peer.clone());
        Some(peer)
    }
}

impl<S> Layer<S> for GuardLayer {
    type Service = Guard<S>;

    fn layer(&self, inner: S) -> Guard<S> {
        Guard {
            inner,
            layer: self.clone(),
        }
    }
}

impl<S, B, R> Service<http::Request<B>> for Guard<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    R: HttpBody<Data = bytes::Bytes> + Send + 'static,
    R::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let peer = self.layer.peers.of(request.extensions());
        let from = request.extensions().get::<Arc<Connection>>().cloned();
        let (uri, others) = (request.uri().clone(), self.layer.others.clone());
        if let Some(peer) = &peer {
            request.extensions_mut().insert(peer.clone());
        }
        if self.layer.callers == Callers::Anybody {
            request.extensions_mut().insert(Callers::Anybody);
        }
        let mut allowed = self.layer.check(peer.as_ref(), uri.path());
        if let Some(gateway) = ThroughGateway::take(request.headers_mut()) {
            allowed = allowed.and_then(|()| ThroughGateway::check_path(uri.path()));
            if self.layer.reach != Reach::Authorized {
                allowed = allowed.and_then(|()| gateway.require_client(request.extensions()));
            }
            request.extensions_mut().insert(gateway);
        }
        let answer = match allowed {
            Ok(()) => self
                .inner
                .call(request)
                .map_ok(|answer| answer.map(Body::new))
                .left_future(),
            Err(refused) => futures::future::ok(refused.into_http()).right_future(),
        };
        Box::pin(answer.inspect_ok(move |answer| {
            let by_token = answer.extensions().get().map(|peer| (peer, Proof::Token));
            if let Some(known) = by_token.or(peer.as_ref().map(|peer| (peer, Proof::Certificate)))
                && let Some(code) = answer.headers().get("grpc-status")
                && Code::from_bytes(code.as_bytes()) == Code::PermissionDenied
            {
                others.note(known, from.as_deref(), uri.path());
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use tower::Service;

    use super::*;

    const ADMIN: &str =
        "/temporal.server.api.adminservice.v1.AdminService/AddOrUpdateRemoteCluster";
    const EXTENSION: &str = "/meridian.replication.v1.ReplicationExtensionService/Switchover";
    const OPERATOR: &str = "/temporal.api.operatorservice.v1.OperatorService/RemoveRemoteCluster";
    const CLIENT: &str = "/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution";

    async fn answer(callers: Callers, path: &str) -> Status {
        let store = schema_store::memory::MemoryStore::new().store();
        let audit = AuditLog::new(
            store.audit,
            "west",
            cluster_runtime::ManualClock::new(0),
            Default::default(),
        );
        let none = OtherClusters::new(&Metrics::default(), audit, |_| None);
        let mut routes = guarded(Routes::default(), callers, &none, Reach::Replication);
        let request = http::Request::builder().uri(path);
        let request = request.body(Body::empty()).expect("a request");
        let response = routes.call(request).await.expect("never fails");
        Status::from_header_map(response.headers()).expect("a status")
    }

    #[tokio::test]
    async fn where_anybody_may_call_peers_and_operators_are_not_served() {
        for path in [ADMIN, EXTENSION, OPERATOR] {
            let refused = answer(Callers::Anybody, path).await;
            assert_eq!(refused.code(), tonic::Code::PermissionDenied);
            for remedy in ["peerPort", "requireClientAuth"] {
                assert!(refused.message().contains(remedy), "{refused}");
            }
            let served = answer(Callers::Known, path).await;
            assert_eq!(
                served.code(),
                tonic::Code::Unimplemented,
                "nothing is mounted"
            );
        }
        let client = answer(Callers::Anybody, CLIENT).await;
        assert_eq!(client.code(), tonic::Code::Unimplemented);
    }

    /// The security guide lists the same calls.
    #[tokio::test]
    async fn an_unauthenticated_port_serves_all_public_rpcs_but_changes_to_the_cluster_list() {
        let mut rejected = Vec::new();
        let services = proto_rpcs::SERVICES.iter();
        for service in services.filter(|s| s.name != proto_rpcs::ADMIN_SERVICE.name) {
            for rpc in service.rpcs {
                let path = format!("/{}/{}", service.name, rpc.name);
                if answer(Callers::Anybody, &path).await.code() == Code::PermissionDenied {
                    rejected.push(rpc.name);
                }
            }
        }
        assert_eq!(
            rejected,
            ["AddOrUpdateRemoteCluster", "RemoveRemoteCluster"]
        );
        let audit = answer(Callers::Anybody, "/meridian.audit.v1.AuditService/Any").await;
        assert_eq!(audit.code(), Code::PermissionDenied);
    }

    #[test]
    fn a_certificate_speaks_for_the_clusters_it_names() {
        let peer = Peer {
            subject: "CN=east".into(),
            dns_names: vec!["east.example".into(), "East".into()],
            ..Default::default()
        };
        let mut extensions = tonic::Extensions::new();
        assert!(
            check_speaks_for(&extensions, "west").is_ok(),
            "on this machine"
        );
        extensions.insert(AuthenticatedPeer::from(peer));
        assert!(check_speaks_for(&extensions, "east").is_ok());
        for claimed in ["west", "", "example", "CN=east"] {
            let refused = check_speaks_for(&extensions, claimed).expect_err(claimed);
            assert_eq!(refused.code(), tonic::Code::PermissionDenied);
            assert!(refused.message().contains("CN=east"), "{refused}");
        }
    }
}

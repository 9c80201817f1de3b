//! A caller that is known.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use cluster_audit::{Action, Actor, Proof};
use cluster_rpc::{
    Connection,
    gateway::ROUTING_SERVICE,
    guard::{AUDIT_REPLICATION, AuthenticatedPeer, BETWEEN_CLUSTERS, is_failover_peer_call},
    status,
};
use proto_failover::meridian::failover::v1::TokenIssuer;
use proto_messages::{
    meridian::authorization::v1::{Access as Asked, CheckAuthorizationRequest},
    temporal::api::common::v1::Principal,
};
use proto_rpcs::{ADMIN_SERVICE, Access, Rpc, Scope, http::FAILOVER_SERVICE};
use tonic::Status;

use crate::{
    Authorization, Claims,
    external::External,
    issuer::Origin,
    watch::{Reason, Watch, access},
};

/// Who calls, in the extensions of a request that came in through the guard.
#[derive(Clone)]
pub struct Caller {
    pub(crate) claims: Arc<Claims>,
    /// How its name is known.
    pub(crate) proof: Proof,
    /// Set if it has shown a token.
    pub(crate) token: Option<Arc<Origin>>,
    /// Its certificate or token is that of another cluster.
    pub(crate) is_cluster: bool,
    /// The certificate that it showed, if it is trusted here.
    pub(crate) peer: Option<AuthenticatedPeer>,
    /// The way that it came by.
    pub(crate) connection: Option<Arc<Connection>>,
    pub(crate) watch: Arc<Watch>,
    /// For the name of the token's header.
    pub(crate) authorization: Authorization,
    /// Decides instead of its roles.
    pub(crate) external: Option<Arc<External>>,
}

/// Receives the caller of a request that carries it in its extensions, even if the call is refused.
/// It stays empty if the token is invalid, or if the port has no authorization.
#[derive(Clone, Debug, Default)]
pub struct CallerSlot(pub(crate) Arc<OnceLock<Caller>>);

impl CallerSlot {
    /// The caller, once the guard has identified it.
    pub fn get(&self) -> Option<&Caller> {
        self.0.get()
    }
}

/// How clusters get to know one another: each is asked for its name before it has heard of the other.
const INTRODUCTION: &str = "DescribeCluster";

/// What the replication service answers to other clusters; the rest is for operators.
const EXTENSION: &str = "meridian.replication.v1.ReplicationExtensionService";
const EXTENSION_BETWEEN_CLUSTERS: [&str; 8] = [
    "CompareNamespaces",
    "CompareRuns",
    "DiscardUnconfirmed",
    "GetVerification",
    "GetHistoryDigests",
    "GetNamespaceView",
    "GetHandoff",
    "Tally",
];

/// The RPCs of Meridian's own services that `temporal-system:read` may call. `CheckCompleteness`
/// resends runs on request, for which its handler calls [`Caller::check_admin`].
const READ_ONLY: [(&str, &[&str]); 3] = [
    (
        "meridian.taskqueue.v1.TaskQueueService",
        &["ListConcurrencyLimits"],
    ),
    (
        EXTENSION,
        &[
            "CheckCompleteness",
            "GetNamespaceView",
            "GetReplicationStatus",
            "GetVerification",
            "ListUnreplicated",
        ],
    ),
    (
        FAILOVER_SERVICE,
        &[
            "GetAutomaticFailover",
            "GetClusterFacts",
            "GetLedger",
            "GetOperation",
            "GetPlan",
            "GetReadiness",
            "GetStatus",
            "ListOperations",
            "ListPlans",
            "Preflight",
        ],
    ),
];

/// What a cluster may request for an operator who has no token to forward, and the role in
/// `temporal-system` that the cluster needs. See [`Caller::is_limited_cluster`].
const FOR_OPERATORS_OF_PEERS: [(&str, Access); 4] = [
    ("CheckCompleteness", Access::ReadOnly),
    ("GetReplicationStatus", Access::ReadOnly),
    ("ListUnreplicated", Access::ReadOnly),
    ("Verify", Access::Write),
];

const READ_ONLY_ROW: Rpc = Rpc {
    access: Access::ReadOnly,
    ..proto_rpcs::UNKNOWN
};

fn is_read_only(service: &str, method: &str) -> bool {
    let mut services = READ_ONLY.iter();
    services.any(|(name, methods)| *name == service && methods.contains(&method))
}

/// The row of a call by its path. Only administrators may make a call that has none.
pub(crate) fn row(service: &str, method: &str) -> &'static Rpc {
    let rows = proto_rpcs::SERVICES.iter().find(|s| s.name == service);
    match rows.and_then(|s| s.rpcs.iter().find(|rpc| rpc.name == method)) {
        Some(row) => row,
        None if is_read_only(service, method) => &READ_ONLY_ROW,
        None => &proto_rpcs::UNKNOWN,
    }
}

fn service_of(rpc: &Rpc) -> &'static str {
    let is_own = |row: &Rpc| row.name == rpc.name && row.scope == rpc.scope;
    let mut services = proto_rpcs::SERVICES.iter();
    let service = services.find(|s| s.rpcs.iter().any(is_own));
    service.map_or("", |s| s.name)
}

impl Caller {
    /// The name that it has proved; empty when it has none.
    pub fn subject(&self) -> &str {
        &self.claims.subject
    }

    /// Who it is, for the events that its call writes. The types are Temporal's.
    pub fn principal(&self) -> Option<Principal> {
        let kind = match self.proof {
            Proof::Token => "jwt",
            Proof::Certificate => "mtls",
            _ => return None,
        };
        Some(Principal {
            r#type: kind.to_owned(),
            name: self.claims.subject.clone(),
        })
    }

    /// Describes what another cluster needs to accept its token for a worker of the namespace.
    pub fn token_issuer(&self, namespace: &str) -> Option<TokenIssuer> {
        Some(self.token.as_ref()?.describe(namespace))
    }

    /// Whether its certificate or token is that of another cluster.
    pub fn is_cluster(&self) -> bool {
        self.is_cluster
    }

    /// The header that this cluster reads tokens from.
    pub fn token_header(&self) -> &str {
        self.authorization.header()
    }

    /// Refuses a call that it may not make. `namespace` counts where the RPC is about one.
    pub async fn check(&self, rpc: &Rpc, namespace: &str) -> Result<(), Status> {
        self.decide(service_of(rpc), rpc, rpc.name, namespace).await
    }

    /// Rejects the call unless the caller has the RPC's access to the whole cluster. The external
    /// authorizer receives an empty namespace, as for every cluster operation.
    pub async fn check_for_cluster(&self, rpc: &Rpc) -> Result<(), Status> {
        let for_cluster = Rpc {
            scope: Scope::Cluster,
            ..*rpc
        };
        self.decide(service_of(rpc), &for_cluster, rpc.name, "")
            .await
    }

    /// Rejects the call unless the caller administers the cluster. For a read-only RPC whose request
    /// asks for a change.
    pub async fn check_admin(&self, service: &str, method: &str) -> Result<(), Status> {
        self.decide(service, &proto_rpcs::UNKNOWN, method, "").await
    }

    /// Whether its roles rule out administrative calls. False with an external authorizer, which
    /// decides each call itself.
    pub fn is_read_only(&self) -> bool {
        self.external.is_none() && !self.claims.allow(Scope::Cluster, Access::Admin, "")
    }

    /// Whether it is another cluster that calls under its own identity, and is no administrator.
    /// Handlers must limit it to its own link and to the namespaces that it shares.
    pub fn is_limited_cluster(&self) -> bool {
        self.is_cluster_itself() && (self.external.is_some() || self.is_read_only())
    }

    /// Whether it is another cluster that calls for itself, and not with the token of a user.
    fn is_cluster_itself(&self) -> bool {
        self.is_cluster && (self.proof != Proof::Token || self.claims.cluster.is_some())
    }

    /// By its roles, or by the external authorizer where there is one.
    async fn decide(
        &self,
        service: &str,
        rpc: &Rpc,
        name: &str,
        namespace: &str,
    ) -> Result<(), Status> {
        let is_permitted = self.claims.allow(rpc.scope, rpc.access, namespace);
        let Some(external) = &self.external else {
            return match is_permitted {
                true => Ok(()),
                false => Err(self.lacks(rpc, name, namespace)),
            };
        };
        let names = self
            .peer
            .iter()
            .flat_map(|p| p.dns_names.iter().chain(&p.uris));
        let question = CheckAuthorizationRequest {
            subject: self.claims.subject.clone(),
            claims: self.claims.told.clone(),
            certificate_names: names.cloned().collect(),
            service: service.to_owned(),
            rpc: name.to_owned(),
            namespace: namespace.to_owned(),
            access: match rpc.access {
                Access::ReadOnly => Asked::ReadOnly,
                Access::Write => Asked::Write,
                Access::Admin => Asked::Admin,
            } as i32,
            permitted_by_roles: is_permitted,
        };
        match external.ask(question).await {
            Ok(answer) if answer.allowed => Ok(()),
            Ok(answer) => {
                Err(self.refusal(rpc, name, namespace, Reason::Authorizer, answer.reason))
            }
            // Clients try again: nobody said no.
            Err(away) => {
                self.tell(rpc, name, namespace, Reason::AuthorizerAway, away.message());
                Err(away)
            }
        }
    }

    /// Decides a call by its path, as far as that can be done without its message.
    pub(crate) async fn check_path(&self, service: &str, method: &str) -> Result<(), Status> {
        if service == ROUTING_SERVICE {
            return self.check_gateway(&READ_ONLY_ROW, method);
        }
        let is_between = match service {
            EXTENSION => EXTENSION_BETWEEN_CLUSTERS.contains(&method),
            _ if (service, method) == AUDIT_REPLICATION => true,
            _ if is_failover_peer_call(service, method) => true,
            service => service == ADMIN_SERVICE.name && BETWEEN_CLUSTERS.contains(&method),
        };
        let is_introduction = service == ADMIN_SERVICE.name && method == INTRODUCTION;
        if self.is_cluster && is_between || self.peer.is_some() && is_introduction {
            return Ok(());
        }
        if self.is_cluster_itself()
            && service == EXTENSION
            && let Some(&(_, access)) = FOR_OPERATORS_OF_PEERS
                .iter()
                .find(|(name, _)| *name == method)
        {
            let rpc = Rpc {
                access,
                ..proto_rpcs::UNKNOWN
            };
            return self.decide(service, &rpc, method, "").await;
        }
        // These RPCs name namespaces that the cluster may not share, so a read role is not enough.
        if self.is_cluster_itself() && is_read_only(service, method) {
            return self.check_admin(service, method).await;
        }
        let rpc = row(service, method);
        if rpc.scope == Scope::Cluster {
            return self.decide(service, rpc, method, "").await;
        }
        // The namespace stands in the message, which is read for those alone who may do this in any.
        let is_asked_later = self.is_cluster || self.external.is_some();
        if is_asked_later || self.claims.allow_somewhere(rpc.access) {
            return Ok(());
        }
        let reason = format!(
            "the call requires the role {} in its namespace",
            access(rpc.access)
        );
        Err(self.refusal(rpc, method, "", Reason::Permission, reason))
    }

    /// No other role implies a gateway's, because a gateway can act as any of its clients.
    pub(crate) fn check_gateway(&self, rpc: &Rpc, method: &str) -> Result<(), Status> {
        if self.claims.is_gateway {
            return Ok(());
        }
        let reason = "a gateway requires the permission temporal-system:gateway".to_owned();
        Err(self.refusal(rpc, method, "", Reason::Permission, reason))
    }

    /// The refusal of a caller that lacks a permission.
    fn lacks(&self, rpc: &Rpc, name: &str, namespace: &str) -> Status {
        let place = match rpc.scope {
            Scope::Namespace if !namespace.is_empty() => namespace,
            _ => "temporal-system",
        };
        let reason = format!(
            "the call requires the permission {place}:{}",
            access(rpc.access)
        );
        self.refusal(rpc, name, namespace, Reason::Permission, reason)
    }

    /// A refusal that is counted. The text is Temporal's; the reason is a detail.
    pub(crate) fn refusal(
        &self,
        rpc: &Rpc,
        name: &str,
        namespace: &str,
        why: Reason,
        reason: String,
    ) -> Status {
        self.tell(rpc, name, namespace, why, &reason);
        status::unauthorized(reason)
    }

    fn tell(&self, rpc: &Rpc, name: &str, namespace: &str, why: Reason, reason: &str) {
        self.watch.count(rpc, why);
        // Those of clusters are all audited, further out.
        if rpc.access != Access::Admin || self.is_cluster {
            return;
        }
        let from = self.connection.as_ref();
        let actor = Actor {
            who: self.claims.subject.clone(),
            proof: self.proof,
            from: from.map_or_else(String::new, |c| c.peer().to_string()),
            why: String::new(),
        };
        let action = Action {
            what: name.to_owned(),
            namespace: namespace.to_owned(),
            target: namespace.to_owned(),
            before: String::new(),
        };
        self.watch.audit.refused(&actor, action, reason);
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Caller {:?}", self.claims.subject)
    }
}

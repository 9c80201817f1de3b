//! What is told of refused calls: all are counted, and those that would have administered something stand in the audit log.

use cluster_audit::AuditLog;
use cluster_runtime::Metrics;
use prometheus::IntCounterVec;
use proto_rpcs::{Access, Rpc, Scope};

pub(crate) struct Watch {
    refused: IntCounterVec,
    pub(crate) audit: AuditLog,
}

/// Why a call is refused, as the metric has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The token is worth nothing.
    Token,
    /// The caller lacks the permission.
    Permission,
    /// The external authorizer says no.
    Authorizer,
    /// It does not answer.
    AuthorizerAway,
}

impl Reason {
    fn label(self) -> &'static str {
        match self {
            Self::Token => "bad_token",
            Self::Permission => "no_permission",
            Self::Authorizer => "external_denied",
            Self::AuthorizerAway => "external_away",
        }
    }
}

/// The names of scopes and kinds of access, in metrics and in reasons.
pub(crate) fn scope(scope: Scope) -> &'static str {
    match scope {
        Scope::Cluster => "cluster",
        Scope::Namespace => "namespace",
    }
}

/// The same of access.
pub(crate) fn access(access: Access) -> &'static str {
    match access {
        Access::ReadOnly => "read",
        Access::Write => "write",
        Access::Admin => "admin",
    }
}

impl Watch {
    pub(crate) fn new(metrics: &Metrics, audit: AuditLog) -> Self {
        let refused = metrics.counters(
            "service_errors_unauthorized",
            "Calls rejected by authorization, by scope, required access and reason.",
            &["scope", "access", "reason"],
        );
        Self { refused, audit }
    }

    /// A call was refused.
    pub(crate) fn count(&self, rpc: &Rpc, reason: Reason) {
        let labels = [scope(rpc.scope), access(rpc.access), reason.label()];
        self.refused.with_label_values(&labels).inc();
    }
}

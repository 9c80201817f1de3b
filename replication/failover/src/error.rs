//! Why a request to the failover service fails. An operation that a check refuses is not an error:
//! it is stored with its outcome.

use cluster_rpc::status;
use namespaces::Refusal;
use proto_ids::{ClusterName, FailoverVersion, NamespaceName};
use schema_store::StoreError;
use tonic::Status;

#[derive(Debug, thiserror::Error)]
pub(crate) enum FailoverError {
    #[error("{0}")]
    Invalid(String),
    #[error(
        "namespace {0} is local and cannot fail over; add clusters first with `meridian namespace \
         update --clusters`"
    )]
    LocalNamespace(NamespaceName),
    #[error("namespace {namespace} is not replicated to {target}; its clusters are {clusters}")]
    NotAReplica {
        namespace: NamespaceName,
        target: ClusterName,
        clusters: String,
    },
    #[error("{0} is already active in {1} (version {2})")]
    AlreadyActive(NamespaceName, ClusterName, FailoverVersion),
    #[error("the idempotency key belongs to operation {0}, which has other options; use a new key")]
    KeyReused(String),
    #[error("this cluster has no operation {0}; see `meridian failover list`")]
    OperationNotFound(String),
    #[error(
        "this cluster has no plan {0}; plans are stored in their target, see `meridian plan list`"
    )]
    PlanNotFound(String),
    #[error("plan {0} already exists, and a plan runs only once; choose another name")]
    PlanExists(String),
    #[error("{0}")]
    PlanState(String),
    #[error("{0}")]
    KeepsCopy(String),
    #[error("cannot read this cluster's token: {0}")]
    Token(String),
    #[error(transparent)]
    Namespace(#[from] Refusal),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<FailoverError> for Status {
    fn from(error: FailoverError) -> Self {
        use FailoverError::*;
        let text = error.to_string();
        match error {
            Invalid(_) | NotAReplica { .. } | KeyReused(_) => status::invalid_argument(text),
            LocalNamespace(_) | AlreadyActive(..) | PlanState(_) | KeepsCopy(_) => {
                status::failed_precondition(text)
            }
            OperationNotFound(_) | PlanNotFound(_) => Status::not_found(text),
            PlanExists(_) => Status::already_exists(text),
            Namespace(Refusal::NamespaceNotFound(name)) => status::namespace_not_found(&name),
            Namespace(_) | Store(_) | Token(_) => status::unavailable(text),
        }
    }
}

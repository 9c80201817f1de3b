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
            LocalNamespace(_) | AlreadyActive(..) => status::failed_precondition(text),
            OperationNotFound(_) => Status::not_found(text),
            Namespace(Refusal::NamespaceNotFound(name)) => status::namespace_not_found(&name),
            Namespace(_) | Store(_) => status::unavailable(text),
        }
    }
}

//! Why a change to a namespace or to the cluster directory was not made. A variant is what the caller
//! tells its client; texts are part of the public behaviour.

use schema_store::StoreError;

use crate::rules::ProtectedChange;

/// A change that was not made.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The request cannot be right.
    #[error("{0}")]
    Invalid(String),
    /// No namespace with this name or id.
    #[error("Namespace {0} is not found.")]
    NamespaceNotFound(String),
    /// The name or id is taken.
    #[error("Namespace already exists.")]
    NamespaceExists,
    /// No such cluster.
    #[error("cluster metadata not found for {0}")]
    ClusterNotFound(String),
    /// No Nexus endpoint with this id.
    #[error("{0}")]
    EndpointNotFound(String),
    /// The name of a Nexus endpoint is taken.
    #[error("{0}")]
    EndpointExists(String),
    /// Right in itself, but not in the present state.
    #[error("{0}")]
    Precondition(String),
    /// The caller administers only the namespace.
    #[error("{0} needs an admin of the cluster")]
    NeedsClusterAdmin(ProtectedChange),
    /// Another cluster's namespace has this name with another id, or this id with another name.
    #[error(
        "namespace {name} with ID {id} conflicts with an existing namespace in this cluster. To \
         replace the existing one, delete it, then run `meridian dlq replay --kind namespace`"
    )]
    Collision {
        /// The name in the message.
        name: String,
        /// The id in the message.
        id: String,
    },
    /// The cluster that tells of the namespace has no copy of it, as far as is known here; perhaps that is told by
    /// another one a little later.
    #[error(
        "cluster {cluster} sent a change of namespace {namespace}, but is not in the namespace's cluster list"
    )]
    NotShared {
        /// The namespace's name.
        namespace: String,
        /// The cluster that told.
        cluster: String,
    },
    /// Others changed namespaces all the time while this was tried; try again.
    #[error("too many concurrent namespace changes; retry the request")]
    Contended,
    /// The other cluster of a synchronous namespace has not confirmed the stored state.
    #[error(
        "cluster {cluster} has not confirmed the change of the synchronous namespace {namespace}. \
         The change may be stored in this cluster; retry the request"
    )]
    Unconfirmed {
        /// The namespace's name.
        namespace: String,
        /// The other cluster.
        cluster: String,
    },
    /// The store did not do it.
    #[error("cannot store the change")]
    Store(#[from] StoreError),
}

impl Refusal {
    /// A refusal of a request that cannot be right.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self::Invalid(text.into())
    }
}

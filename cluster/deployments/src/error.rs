//! The reasons to reject a request. Clients match on the texts, which are Temporal's.

/// A rejected request. Each variant is a gRPC code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The deployment or version does not exist.
    #[error("{0}")]
    NotFound(String),
    /// Another request created the deployment or version.
    #[error("{0}")]
    AlreadyExists(String),
    /// The state of the deployment does not allow the change.
    #[error("{0}")]
    Precondition(String),
    /// The change would exceed a limit.
    #[error("{0}")]
    Limit(String),
}

impl Error {
    pub(crate) fn no_deployment(name: &str) -> Self {
        Self::NotFound(format!(
            "no Worker Deployment found with name '{name}'; does your Worker Deployment have pollers?"
        ))
    }
}

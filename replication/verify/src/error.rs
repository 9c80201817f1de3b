//! Why a comparison has no result.

use tonic::Status;

/// The reason why a comparison has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ComparisonError {
    /// The peer does not offer the comparison, or cannot be reached.
    #[error("{0}")]
    Unknown(String),
    /// The comparison has to begin anew.
    #[error("{0}")]
    Interrupted(String),
    /// The peer runs on an old copy of its store, and is refused.
    #[error("{0}")]
    OldCopy(String),
}

/// A shard of this cluster has failed.
pub(crate) fn here(shard_id: i32, status: &Status) -> ComparisonError {
    ComparisonError::Interrupted(format!(
        "cannot read shard {shard_id} of the active cluster: {}",
        status.message()
    ))
}

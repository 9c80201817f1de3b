//! The kinds of damage that the scrub reports.

use cluster_core::BranchToken;
use schema_store::StoreError;

use crate::error::ShardError;

/// Damage that this cluster cannot repair from its own rows.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Damage {
    /// The run's row or one of its items.
    #[error("{0}")]
    State(String),
    /// The events of a branch.
    #[error("{description}")]
    History {
        branch: BranchToken,
        description: String,
    },
    /// The current pointer of the run's workflow id.
    #[error("{0}")]
    Pointer(String),
}

/// Why a check did not pass.
#[derive(Debug)]
pub(super) enum CheckError {
    /// The rows are damaged, unless a concurrent write explains them.
    Damaged(Damage),
    /// The rows could not be read. The check has no result.
    Shard(ShardError),
}

impl Damage {
    /// The value of the metric's `kind` label.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::State(_) => "state",
            Self::History { .. } => "history",
            Self::Pointer(_) => "pointer",
        }
    }
}

impl CheckError {
    /// Converts the error of a read. Rows that the store cannot decode are `damage`.
    pub(super) fn of_read(error: StoreError, damage: impl FnOnce(String) -> Damage) -> Self {
        match ShardError::from(error) {
            ShardError::Corrupt(cause) => Self::Damaged(damage(cause)),
            other => Self::Shard(other),
        }
    }
}

impl From<Damage> for CheckError {
    fn from(damage: Damage) -> Self {
        Self::Damaged(damage)
    }
}

impl From<ShardError> for CheckError {
    fn from(error: ShardError) -> Self {
        Self::Shard(error)
    }
}

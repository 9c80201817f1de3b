//! Runs a transaction on one run of a copy that is being filled.

use cluster_core::{Corrupt, Refusal};
use cluster_shard::{Shard, ShardError, Txn, TxnError};
use proto_ids::RunKey;
use proto_replication::meridian::replication::v1::{IncompleteRun, ShardRunKey};
use tonic::Status;

use crate::apply::status;

/// The runs of one request that are processed concurrently, so that they share commits.
pub(super) const CONCURRENCY: usize = 64;

/// Why a run was not changed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    /// The run is reported as incomplete, and the other runs continue.
    #[error("{0}")]
    Rejected(String),
    /// The request comes from a host that has lost the copy's job.
    #[error("the copy is not being filled")]
    NotFilling,
    #[error(transparent)]
    Shard(#[from] ShardError),
}

impl From<Corrupt> for CopyError {
    fn from(corrupt: Corrupt) -> Self {
        Self::Rejected(corrupt.to_string())
    }
}

impl From<Refusal> for CopyError {
    fn from(refusal: Refusal) -> Self {
        Self::Rejected(format!("cannot schedule its workflow task: {refusal:?}"))
    }
}

/// The outer error fails the whole request, which the caller retries.
pub(super) async fn fill<T>(
    shard: &Shard,
    key: &RunKey,
    change: impl AsyncFnOnce(&mut Txn) -> Result<T, CopyError>,
) -> Result<Result<T, IncompleteRun>, Status> {
    let guarded = async |txn: &mut Txn| {
        if !txn.namespace().is_filling() || txn.namespace().is_deleted() {
            return Err(CopyError::NotFilling);
        }
        let changed = change(txn).await;
        if changed.is_err() {
            txn.invalidate();
        }
        changed
    };
    let cause = match (shard.replicate(&key.namespace_id, &key.workflow_id, guarded)).await {
        Ok(value) => return Ok(Ok(value)),
        Err(TxnError::Decided(CopyError::Rejected(cause))) => cause,
        Err(TxnError::Decided(CopyError::Shard(error)) | TxnError::Shard(error)) => match error {
            ShardError::Corrupt(_) | ShardError::Rejected(_) => error.to_string(),
            error => return Err(status::shard(error)),
        },
        Err(TxnError::Decided(error)) => {
            return Err(Status::failed_precondition(error.to_string()));
        }
        Err(error) => return Err(Status::unavailable(error.to_string())),
    };
    Ok(Err(incomplete(key, cause)))
}

pub(super) fn incomplete(key: &RunKey, cause: String) -> IncompleteRun {
    IncompleteRun {
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
        cause,
    }
}

pub(super) fn run_key(key: ShardRunKey) -> RunKey {
    RunKey::new(key.namespace_id, key.workflow_id, key.run_id)
}

pub(super) fn wire_key(key: &RunKey) -> ShardRunKey {
    ShardRunKey {
        namespace_id: key.namespace_id.to_string(),
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
    }
}

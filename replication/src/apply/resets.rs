//! Decides which reset a run names, when its resets and the run itself arrive in any order.

use cluster_shard::Txn;
use proto_ids::RunId;

use super::{again, error::ApplyError};

/// How many runs are searched for a reset, from the current run backwards.
const CHAIN_RUNS_MAX: usize = 16;

/// Whether the run already names a later reset than `reset`. Two clusters can reset the same run, and
/// the higher failover version wins. A run that is missing here is considered when it arrives.
pub(super) async fn is_earlier_reset(
    txn: &mut Txn,
    base: &RunId,
    reset: &RunId,
) -> Result<bool, ApplyError> {
    let Some(base) = txn.peek(base).await? else {
        return Ok(false);
    };
    let known = base.execution_info.reset_run_id.clone();
    if reset.is_empty() || known.is_empty() || known == *reset {
        return Ok(false);
    }
    let known = txn.peek(&known).await?.map(again::began_under);
    Ok(txn.peek(reset).await?.map(again::began_under) < known)
}

/// Returns the reset of `base` that arrived before `base` did. Only a later failover version can
/// have made it, because one cluster's runs arrive in order.
pub(super) async fn find_reset_of(
    txn: &mut Txn,
    base: &RunId,
) -> Result<Option<RunId>, ApplyError> {
    let version = txn.peek(base).await?.map(again::began_under);
    if version == Some(txn.namespace().failover_version) {
        return Ok(None);
    }
    let mut next = txn.current_run().await?;
    for _ in 0..CHAIN_RUNS_MAX {
        let Some(run_id) = next.filter(|run_id| !run_id.is_empty()) else {
            break;
        };
        let run = txn.peek(&run_id).await?;
        let Some(run) = run.filter(|run| version < Some(run.last_version())) else {
            break;
        };
        next = Some(match &run.start.base {
            Some(of) if of.run_id == *base => return Ok(Some(run_id)),
            Some(of) => of.run_id.clone(),
            None => run.start.continued_run_id.clone(),
        });
    }
    Ok(None)
}

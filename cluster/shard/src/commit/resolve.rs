//! Resolution of a commit whose outcome is unknown: take the ranges of its shards again, which
//! waits out a transaction still under way, and only then look.

use std::time::Duration;

use cluster_runtime::retry;
use proto_ids::RunKey;

use super::{port::Owner, ticket::Committed};
use crate::host::Host;

/// The outcome of a batch.
pub(super) enum CommitOutcome {
    /// It is stored.
    Stored(Committed),
    /// It is not; submit what is left of it again.
    Again,
    /// It is not, and is given up.
    NotStored(&'static str),
    /// It is not: the guards of these failed.
    Conflict(Vec<RunKey>),
    /// It is not: the store has no room.
    Full(String),
    /// It is not: the store does not like something in it.
    Refused(String),
}

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(20), Duration::from_secs(2));

/// Resolves the outcome of a lane's last batch.
pub(super) async fn resolve<S: Owner>(
    host: &Host,
    lane: &str,
    seq: i64,
    shards: &[S],
) -> CommitOutcome {
    for shard in shards {
        // A shard that the ring gave away is not taken back only to learn something.
        if shard.is_lost() || !shard.is_mine() {
            shard.lose(
                "its last commit has an unknown outcome and it is now assigned to another host",
            );
        } else {
            let _ = renew(host, shard).await;
        }
    }
    let Some(shard) = shards.iter().find(|shard| !shard.is_lost()) else {
        return CommitOutcome::NotStored("the outcome is unknown and the shard was lost");
    };
    let store = &host.deps.store.execution;
    let happened = retry::retry(
        &PAUSES,
        |error: &schema_store::StoreError| {
            tracing::warn!(lane, seq, %error, "cannot determine the commit outcome yet; retrying");
            true
        },
        || store.commit_happened(shard.id(), lane, seq),
    )
    .await;
    match happened {
        Ok(true) => CommitOutcome::Stored(Committed::by_store()),
        _ => CommitOutcome::NotStored("the commit did not happen"),
    }
}

/// Takes the shard's range anew, waiting for the store if need be. If another process had it meanwhile,
/// what is cached is worthless and the shard is lost.
pub(super) async fn renew<S: Owner>(host: &Host, shard: &S) -> Result<(), ()> {
    let deps = &host.deps;
    let epoch = deps.registry.epoch().get();
    let taken = retry::retry(
        &PAUSES,
        |error: &schema_store::StoreError| {
            tracing::warn!(shard = %shard.id(), %error, "cannot reacquire the shard; retrying");
            !shard.is_lost() && shard.is_mine()
        },
        || {
            deps.store
                .shard
                .shard_acquire(shard.id(), &deps.membership.me().id, host.now())
        },
    )
    .await;
    if let Ok(record) = &taken {
        host.check_range(epoch, shard.id(), shard.range().next(), record.range);
    }
    match taken {
        Ok(record) if shard.ownership().lock().renew(record.range).is_ok() => Ok(()),
        _ => {
            shard.lose("another host owned it in the meantime");
            Err(())
        }
    }
}

//! Detects that the database went back in time under a shard.
//!
//! A commit checks that its lane's previous commit is stored. This file covers the rest: idle
//! lanes, acquisitions, and a new timeline. A shard continues on a new timeline without a pause only
//! if its owner proves that none of its commits is missing. Otherwise the cluster recovers as
//! [`namespaces::clusters::rollback`] describes.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use namespaces::{
    Refusal,
    clusters::rollback::{
        RollbackGuard,
        timeline::{self, Acceptance},
    },
};
use proto_ids::{RangeId, ShardId};
use schema_store::shard::ShardRecord;

use crate::{
    commit::Lane,
    error::ShardError,
    host::{Host, MISSING_COMMIT, ROLLED_BACK},
    shard::Shard,
};

/// How often the timeline and the last commits are checked.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Acquisitions in a row that a rollback may invalidate.
const ATTEMPTS: usize = 3;
/// Shards that are checked concurrently.
const PARALLEL: usize = 16;

/// The state of the database on which a shard's cached state rests.
pub(crate) struct Basis {
    pub(crate) epoch: i64,
    timeline: Option<String>,
    /// Whether the shard came to this timeline by a promotion that lost none of its commits.
    is_promoted: bool,
}

/// Acquires a shard's row, after any rollback has been recorded and the namespaces were reloaded.
/// `released` is the epoch and range with which this process held the shard last.
pub(crate) async fn acquire(
    host: &Host,
    id: ShardId,
    released: Option<(i64, RangeId)>,
) -> Result<(ShardRecord, Basis), ShardError> {
    let (store, me) = (&host.deps.store, &host.deps.membership.me().id);
    for _ in 0..ATTEMPTS {
        let epoch = host.deps.registry.epoch().get();
        let record = store.shard.shard_acquire(id, me, host.now()).await?;
        if let Some((then, range)) = released {
            host.check_range(then, id, range.next(), record.range);
        }
        let timeline = store.cluster.cluster_timeline().await?;
        let acceptance = match &timeline {
            Some(current) => timeline::acceptance(store.queue.as_ref(), current, id).await?,
            None => Acceptance::AllShards,
        };
        if acceptance == Acceptance::Unproven {
            let evidence = "a replica was promoted that may be missing commits".to_owned();
            host.deps.registry.epoch().suspect(epoch, evidence);
        }
        if sync(host).await? == epoch {
            let is_promoted = acceptance == Acceptance::Proven;
            return Ok((
                record,
                Basis {
                    epoch,
                    timeline,
                    is_promoted,
                },
            ));
        }
    }
    Err(ShardError::Unavailable(ROLLED_BACK.to_owned()))
}

/// Lets a shard continue on this basis, and dispatches its tasks again if the database changed.
pub(crate) fn continue_on(shard: &Shard, basis: Basis) {
    let promoted_to = basis.timeline.as_deref().filter(|_| basis.is_promoted);
    if basis.epoch > 0 || promoted_to.is_some() {
        let timeline = promoted_to.unwrap_or_default();
        shard.start_redispatch(format!("{}/{timeline}", basis.epoch));
    }
    *shard.0.timeline.lock() = basis.timeline;
}

/// Checks the database periodically, and gives up the shards of an earlier epoch.
pub(crate) async fn watch(host: &Host, lanes: &[Arc<Lane<Shard>>], owned: impl Fn() -> Vec<Shard>) {
    let mut epochs = host.deps.registry.epoch().watch();
    loop {
        // The sender lives as long as the host.
        let _ = tokio::time::timeout(CHECK_EVERY, epochs.changed()).await;
        let epoch = *epochs.borrow_and_update();
        for shard in owned().iter().filter(|shard| shard.0.epoch < epoch) {
            shard.lose(ROLLED_BACK);
        }
        // The health check reports an unavailable store.
        if let Err(error) = check(host, lanes, owned()).await {
            tracing::debug!(%error, "cannot check the database for a rollback");
        }
    }
}

async fn check(
    host: &Host,
    lanes: &[Arc<Lane<Shard>>],
    mut shards: Vec<Shard>,
) -> Result<(), ShardError> {
    let (store, registry) = (&host.deps.store, &host.deps.registry);
    let timeline = store.cluster.cluster_timeline().await?;
    shards.retain(|shard| timeline.is_some() && *shard.0.timeline.lock() != timeline);
    if !shards.is_empty() {
        // The old primary may have acknowledged a commit that is still in flight.
        join_all(lanes.iter().map(|lane| lane.barrier())).await;
        registry.catch_up().await?;
    }
    let epoch = registry.epoch().get();
    for lane in lanes {
        let Some(last) = lane.last_commit(epoch) else {
            continue;
        };
        let stored = store
            .execution
            .commit_happened(last.shard, lane.name(), last.seq);
        // A later commit may have replaced the record, and has then checked it.
        if !stored.await? && lane.last_commit(epoch) == Some(last) {
            registry.epoch().suspect(epoch, MISSING_COMMIT.to_owned());
        }
    }
    if registry.epoch().evidence().is_some() {
        return sync(host).await.map(drop);
    }
    let Some(timeline) = timeline.filter(|_| !shards.is_empty()) else {
        return Ok(());
    };
    let proofs = stream::iter(shards).map(|shard| prove(shard, timeline.clone()));
    let proofs: Vec<_> = proofs.buffer_unordered(PARALLEL).collect().await;
    proofs.into_iter().collect::<Result<(), _>>()?;
    tracing::info!(
        timeline,
        "a database replica was promoted; this host's commits are intact"
    );
    Ok(())
}

/// Accepts a timeline for a shard whose lane has found its last commit there.
async fn prove(shard: Shard, timeline: String) -> Result<(), ShardError> {
    shard.confirm().await?;
    let (deps, epoch) = (&shard.0.host.deps, shard.0.epoch);
    if deps.registry.epoch().evidence().is_some() || deps.registry.epoch().get() != epoch {
        return Err(ShardError::Unavailable(ROLLED_BACK.to_owned()));
    }
    timeline::accept_for_shard(deps.store.queue.as_ref(), &timeline, shard.id()).await?;
    let timeline = Some(timeline);
    continue_on(
        &shard,
        Basis {
            epoch,
            timeline,
            is_promoted: true,
        },
    );
    Ok(())
}

async fn sync(host: &Host) -> Result<i64, ShardError> {
    let guard = RollbackGuard {
        store: host.deps.store.clone(),
        clusters: host.deps.clusters.clone(),
        registry: host.deps.registry.clone(),
        env: host.deps.env.clone(),
    };
    guard.sync().await.map_err(|refusal| match refusal {
        Refusal::Store(error) => ShardError::Unavailable(error.to_string()),
        other => ShardError::Unavailable(other.to_string()),
    })
}

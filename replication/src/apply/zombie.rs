//! Zombies whose writer may never return.
//!
//! The cluster that wrote a losing run sends it to all others and terminates it. Verification skips
//! zombies, so nothing else would do either. Every other cluster that has the zombie therefore
//! checks it until it closes. The check relays the run's last events, and terminates the run once
//! an operator has removed its writer from the namespace. Until then, the writer may return with
//! the run's real end. If the winner is deleted first, the writer never learns that its run has lost,
//! so the active cluster terminates it.

use std::time::Duration;

use cluster_core::VersionItem;
use cluster_shard::{Shard, Txn};
use proto_ids::{FailoverVersion, RunId, RunKey};
use replication_ndc::RunFacts;
use tonic::Status;

use super::{
    bare_copy,
    context::{Applier, LocalCluster},
    error::ApplyError,
    pointer, status, timers,
};
use crate::resend::resend_last_batch;

const CHECK_EVERY: Duration = Duration::from_secs(30);

impl Applier {
    /// Checks a zombie whose events up to `relayed` this cluster has already relayed.
    pub(super) async fn check_zombie(
        &self,
        shard: &Shard,
        key: &RunKey,
        relayed: VersionItem,
    ) -> Result<(), Status> {
        bare_copy::remove_if_bare(shard, key).await?;
        let here = self.here();
        let check = async |txn: &mut Txn| check(txn, &key.run_id, relayed, &here).await;
        let checked = shard.replicate(&key.namespace_id, &key.workflow_id, check);
        checked.await.map_err(|error| status::txn(error, key))
    }
}

async fn check(
    txn: &mut Txn,
    run_id: &RunId,
    relayed: VersionItem,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let Some(run) = txn.peek(run_id).await?.filter(|run| run.is_displaced()) else {
        return Ok(());
    };
    let last = run.versions.current().last().unwrap_or_default();
    let is_open = run.is_running();
    let mut resends = Vec::from_iter(resend_last_batch(run));
    resends.extend(run.resend_activities());
    let (namespace, writer) = (txn.namespace(), here.clusters.cluster_of(last.version));
    if here.wrote(last.version) || !namespace.lives_in(&here.name) {
        return Ok(());
    }
    let is_writer_removed = !namespace.lives_in(&writer);
    let mut peers = namespace.clusters.iter();
    if last != relayed && peers.any(|peer| *peer != writer && here.is_meridian_peer(peer)) {
        txn.add_tasks(run_id, resends)?;
    }
    if !is_open {
        return Ok(());
    }
    let winner = match txn.current_run().await? {
        Some(current) if is_writer_removed => txn.peek(&current).await?.map(pointer::facts),
        Some(_) => None,
        None => Some(RunFacts {
            last_version: txn.namespace().failover_version,
            ..RunFacts::default()
        }),
    };
    if let Some(winner) = winner
        && terminate(txn, run_id, last.version, &winner, here).await?
    {
        return Ok(());
    }
    timers::stage_check(txn, run_id, last, CHECK_EVERY)
}

/// Terminates the zombie if this cluster wrote the winner's last event, and returns whether it
/// did. It writes under that event's version, because a higher one would make the zombie win.
async fn terminate(
    txn: &mut Txn,
    run_id: &RunId,
    last_version: FailoverVersion,
    winner: &RunFacts,
    here: &LocalCluster,
) -> Result<bool, ApplyError> {
    let (version, namespace) = (winner.last_version, txn.namespace());
    // A database that went back in time may have written other events under that version.
    let may_write = here.wrote(version)
        && !here.clusters.is_suspect(namespace, &here.name, version)
        && here.clusters.current().recovery([&**namespace]).is_none();
    if !may_write || version <= last_version {
        return Ok(false);
    }
    let mut lost = Box::pin(pointer::terminate_under(txn, run_id, winner, version)).await?;
    // Only events that were buffered are new. The others have their task.
    lost.events.retain(|event| event.version == version.get());
    timers::stage_reapplication(txn, run_id, &lost.events, here).await?;
    Ok(true)
}

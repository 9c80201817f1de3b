//! Prepares a writer's first manifest: it continues the last chain if that misses no change, and
//! otherwise starts a new one.

use std::time::Duration;

use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{Failover, LogManifest};
use proto_replication::meridian::replication::v1::ChangeLogPosition;
use replication_backup_log::{
    admission::Ground,
    chain::Chain,
    times::{self, millisecond_before},
};

use super::{changes, follower::CLOCK_MARGIN, log::Log, retention};
use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result},
};

/// A restore stops reading 30 s past its time. It must still reach the new writer's segments if the
/// deposed one has advanced the chain after the move.
const OVERLAP_MAX: Duration = Duration::from_secs(20);

pub(super) struct Opening {
    /// Without its last chain.
    pub manifest: LogManifest,
    pub chain: Chain,
    pub positions: Vec<ChangeLogPosition>,
    /// Whether the positions are a standby's, so that the chain has some of the changes after them.
    pub overlaps: bool,
}

/// Why a chain cannot be continued. The new chain leaves a gap.
#[derive(Debug, thiserror::Error)]
enum Break {
    #[error("this cluster has not followed the backup on every shard")]
    NoPositions,
    #[error("only one of the chain and this cluster has all runs")]
    Completeness,
    #[error("the move may have lost writes that the chain has")]
    MoveMayLoseWrites,
    #[error("this cluster's change logs do not reach back to the end of the chain")]
    ChangesDropped,
    #[error("the former active cluster has advanced the chain long after the move")]
    DeposedWriterContinued,
}

pub(super) fn open(log: &Log, namespace: &Namespace, ground: Ground) -> Result<Opening> {
    let mut manifest = log.catalog.manifest.clone();
    manifest.released_to_version = None;
    for chain in &mut manifest.chains {
        chain.positions.clear();
    }
    let now = log.deps.now();
    retention::keep_unknown_for_a_day(&mut manifest, now);
    match ground {
        Ground::Resume | Ground::TakeOver => {
            if let Some(last) = manifest.chains.last() {
                match continued(log, namespace, last) {
                    Ok(chain) => {
                        let overlaps = last.failover_version != chain.failover_version;
                        manifest.chains.pop();
                        return Ok(Opening {
                            manifest,
                            chain,
                            positions: log.positions().to_vec(),
                            overlaps,
                        });
                    }
                    Err(reason) => tracing::info!(namespace = %namespace.name, %reason,
                        "cannot continue the backup's chain; storing all runs again"),
                }
            }
        }
        Ground::Start => {
            let had_log = log.cursor().appended.is_some() || !log.catalog.damage.is_empty();
            if had_log && manifest.chains.is_empty() {
                manifest.log_lost_time = times::to_wire(now);
            }
        }
        Ground::Succeed => {
            let period = cursor::other_writers_period(&log.catalog, log.cursor(), namespace, now);
            manifest.successions.extend(period);
            manifest.last_succession = log.next_number();
        }
    }
    with_new_chain(&log.deps, namespace, manifest)
}

/// Ends the manifest's last chain.
pub(super) fn with_new_chain(
    deps: &BackupDeps,
    namespace: &Namespace,
    mut manifest: LogManifest,
) -> Result<Opening> {
    if namespace.is_deleted() {
        let text = "the namespace was deleted before its backup had all runs";
        return Err(Error::Refused(text.to_owned()));
    }
    // A writer that keeps restarting must not fill the manifest.
    let unused = manifest.chains.pop_if(|chain| chain.parts.is_empty());
    (manifest.expired_chain_ids).extend(unused.map(|chain| chain.chain_id));
    let now = deps.now();
    let failovers = (namespace.failover_history.iter()).map(|(time, version)| Failover {
        version: version.get(),
        time: times::to_wire(*time),
    });
    let chain = Chain {
        namespace_id: namespace.id.to_string(),
        namespace: namespace.name.to_string(),
        cluster: deps.clusters.current_name().to_string(),
        failover_version: namespace.failover_version.get(),
        chain_id: format!("{}-{}", now.millis(), deps.random_id()),
        start_time: times::to_wire(now),
        failovers: failovers.collect(),
        is_partial: namespace.is_partial(),
        ..Chain::default()
    };
    Ok(Opening {
        manifest,
        chain,
        positions: vec![Default::default(); deps.shards.shard_count() as usize],
        overlaps: false,
    })
}

/// A deleted namespace cannot start a chain, so its partial chain has to reach the deletion.
pub(super) fn is_equally_complete(chain: &Chain, namespace: &Namespace) -> bool {
    chain.is_partial == namespace.is_partial() || namespace.is_deleted()
}

/// Returns the chain as this cluster continues it, if its change logs have whatever the chain misses.
fn continued(log: &Log, namespace: &Namespace, chain: &Chain) -> std::result::Result<Chain, Break> {
    let (positions, here) = (log.positions(), log.deps.clusters.current_name());
    let has_positions = positions.len() == log.deps.shards.shard_count() as usize
        && positions.iter().all(changes::is_set);
    if !has_positions {
        return Err(Break::NoPositions);
    }
    if !is_equally_complete(chain, namespace) {
        return Err(Break::Completeness);
    }
    if chain.failover_version == namespace.failover_version.get() {
        let own = (chain.cluster == here.as_str()).then(|| chain.clone());
        return own.ok_or(Break::MoveMayLoseWrites);
    }
    // Release 0.6.0 could continue the chain too, and stores unconfirmed writes.
    let is_lossless = log.catalog.manifest.is_exclusive
        && namespace.is_lossless_since(chain.failover_version.into());
    let Some(moved) = cursor::end_of_version(namespace, chain.failover_version) else {
        return Err(Break::MoveMayLoseWrites);
    };
    if !is_lossless {
        return Err(Break::MoveMayLoseWrites);
    }
    let complete = times::from_wire(chain.complete_time);
    let needed = times::from_wire(log.cursor().needed_time);
    if complete.min(moved.plus(CLOCK_MARGIN)) < needed {
        return Err(Break::ChangesDropped);
    }
    if moved.plus(OVERLAP_MAX) < complete {
        return Err(Break::DeposedWriterContinued);
    }
    Ok(Chain {
        cluster: here.to_string(),
        failover_version: namespace.failover_version.get(),
        complete_time: times::to_wire(complete.min(millisecond_before(moved))),
        // The clusters may have different numbers of shards.
        scan: chain.scan.as_ref().map(|_| Default::default()),
        ..chain.clone()
    })
}

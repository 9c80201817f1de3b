//! Lists the summaries of runs that another cluster compares with its copies.

use std::{sync::Arc, time::Duration};

use cluster_core::{BranchToken, MutableState};
use cluster_shard::{ReadError, Scrub, Scrubbed, Shard, ShardError};
use futures::future::try_join_all;
use namespaces::Namespace;
use proto_ids::{ClusterName, EventId, FormatLevel, RunKey};
use proto_replication::meridian::replication::v1::RunStanding;
use tonic::Status;

use super::{
    events,
    keys::{CONCURRENCY, execution},
    state,
};
use crate::{apply::status, service::ReplicationHost};

/// A run that expires within this time is not listed, because the peer's clock may be ahead.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3_600);
/// The cost of reading a run, relative to sending it to another cluster.
const READ_COST: f64 = 0.2;
/// The cost of scrubbing a run with a short history.
const SCRUB_COST: f64 = 0.5;
/// The number of runs that are scrubbed concurrently. Each holds a page of its history in memory.
const SCRUB_CONCURRENCY: usize = 8;

/// The part of a summary that is read from the run's state.
struct Summary {
    standing: RunStanding,
    branch: BranchToken,
    is_open: bool,
    /// Whether no later run continues this one.
    may_be_current: bool,
}

impl ReplicationHost {
    /// Summarizes runs from the cache or the store. Reads only the last event of an open run, and
    /// only if its digest is missing or a peer runs an earlier release.
    pub(super) async fn standings(
        &self,
        shard: &Shard,
        keys: Vec<RunKey>,
        is_background: bool,
    ) -> Result<Vec<RunStanding>, Status> {
        let (mut found, mut left) = (Vec::with_capacity(keys.len()), keys.as_slice());
        while !left.is_empty() {
            let mut count = left.len().min(CONCURRENCY);
            if is_background {
                count = shard.background_turn(READ_COST, count).await;
            }
            let keys;
            (keys, left) = left.split_at(count);
            let reads = keys
                .iter()
                .map(|key| async move { standing_or_status(key, self.standing(shard, key).await) });
            found.extend(try_join_all(reads).await?);
        }
        Ok(found)
    }

    /// Scrubs runs, and summarizes them from their stored rows.
    pub(super) async fn scrubbed_standings(
        &self,
        shard: &Shard,
        keys: Vec<RunKey>,
        is_background: bool,
    ) -> Result<Vec<RunStanding>, Status> {
        let scrub = shard.scrub(is_background);
        let (mut found, mut left) = (Vec::with_capacity(keys.len()), keys.as_slice());
        while !left.is_empty() {
            let mut count = left.len().min(SCRUB_CONCURRENCY);
            if is_background {
                count = shard.background_turn(SCRUB_COST, count).await;
            }
            let keys;
            (keys, left) = left.split_at(count);
            let scrubs = keys.iter().map(|key| self.scrub_run(shard, &scrub, key));
            found.extend(try_join_all(scrubs).await?);
        }
        scrub.finish().await.map_err(status::shard)?;
        Ok(found)
    }

    async fn standing(&self, shard: &Shard, key: &RunKey) -> Result<RunStanding, ReadError> {
        if let Some(damage) = shard.known_damage(key).await? {
            return Ok(damaged(key, damage));
        }
        let summary = shard.glance(key, |run| self.summarize(run)).await??;
        let mut standing = self.add_digests(shard, key, &summary).await?;
        if summary.may_be_current {
            let current = shard.glance_current(&key.namespace_id, &key.workflow_id);
            standing.is_current = current.await?.is_some_and(|c| c.run_id == key.run_id);
        }
        Ok(standing)
    }

    async fn scrub_run(
        &self,
        shard: &Shard,
        scrub: &Scrub,
        key: &RunKey,
    ) -> Result<RunStanding, Status> {
        let listed = async {
            let read = |run: &MutableState, is_current| (self.summarize(run), is_current);
            let (summary, is_current) = match scrub.run(key, read).await? {
                Scrubbed::Gone => return Err(ReadError::NotFound),
                Scrubbed::Damaged(damage) => return Ok(damaged(key, damage)),
                Scrubbed::Intact((summary, is_current)) => (summary?, is_current),
            };
            Ok(RunStanding {
                is_current: is_current && summary.may_be_current,
                scrubbed: true,
                ..self.add_digests(shard, key, &summary).await?
            })
        };
        standing_or_status(key, listed.await)
    }

    /// Returns `NotFound` for a run that other clusters do not have to have.
    fn summarize(&self, run: &MutableState) -> Result<Summary, ReadError> {
        if run.versions.histories.is_empty() {
            return Err(ShardError::Corrupt("the run has no history".to_owned()).into());
        }
        if !self.is_needed(run) {
            return Err(ReadError::NotFound);
        }
        Ok(Summary {
            standing: state::summarize(run),
            branch: run.versions.current().branch.clone(),
            is_open: run.is_running(),
            may_be_current: run.execution_info.new_run_id.is_empty(),
        })
    }

    /// Completes a summary with the digest of the last event, where that is needed. A missing branch
    /// digest stays empty: computing it reads the whole history, which only a scrub does.
    async fn add_digests(
        &self,
        shard: &Shard,
        key: &RunKey,
        summary: &Summary,
    ) -> Result<RunStanding, ReadError> {
        let (mut standing, branch) = (summary.standing.clone(), &summary.branch);
        let last = EventId::new(standing.next_event_id - 1);
        if self.may_have_own_events(key) {
            standing.branch_digest.clear();
            standing.state_digest.clear();
        }
        if summary.is_open && (standing.branch_digest.is_empty() || self.has_older_peer(key)) {
            // An event that is not stored yet has no digest, and is compared by its id alone.
            let digest = events::event_digest(shard, key, branch, last).await?;
            standing.last_event_digest = digest.map(Vec::from).unwrap_or_default().into();
        }
        Ok(standing)
    }

    /// Returns true if the run is open or retained, unless it is a zombie that its writer accounts for.
    fn is_needed(&self, run: &MutableState) -> bool {
        let namespace = self.deps.registry.by_id(&run.key.namespace_id);
        // Each cluster deletes by its own clock.
        let is_retained = |retention: Duration| {
            let certain = retention - (retention / 10).min(CLOCK_SKEW_MAX);
            self.now() < run.wall_time(run.execution_info.close_time).plus(certain)
        };
        let info = &run.execution_info;
        if run.is_running() {
            // A standby can have an unconfirmed run that its writer has discarded since.
            let here = self.deps.clusters.current_name();
            let may_be_unconfirmed =
                |n: Arc<Namespace>| n.is_fenced(run.last_version()) && !n.is_active_in(&here);
            return !info.zombie || namespace.is_some_and(may_be_unconfirmed);
        }
        // A zombie that has ended normally may only have arrived late, and its writer may have left.
        !(info.zombie && info.ended_by_conflict)
            && namespace.is_none_or(|n| is_retained(n.retention))
    }

    /// Returns true unless every Meridian peer of the namespace is known to compare branch digests.
    fn has_older_peer(&self, key: &RunKey) -> bool {
        let namespace = self.deps.registry.by_id(&key.namespace_id);
        let level = namespace.and_then(|n| self.deps.clusters.lowest_peer_level(&n));
        level.is_none_or(|level| level < FormatLevel::V3)
    }

    /// Returns true if two Meridian clusters may each have generated the run's events.
    ///
    /// A Temporal cluster replicates a standalone activity as a state without events. Each
    /// Meridian cluster generates events from the states that it happens to receive.
    fn may_have_own_events(&self, key: &RunKey) -> bool {
        if key.workflow_id.activity_id().is_none() {
            return false;
        }
        let clusters = &self.deps.clusters;
        let (here, namespace) = (
            clusters.current_name(),
            self.deps.registry.by_id(&key.namespace_id),
        );
        let is_temporal = |name: &ClusterName| {
            *name != here && clusters.get(name).is_none_or(|c| c.release.is_none())
        };
        namespace.is_some_and(|n| n.clusters.len() > 2 && n.clusters.iter().any(is_temporal))
    }
}

/// Reports a deleted or unreadable run in its summary. Other errors fail the request.
fn standing_or_status(
    key: &RunKey,
    listed: Result<RunStanding, ReadError>,
) -> Result<RunStanding, Status> {
    match listed {
        Ok(standing) => Ok(standing),
        Err(ReadError::NotFound) => Ok(RunStanding {
            execution: Some(execution(key)),
            gone: true,
            ..Default::default()
        }),
        Err(ReadError::Shard(ShardError::Corrupt(damage))) => Ok(damaged(key, damage)),
        Err(ReadError::Shard(error)) => Err(status::shard(error)),
    }
}

fn damaged(key: &RunKey, damage: String) -> RunStanding {
    RunStanding {
        execution: Some(execution(key)),
        damaged: damage,
        ..Default::default()
    }
}

//! Starts a request from the stored verification result, so that it reads only the runs that have
//! changed since, the runs that were still pending, and the shards whose changes are unknown.

use std::{collections::BTreeSet, time::Duration};

use cluster_runtime::Settings;
use proto_ids::mutant::{self, Mutant};
use proto_messages::meridian::record::v1::{VerificationNamespace, VerificationShard};
use proto_replication::meridian::replication::v1::ShardProgress;
use tokio::time::Instant;

use super::{Check, ComparisonError, Coverage, Purpose, Runs};
use crate::{
    basis::{self, Basis},
    driver::Driver,
    progress,
    results::VerificationStore,
    settings::MIN_RUNS,
};

const SHARD_MOVE_TIMEOUT: Duration = Duration::from_secs(3);
const SHARD_MOVE_POLL: Duration = Duration::from_millis(50);

/// The part of a stored result that a comparison starts from.
struct Baseline {
    namespace: VerificationNamespace,
    positions: Vec<VerificationShard>,
    /// The shards for which the result is not valid.
    stale_shards: BTreeSet<i32>,
}

impl Check {
    /// Has the effect of [`Self::all`], but starts from the stored result if the namespace has one
    /// and the cluster has many runs.
    pub async fn since_verified(
        &mut self,
        store: &VerificationStore,
        settings: &Settings,
        purpose: Purpose,
        progress: impl Fn(u64),
    ) -> Result<(), ComparisonError> {
        self.read_target().await?;
        let min_runs = settings.get_for_namespace(&MIN_RUNS, self.state().namespace.name.as_str());
        let Some(baseline) = self.load_baseline(store, min_runs, purpose).await? else {
            return self.compare_all(purpose, progress).await;
        };
        let Baseline {
            namespace: stored,
            positions,
            mut stale_shards,
        } = baseline;
        self.coverage = Coverage::SinceStored(None);
        let target = &self.driver.verifier.cluster;
        let resumed = self.watch.resume(target, &positions).await?;
        stale_shards.extend(
            self.all_shards()
                .into_iter()
                .filter(|id| !resumed.contains_key(id)),
        );
        if mutant::is(Mutant::LostWatchTrusted) {
            stale_shards.clear();
        }
        let has_valid_shard = stale_shards.len() < positions.len();

        let pending = self.driver.verifier.resume(&stored);
        self.driver.execute(pending).await?;
        self.compare_changes(&progress).await?;
        self.scan(stale_shards, purpose, progress).await?;
        self.await_in_flight().await?;

        let runs = stored.runs + resumed.values().map(|count| count.runs).sum::<i64>();
        let closed = stored.closed_runs + resumed.values().map(|c| c.closed_runs).sum::<i64>();
        let open = runs - closed;
        self.coverage = Coverage::SinceStored(has_valid_shard.then_some(Runs { open, closed }));
        Ok(())
    }

    async fn load_baseline(
        &self,
        store: &VerificationStore,
        min_runs: u32,
        purpose: Purpose,
    ) -> Result<Option<Baseline>, ComparisonError> {
        let Driver {
            shards,
            remotes,
            verifier,
        } = &self.driver;
        // A full comparison does not need the record, so a failed read is no error.
        let Ok(results) = store.load(remotes.clusters(), &verifier.cluster).await else {
            return Ok(None);
        };
        let shard_count = verifier.shard_count;
        let namespace = results
            .namespace(&self.state().namespace.id)
            .filter(|stored| {
                stored.full_pass_time != 0
                && stored.omitted_runs == 0
                // A full comparison lists the runs of all namespaces, with a query for each shard.
                && results.all_runs().max(shard_count.into()) >= i64::from(min_runs)
                && results.record.shards.len() == shard_count as usize
            });
        let Some(namespace) = namespace.filter(|_| !self.remote.is_partial) else {
            return Ok(None);
        };
        let (local, remote) = tokio::join!(
            progress::of_shards(shards, &verifier.cluster),
            self.settled_remote_progress()
        );
        let remote = remote?;
        if local.iter().any(|shard| shard.needs_resync)
            || remote.is_empty() && purpose == Purpose::Switchover
        {
            return Ok(None);
        }
        let basis = Basis::of_record(&results.record);
        let mut stale_shards = basis.invalid_shards(&remote, shard_count);
        stale_shards.extend(basis::unavailable_shards(&remote, shard_count));
        stale_shards.extend(
            results
                .rescan()
                .into_iter()
                .flat_map(|pass| &pass.shard_ids),
        );
        Ok(Some(Baseline {
            namespace: namespace.clone(),
            positions: results.record.shards.clone(),
            stale_shards,
        }))
    }

    /// Waits briefly for shards of the target that are changing owners, because a shard that does
    /// not respond must be compared in full.
    async fn settled_remote_progress(&self) -> Result<Vec<ShardProgress>, ComparisonError> {
        let deadline = Instant::now() + SHARD_MOVE_TIMEOUT;
        loop {
            let shards = self.replicas.remote_progress().await?;
            if shards.iter().all(|shard| shard.instance_id != 0) || Instant::now() >= deadline {
                return Ok(shards);
            }
            tokio::time::sleep(SHARD_MOVE_POLL).await;
        }
    }
}

//! Starts a comparison from the stored verification result, so that it reads only the runs that
//! have changed since, the runs that were still pending, and the shards whose changes are unknown.

use std::{collections::BTreeSet, time::Duration};

use cluster_runtime::Settings;
use proto_ids::mutant::{self, Mutant};
use proto_messages::meridian::record::v1::{VerificationNamespace, VerificationShard};
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, ListChangedRunsRequest, RunStanding, ShardProgress,
};
use tokio::time::Instant;

use super::{Check, ComparisonError, Key, PAGE};
use crate::{
    basis::{self, Basis},
    progress,
    results::VerificationStore,
    scan,
    settings::MIN_RUNS,
};

const SHARD_MOVE_TIMEOUT: Duration = Duration::from_secs(3);
const SHARD_MOVE_POLL: Duration = Duration::from_millis(50);

/// What a comparison is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Its result is only shown.
    Report,
    /// It decides a switchover. The stored result is then used only if the target can prove that it
    /// has not reloaded its database since, which Temporal clusters and releases before 0.3.0 cannot.
    Switchover,
}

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
        self.begin().await?;
        let min_runs = settings.get_for_namespace(&MIN_RUNS, self.peer.namespace.as_str());
        let Some(mut baseline) = self.load_baseline(store, min_runs, purpose).await? else {
            return self.compare_all_shards(progress).await;
        };
        self.is_resumed = true;
        let changed_shards = self.resume_watches(&mut baseline).await?;
        if mutant::is(Mutant::LostWatchTrusted) {
            baseline.stale_shards.clear();
        }
        self.compare_pending(&baseline.namespace).await?;
        self.compare_changed(&changed_shards, &progress).await?;
        let mut scan = scan::over(baseline.stale_shards.iter().copied());
        while self.compare_step(&mut scan).await? {
            progress(self.checked);
        }
        self.wait_for_what_is_on_its_way().await?;
        if baseline.stale_shards.len() < baseline.positions.len() {
            self.estimate_size(&baseline.namespace);
        }
        Ok(())
    }

    /// Whether the comparison started from the stored result.
    pub fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    async fn load_baseline(
        &self,
        store: &VerificationStore,
        min_runs: u32,
        purpose: Purpose,
    ) -> Result<Option<Baseline>, ComparisonError> {
        // A full comparison does not need the record, so a failed read is no error.
        let Ok(results) = store
            .load(self.peer.remotes.clusters(), &self.peer.cluster)
            .await
        else {
            return Ok(None);
        };
        let shard_count = self.shards.shard_count();
        let namespace = results.namespace(&self.peer.namespace_id).filter(|stored| {
            stored.full_pass_time != 0
                && stored.omitted_runs == 0
                // A full comparison lists the runs of all namespaces, with a query for each shard.
                && results.all_runs().max(shard_count.into()) >= i64::from(min_runs)
                && results.record.shards.len() == shard_count as usize
        });
        let Some(namespace) = namespace.filter(|_| !self.is_partial) else {
            return Ok(None);
        };
        let (local, remote) = tokio::join!(
            progress::of_shards(&self.shards, &self.peer.cluster),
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
            let shards = self.remote_progress().await?;
            if shards.iter().all(|shard| shard.instance_id != 0) || Instant::now() >= deadline {
                return Ok(shards);
            }
            tokio::time::sleep(SHARD_MOVE_POLL).await;
        }
    }

    /// Starts this comparison's watch on every shard. Returns the shards that have changes.
    async fn resume_watches(
        &mut self,
        baseline: &mut Baseline,
    ) -> Result<Vec<i32>, ComparisonError> {
        let positions = (1..).zip(&baseline.positions);
        let requests = Vec::from_iter(positions.map(|(shard_id, at)| ListChangedRunsRequest {
            resume_after: Some(ChangeLogPosition {
                log_id: at.log_id,
                position: at.position,
            }),
            resume_cluster: self.peer.cluster.to_string(),
            ..self.watch_request(shard_id)
        }));
        let started = self.call_shards(requests).await?;
        let mut changed_shards = Vec::new();
        for (shard_id, response) in started {
            self.seen.insert(shard_id, response.through);
            self.sent_again_per_second += response.sent_again_per_second;
            let Some(count) = response.resumed else {
                baseline.stale_shards.insert(shard_id);
                continue;
            };
            baseline.namespace.runs += count.runs;
            baseline.namespace.closed_runs += count.closed_runs;
            changed_shards.extend(response.more.then_some(shard_id));
        }
        Ok(changed_shards)
    }

    async fn compare_pending(
        &mut self,
        stored: &VerificationNamespace,
    ) -> Result<(), ComparisonError> {
        for scrub in [false, true] {
            let pending = stored.pending.iter().filter(|run| run.needs_scrub == scrub);
            let keys: Vec<Key> = pending
                .map(|run| (run.workflow_id.clone(), run.run_id.clone()))
                .collect();
            let compared = self.compare_keys(&keys, scrub).await?;
            self.record(compared);
        }
        Ok(())
    }

    async fn compare_changed(
        &mut self,
        shard_ids: &[i32],
        progress: &impl Fn(u64),
    ) -> Result<(), ComparisonError> {
        // Small pages are combined, because each call to the target costs a round trip.
        let (mut runs, mut compared): (Vec<RunStanding>, u64) = (Vec::new(), 0);
        for &shard_id in shard_ids {
            let mut more = true;
            while more {
                let after = self.seen.get(&shard_id).copied().unwrap_or(0);
                let (page, has_more) = self.changed_page(shard_id, after).await?;
                more = has_more;
                self.seen.insert(shard_id, page.through);
                runs.extend(page.runs);
                if runs.len() >= PAGE {
                    compared += runs.len() as u64;
                    self.take(std::mem::take(&mut runs)).await?;
                    progress(compared);
                }
            }
        }
        self.take(runs).await
    }

    /// Reports the size of the namespace as the checked runs, not only the runs that were read now.
    fn estimate_size(&mut self, stored: &VerificationNamespace) {
        let found = self.findings();
        let runs = stored.runs.max(found.checked_runs).max(found.lacking_runs);
        let lacking_open = found.lacking_runs - found.lacking_closed_runs;
        self.checked = runs.unsigned_abs();
        self.checked_closed = stored
            .closed_runs
            .min(runs - lacking_open)
            .max(found.lacking_closed_runs);
    }
}

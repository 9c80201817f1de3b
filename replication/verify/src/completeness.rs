//! A command's request to verify one namespace up to now: does another cluster have every write of
//! this one?
//!
//! Acknowledgements cannot tell. A run may never have been sent because the cluster was added late, its
//! tasks may have been trimmed or dead-lettered, or the other cluster may have lost its disk.
//!
//! A [`Check`] runs a verifier of its own, so that a switchover needs no worker host. It starts from
//! the standing verification's result, and follows the change logs through a watch. The last
//! comparison, while writes are paused, therefore does not grow with the namespace.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_rpc::ReplicationClient;
use cluster_runtime::Random;
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    CompareRunsResponse, Completeness, run_difference::Kind,
};
use replication_peer::{comparison::PAGE, remotes::Remotes};
use tokio::time::{Instant, sleep};

use self::watch::Watch;
use crate::{
    basis::Basis,
    driver::Driver,
    key::key_of,
    replicas::Replicas,
    results::kind_name,
    verifier::{NamespaceState, Reread, Verifier},
};

mod baseline;
mod counts;
mod pause;
mod repair;
mod summary;
mod watch;

pub use counts::{Repaired, Runs};
pub use pause::Complete;
pub use summary::{is_complete, names};

pub use crate::error::ComparisonError;

/// How long a write from before a comparison may be in flight.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(5);
/// The shortest pause between two comparisons of the runs that are in flight.
const RECHECK_PAUSE: Duration = Duration::from_millis(50);
/// How often a scan before a switchover reads the changes, so that the logs do not overflow.
const FOLLOW_EVERY: Duration = Duration::from_secs(5);

/// A comparison of one namespace with one cluster. After an error, only its findings may be read.
pub struct Check {
    driver: Driver,
    replicas: Replicas,
    watch: Watch,
    /// The target's state when the comparison began.
    remote: CompareRunsResponse,
    coverage: Coverage,
    /// Whether this cluster may declare a partial target complete.
    can_vouch: bool,
    has_repeated_deletions: bool,
}

/// What a comparison is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Its result is only shown.
    Report,
    /// It decides a switchover. The stored result is then used only if the target can prove that it
    /// has not reloaded its database since, which Temporal clusters and releases before 0.3.0 cannot.
    Switchover,
}

/// Which runs have been compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    Unfinished,
    All,
    /// Those that the stored result does not cover. It estimates the size of the namespace, unless
    /// it covers no shard.
    SinceStored(Option<Runs>),
}

impl Check {
    /// Prepares a comparison of the namespace with its replica in `to`.
    pub fn new(
        shards: ReplicationClient,
        remotes: Remotes,
        namespace: &Namespace,
        to: ClusterName,
        random: &Random,
    ) -> Self {
        let can_vouch = namespace.can_vouch_for(&remotes.clusters().current_name(), &to);
        let (shared, shard_count) = (Arc::new(namespace.clone()), shards.shard_count());
        let driver = Driver {
            verifier: Verifier::for_request(shared, to, shard_count, Instant::now()),
            shards: shards.clone(),
            remotes,
        };
        Self {
            replicas: driver.replicas(namespace),
            driver,
            watch: Watch::new(shards, &namespace.id, random),
            remote: CompareRunsResponse::default(),
            coverage: Coverage::Unfinished,
            can_vouch,
            has_repeated_deletions: false,
        }
    }

    /// Makes the comparison fail if a shard of the target responds under an instance id that `basis`
    /// does not have.
    #[must_use]
    pub fn resting_on(mut self, basis: &Basis) -> Self {
        self.driver.verifier.basis = basis.clone();
        self
    }

    /// Compares all runs, and waits a few seconds for those in flight. `progress` receives the number
    /// of compared runs.
    pub async fn all(&mut self, progress: impl Fn(u64)) -> Result<(), ComparisonError> {
        self.read_target().await?;
        self.compare_all(Purpose::Report, progress).await
    }

    /// Returns what the target is missing.
    pub fn findings(&self) -> Completeness {
        let mut found = self.state().report(&self.remote);
        let scanned = self.driver.verifier.scanned();
        (found.checked_runs, found.checked_closed_runs) = (scanned.runs, scanned.closed_runs);
        if let Coverage::SinceStored(Some(size)) = self.coverage {
            let lacking_open = found.lacking_runs - found.lacking_closed_runs;
            found.checked_runs = size.all().max(scanned.runs).max(found.lacking_runs);
            found.checked_closed_runs =
                (size.closed.min(found.checked_runs - lacking_open)).max(found.lacking_closed_runs);
        }
        Completeness {
            source_cluster: self.driver.remotes.clusters().current_name().to_string(),
            is_estimate: self.is_resumed(),
            sent_again_per_second: self.watch.resent_per_second,
            ..found
        }
    }

    /// Whether the comparison started from the stored result.
    pub fn is_resumed(&self) -> bool {
        matches!(self.coverage, Coverage::SinceStored(_))
    }

    /// Describes the database rollback from which the target was recovering when it was compared.
    pub fn target_recovery(&self) -> Option<&str> {
        Some(self.remote.rollback.as_str()).filter(|text| !text.is_empty())
    }

    /// Ends the watch. If all runs were compared and none is missing, the shards learn that.
    pub async fn end(&self) {
        let is_complete = self.coverage == Coverage::All && is_complete(&self.findings());
        let target = &self.driver.verifier.cluster;
        self.watch.end(is_complete.then_some(target)).await;
    }

    fn state(&self) -> &NamespaceState {
        self.driver.verifier.requested()
    }

    /// Ignores the target's damaged copies of runs that this cluster does not have: the target does not
    /// need those runs, and no repair could replace them.
    async fn read_target(&mut self) -> Result<(), ComparisonError> {
        self.remote = self.replicas.read_remote().await?;
        let (target, damaged) = (
            &self.driver.verifier.cluster,
            &mut self.remote.damaged_copies,
        );
        damaged.retain(|f| f.cluster == target.as_str() && f.kind == kind_name(Kind::Damaged));
        let keys = Vec::from_iter(damaged.iter().map(|f| key_of(f.execution.as_ref())));
        let runs = self.replicas.read_runs(&keys, false).await?;
        for gone in runs.iter().filter(|run| run.gone) {
            damaged.retain(|finding| finding.execution != gone.execution);
        }
        Ok(())
    }

    async fn compare_all(
        &mut self,
        purpose: Purpose,
        progress: impl Fn(u64),
    ) -> Result<(), ComparisonError> {
        // The watch begins before the scan, so that no change falls behind a cursor.
        self.watch.begin().await?;
        self.scan(self.all_shards(), purpose, progress).await?;
        self.await_in_flight().await?;
        self.coverage = Coverage::All;
        if self.state().lacking() == 0 {
            self.report_filled().await?;
        }
        Ok(())
    }

    fn all_shards(&self) -> BTreeSet<i32> {
        (1..=self.driver.verifier.shard_count).collect()
    }

    async fn scan(
        &mut self,
        shard_ids: BTreeSet<i32>,
        purpose: Purpose,
        progress: impl Fn(u64),
    ) -> Result<(), ComparisonError> {
        self.driver.verifier.scan(shard_ids);
        let mut followed_at = Instant::now();
        while let Some(page) = self.driver.verifier.next_scanned(PAGE) {
            self.driver.execute(vec![page]).await?;
            progress(self.driver.verifier.scanned().runs.unsigned_abs());
            if purpose == Purpose::Switchover && FOLLOW_EVERY <= followed_at.elapsed() {
                self.compare_changes(|_| ()).await?;
                followed_at = Instant::now();
            }
        }
        Ok(())
    }

    /// Advances the watch to now, and compares the changed and the pending runs. Returns how many runs
    /// had changed.
    async fn compare_changes(&mut self, progress: impl Fn(u64)) -> Result<usize, ComparisonError> {
        let mut unread = self.watch.changed_shards().await?;
        let mut changed = 0;
        loop {
            let states = self.watch.read(&mut unread).await?;
            changed += states.len();
            let verifier = &mut self.driver.verifier;
            let mut calls = verifier.follow(states);
            if unread.is_empty() {
                calls.extend(verifier.recheck_now(Reread::Needed));
                self.driver.execute(calls).await?;
                return Ok(changed);
            }
            self.driver.execute(calls).await?;
            progress(changed as u64);
        }
    }

    /// Compares the pending runs until each has arrived or is gone, for a few seconds at most.
    async fn await_in_flight(&mut self) -> Result<(), ComparisonError> {
        let until = Instant::now() + IN_FLIGHT_MAX;
        while let differing @ 1.. = self.state().differing().count() {
            // The more there are, the more a comparison costs.
            sleep(RECHECK_PAUSE + Duration::from_millis(differing as u64 / 10)).await;
            if until <= Instant::now() {
                return self.recheck(Reread::All).await;
            }
            self.recheck(Reread::Needed).await?;
        }
        Ok(())
    }

    async fn recheck(&mut self, reread: Reread) -> Result<(), ComparisonError> {
        let calls = self.driver.verifier.recheck_now(reread);
        self.driver.execute(calls).await
    }

    async fn report_filled(&self) -> Result<(), ComparisonError> {
        if self.remote.is_partial && self.can_vouch {
            self.replicas.report_filled().await?;
        }
        Ok(())
    }
}

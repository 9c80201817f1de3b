//! The scrub as its callers use it: a page of runs, and the damage that earlier scrubs found.

use cluster_core::{Limits, MutableState};
use parking_lot::Mutex;
use proto_ids::RunKey;

use super::{
    backfill,
    damage::CheckError,
    run::{self, Verdict},
    timers::{self, ExpectedTimer},
    visibility::{self, SuspectRow},
};
use crate::{
    damaged_runs::HistoryFinding,
    error::ShardError,
    shard::{Shard, key_of},
};

/// The number of collected timers at which they are checked before the page ends.
const TIMERS_COLLECTED_MAX: usize = 10_000;

/// The scrub of one page of runs. Call [`Self::run`] for each run, then [`Self::finish`].
pub struct Scrub {
    shard: Shard,
    yields: bool,
    /// With the default limits, a run's pending tasks are only those that are always stored.
    limits: Limits,
    timers: Mutex<Vec<ExpectedTimer>>,
    rows: Mutex<Vec<SuspectRow>>,
    /// The first error of the visibility store, after which the page skips visibility.
    visibility_error: Mutex<Option<ShardError>>,
}

/// The result of scrubbing one run.
#[derive(Debug, PartialEq, Eq)]
pub enum Scrubbed<T> {
    /// The run does not exist, or is being deleted.
    Gone,
    /// The run's state, history or current pointer is damaged, as described.
    Damaged(String),
    /// The run is intact. Holds the value that the caller read from it.
    Intact(T),
}

impl Shard {
    /// Begins the scrub of a page. With `is_background`, long checks yield to clients.
    pub fn scrub(&self, is_background: bool) -> Scrub {
        Scrub {
            shard: self.clone(),
            yields: is_background,
            limits: Limits::default(),
            timers: Mutex::default(),
            rows: Mutex::default(),
            visibility_error: Mutex::default(),
        }
    }

    /// Describes the damage that a scrub found in the run, unless it has been repaired since.
    ///
    /// The store is read only for runs that were found damaged.
    pub async fn known_damage(&self, key: &RunKey) -> Result<Option<String>, ShardError> {
        if !self.0.damaged_runs.contains(key).await? {
            return Ok(None);
        }
        if let Some(finding) = self.0.damaged_runs.recent_finding(key).await?
            && self.is_unchanged_since(key, &finding).await
        {
            return Ok(Some(finding.description));
        }
        Ok(match Box::pin(run::check(self, key, false)).await? {
            Verdict::Damaged(description) => Some(description),
            Verdict::Gone | Verdict::Intact(_) => None,
        })
    }

    /// Drops the run from the cache if its row is missing from the store.
    pub async fn evict_if_unstored(&self, key: &RunKey) -> Result<(), ShardError> {
        let workflow = key_of(&key.namespace_id, &key.workflow_id);
        if self.0.cache.holds(&workflow) {
            run::load(self, key).await?;
        }
        Ok(())
    }

    async fn is_unchanged_since(&self, key: &RunKey, finding: &HistoryFinding) -> bool {
        let Ok(Some(stored)) = run::load(self, key).await else {
            return false;
        };
        stored.version == finding.row_version
            && run::decode(key, stored).is_ok_and(|state| {
                let mut branches = state.versions.histories.iter();
                branches.any(|history| history.branch.branch_id == finding.branch_id)
            })
    }
}

impl Scrub {
    /// Checks the stored rows of one run, and stores its digests and checksum if it has none.
    ///
    /// If the run is intact, `read` receives its stored state, in which every branch has a digest,
    /// and whether it is the current run of its workflow id.
    ///
    /// # Errors
    ///
    /// Fails if the store cannot be read or the shard is lost. The run is then not checked.
    pub async fn run<T>(
        &self,
        key: &RunKey,
        read: impl FnOnce(&MutableState, bool) -> T,
    ) -> Result<Scrubbed<T>, ShardError> {
        let shard = &self.shard;
        let verdict = run::check(shard, key, self.yields).await?;
        shard.0.host.meters.scrubbed_runs.inc();
        let run = match verdict {
            Verdict::Gone => return Ok(Scrubbed::Gone),
            Verdict::Damaged(description) => return Ok(Scrubbed::Damaged(description)),
            Verdict::Intact(run) => run,
        };
        // Damage that appeared since the check is left to the next scrub.
        if run.needs_backfill
            && let Err(CheckError::Shard(error)) = backfill::store(shard, &run.state).await
        {
            return Err(error);
        }
        self.check_visibility(&run.state).await;
        let due = self.collect_timers(&run.state);
        timers::repair(shard, due, self.yields).await?;
        Ok(Scrubbed::Intact(read(&run.state, run.is_current)))
    }

    /// Rebuilds the timer and visibility rows that the page's runs are missing.
    ///
    /// # Errors
    ///
    /// Fails if timer rows cannot be read or written. An unavailable visibility store is only
    /// logged, because it must not keep the runs from being verified.
    pub async fn finish(self) -> Result<(), ShardError> {
        let shard = &self.shard;
        timers::repair(shard, self.timers.into_inner(), self.yields).await?;
        let error = match self.visibility_error.into_inner() {
            None => visibility::repair(shard, self.rows.into_inner())
                .await
                .err(),
            error => error,
        };
        if let Some(error) = error {
            tracing::warn!(shard = %shard.id(), %error, "the scrub skipped visibility rows");
        }
        shard.check()
    }

    async fn check_visibility(&self, run: &MutableState) {
        if self.visibility_error.lock().is_some() {
            return;
        }
        match visibility::check(&self.shard, run).await {
            Ok(suspect) => self.rows.lock().extend(suspect),
            Err(error) => *self.visibility_error.lock() = Some(error),
        }
    }

    /// Collects the run's timers. Returns all collected timers if there are too many to keep.
    fn collect_timers(&self, run: &MutableState) -> Vec<ExpectedTimer> {
        let expected = timers::expected(&self.shard, run, &self.limits);
        let mut collected = self.timers.lock();
        collected.extend(expected);
        match collected.len() < TIMERS_COLLECTED_MAX {
            true => Vec::new(),
            false => std::mem::take(&mut *collected),
        }
    }
}

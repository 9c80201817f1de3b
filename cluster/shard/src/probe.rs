//! Shows that this host can commit.
//!
//! Real commits count, so a busy host does no extra work. An idle host commits an empty batch under
//! one shard's fence. That batch has a lane name of its own, so losing it in a restore is no rollback.
//!
//! Real commits outrank the empty one: it does not count while they hang, or the store rejects them.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_runtime::TaskKind;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RangeId, ShardId};
use schema_store::{
    CommitError,
    execution::{CommitBatch, Fence, PROBE_LANE_SUFFIX},
};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use crate::controller::Shards;

/// A commit this recent makes another one unnecessary.
const FRESH: Duration = Duration::from_millis(500);
/// How long a caller waits for the empty commit, which continues without it.
const WAIT: Duration = Duration::from_millis(500);

/// What a host knows about its ability to commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitHealth {
    /// The time since the last commit that counts.
    pub age: Duration,
    /// How long the fastest of the last few commits took.
    pub commit_time: Duration,
    /// How long the slowest commit lane has been waiting for the store.
    pub longest_wait: Duration,
    /// Why real writes are rejected, or why the last empty commit failed if none has succeeded since.
    pub error: Option<String>,
    /// The shards that this host should serve and does not.
    pub missing_shards: usize,
    /// The shards that this host owns, except those whose commit lane has stalled.
    pub served_shards: usize,
    /// Whether the process is shedding load.
    pub is_overloaded: bool,
    /// How long visibility rows have been waiting for their store.
    pub visibility_wait: Duration,
    /// That store's last error during the wait.
    pub visibility_error: Option<String>,
    /// The synchronous namespaces whose writes have waited seconds for their standby.
    pub unconfirmed: BTreeSet<NamespaceId>,
}

/// The state of the empty commits. At most one is in flight, however many callers ask.
pub struct CommitProbe {
    shards: Shards,
    wanted: Notify,
    ended: Notify,
    last: Mutex<Last>,
}

struct Last {
    seq: i64,
    /// The last success; at first the start of the host.
    committed_at: Instant,
    failure: Option<(Instant, String)>,
    /// The last fence that the store rejected.
    fenced: Option<(ShardId, RangeId)>,
}

impl CommitHealth {
    /// A write that waits this long is a fault, even if the database accepts other writes.
    pub const STALLED_AFTER: Duration = Duration::from_secs(4);
}

impl CommitProbe {
    /// Starts the task that makes the empty commits.
    pub fn start(shards: Shards) -> Arc<Self> {
        let tasks = shards.host().deps.tasks.clone();
        let probe = Arc::new(Self {
            shards,
            wanted: Notify::new(),
            ended: Notify::new(),
            last: Mutex::new(Last {
                seq: 0,
                committed_at: Instant::now(),
                failure: None,
                fenced: None,
            }),
        });
        let serving = probe.clone();
        tasks.spawn_restarting(TaskKind::Background, "commit-probe", move || {
            serving.clone().serve()
        });
        probe
    }

    /// Commits unless the host has just done so, and returns within half a second.
    pub async fn check(&self) -> CommitHealth {
        if FRESH < self.committed_at().elapsed() {
            let ended = self.ended.notified();
            self.wanted.notify_one();
            let _ = timeout(WAIT, ended).await;
        }
        let waiting_since = self.waiting_since();
        let committed_at = self.committed_at();
        let rejections = &self.shards.host().rejections;
        let rejected = rejections.lock().outage(Instant::now()).cloned();
        let (worked_at, error) = match rejected {
            Some(period) => (committed_at.min(period.since), Some(period.error)),
            None => (committed_at, self.failure_since(committed_at)),
        };
        let commit_time = self.shards.host().commit_times.lock().fastest();
        let unwritten = self.shards.host().unwritten_rows.lock().clone();
        let unwritten = unwritten.into_values().min_by_key(|rows| rows.since);
        let has_synchronous = !self.shards.host().deps.registry.synchronous().is_empty();
        let shards = has_synchronous
            .then(|| self.shards.owned())
            .into_iter()
            .flatten();
        CommitHealth {
            unconfirmed: shards
                .flat_map(|shard| shard.confirmation_gate().overdue_namespaces())
                .collect(),
            visibility_wait: (unwritten.as_ref())
                .map_or(Duration::ZERO, |rows| rows.since.elapsed()),
            visibility_error: unwritten.and_then(|rows| rows.error),
            age: worked_at.elapsed(),
            commit_time,
            longest_wait: waiting_since.map_or(Duration::ZERO, |since| since.elapsed()),
            error,
            missing_shards: self.shards.missing().len(),
            served_shards: self.served_shards(),
            is_overloaded: self.shards.host().deps.overload.is_shedding(),
        }
    }

    fn committed_at(&self) -> Instant {
        let real = self
            .shards
            .lanes()
            .iter()
            .filter_map(|lane| lane.committed_at());
        let empty = self.last.lock().committed_at;
        let empty = self.waiting_since().map_or(empty, |since| empty.min(since));
        real.fold(empty, Instant::max)
    }

    fn served_shards(&self) -> usize {
        let waits = self
            .shards
            .owned()
            .into_iter()
            .map(|shard| shard.0.lane.waiting_since());
        waits
            .filter(|since| since.is_none_or(|since| since.elapsed() < CommitHealth::STALLED_AFTER))
            .count()
    }

    fn waiting_since(&self) -> Option<Instant> {
        let lanes = self.shards.lanes().iter();
        lanes.filter_map(|lane| lane.waiting_since()).min()
    }

    fn failure_since(&self, committed_at: Instant) -> Option<String> {
        let last = self.last.lock();
        let (at, error) = last.failure.as_ref()?;
        (committed_at.max(last.committed_at) < *at).then(|| error.clone())
    }

    /// Makes the empty commits that [`Self::check`] asks for.
    async fn serve(self: Arc<Self>) {
        loop {
            self.wanted.notified().await;
            let sent_at = Instant::now();
            let ended = self.commit_nothing().await;
            if ended.is_ok() {
                self.shards
                    .host()
                    .commit_times
                    .lock()
                    .record(sent_at.elapsed());
            }
            {
                let mut last = self.last.lock();
                match ended {
                    Ok(()) => last.committed_at = Instant::now(),
                    Err(error) => last.failure = Some((Instant::now(), error)),
                }
            }
            self.ended.notify_waiters();
        }
    }

    async fn commit_nothing(&self) -> Result<(), String> {
        let store = &self.shards.host().deps.store;
        let Some(shard) = self.shards.owned().pop() else {
            // A cluster can have more hosts than shards. Such a host only has to reach the database.
            let read = store.shard.shard_get(ShardId::new(1)).await;
            read.map_err(|error| error.to_string())?;
            return match self.shards.missing().is_empty() {
                true => Ok(()),
                false => Err("it has not acquired any shard".to_owned()),
            };
        };
        let seq = {
            let mut last = self.last.lock();
            last.seq += 1;
            last.seq
        };
        let fence = (shard.id(), shard.range());
        let batch = CommitBatch {
            lane: format!("{}{PROBE_LANE_SUFFIX}", self.shards.lanes()[0].name()),
            seq,
            fences: vec![Fence {
                shard: fence.0,
                range: fence.1,
            }],
            ..CommitBatch::default()
        };
        match store.execution.commit(batch).await {
            Ok(()) => Ok(()),
            Err(CommitError::Fenced(_)) => {
                // Once, this can be a renewal. An idle host has no other way to notice a takeover.
                if self.last.lock().fenced.replace(fence) == Some(fence) {
                    shard.lose("the store has another range for it");
                }
                Err(format!(
                    "the store has another range for shard {}",
                    shard.id()
                ))
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

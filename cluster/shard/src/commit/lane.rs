//! The queue of a commit lane: the ready writes of its shards, in order, and how many may wait.

use std::{collections::VecDeque, time::Duration};

use parking_lot::Mutex;
use proto_ids::ShardId;
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

use super::{
    port::Owner,
    write::{Progress, Unit, Write},
};
use crate::options::ShardsOptions;

/// How often whatever can run is let before a batch at most.
const GATHER_ROUNDS: usize = 3;

/// How long the store is expected to remember a commit. It deletes the record after a day.
const REMEMBERED_FOR: Duration = Duration::from_secs(12 * 3600);

/// The last batch that the store acknowledged to a lane.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastCommit {
    /// One of its shards.
    pub(crate) shard: ShardId,
    pub(crate) seq: i64,
    /// The host's database epoch when it was sent.
    pub(crate) epoch: i64,
    pub(super) at: Instant,
}

/// The queue of a lane.
pub(crate) struct Lane<S: Owner> {
    name: String,
    queue: Mutex<LaneQueue<S>>,
    pub(super) ready: Notify,
    pub(super) last: Mutex<Option<LastCommit>>,
    /// When the round in flight began.
    pub(super) busy_since: Mutex<Option<Instant>>,
    capacity: usize,
    capacity_bytes: usize,
    most_updates: usize,
    most_bytes: usize,
}

struct LaneQueue<S: Owner> {
    units: VecDeque<Unit<S>>,
    writes: usize,
    bytes: usize,
}

/// The units of one round.
pub(super) struct Taken<S: Owner> {
    pub(super) writes: Vec<Write<S>>,
    pub(super) progress: Vec<Progress<S>>,
    pub(super) barrier: Option<oneshot::Sender<()>>,
}

impl<S: Owner> Lane<S> {
    pub(crate) fn new(name: String, options: &ShardsOptions) -> Self {
        Self {
            name,
            queue: Mutex::new(LaneQueue {
                units: VecDeque::new(),
                writes: 0,
                bytes: 0,
            }),
            ready: Notify::new(),
            last: Mutex::default(),
            busy_since: Mutex::default(),
            capacity: options.lane_capacity,
            capacity_bytes: options.lane_capacity_bytes,
            most_updates: options.batch_updates,
            most_bytes: options.batch_bytes,
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the commit that the database must have, unless it went back in time since `epoch` began.
    pub(crate) fn last_commit(&self, epoch: i64) -> Option<LastCommit> {
        let last = *self.last.lock();
        last.filter(|last| last.epoch == epoch && last.at.elapsed() < REMEMBERED_FOR)
    }

    /// When the store last acknowledged a batch.
    pub(crate) fn committed_at(&self) -> Option<Instant> {
        self.last.lock().map(|last| last.at)
    }

    /// Since when writes have been waiting for the store; `None` while the lane is idle.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        let busy_since = (*self.busy_since.lock())?;
        self.committed_at().max(Some(busy_since))
    }

    /// Its number within the process, for metrics: the name is another one after each start.
    pub(super) fn number(&self) -> &str {
        self.name.rsplit('-').next().unwrap_or_default()
    }

    /// Whether another write may come. Asked before a decision is made, so that a full lane costs nothing.
    pub(crate) fn has_room(&self) -> bool {
        let queue = self.queue.lock();
        queue.writes < self.capacity && queue.bytes < self.capacity_bytes
    }

    pub(crate) fn push(&self, unit: Unit<S>) {
        let mut queue = self.queue.lock();
        if let Unit::Write(write) = &unit {
            queue.writes += 1;
            queue.bytes += write.bytes;
        }
        queue.units.push_back(unit);
        drop(queue);
        self.ready.notify_one();
    }

    /// Returns when everything pushed before has ended; false when the lane ends first.
    pub(crate) async fn barrier(&self) -> bool {
        let (done, ended) = oneshot::channel();
        self.push(Unit::Barrier(done));
        ended.await.is_ok()
    }

    pub(super) fn waiting(&self) -> usize {
        self.queue.lock().units.len()
    }

    /// Lets whatever can run now run first, as long as that brings more to write: what is about to be
    /// decided joins this batch instead of waiting for the whole of it. On an idle process that is once
    /// around the scheduler; there is no timer.
    pub(super) async fn gather(&self) {
        let mut before = 0;
        for _ in 0..GATHER_ROUNDS {
            let waiting = self.waiting();
            if waiting == before || waiting >= self.most_updates {
                return;
            }
            before = waiting;
            tokio::task::yield_now().await;
        }
    }

    pub(super) fn take(&self) -> Taken<S> {
        let mut taken = Taken {
            writes: Vec::new(),
            progress: Vec::new(),
            barrier: None,
        };
        let (mut updates, mut bytes) = (0, 0);
        let mut queue = self.queue.lock();
        while let Some(unit) = queue.units.front() {
            let (more_updates, more_bytes) = match unit {
                Unit::Write(write) => (write.runs.len(), write.bytes),
                Unit::Progress(progress) => (0, progress.bytes()),
                Unit::Barrier(_) => (0, 0),
            };
            let is_full =
                updates + more_updates > self.most_updates || bytes + more_bytes > self.most_bytes;
            if is_full && 0 < more_updates + more_bytes && 0 < updates + bytes {
                break;
            }
            (updates, bytes) = (updates + more_updates, bytes + more_bytes);
            match queue.units.pop_front() {
                Some(Unit::Write(write)) => taken.writes.push(*write),
                Some(Unit::Progress(progress)) => taken.progress.push(progress),
                Some(Unit::Barrier(done)) => {
                    taken.barrier = Some(done);
                    break;
                }
                None => break,
            }
        }
        queue.writes = queue.writes.saturating_sub(taken.writes.len());
        let written = taken.writes.iter().map(|write| write.bytes);
        queue.bytes = queue.bytes.saturating_sub(written.sum());
        taken
    }
}

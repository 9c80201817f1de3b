//! Replication tasks: the last ones in memory for streams that keep up, all of them in the outbox until
//! every cluster that has a copy of some namespace has acknowledged them, whether it is connected or not, or there are too
//! many.
//!
//! A reader is one remote shard. What it acknowledged belongs to the store behind it: a cluster that comes
//! back with a new store begins anew, and from which row on it has had everything is kept with it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use proto_ids::{
    ClusterName, NamespaceId, ShardId, TaskId, Timestamp,
    mutant::{self, Mutant},
};

use crate::task::QueuedTask;

/// A remote shard that reads this shard's replication tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reader {
    /// The cluster id (UUID) of the store that reads; empty while none was sent.
    pub incarnation: String,
    /// Whether it ever opened a stream. One that has not has acknowledged nothing.
    pub connected: bool,
    /// Everything below is durable there.
    pub acked: TaskId,
    /// From here on it was sent every row it needs; 0 when that is all this shard ever wrote.
    pub complete_since: TaskId,
    /// Rows that it needs went before it had them, since its store is new or it was away for too long.
    pub needs_resync: bool,
}

/// How far ahead of its acknowledgement a reader may have been sent tasks, in the time at which they were written.
const SENT_AHEAD: Duration = Duration::from_secs(600);

/// What other clusters may lack of a closed run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndOfRun {
    /// Each has its end, or nothing of it.
    NotOwed,
    /// One may have it open, and the tasks that end it still wait.
    Waits,
    /// One may have it open, and those tasks may be gone.
    GivenUp,
}

/// Why an acknowledgement is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AckRefused {
    /// It lies beyond what is durable here.
    #[error("task {acked} was acknowledged, but the shard has written only tasks below {end}")]
    NotWritten {
        /// The acknowledged position, exclusive.
        acked: TaskId,
        /// The end of the queue, exclusive.
        end: TaskId,
    },
    /// The acknowledgement comes from another reader than the one whose position is kept.
    #[error("the reader was replaced by a reader with cluster ID {incarnation:?}")]
    Replaced {
        /// The store that reads now.
        incarnation: String,
    },
}

/// A cluster whose acknowledgements replication tasks wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Its name.
    pub name: ClusterName,
    /// How many shards it has.
    pub shard_count: i32,
}

/// What a shard keeps for clusters that do not take it.
#[derive(Clone, Copy, Debug)]
pub struct TailLimit {
    /// How many tasks.
    pub tasks: usize,
    /// How many bytes of rows.
    pub bytes: usize,
    /// For how long, by the wall clock.
    pub age: Duration,
}

/// The name of a reader: its cluster, and which of its shards.
pub fn reader_name(cluster: &str, shard: ShardId) -> String {
    format!("{cluster}/{shard}")
}

/// The replication queue of one shard.
pub struct ReplicationQueue {
    ring: VecDeque<Arc<QueuedTask>>,
    capacity: usize,
    /// From here on the ring holds every task.
    complete_from: TaskId,
    /// Tasks that some cluster has not acknowledged, when they were made, and their bytes.
    open: BTreeMap<TaskId, (Timestamp, usize)>,
    /// The sum of those.
    bytes: usize,
    /// Whether they were near a limit when that was asked last.
    was_near: bool,
    /// When the first task was written that this owner gave up in the last outage.
    given_up_since: Option<Timestamp>,
    /// Highest id that may have been trimmed; 0 while every row ever written is there.
    dropped: TaskId,
    readers: BTreeMap<String, Reader>,
    /// Namespaces of which a cluster that came back empty was found to lack nothing since.
    complete: BTreeMap<ClusterName, BTreeSet<NamespaceId>>,
    /// Since when a reader lacks what no stream brings, or a new store reads, as far as this process saw it.
    came: BTreeMap<String, Instant>,
}

/// What [`Mutant::AbsentPeerTrimmed`] keeps.
const KEPT_BY_MUTANT: usize = 10;

/// The cluster of a reader.
fn cluster_of(reader: &str) -> &str {
    reader
        .rsplit_once('/')
        .map_or(reader, |(cluster, _)| cluster)
}

impl ReplicationQueue {
    /// The queue of a shard that was just acquired: `first` is the first id of its range, `dropped` and `readers`
    /// are as the owner before stored them, `capacity` tasks are kept in memory.
    pub fn new(
        first: TaskId,
        dropped: TaskId,
        readers: BTreeMap<String, Reader>,
        capacity: usize,
    ) -> Self {
        Self {
            ring: VecDeque::new(),
            capacity,
            complete_from: first,
            open: BTreeMap::new(),
            bytes: 0,
            was_near: false,
            given_up_since: None,
            dropped,
            readers,
            complete: BTreeMap::new(),
            came: BTreeMap::new(),
        }
    }

    /// Takes a task that is durable now.
    pub fn push(&mut self, task: Arc<QueuedTask>) {
        if self.ring.len() >= self.capacity
            && let Some(gone) = self.ring.pop_front()
        {
            self.complete_from = gone.task_id.next();
        }
        self.ring.push_back(task);
    }

    /// Notes a task that clusters have yet to acknowledge; false if it was known.
    pub fn open(&mut self, id: TaskId, made: Timestamp, bytes: usize) -> bool {
        let is_new = self.open.insert(id, (made, bytes)).is_none();
        if is_new {
            self.bytes += bytes;
        }
        is_new
    }

    /// Takes back [`Self::open`].
    pub fn close(&mut self, id: TaskId) -> bool {
        self.open
            .remove(&id)
            .inspect(|(_, bytes)| self.bytes -= bytes)
            .is_some()
    }

    /// Readers by name, those among them that are gone included.
    pub fn readers(&self) -> &BTreeMap<String, Reader> {
        &self.readers
    }

    /// The highest task that may have been trimmed; 0 while every row ever written is there.
    pub fn dropped(&self) -> TaskId {
        self.dropped
    }

    /// Returns up to where no cluster needs anything. A shard of theirs that never acknowledged needs everything.
    pub fn level(
        &mut self,
        shard: ShardId,
        shard_count: i32,
        committed: TaskId,
        remotes: &[Remote],
    ) -> TaskId {
        // Nothing is kept for a cluster that was removed: added again, it begins with nothing assumed.
        let is_known = |name: &str| remotes.iter().any(|r| r.name.as_str() == cluster_of(name));
        self.readers.retain(|name, _| is_known(name));
        if !self.open.is_empty() {
            let acked = remotes.iter().map(|r| self.acked_by(shard, shard_count, r));
            let acked = acked.min();
            self.evict_below(acked.unwrap_or_default());
            // Nobody has a copy: what is registered but not yet committed stays, nothing else.
            let mut below = acked.unwrap_or(committed.next());
            if mutant::is(Mutant::AbsentPeerTrimmed) {
                let newest = self.open.keys().rev().nth(KEPT_BY_MUTANT);
                below = below.max(newest.copied().unwrap_or_default());
            }
            self.drop_below(below);
        }
        let first = self.open.keys().next();
        first.map_or(committed, |id| committed.min(TaskId::new(id.get() - 1)))
    }

    /// Frees the memory of tasks that no stream reads again.
    fn evict_below(&mut self, first: TaskId) {
        let count = self.ring.partition_point(|task| task.task_id < first);
        if let Some(last) = self.ring.drain(..count).next_back() {
            self.complete_from = last.task_id.next();
        }
    }

    fn drop_below(&mut self, first: TaskId) {
        let kept = self.open.split_off(&first);
        let mut gone = std::mem::replace(&mut self.open, kept);
        self.bytes -= gone.values().map(|(_, bytes)| bytes).sum::<usize>();
        self.dropped = self.dropped.max(gone.pop_last().unwrap_or_default().0);
    }

    /// The tasks that wait, as a part of the nearest limit.
    pub fn fill(&self, limit: TailLimit, today: Timestamp) -> f64 {
        let oldest = self.open.values().next();
        let age = oldest.map_or(Duration::ZERO, |(made, _)| today.since(*made));
        (self.open.len() as f64 / limit.tasks as f64)
            .max(self.bytes as f64 / limit.bytes as f64)
            .max(age.div_duration_f64(limit.age))
    }

    /// Whether the tasks that wait have come beyond half of a limit since this was asked last.
    pub fn comes_near(&mut self, limit: TailLimit, today: Timestamp) -> bool {
        let is_near = self.fill(limit, today) > 0.5;
        !std::mem::replace(&mut self.was_near, is_near) && is_near
    }

    /// Whether a reader may have the beginning of a run of these times, and not its end.
    pub fn end_of(&self, started: Timestamp, closed: Timestamp) -> EndOfRun {
        let was_sent_by = |away: Timestamp| started < away.plus(SENT_AHEAD);
        let waiting = self.open.values().next().map(|(made, _)| *made);
        // A reader that an earlier owner knew may not be among those of this one yet.
        if self
            .given_up_since
            .map_or(self.any_needs_resync(), was_sent_by)
        {
            EndOfRun::GivenUp
        } else if waiting
            .is_some_and(|since| since <= closed.plus(SENT_AHEAD) && was_sent_by(since))
        {
            EndOfRun::Waits
        } else {
            EndOfRun::NotOwed
        }
    }

    /// Whether some reader is missing tasks that are gone.
    pub fn any_needs_resync(&self) -> bool {
        self.readers.values().any(|reader| reader.needs_resync)
    }

    /// Gives up the oldest tasks when they are beyond a limit, and wait for clusters that do not take them. Those need a resync:
    /// the readers that are known, and the `awaited` ones, which may never have opened a stream. Returns how many tasks went.
    pub fn shorten(
        &mut self,
        limit: TailLimit,
        awaited: impl IntoIterator<Item = String>,
        today: Timestamp,
        now: Instant,
    ) -> usize {
        let mut left = self.bytes;
        let beyond = self.open.values().take_while(|(made, bytes)| {
            left -= bytes;
            left + bytes > limit.bytes || today.since(*made) > limit.age
        });
        let over = beyond
            .count()
            .max(self.open.len().saturating_sub(limit.tasks));
        let mut from_last = self.open.keys().skip(over.saturating_sub(1));
        let Some(last) = from_last.next().filter(|_| over > 0) else {
            return 0;
        };
        let first = from_last.next().copied().unwrap_or(last.next());
        let oldest = self.open.values().next().map(|(made, _)| *made);
        let earlier = self.given_up_since.filter(|_| self.any_needs_resync());
        self.given_up_since = earlier.or(oldest);
        self.drop_below(first);
        for name in awaited {
            self.readers.entry(name).or_default();
        }
        let lacking = self.readers.iter_mut();
        for (name, reader) in lacking.filter(|(_, reader)| reader.acked < first) {
            reader.complete_since = first;
            reader.needs_resync = true;
            self.complete.remove(&ClusterName::new(cluster_of(name)));
            self.came.insert(name.clone(), now);
        }
        over
    }

    /// The position that all shards of a cluster that are joined with this one have acknowledged.
    fn acked_by(&self, shard: ShardId, shard_count: i32, remote: &Remote) -> TaskId {
        let acked = |theirs: ShardId| {
            let reader = self.readers.get(&reader_name(remote.name.as_str(), theirs));
            reader.map(|r| r.acked).unwrap_or_default()
        };
        let joined = shard.mapped(shard_count, remote.shard_count);
        joined.into_iter().map(acked).min().unwrap_or_default()
    }

    /// The oldest row that is left, as the begin of what a reader without a past can get.
    fn oldest(&self) -> TaskId {
        match self.dropped.get() {
            0 => TaskId::default(),
            _ => self.dropped.next(),
        }
    }

    /// Lets a reader in that opens a stream. Returns how it stands; it reads on from what it acknowledged. A store
    /// with another id than before begins anew; an empty id is one that could not be learned, and goes on as
    /// whoever was there.
    pub fn enter(&mut self, name: &str, incarnation: &str, now: Instant) -> Reader {
        let oldest = self.oldest();
        let is_new = !self.readers.contains_key(name);
        let reader = self.readers.entry(name.to_owned()).or_default();
        let is_other = !incarnation.is_empty()
            && !reader.incarnation.is_empty()
            && reader.incarnation != incarnation;
        if is_new || is_other {
            self.complete.remove(&ClusterName::new(cluster_of(name)));
            self.came.insert(name.to_owned(), now);
            *reader = Reader {
                complete_since: oldest,
                needs_resync: is_other && oldest > TaskId::default(),
                ..Reader::default()
            };
        } else if reader.connected && reader.acked.max(reader.complete_since) < oldest {
            // It was away while rows went that it had not got.
            reader.complete_since = oldest;
            reader.needs_resync = true;
            self.complete.remove(&ClusterName::new(cluster_of(name)));
            self.came.insert(name.to_owned(), now);
        }
        if !incarnation.is_empty() {
            incarnation.clone_into(&mut reader.incarnation);
        }
        reader.connected = true;
        reader.clone()
    }

    /// Takes the position below which a reader has everything; it never falls. Whether it rose. `end` is the end
    /// of what is durable.
    pub fn acknowledge(
        &mut self,
        name: &str,
        incarnation: &str,
        below: TaskId,
        end: TaskId,
    ) -> Result<bool, AckRefused> {
        if below > end || below < TaskId::default() {
            return Err(AckRefused::NotWritten { acked: below, end });
        }
        let reader = self.readers.get_mut(name);
        let is_same = |r: &Reader| incarnation.is_empty() || r.incarnation == incarnation;
        match reader {
            Some(reader) if is_same(reader) => {
                let rises = below > reader.acked;
                reader.acked = reader.acked.max(below);
                Ok(rises)
            }
            other => Err(AckRefused::Replaced {
                incarnation: other.map(|r| r.incarnation.clone()).unwrap_or_default(),
            }),
        }
    }

    /// Notes that a cluster lacks nothing of a namespace, as a comparison that began at `since` found. Whether that
    /// was the last one of those that are `needed`, so that it counts as empty no longer.
    pub fn complete(
        &mut self,
        cluster: &ClusterName,
        namespace: &NamespaceId,
        needed: &[NamespaceId],
        since: Instant,
    ) -> bool {
        let came = self.came.iter();
        let mut came = came.filter(|(name, _)| cluster_of(name) == cluster.as_str());
        if came.any(|(_, came)| *came >= since) {
            // It was the store before that has everything.
            return false;
        }
        let of_cluster = |(name, _): &(&String, &mut Reader)| cluster_of(name) == cluster.as_str();
        let mut empty: Vec<_> = self
            .readers
            .iter_mut()
            .filter(of_cluster)
            .map(|(_, reader)| reader)
            .filter(|reader| reader.needs_resync)
            .collect();
        if empty.is_empty() {
            return false;
        }
        let known = self.complete.entry(cluster.clone()).or_default();
        known.insert(namespace.clone());
        if !needed.iter().all(|id| known.contains(id)) {
            return false;
        }
        empty
            .iter_mut()
            .for_each(|reader| reader.needs_resync = false);
        self.complete.remove(cluster);
        true
    }

    /// Returns tasks from `from` (inclusive) up to `until` (exclusive), when the ring reaches back that far.
    pub fn read(&self, from: TaskId, until: TaskId, limit: usize) -> Option<Vec<QueuedTask>> {
        if from < self.complete_from {
            return None;
        }
        let begin = self.ring.partition_point(|t| t.task_id < from);
        let wanted = self
            .ring
            .range(begin..)
            .take_while(|t| t.task_id < until)
            .take(limit);
        Some(wanted.map(|t| (**t).clone()).collect())
    }
}

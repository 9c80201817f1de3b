//! The sessions in which matching learns of a host's started attempts, one for each limited task queue.
//!
//! A session begins with a list of the attempts, and then reports each change once. A start needs a
//! ticket of the current session. So the matching host that opened it knows of every start, and a
//! former one can start nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_shard_state::{SlotEvent, StartedAttempt};
use parking_lot::Mutex;
use proto_ids::{FailoverVersion, NamespaceId, RunKey, ShardId};
use tokio::{
    sync::{Notify, OwnedRwLockReadGuard, RwLock},
    time::Instant,
};

/// A session that is not polled for this long ends with its next change, which bounds its memory.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

/// Names an activity task queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LimitedQueue {
    /// Its namespace.
    pub namespace_id: NamespaceId,
    /// Its name.
    pub name: String,
}

/// Allows one start in one session.
#[derive(Clone, Copy, Debug)]
pub struct SlotTicket {
    /// The session.
    pub session_id: u64,
    /// Unique in the session.
    pub number: u64,
    /// No ticket below this number has a reserved slot any more.
    pub lowest_open: u64,
}

/// What a session reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotChange {
    /// An attempt has started or ended.
    Committed(SlotEvent),
    /// The ticket with this number starts no attempt that was not reported before.
    Settled(u64),
}

/// The first report of a session.
#[derive(Debug, Default)]
pub struct SlotSnapshot {
    /// The shards that the session covers.
    pub shards: Vec<ShardId>,
    /// Their started attempts.
    pub holders: Vec<(RunKey, StartedAttempt)>,
}

#[derive(Default)]
pub(crate) struct SlotSessions(Mutex<BTreeMap<LimitedQueue, QueueState>>);

#[derive(Default)]
struct QueueState {
    session: Option<Session>,
    /// Each start in flight holds a read lock. It outlives the session, so that the next one can
    /// wait for those starts.
    starts: Arc<RwLock<()>>,
}

struct Session {
    id: u64,
    failover_version: FailoverVersion,
    shards: BTreeSet<ShardId>,
    unreported: Vec<SlotChange>,
    /// From `lowest_open` on.
    used_tickets: BTreeSet<u64>,
    lowest_open: u64,
    polled_at: Instant,
    changed: Arc<Notify>,
}

/// A start that a session has admitted.
pub(crate) struct Admitted {
    pub(crate) failover_version: FailoverVersion,
    _in_flight: OwnedRwLockReadGuard<()>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.changed.notify_one();
    }
}

impl QueueState {
    fn session(&mut self, id: u64) -> Option<&mut Session> {
        self.session.as_mut().filter(|session| session.id == id)
    }

    fn report(&mut self, change: SlotChange) {
        self.session
            .take_if(|session| ABANDONED_AFTER < session.polled_at.elapsed());
        if let Some(session) = &mut self.session {
            session.unreported.push(change);
            session.changed.notify_one();
        }
    }
}

impl SlotSessions {
    /// Replaces the task queue's session, and waits until the starts of earlier ones have ended.
    pub(crate) async fn open(
        &self,
        queue: &LimitedQueue,
        id: u64,
        failover_version: FailoverVersion,
        shards: BTreeSet<ShardId>,
    ) {
        let starts = {
            let mut all = self.0.lock();
            all.retain(|_, it| it.session.is_some() || 1 < Arc::strong_count(&it.starts));
            let state = all.entry(queue.clone()).or_default();
            state.session = Some(Session {
                id,
                failover_version,
                shards,
                unreported: Vec::new(),
                used_tickets: BTreeSet::new(),
                lowest_open: 0,
                polled_at: Instant::now(),
                changed: Arc::default(),
            });
            state.starts.clone()
        };
        drop(starts.write().await);
    }

    /// Waits for changes until `until`. Returns `None` if the session has ended.
    pub(crate) async fn poll(
        &self,
        queue: &LimitedQueue,
        id: u64,
        until: Instant,
    ) -> Option<Vec<SlotChange>> {
        loop {
            let changed = {
                let mut all = self.0.lock();
                let session = all.get_mut(queue)?.session(id)?;
                session.polled_at = Instant::now();
                if !session.unreported.is_empty() || until <= session.polled_at {
                    return Some(std::mem::take(&mut session.unreported));
                }
                session.changed.clone()
            };
            let _ = tokio::time::timeout_at(until, changed.notified()).await;
        }
    }

    /// Uses a ticket up. Returns `None` unless it is new, and its session covers the shard.
    pub(crate) fn admit(
        &self,
        queue: &LimitedQueue,
        shard: ShardId,
        ticket: SlotTicket,
    ) -> Option<Admitted> {
        let mut all = self.0.lock();
        let state = all.get_mut(queue)?;
        let in_flight = state.starts.clone().try_read_owned().ok()?;
        let session = state.session(ticket.session_id)?;
        session.lowest_open = session.lowest_open.max(ticket.lowest_open);
        session.used_tickets = session.used_tickets.split_off(&session.lowest_open);
        // A repeated request can arrive after matching has given its slot to another task.
        let is_valid = session.shards.contains(&shard)
            && session.lowest_open <= ticket.number
            && session.used_tickets.insert(ticket.number);
        is_valid.then_some(Admitted {
            failover_version: session.failover_version,
            _in_flight: in_flight,
        })
    }

    /// Reports that an admitted start has been committed, or never will be.
    pub(crate) fn settle(&self, queue: &LimitedQueue, ticket: SlotTicket) {
        if let Some(state) = self.0.lock().get_mut(queue)
            && state.session(ticket.session_id).is_some()
        {
            state.report(SlotChange::Settled(ticket.number));
        }
    }

    /// Reports a shard's commit to the sessions that cover the shard.
    pub(crate) fn report(&self, shard: ShardId, events: Vec<SlotEvent>) {
        for event in events {
            let (SlotEvent::Taken(run, attempt) | SlotEvent::Freed(run, attempt)) = &event;
            let queue = LimitedQueue {
                namespace_id: run.namespace_id.clone(),
                name: attempt.task_queue.clone(),
            };
            if let Some(state) = self.0.lock().get_mut(&queue)
                && (state.session.as_ref()).is_some_and(|it| it.shards.contains(&shard))
            {
                state.report(SlotChange::Committed(event));
            }
        }
    }

    /// Ends the session of a task queue that a shard no longer follows.
    pub(crate) fn end(&self, queue: &LimitedQueue) {
        if let Some(state) = self.0.lock().get_mut(queue) {
            state.session = None;
        }
    }

    /// Ends the sessions that cover a lost shard.
    pub(crate) fn end_covering(&self, shard: ShardId) {
        for state in self.0.lock().values_mut() {
            state.session.take_if(|it| it.shards.contains(&shard));
        }
    }
}

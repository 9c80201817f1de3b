//! Keeps a session with every history host, in which they report the started attempts of a limited
//! task queue. Any failure ends the session, and the next one counts again from the shards.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use cluster_membership::{Member, Ring, Role};
use cluster_rpc::status;
use cluster_runtime::retry;
use futures::{StreamExt, future::try_join_all, stream::FuturesUnordered};
use proto_ids::FailoverVersion;
use proto_messages::meridian::history::v1::{
    OpenSlotSessionRequest, OpenSlotSessionResponse, PollSlotSessionRequest, SlotSession,
};
use schema_store::task_queue::TaskQueueKey;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::Engine;
use crate::slot_count::{CountState, SlotCount};

const BACKOFF: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(20), Duration::from_millis(500));
/// The limit for the calls that open a session, and for each poll.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Dispatch waits this long for the attempts that started before a new limit. The scan of a large
/// namespace takes longer, and must not stop the task queue.
const COUNTING_PAUSE_MAX: Duration = Duration::from_secs(5);
const LOST_TICKET_CHECK: Duration = Duration::from_millis(500);

/// One attempt to open a session and to follow it.
struct Session<'a> {
    engine: &'a Engine,
    base: &'a TaskQueueKey,
    count: &'a SlotCount,
    name: SlotSession,
    failover_version: FailoverVersion,
    ring: Arc<Ring>,
}

type HostReport = (Arc<Member>, OpenSlotSessionResponse);

impl Engine {
    /// Never returns.
    pub(super) async fn keep_session(&self, base: &TaskQueueKey, count: &SlotCount) {
        let mut ring = self.membership.watch(Role::History);
        let mut pauses = BACKOFF.pauses();
        let mut counting_since = None;
        loop {
            let session = Session {
                engine: self,
                base,
                count,
                name: SlotSession {
                    namespace_id: base.namespace_id.to_string(),
                    task_queue: base.name.clone(),
                    id: self.env.random.number(),
                },
                failover_version: self.failover_version(base),
                ring: ring.borrow_and_update().clone(),
            };
            let Err(cause) = tokio::select! {
                biased;
                () = self.until_failover(base, session.failover_version) => {
                    Err(status::unavailable("the namespace has failed over"))
                }
                Ok(()) = ring.changed() => Err(status::unavailable("the history hosts have changed")),
                ended = session.run(&mut counting_since) => ended,
            };
            count.slots.lock().end_session();
            let paused = CountState::Paused(cause.message().to_owned());
            let before = count.state.send_replace(paused);
            if matches!(before, CountState::Complete) {
                // A limit that is removed and set again needs another scan, and so another pause.
                counting_since = None;
            }
            if !matches!(before, CountState::Paused(_)) {
                tracing::info!(namespace_id = %base.namespace_id, task_queue = ?base.name,
                    cause = cause.message(), "counting the slots of a task queue again");
                pauses.reset();
            }
            sleep(pauses.next_pause()).await;
        }
    }

    fn failover_version(&self, base: &TaskQueueKey) -> FailoverVersion {
        let namespace = self.registry.by_id(&base.namespace_id);
        namespace.map(|it| it.failover_version).unwrap_or_default()
    }

    async fn until_failover(&self, base: &TaskQueueKey, version: FailoverVersion) {
        let mut namespaces = self.registry.watch();
        // The engine keeps the registry, and so the sender, alive.
        while self.failover_version(base) == version && namespaces.changed().await.is_ok() {}
    }
}

impl Session<'_> {
    async fn run(&self, counting_since: &mut Option<Instant>) -> Result<Infallible, Status> {
        let mut reports = match within_timeout(self.open()).await {
            Err(status) if status.code() == Code::FailedPrecondition => {
                self.count.state.send_replace(CountState::Standby);
                return std::future::pending().await;
            }
            opened => opened?,
        };
        let counting = reports.iter().filter(|(_, it)| it.is_counting).count();
        if 0 < counting
            && counting_since.get_or_insert_with(Instant::now).elapsed() < COUNTING_PAUSE_MAX
        {
            return Err(status::unavailable(
                "the shards are counting the attempts that started before the limit",
            ));
        }
        let started = reports.iter_mut().flat_map(|(_, it)| it.holders.drain(..));
        (self.count.slots.lock()).begin_session(self.name.id, started.collect());
        self.count.has_freed.notify_one();
        let counting = parking_lot::Mutex::new(counting);
        self.publish_state(*counting.lock());
        let hosts = (reports.iter()).map(|(host, it)| self.follow(host, it.is_counting, &counting));
        tokio::select! {
            biased;
            Err(cause) = try_join_all(hosts) => Err(cause),
            cause = self.until_ticket_is_lost() => Err(cause),
        }
    }

    /// Opens the session on hosts that together have every shard.
    ///
    /// Two matching hosts can both believe that they own the task queue. Each raises a fence first,
    /// and checks it last. If it is unchanged, every session that another host may use was opened
    /// earlier, and this one has replaced it on all shards.
    async fn open(&self) -> Result<Vec<HostReport>, Status> {
        let fence = TaskQueueKey {
            name: format!("/_sys/{}/slots", self.base.name),
            ..self.base.clone()
        };
        let raised = self.engine.acquisitions.acquire(fence.clone()).await?;
        let reports = self.open_on_hosts().await?;
        match self.engine.store.task_queue_range(&fence).await {
            Ok(stored) if stored == Some(raised) => Ok(reports),
            Ok(_) => Err(status::unavailable("another host has the task queue")),
            Err(error) => Err(status::unavailable(error.to_string())),
        }
    }

    async fn open_on_hosts(&self) -> Result<Vec<HostReport>, Status> {
        let history = &self.engine.history;
        let mut calls = FuturesUnordered::from_iter(self.ring.members().map(|host| {
            let request = OpenSlotSessionRequest {
                session: Some(self.name.clone()),
                failover_version: self.failover_version.get(),
            };
            async move { (host.clone(), history.open_slot_session(host, request).await) }
        }));
        let mut missing = BTreeSet::from_iter(1..=history.shard_count());
        let mut reports = Vec::new();
        let mut failure = None;
        // A dead host can still be in this ring after its shards have moved, so it is not awaited.
        while let Some(first_missing) = missing.first() {
            match calls.next().await {
                Some((host, Ok(report))) => {
                    if !report.shard_ids.iter().all(|shard| missing.remove(shard)) {
                        return Err(status::unavailable("a shard is moving"));
                    }
                    reports.push((host, report));
                }
                Some((_, Err(status))) => failure = Some(status),
                None => {
                    let unowned =
                        || status::unavailable(format!("shard {first_missing} has no owner"));
                    return Err(failure.unwrap_or_else(unowned));
                }
            }
        }
        Ok(reports)
    }

    /// Applies one host's changes. `counting` is the number of hosts that still count.
    async fn follow(
        &self,
        host: &Member,
        mut is_counting: bool,
        counting: &parking_lot::Mutex<usize>,
    ) -> Result<Infallible, Status> {
        loop {
            let request = PollSlotSessionRequest {
                session: Some(self.name.clone()),
                is_counting,
            };
            let poll = self.engine.history.poll_slot_session(host, request);
            let response = within_timeout(poll).await?;
            let mut slots = self.count.slots.lock();
            for change in response.changes.into_iter().filter_map(|it| it.change) {
                slots.apply(change);
            }
            drop(slots);
            self.count.has_freed.notify_one();
            if is_counting && !response.is_counting {
                is_counting = false;
                let mut counting = counting.lock();
                *counting -= 1;
                self.publish_state(*counting);
            }
        }
    }

    fn publish_state(&self, counting_hosts: usize) {
        self.count.state.send_replace(match counting_hosts {
            0 => CountState::Complete,
            _ => CountState::Counting,
        });
    }

    async fn until_ticket_is_lost(&self) -> Status {
        while !(self.count.slots.lock()).has_lost_ticket(Instant::now().into_std()) {
            sleep(LOST_TICKET_CHECK).await;
        }
        status::unavailable("the outcome of a start is unknown")
    }
}

async fn within_timeout<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let result = timeout(CALL_TIMEOUT, call).await;
    result.unwrap_or_else(|_| Err(status::unavailable("a history host or the store is silent")))
}

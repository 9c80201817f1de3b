//! The task queues that workers poll through this cluster, and the gateways that poll its routes.
//!
//! Matching does not know them on a standby, whose frontends forward the polls. So each frontend
//! tracks its own polls, and stores the list for the cluster's other frontends.

use std::{collections::BTreeSet, hash::Hash, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_membership::{Membership, Role};
use cluster_runtime::SharedClock;
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{
    GatewayReport, GatewayStatus, PolledTaskQueues, TaskQueueFacts,
};
use proto_ids::{NamespaceId, Timestamp, maps::HashMap};
use proto_messages::time;
use schema_store::{StoreError, record::RecordStore};
use tokio::time::Instant;

use crate::{gateways::GatewayLog, records::Records};

/// How long a queue counts as polled after its last poll. A busy worker does not poll.
const IDLE_MAX: Duration = Duration::from_secs(15);
const PUBLISH_INTERVAL: Duration = Duration::from_secs(5);
/// The age from which a host's record is ignored.
const RECORD_AGE_MAX: Duration = Duration::from_secs(30);
const KEYS_MAX: usize = 10_000;
const HOSTS_MAX: usize = 1_000;

/// Tracks the polls of one frontend. Cheap to clone.
#[derive(Clone)]
pub struct PolledQueues {
    queues: Arc<RecentPolls<TaskQueueFacts>>,
    gateways: Arc<RecentPolls<String>>,
    gateway_log: GatewayLog,
    records: Records<PolledTaskQueues>,
    membership: Membership,
    clock: SharedClock,
}

#[derive(Default)]
struct RecentPolls<K>(Mutex<HashMap<K, Polls>>);

struct Polls {
    /// Each open poll holds a clone.
    open: Arc<()>,
    last_seen: Instant,
}

struct Publisher {
    queues: PolledQueues,
    is_first_run: bool,
}

impl PolledQueues {
    /// Starts publishing this host's list.
    pub fn start(
        store: Arc<dyn RecordStore>,
        membership: Membership,
        clock: SharedClock,
        jobs: &Jobs,
    ) -> Self {
        let queues = Self {
            queues: Arc::default(),
            gateways: Arc::default(),
            gateway_log: GatewayLog::new(store.clone()),
            records: Records::new(store, "polled-task-queues"),
            membership,
            clock,
        };
        let shared = queues.clone();
        jobs.spawn(move || Publisher {
            queues: shared.clone(),
            is_first_run: true,
        });
        queues
    }

    /// Registers a poll, which is open until the result is dropped.
    pub fn poll_started(&self, queue: TaskQueueFacts) -> Option<Arc<()>> {
        self.queues.start(queue)
    }

    /// Like [`Self::poll_started`], for a gateway's poll of the routes.
    pub(crate) fn gateway_poll_started(
        &self,
        name: String,
        report: Option<GatewayReport>,
    ) -> Option<Arc<()>> {
        self.gateway_log.record_call(&name, report, self.now());
        self.gateways.start(name)
    }

    /// Lists the gateways that are connected, or should be.
    pub(crate) async fn gateways(&self) -> Result<Vec<GatewayStatus>, StoreError> {
        let connected = self.all().await?.gateways;
        self.gateway_log.list(&connected, self.now()).await
    }

    /// Lists the namespace's queues on all frontends. A queue can appear more than once.
    pub async fn list(&self, namespace: &NamespaceId) -> Result<Vec<TaskQueueFacts>, StoreError> {
        let mut queues = self.all().await?.task_queues;
        queues.retain(|queue| queue.namespace_id == namespace.as_str());
        Ok(queues)
    }

    pub(crate) async fn all(&self) -> Result<PolledTaskQueues, StoreError> {
        let mut all = self.local();
        let others = self.other_frontends();
        for (host, record) in self.records.list("", None, HOSTS_MAX).await? {
            if others.contains(&host) && self.is_current(&record) {
                all.task_queues.extend(record.task_queues);
                all.gateways.extend(record.gateways);
            }
        }
        all.gateways.sort();
        all.gateways.dedup();
        Ok(all)
    }

    fn local(&self) -> PolledTaskQueues {
        PolledTaskQueues {
            time: Some(time::to_proto(self.now())),
            task_queues: self.queues.keys(),
            gateways: self.gateways.keys(),
        }
    }

    fn other_frontends(&self) -> BTreeSet<String> {
        let ring = self.membership.ring(Role::Frontend);
        let others = ring
            .members()
            .filter(|member| !self.membership.is_me(member));
        others.map(|member| member.id.clone()).collect()
    }

    fn is_current(&self, record: &PolledTaskQueues) -> bool {
        record
            .time
            .is_some_and(|at| self.now().since(time::from_proto(&at)) < RECORD_AGE_MAX)
    }

    async fn publish(&self) -> Result<(), StoreError> {
        self.gateway_log.store(self.now()).await?;
        let record = self.local();
        let is_empty = record.task_queues.is_empty() && record.gateways.is_empty();
        if is_empty || self.other_frontends().is_empty() {
            return Ok(());
        }
        self.records.put(&self.membership.me().id, &record).await
    }

    async fn delete_expired(&self) -> Result<(), StoreError> {
        for (host, record) in self.records.list("", None, HOSTS_MAX).await? {
            if !self.is_current(&record) {
                self.records.delete(&host).await?;
            }
        }
        Ok(())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}

impl<K: Clone + Eq + Hash> RecentPolls<K> {
    fn start(&self, key: K) -> Option<Arc<()>> {
        let mut all = self.0.lock();
        if KEYS_MAX <= all.len() && !all.contains_key(&key) {
            return None;
        }
        let now = Instant::now();
        let polls = all.entry(key).or_insert_with(|| Polls {
            open: Arc::default(),
            last_seen: now,
        });
        polls.last_seen = now;
        Some(polls.open.clone())
    }

    /// Drops the idle keys and returns the others.
    fn keys(&self) -> Vec<K> {
        let mut all = self.0.lock();
        all.retain(|_, polls| {
            if Arc::strong_count(&polls.open) > 1 {
                polls.last_seen = Instant::now();
            }
            polls.last_seen.elapsed() < IDLE_MAX
        });
        all.keys().cloned().collect()
    }
}

impl Job for Publisher {
    const NAME: &'static str = "polled-queues";

    async fn run(&mut self, run: &Run) -> Next {
        // A host that has just started has no polls yet, and cleans up after former hosts instead.
        let result = if std::mem::take(&mut self.is_first_run) {
            self.queues.delete_expired().await
        } else {
            self.queues.publish().await
        };
        if let Err(error) = result {
            run.failed(error);
        }
        Next::After(PUBLISH_INTERVAL)
    }
}

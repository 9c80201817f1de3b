//! The loop of automatic failover. The hash ring selects one frontend. Two that overlap do no harm,
//! because every write is a compare-and-set.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_membership::{Membership, Role};
use cluster_runtime::{Metrics, TaskKind, Tasks};
use futures::{
    StreamExt,
    future::{BoxFuture, join_all},
    stream,
};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::ServingReport;
use proto_ids::{ClusterName, NamespaceId};
use replication_witness::Read;
use replication_witness_rules::{Evidence, Health, Register, State, Step, decide, is_armed};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    detector::Detector,
    heartbeat::{Reading, ReadingError},
    member::Member,
    steps,
};
use crate::{
    context::FailoverDeps,
    peer_serving::{self, Work},
    settings::FAILURE_TIMEOUT,
};

const ROUND_INTERVAL: Duration = Duration::from_millis(500);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// Limits each part of a round, so that neither a database nor many writes stop the heartbeat.
const PART_TIMEOUT: Duration = Duration::from_secs(2);
const ARM_BACKOFF: Duration = Duration::from_secs(1);
const CONCURRENT_WRITES: usize = 32;
const CONCURRENT_STORES: usize = 16;
const CONCURRENT_ARMS: usize = 16;

/// Runs at most one step for each namespace, and a limited number at a time.
struct Runner {
    tasks: Tasks,
    namespaces: Arc<Mutex<BTreeSet<NamespaceId>>>,
    turns: Arc<Semaphore>,
}

/// Frees a namespace of a [`Runner`] when it is dropped.
struct Place(Arc<Mutex<BTreeSet<NamespaceId>>>, NamespaceId);

struct Controller {
    deps: Arc<FailoverDeps>,
    metrics: Metrics,
    detectors: BTreeMap<ClusterName, Detector>,
    /// Separate, so that a comparison that hangs does not delay a decision.
    arming: Runner,
    storing: Runner,
    /// The namespaces whose current failure has been recorded in observe mode.
    observed: BTreeSet<NamespaceId>,
    has_failed: bool,
}

/// Runs the loop until `tasks` stops.
pub(crate) fn start(deps: Arc<FailoverDeps>, ring: Membership, metrics: Metrics, tasks: &Tasks) {
    let group = tasks.clone();
    tasks.spawn_restarting(TaskKind::Background, "automatic-failover", move || {
        let controller = Controller {
            deps: deps.clone(),
            metrics: metrics.clone(),
            detectors: BTreeMap::new(),
            arming: Runner::new(&group, CONCURRENT_ARMS),
            storing: Runner::new(&group, CONCURRENT_STORES),
            observed: BTreeSet::new(),
            has_failed: false,
        };
        controller.run(ring.clone())
    });
}

impl Runner {
    fn new(tasks: &Tasks, limit: usize) -> Self {
        Self {
            tasks: tasks.clone(),
            namespaces: Arc::default(),
            turns: Arc::new(Semaphore::new(limit)),
        }
    }

    fn start(&self, id: &NamespaceId, step: BoxFuture<'static, ()>) {
        if !self.namespaces.lock().insert(id.clone()) {
            return;
        }
        let (place, turns) = (
            Place(self.namespaces.clone(), id.clone()),
            self.turns.clone(),
        );
        (self.tasks).spawn(TaskKind::Background, "automatic-step", async move {
            let _held = (place, turns.acquire().await);
            step.await;
        });
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl Controller {
    async fn run(mut self, membership: Membership) {
        let (registry, clusters) = (
            self.deps.services().registry.clone(),
            self.deps.cluster().clusters.clone(),
        );
        let (mut changes, mut has_written) = (registry.watch(), false);
        loop {
            let due = Instant::now() + ROUND_INTERVAL;
            let synchronous = registry.synchronous();
            let members = synchronous
                .values()
                .filter_map(|n| Member::of(&clusters, n));
            let members = Vec::from_iter(members);
            let ring = membership.ring(Role::Frontend);
            let owner = ring.owner("automatic-failover");
            if members.is_empty() || !owner.is_some_and(|owner| membership.is_me(owner)) {
                self.detectors.clear();
                self.export(false, 0);
                if members.is_empty() && changes.changed().await.is_err() {
                    return;
                }
            } else {
                has_written = Box::pin(self.round(members, has_written)).await;
                if has_written {
                    continue;
                }
            }
            sleep_until(due).await;
        }
    }

    /// Returns whether it has written a register. The next round then follows immediately, and does
    /// not wait for a peer that is down.
    async fn round(&mut self, members: Vec<Member>, follows_write: bool) -> bool {
        let deps = self.deps.clone();
        let peers = BTreeMap::from_iter(members.iter().map(|member| (&member.peer, member)));
        self.detectors.retain(|name, _| peers.contains_key(name));
        let called = peers.values().filter(|_| !follows_write);
        let calls = join_all(Vec::from_iter(called.map(|m| call_peer(&deps, m))));
        let (responses, reading) = tokio::join!(calls, read_and_beat(&deps));
        let now = Instant::now();
        let mut responses = responses.into_iter();
        for peer in peers.into_keys() {
            let detector = self.detectors.entry(peer.clone());
            let detector = detector.or_insert_with(|| Detector::new(now));
            if let Some(response) = responses.next() {
                detector.observe_call(response, now);
            }
            if let Ok(reading) = &reading {
                detector.observe_heartbeat(reading.snapshot.heartbeat(peer.as_str()).value, now);
            }
        }
        match (
            &reading,
            std::mem::replace(&mut self.has_failed, reading.is_err()),
        ) {
            (Err(cause), false) => tracing::warn!(%cause, "automatic failover is unavailable"),
            (Ok(_), true) => tracing::info!("automatic failover is available again"),
            _ => {}
        }
        let Ok(reading) = reading else {
            self.export(true, members.len());
            return false;
        };
        let writes = stream::iter(self.take_steps(members, &reading))
            .map(|(read, register)| {
                let witness = deps.witness.clone();
                async move { matches!(witness.replace(&read, &register).await, Ok(true)) }
            })
            .buffer_unordered(CONCURRENT_WRITES)
            .take_until(sleep(PART_TIMEOUT));
        writes.collect::<Vec<_>>().await.contains(&true)
    }

    /// Starts the steps that change a namespace, and returns the writes of registers.
    fn take_steps(
        &mut self,
        members: Vec<Member>,
        reading: &Reading,
    ) -> Vec<(Read<Register>, Register)> {
        let (deps, now) = (self.deps.clone(), self.deps.now());
        let limit = deps.cluster().settings.get(&FAILURE_TIMEOUT);
        let is_healthy = cluster_probe::failure(&deps.probe.report()).is_none();
        let (mut writes, mut unarmed) = (Vec::new(), 0);
        let was_observed = std::mem::take(&mut self.observed);
        for member in members.iter().filter(|m| m.suspended_until(now).is_none()) {
            let (id, peer) = (&member.namespace.id, &member.peer);
            let down = self.detectors[peer].failure(limit, Instant::now());
            let mut failure = down.map(|evidence| format!("{peer} is down: {evidence}"));
            if member.is_active() {
                let overdue = deps.probe.unconfirmed_for(id.as_str());
                failure = failure.or(overdue.map(|_| format!("{peer} does not confirm writes")));
            } else if member.cooldown(now).is_some() {
                failure = None;
            }
            let read = reading.snapshot.register(id.as_str());
            let theirs = reading.snapshot.heartbeat(peer.as_str()).value;
            let evidence = Evidence {
                register: read.value.as_ref(),
                session: reading.session(),
                peer_session: theirs.as_ref().map(|heartbeat| heartbeat.session.as_str()),
                is_healthy: is_healthy && !member.namespace.is_held_since_restore(),
                has_peer_failed: failure.is_some(),
            };
            unarmed += usize::from(failure.is_some() || !is_armed(&member.row(), &evidence));
            let failure = failure.unwrap_or_else(|| format!("{peer} was down"));
            match decide(&member.row(), &evidence) {
                Step::Rest | Step::Wait(_) => {}
                Step::Arm(_) if member.namespace.pause.is_on() => {}
                Step::Arm(register) => self.arm(member, read, register),
                Step::Write(register) if register.state == State::InSync => {
                    writes.push((read, register))
                }
                _ if member.policy.observes => {
                    if !was_observed.contains(id) {
                        steps::observe(&deps, member, &failure);
                    }
                    self.observed.insert(id.clone());
                }
                Step::Write(register) => writes.push((read, register)),
                Step::StoreAlone | Step::StoreTakeover => self.store(member, failure),
            }
        }
        self.export(false, unarmed);
        writes
    }

    fn arm(&self, member: &Member, read: Read<Register>, register: Register) {
        let (deps, id, member) = (self.deps.clone(), &member.namespace.id, member.clone());
        let step = async move {
            if let Err(cause) = steps::arm(&deps, &member, &read, register).await {
                tracing::debug!(namespace = %member.namespace.name, cause, "cannot arm automatic failover");
                sleep(ARM_BACKOFF).await;
            }
        };
        self.arming.start(id, Box::pin(step));
    }

    fn store(&self, member: &Member, evidence: String) {
        let (deps, id, member) = (self.deps.clone(), &member.namespace.id, member.clone());
        let step = async move {
            if let Err(cause) = steps::store(&deps, &member, evidence).await {
                tracing::info!(namespace = %member.namespace.name, cause, "cannot store an automatic decision; retrying");
            }
        };
        self.storing.start(id, Box::pin(step));
    }

    fn export(&self, is_unavailable: bool, unarmed: usize) {
        let unavailable = self.metrics.gauge(
            "meridian_witness_unavailable",
            "1 while this frontend runs automatic failover and cannot use the witness.",
        );
        unavailable.set(is_unavailable.into());
        let gauge = self.metrics.gauge(
            "meridian_automatic_failover_unarmed_namespaces",
            "Namespaces with automatic failover whose standby could not take over now.",
        );
        gauge.set(i64::try_from(unarmed).unwrap_or(i64::MAX));
    }
}

/// A reading counts only with its heartbeat, which proves that the database has not changed since.
async fn read_and_beat(deps: &FailoverDeps) -> Result<Reading, ReadingError> {
    let both = timeout(2 * PART_TIMEOUT, async {
        let reading = Reading::take(deps).await?;
        reading
            .write_heartbeat(deps, health(&deps.probe.report()))
            .await?;
        Ok(reading)
    });
    both.await.unwrap_or(Err(ReadingError::TimedOut))
}

/// Returns `None` if the call fails.
pub(super) async fn call_peer(deps: &FailoverDeps, member: &Member) -> Option<Health> {
    let remotes = &deps.cluster().remotes;
    let call = peer_serving::report(remotes, &member.peer, &member.namespace, Work::Recent);
    let report = timeout(PEER_TIMEOUT, call).await.ok()?.ok()?;
    // An older peer has no report, so its response is all the evidence there is.
    Some(report.as_ref().map_or(Health::Serving, health))
}

fn health(report: &ServingReport) -> Health {
    match cluster_probe::outage(report) {
        Some(service) => Health::Outage(service.cause.clone()),
        None => Health::Serving,
    }
}

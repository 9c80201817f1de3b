//! The job that gathers evidence, and carries out the steps that the rules return. It decides nothing
//! itself. Two controllers that overlap do no harm, because every write is a compare-and-set.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_runtime::Metrics;
use futures::{StreamExt, future::join_all, stream};
use prometheus::IntGauge;
use proto_ids::{
    ClusterName, NamespaceId,
    mutant::{self, Mutant},
};
use replication_witness::Read;
use replication_witness_rules::{Contact, PeerCondition, Register, Step, decide};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{
    deps::{AutomaticDeps, RING_KEY},
    explain,
    heartbeat::{self, Reading, ReadingError},
    member::Member,
    outages::Outages,
    runner::Runner,
};
use crate::{
    machine::{
        arming::{self, Registers},
        decision::Decision,
    },
    monitor::{
        health,
        state::{Liveness, Patience},
    },
    settings::FAILURE_TIMEOUT,
};

const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Limits each part of a round, so that neither a database nor many writes stop the heartbeat.
const PART_TIMEOUT: Duration = Duration::from_secs(2);
const ARM_BACKOFF: Duration = Duration::from_secs(1);
const CONCURRENT_WRITES: usize = 32;
const CONCURRENT_STORES: usize = 16;
const CONCURRENT_ARMS: usize = 16;

struct Controller {
    deps: Arc<AutomaticDeps>,
    namespace_changes: watch::Receiver<u64>,
    witness_unavailable: IntGauge,
    /// The clusters that the last round observed.
    peers: BTreeSet<ClusterName>,
    /// Separate, so that a comparison that hangs does not delay a decision.
    arming: Runner,
    storing: Runner,
    /// The namespaces whose current failure has been recorded in observe mode.
    observed: BTreeSet<NamespaceId>,
    last_round: Round,
    outages: Outages,
    /// The witness's responses during its latest failure.
    contact: Option<Contact>,
}

/// How a round ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Completed,
    /// The next round follows immediately, and does not wait for a peer that is down.
    WroteRegister,
    WitnessFailed,
    DatabaseFailed,
}

pub(super) fn start(deps: Arc<AutomaticDeps>, metrics: &Metrics, jobs: &Jobs) {
    let witness_unavailable = metrics.gauge(
        "meridian_witness_unavailable",
        "1 while this frontend runs automatic failover and cannot use the witness.",
    );
    let tasks = jobs.tasks().clone();
    jobs.spawn(move || Controller {
        deps: deps.clone(),
        namespace_changes: deps.registry.watch(),
        witness_unavailable: witness_unavailable.clone(),
        peers: BTreeSet::new(),
        arming: Runner::new(&tasks, CONCURRENT_ARMS),
        storing: Runner::new(&tasks, CONCURRENT_STORES),
        observed: BTreeSet::new(),
        last_round: Round::Completed,
        outages: Outages::new(&tasks),
        contact: None,
    });
}

impl Job for Controller {
    const NAME: &'static str = "automatic-failover";
    const RING_KEY: Option<&'static str> = Some(RING_KEY);

    async fn run(&mut self, run: &Run) -> Next {
        // Before anything is read. A step that ends during this round keeps its namespace busy, so
        // no step is repeated because of a row or a register that is older than its result.
        self.release_finished_steps(run);
        let members = self.deps.members();
        if members.is_empty() {
            self.reset();
            return Next::WhenWoken;
        }
        let result = Box::pin(self.round(&members, run)).await;
        self.record(result, run).await;
        if self.last_round == Round::WroteRegister {
            Next::Now
        } else {
            Next::Period(ROUND_INTERVAL)
        }
    }

    async fn woken(&mut self) {
        changed(&mut self.namespace_changes).await;
    }

    fn not_elected(&mut self) {
        self.reset();
    }
}

impl Controller {
    /// Drops the observations, which are valid only while the rounds continue.
    fn reset(&mut self) {
        self.set_peers(BTreeSet::new());
        self.contact = None;
        self.outages.forget();
        self.last_round = Round::Completed;
        self.witness_unavailable.set(0);
    }

    fn set_peers(&mut self, peers: BTreeSet<ClusterName>) {
        for unobserved in self.peers.difference(&peers) {
            self.deps
                .cluster
                .monitor
                .forget(unobserved, &self.patience());
        }
        self.peers = peers;
    }

    fn patience(&self) -> Patience {
        Patience::automatic(self.deps.cluster.settings.get(&FAILURE_TIMEOUT))
    }

    fn release_finished_steps(&mut self, run: &Run) {
        for runner in [&mut self.arming, &mut self.storing] {
            for (id, error) in runner.release_finished() {
                run.failed(format!("namespace {id}: {}", error.detail));
            }
            if !runner.is_idle() {
                run.skipped();
            }
        }
    }

    async fn round(&mut self, members: &[Member], run: &Run) -> Result<Round, ReadingError> {
        let reading = self.observe(members).await?;
        if mutant::is(Mutant::ArmedOnStaleReading) {
            self.release_finished_steps(run);
        }
        let witness = self.deps.witness.clone();
        let writes = stream::iter(self.take_steps(members, &reading))
            .map(|(read, register)| {
                let witness = witness.clone();
                async move { witness.replace(&read, register).await }
            })
            .buffer_unordered(CONCURRENT_WRITES)
            .take_until(sleep(PART_TIMEOUT));
        let mut round = Round::Completed;
        for written in writes.collect::<Vec<_>>().await {
            match written {
                Ok(Some(_)) => round = Round::WroteRegister,
                Ok(None) => {}
                Err(error) => run.failed(error),
            }
        }
        Ok(round)
    }

    /// Calls the peers and the witness concurrently, and updates the monitor.
    async fn observe(&mut self, members: &[Member]) -> Result<Reading, ReadingError> {
        self.set_peers(members.iter().map(|member| member.peer.clone()).collect());
        let deps = &*self.deps;
        let monitor = &deps.cluster.monitor;
        let last_round = self.last_round;
        let peers = BTreeMap::from_iter(members.iter().map(|member| (&member.peer, member)));
        let mut calls = Vec::new();
        if last_round != Round::WroteRegister {
            calls.extend(
                peers
                    .values()
                    .map(|member| monitor.observe_services(&member.peer, &member.namespace)),
            );
        }
        let ping = async {
            if last_round != Round::WitnessFailed {
                return None;
            }
            Some((deps.witness.ping().await.ok()?, deps.now_seconds()))
        };
        let (_, reading, ping) =
            tokio::join!(join_all(calls), read_and_beat(deps, self.contact), ping);

        if let Some((witness, time)) = ping {
            self.contact = Some(Contact::extended(self.contact, witness, time));
        }
        if let Ok(reading) = &reading {
            for (peer, member) in peers {
                monitor.observe_heartbeat(peer, reading.peer_heartbeat(member));
            }
        }
        reading
    }

    /// Starts the steps that change a namespace, and returns the writes of registers.
    fn take_steps(
        &mut self,
        members: &[Member],
        reading: &Reading,
    ) -> Vec<(Read<Register>, Register)> {
        let serving = self.deps.probe.report();
        let was_observed = std::mem::take(&mut self.observed);
        let mut writes = Vec::new();
        for member in members {
            let id = &member.namespace.id;
            let (condition, failure) = self.peer_condition(member);
            // The peer can return between the write of a register and the step that stores it.
            let reason = || failure.unwrap_or_else(|| format!("{} was down", member.peer));
            let witnessed = reading.of(member);
            let evidence = witnessed.evidence(member.fitness(&serving), condition);
            match decide(&member.row(), &evidence) {
                Step::Rest | Step::Wait(_) => {}
                Step::Arm { claim, armed } => {
                    let cause = explain::arming(&member.row(), &evidence);
                    let current = witnessed.register;
                    self.arm(
                        member,
                        Registers {
                            current,
                            claim,
                            armed,
                        },
                        cause,
                    );
                }
                Step::Write(register) => writes.push((witnessed.register, register)),
                Step::StoreAlone | Step::StoreTakeover => self.store(member, reason()),
                Step::Observe => {
                    if !was_observed.contains(id) {
                        Decision::new(&self.deps, member, &reason()).observe();
                    }
                    self.observed.insert(id.clone());
                }
            }
        }
        writes
    }

    /// Returns the condition of the namespace's peer, with the evidence if it has failed.
    fn peer_condition(&self, member: &Member) -> (PeerCondition, Option<String>) {
        let peer = &member.peer;
        let monitor = &self.deps.cluster.monitor;
        let overdue = monitor.standby_overdue_for(&member.namespace);
        match monitor.liveness(peer, &self.patience()) {
            Liveness::Down(evidence) => (
                PeerCondition::Down,
                Some(format!("{peer} is down: {evidence}")),
            ),
            _ if member.is_active() && overdue.is_some() => (
                PeerCondition::NotConfirming,
                Some(format!("{peer} does not confirm writes")),
            ),
            Liveness::Up | Liveness::Suspect => (PeerCondition::Up, None),
            Liveness::Unknown => (PeerCondition::Unobserved, None),
        }
    }

    fn arm(&mut self, member: &Member, registers: Registers, cause: &'static str) {
        let id = &member.namespace.id;
        let deps = self.deps.clone();
        let namespace = member.namespace.clone();
        let step = async move {
            let result =
                arming::run(&deps.cluster, &deps.witness, namespace, registers, cause).await;
            if result.is_err() {
                sleep(ARM_BACKOFF).await;
            }
            result
        };
        self.arming.start(id, Box::pin(step));
    }

    fn store(&mut self, member: &Member, evidence: String) {
        let id = &member.namespace.id;
        let deps = self.deps.clone();
        let member = member.clone();
        let step = async move { Decision::new(&deps, &member, &evidence).store().await };
        self.storing.start(id, Box::pin(step));
    }

    /// Reports the result of a round to the log, the metrics and the status.
    async fn record(&mut self, result: Result<Round, ReadingError>, run: &Run) {
        let had_failed = matches!(
            self.last_round,
            Round::WitnessFailed | Round::DatabaseFailed
        );
        self.witness_unavailable.set(result.is_err().into());
        let cause = match result {
            Ok(round) => {
                if had_failed {
                    tracing::info!("automatic failover is available again");
                }
                self.outages.observe_success(&self.deps);
                self.last_round = round;
                return;
            }
            Err(cause) => cause,
        };
        if !had_failed {
            tracing::warn!(%cause, "automatic failover is unavailable");
        }
        run.failed(&cause);
        self.last_round = match cause {
            ReadingError::Witness(error) => {
                self.outages.observe_failure(&self.deps, &error);
                // If this fails too, the status still notices that the heartbeat has stopped.
                let _ = timeout(PART_TIMEOUT, heartbeat::store_error(&self.deps, &error)).await;
                Round::WitnessFailed
            }
            ReadingError::Database(_) | ReadingError::TimedOut => Round::DatabaseFailed,
        };
    }
}

/// A reading is valid only with its heartbeat, which proves that the database has not changed since.
async fn read_and_beat(
    deps: &AutomaticDeps,
    contact: Option<Contact>,
) -> Result<Reading, ReadingError> {
    let both = timeout(2 * PART_TIMEOUT, async {
        let reading = Reading::take(deps, contact).await?;
        reading
            .write_heartbeat(deps, health(&deps.probe.report()))
            .await?;
        Ok(reading)
    });
    both.await.unwrap_or(Err(ReadingError::TimedOut))
}

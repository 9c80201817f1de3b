//! Recovers a cluster whose database went back in time, on one worker host.
//!
//! Writes to replicated namespaces are paused by then. Each round asks the peers, lets
//! [`Rollback::next`] decide, and carries out the decision. Every step can be repeated, and the
//! stage is stored, so another host can continue.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_audit::{Action, Actor, AuditLog};
use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_runtime::retry;
use futures::{StreamExt, future::join_all, stream};
use namespaces::{
    Manager, Namespace, Refusal,
    clusters::rollback::{Effect, PeerResponses, Rollback, RollbackGuard, Stage},
    rules::{Expected, Transition, Update},
};
use proto_ids::{ClusterName, NamespaceId};
use proto_replication::meridian::replication::v1::CheckCompletenessRequest;
use replication_peer::{
    remotes::{Remotes, request},
    tally,
};
use tokio::sync::watch;
use tonic::Status;

use crate::namespaces::Refresher;

pub mod peer_check;

/// How long writes stay paused for the return of lost writes.
const REFILL_WITHIN: Duration = Duration::from_secs(3);
/// The pause between two comparisons in that time.
const COMPARE_EVERY: Duration = Duration::from_millis(200);
/// Namespaces that are refilled concurrently.
const PARALLEL: usize = 4;

const BACKOFF: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(200), Duration::from_secs(2));

/// The dependencies of the recovery.
#[derive(Clone)]
pub struct RecoveryDeps {
    /// The store, the directory and the namespaces.
    pub guard: RollbackGuard,
    /// Clients of remote clusters.
    pub remotes: Remotes,
    /// Changes namespaces.
    pub manager: Manager,
    /// The audit log.
    pub audit: AuditLog,
}

struct Recovery {
    deps: RecoveryDeps,
    directory: watch::Receiver<u64>,
    /// The last rollback whose detection this host has written to the audit log.
    audited_epoch: Option<i64>,
}

/// Starts the job.
pub fn start(deps: RecoveryDeps, jobs: &Jobs) {
    jobs.spawn(move || Recovery {
        deps: deps.clone(),
        directory: deps.guard.clusters.watch(),
        audited_epoch: None,
    });
}

impl Job for Recovery {
    const NAME: &'static str = "rollback-recovery";
    const RING_KEY: Option<&'static str> = Some("rollback-recovery");

    async fn run(&mut self, run: &Run) -> Next {
        let deps = &self.deps;
        let Some(rollback) = deps.due_rollback() else {
            return Next::WhenWoken;
        };
        if self.audited_epoch.replace(rollback.epoch) != Some(rollback.epoch) {
            deps.record("DetectDatabaseRollback", &rollback, "writes are paused");
        }
        match deps.round(&rollback).await {
            Ok(stage) if stage != rollback.stage => Next::Now,
            Ok(_) => Next::Backoff(BACKOFF),
            Err(error) => {
                tracing::warn!(%error, "cannot recover from the database rollback yet; retrying");
                run.failed(error);
                Next::Backoff(BACKOFF)
            }
        }
    }

    async fn woken(&mut self) {
        changed(&mut self.directory).await;
    }
}

impl RecoveryDeps {
    /// Returns the rollback that this cluster has to recover from now.
    fn due_rollback(&self) -> Option<Rollback> {
        let rollback = self.guard.clusters.current().rollback.clone()?;
        let is_due = matches!(
            rollback.stage,
            Stage::Held | Stage::Stale | Stage::Refilling
        );
        is_due.then_some(rollback)
    }

    /// Returns the stage that the recovery has reached.
    async fn round(&self, from: &Rollback) -> Result<Stage, Refusal> {
        let RollbackGuard {
            clusters,
            registry,
            env,
            ..
        } = &self.guard;
        self.guard.sync().await?;
        if from.stage == Stage::Refilling {
            let paused = stream::iter(self.resumable().await?);
            let refills = paused.for_each_concurrent(PARALLEL, |namespace| self.refill(namespace));
            // What does not return in time is resent after the writes have resumed.
            let _ = tokio::time::timeout(REFILL_WITHIN, refills).await;
        }
        let (peers, on_peers) = self.ask_peers(from).await?;
        registry.catch_up().await?;
        let (to, effects) = from.next(&clusters.current_name(), &peers, &registry.all());
        let mut stored = from;
        for effect in effects {
            match effect {
                Effect::Rejoin => self.guard.rejoin_namespaces(from, &to, &on_peers).await?,
                Effect::Resume => self.resume(stored, &peers).await?,
                Effect::Store { takes_new_id } => {
                    let takes_new_id = takes_new_id && clusters.all().len() > 1;
                    let id = takes_new_id.then(|| env.random.uuid().to_string());
                    if !clusters.advance_rollback(from, &to, id.as_deref()).await? {
                        break;
                    }
                    stored = &to;
                }
            }
        }
        if stored != from {
            self.announce(stored);
        }
        Ok(stored.stage)
    }

    /// Asks every peer concurrently. Also returns the namespaces that any peer still has.
    async fn ask_peers(
        &self,
        rollback: &Rollback,
    ) -> Result<(PeerResponses, BTreeSet<NamespaceId>), Refusal> {
        self.guard.registry.catch_up().await?;
        let (shared, mut peers) = self.shared_namespaces();
        // The database may have forgotten all the namespaces that it shares with a cluster.
        peers.extend(self.guard.clusters.remotes().iter().map(|c| c.name.clone()));
        let asked = join_all(
            peers
                .iter()
                .map(|peer| self.ask_peer(peer, rollback, &shared)),
        )
        .await;
        let (mut responses, mut on_peers) = (PeerResponses::new(), BTreeSet::new());
        for (peer, response) in peers.into_iter().zip(asked) {
            if let Err(status) = &response
                && rollback.obstacle.is_empty()
            {
                tracing::warn!(remote_cluster = %peer, cause = status.message(),
                    "the recovery cannot reach a remote cluster");
            }
            let (missed, known) = response.ok().unzip();
            responses.insert(peer, missed);
            on_peers.extend(known.into_iter().flatten());
        }
        Ok((responses, on_peers))
    }

    /// Merges a peer's namespace records. Returns the missed counts and the namespaces that it has.
    async fn ask_peer(
        &self,
        peer: &ClusterName,
        rollback: &Rollback,
        shared: &[Arc<Namespace>],
    ) -> Result<(i64, Vec<NamespaceId>), Status> {
        let missed = if rollback.has_new_id {
            // A peer sends all its namespaces to a new database, including forgotten ones.
            self.refresher().merge_queued(peer).await?;
            0
        } else {
            tally::missed_counts(&self.remotes, peer).await?
        };
        Ok((missed, self.refresher().refresh_all(peer, shared).await?))
    }

    fn refresher(&self) -> Refresher {
        Refresher::new(self.remotes.clone(), self.manager.clone())
    }

    /// Returns the replicated namespaces and their other clusters.
    fn shared_namespaces(&self) -> (Vec<Arc<Namespace>>, BTreeSet<ClusterName>) {
        let (here, mut all) = (
            self.guard.clusters.current_name(),
            self.guard.registry.all(),
        );
        all.retain(|namespace| namespace.is_shared_by(&here));
        let mut peers: BTreeSet<_> = all.iter().flat_map(|n| n.clusters.clone()).collect();
        peers.remove(&here);
        (all, peers)
    }

    /// Returns when every Meridian peer has sent the runs and events that are missing here.
    async fn refill(&self, namespace: Arc<Namespace>) {
        for peer in self.guard.clusters.remotes() {
            if !namespace.lives_in(&peer.name) || peer.release.is_none() {
                continue;
            }
            while !matches!(self.repair_from(&peer.name, &namespace).await, Ok(true)) {
                tokio::time::sleep(COMPARE_EVERY).await;
            }
        }
    }

    /// Has the peer compare its runs with this cluster's and resend the missing runs. Returns true
    /// if there were none.
    async fn repair_from(&self, peer: &ClusterName, namespace: &Namespace) -> Result<bool, Status> {
        let repair = CheckCompletenessRequest {
            namespace: namespace.name.to_string(),
            from_cluster: peer.to_string(),
            to_cluster: self.guard.clusters.current_name().to_string(),
            send_again: true,
        };
        let mut client = self.remotes.extension(peer)?;
        let mut progress = client
            .check_completeness(request(repair))
            .await?
            .into_inner();
        while let Some(message) = progress.message().await? {
            if let Some(result) = message.result {
                return Ok(result.failure().is_none() && result.lacking_runs == 0);
            }
        }
        Ok(false)
    }

    /// Raises the failover version of the paused namespaces whose clusters have all responded.
    async fn resume(&self, rollback: &Rollback, peers: &PeerResponses) -> Result<(), Refusal> {
        let manager = self.manager.acting("ResumeAfterRollback", reason(rollback));
        for namespace in self.resumable().await? {
            self.guard.sync().await?;
            let own = self.guard.clusters.current();
            // Another rollback, whose peers have not been asked, may have paused it.
            if own.rollback.as_ref() != Some(rollback) {
                return Ok(());
            }
            if (namespace.clusters.iter()).any(|peer| peers.get(peer) == Some(&None)) {
                continue;
            }
            let failover = Update::of(
                Transition::activate(own.name.clone()),
                Expected::Version(namespace.notification_version),
            );
            manager.update(&namespace.name, failover).await?;
        }
        Ok(())
    }

    /// Returns the paused namespaces that need no operator.
    async fn resumable(&self) -> Result<Vec<Arc<Namespace>>, Refusal> {
        self.guard.registry.catch_up().await?;
        let (here, mut all) = (
            self.guard.clusters.current_name(),
            self.guard.registry.all(),
        );
        all.retain(|namespace| namespace.pause.resumes_itself() && namespace.is_paused_in(&here));
        Ok(all)
    }

    /// Logs a new state if it is final or needs an operator.
    fn announce(&self, rollback: &Rollback) {
        let is_final = rollback.stage == Stage::Recovered;
        let outcome = match self.guard.recovery() {
            Some(_) if !is_final && rollback.obstacle.is_empty() => return,
            Some(recovery) => {
                tracing::error!(
                    state = recovery.state,
                    detail = recovery.description,
                    "the recovery from the database rollback is waiting"
                );
                "writes stay paused until a failover"
            }
            None => {
                tracing::warn!(
                    evidence = rollback.evidence,
                    "recovered from the database rollback"
                );
                "writes have resumed"
            }
        };
        if is_final {
            self.record("RecoverDatabaseRollback", rollback, outcome);
        }
    }

    fn record(&self, what: &str, rollback: &Rollback, after: &str) {
        let action = Action {
            what: what.to_owned(),
            target: self.guard.clusters.current_name().to_string(),
            ..Default::default()
        };
        let actor = Actor::server(reason(rollback));
        self.audit.happened(&actor, action, after.to_owned());
    }
}

fn reason(rollback: &Rollback) -> String {
    format!("the database went back in time: {}", rollback.evidence)
}

//! Recovers a cluster whose database went back in time, on one worker host.
//!
//! Writes to replicated namespaces are paused by then. The recovery
//! 1. merges the peers' namespace records, so that it undoes no failover;
//! 2. stops if the database is so old that it may be a backup or a clone;
//! 3. takes a new cluster id, so that peers resend what this cluster has acknowledged;
//! 4. gives the peers a few seconds to send back this cluster's own lost writes;
//! 5. resumes under a higher failover version. Writes that return later form a losing branch.
//!
//! Every step can be repeated, and the stage is stored, so another host can continue.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_audit::{Action, Actor, AuditLog};
use cluster_membership::{Membership, Role};
use cluster_runtime::{TaskKind, Tasks, retry};
use futures::{StreamExt, future::join_all, stream};
use namespaces::{
    Manager, Namespace, Refusal,
    clusters::rollback::{Rollback, RollbackGuard, Stage},
    rules::{ReplicationChange, Update},
};
use proto_ids::ClusterName;
use proto_messages::meridian::replication::v1::CheckCompletenessRequest;
use replication_peer::{
    remotes::{Remotes, request},
    tally,
};
use tonic::Status;

use crate::namespaces::Refresher;

/// A database that has missed this many of a peer's counts is not recovered automatically.
const STALE_FROM_COUNTS: i64 = 2;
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
    /// Decides which worker host recovers.
    pub membership: Membership,
    /// Changes namespaces.
    pub manager: Manager,
    /// The audit log.
    pub audit: AuditLog,
}

/// Why an attempt did not complete.
#[derive(Debug, thiserror::Error)]
enum RecoveryError {
    #[error("cluster {peer} has not responded")]
    NoResponse { peer: ClusterName, status: Status },
    #[error(
        "cluster {peer} has recorded a counter that is higher by {missed}; it rises every five seconds"
    )]
    Stale { peer: ClusterName, missed: i64 },
    #[error("the stored state of the recovery has changed")]
    Superseded,
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl RecoveryError {
    /// Returns true if the `held` namespaces must stay paused. They need only their own clusters.
    /// If none is held, no peer may have checked the age of the database, so every error blocks.
    fn blocks(&self, held: &[Arc<Namespace>]) -> bool {
        match self {
            Self::NoResponse { peer, .. } => {
                held.is_empty() || held.iter().any(|namespace| namespace.lives_in(peer))
            }
            _ => true,
        }
    }
}

/// Starts the reconciler as a task of the group.
pub fn start(deps: RecoveryDeps, tasks: &Tasks) {
    tasks.spawn_restarting(TaskKind::Background, "rollback-recovery", move || {
        let deps = deps.clone();
        async move { deps.run().await }
    });
}

impl RecoveryDeps {
    async fn run(&self) {
        let mut directory = self.guard.clusters.watch();
        let mut ring = self.membership.watch(Role::Worker);
        let (mut backoff, mut audited) = (BACKOFF.pauses(), None);
        loop {
            let Some(rollback) = self.assigned() else {
                backoff.reset();
                tokio::select! {
                    biased;
                    Ok(()) = directory.changed() => continue,
                    Ok(()) = ring.changed() => continue,
                    else => return,
                }
            };
            if audited.replace(rollback.epoch) != Some(rollback.epoch) {
                self.record("DetectDatabaseRollback", &rollback, "writes are paused");
            }
            if let Err(error) = self.recover(rollback).await {
                self.note_obstacle(&error).await;
                tokio::time::sleep(backoff.next_pause()).await;
            }
        }
    }

    /// Returns the rollback that this host has to recover from now.
    fn assigned(&self) -> Option<Rollback> {
        let ring = self.membership.ring(Role::Worker);
        let owner = ring.owner("rollback-recovery")?;
        let rollback = self.guard.clusters.current().rollback.clone()?;
        let is_due = matches!(rollback.stage, Stage::Held | Stage::Refilling);
        (is_due && self.membership.is_me(owner)).then_some(rollback)
    }

    async fn recover(&self, mut rollback: Rollback) -> Result<(), RecoveryError> {
        self.guard.sync().await?;
        if rollback.stage == Stage::Held {
            self.ask_peers().await?;
            // An operator may have resumed a namespace without the peers' writes.
            self.guard.hold_namespaces(&rollback).await?;
            let has_peers = self.guard.clusters.all().len() > 1;
            let id = has_peers.then(|| self.guard.env.random.uuid().to_string());
            rollback = self
                .advance(&rollback, Stage::Refilling, id.as_deref())
                .await?;
        }
        let held = stream::iter(self.held().await?);
        let refills = held.for_each_concurrent(PARALLEL, |namespace| self.refill(namespace));
        // What does not return in time is resent after the writes have resumed.
        let _ = tokio::time::timeout(REFILL_WITHIN, refills).await;
        // A peer may have become active meanwhile.
        let unreachable = self.ask_peers().await?;
        self.resume(&rollback).await?;
        // That peer may know of a lost failover to this cluster, which must still be held.
        if let Some(error) = unreachable {
            return Err(error);
        }
        self.advance(&rollback, Stage::Recovered, None).await?;
        tracing::warn!(
            evidence = rollback.evidence,
            "recovered from the database rollback"
        );
        self.record("RecoverDatabaseRollback", &rollback, "writes have resumed");
        // A concurrent merge may have held another namespace.
        self.resume(&rollback).await
    }

    /// Merges the namespace records of all clusters that share a namespace with this one, and
    /// checks how far behind they find its database. Returns the error of a peer that no held
    /// namespace needs, if there is one.
    async fn ask_peers(&self) -> Result<Option<RecoveryError>, RecoveryError> {
        let (here, shared) = (self.guard.clusters.current_name(), self.replicated().await?);
        let peers: BTreeSet<_> = shared.iter().flat_map(|n| &n.clusters).collect();
        let peers = peers.into_iter().filter(|peer| **peer != here);
        let responses = join_all(peers.map(|peer| self.ask_peer(peer, &shared))).await;
        let held = self.held().await?;
        let errors = responses.into_iter().filter_map(Result::err);
        let is_stale = |error: &RecoveryError| matches!(error, RecoveryError::Stale { .. });
        match errors.min_by_key(|error| (!is_stale(error), !error.blocks(&held))) {
            Some(error) if error.blocks(&held) => Err(error),
            other => Ok(other),
        }
    }

    async fn ask_peer(
        &self,
        peer: &ClusterName,
        shared: &[Arc<Namespace>],
    ) -> Result<(), RecoveryError> {
        let failed = |status| RecoveryError::NoResponse {
            peer: peer.clone(),
            status,
        };
        let missed = tally::missed_counts(&self.remotes, peer)
            .await
            .map_err(failed)?;
        let refresher = Refresher::new(self.remotes.clone(), self.manager.clone());
        for namespace in shared {
            if namespace.lives_in(peer) {
                refresher
                    .refresh(peer, &namespace.id)
                    .await
                    .map_err(failed)?;
            }
        }
        if missed >= STALE_FROM_COUNTS {
            let peer = peer.clone();
            return Err(RecoveryError::Stale { peer, missed });
        }
        Ok(())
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
                return Ok(result.unknown.is_empty() && result.lacking_runs == 0);
            }
        }
        Ok(false)
    }

    /// Fails the held namespaces over to this cluster, which raises their failover version.
    async fn resume(&self, rollback: &Rollback) -> Result<(), RecoveryError> {
        let manager = self.manager.acting("ResumeAfterRollback", reason(rollback));
        for namespace in self.held().await? {
            // Another rollback, whose peers have not been asked, may have held it.
            let stored = self.guard.sync().await?;
            let own = self.guard.clusters.current();
            let is_detected = own
                .pending_rollback()
                .is_some_and(|r| r.stage != Stage::Refilling);
            if stored != rollback.epoch || is_detected {
                return Err(RecoveryError::Superseded);
            }
            let failover = Update {
                replication: ReplicationChange {
                    active_cluster: own.name.clone(),
                    expected_version: Some(namespace.notification_version),
                    ..Default::default()
                },
                ..Default::default()
            };
            manager.update(&namespace.name, failover).await?;
        }
        Ok(())
    }

    async fn replicated(&self) -> Result<Vec<Arc<Namespace>>, Refusal> {
        self.guard.registry.catch_up().await?;
        let (here, mut all) = (
            self.guard.clusters.current_name(),
            self.guard.registry.all(),
        );
        all.retain(|n| n.is_replicated() && !n.is_deleted() && n.lives_in(&here));
        Ok(all)
    }

    async fn held(&self) -> Result<Vec<Arc<Namespace>>, Refusal> {
        let (here, mut all) = (self.guard.clusters.current_name(), self.replicated().await?);
        all.retain(|n| n.held_by_rollback && n.is_held_since_restore() && n.is_active_in(&here));
        Ok(all)
    }

    async fn advance(
        &self,
        from: &Rollback,
        stage: Stage,
        cluster_id: Option<&str>,
    ) -> Result<Rollback, RecoveryError> {
        let to = Rollback {
            stage,
            obstacle: String::new(),
            ..from.clone()
        };
        let clusters = &self.guard.clusters;
        let is_stored = clusters.advance_rollback(from, &to, cluster_id).await?;
        is_stored.then_some(to).ok_or(RecoveryError::Superseded)
    }

    /// Stores what the recovery waits for, so that every frontend can report it, and logs it once.
    async fn note_obstacle(&self, error: &RecoveryError) {
        let (Some(from), clusters) = (self.assigned(), &self.guard.clusters) else {
            return;
        };
        let (stage, cause) = match error {
            RecoveryError::Stale { .. } => (Stage::Stale, None),
            RecoveryError::NoResponse { status, .. } => (from.stage, Some(status.message())),
            RecoveryError::Superseded | RecoveryError::Refused(_) => {
                tracing::warn!(%error, "cannot recover from the database rollback yet; retrying");
                return;
            }
        };
        let to = Rollback {
            stage,
            obstacle: error.to_string(),
            ..from.clone()
        };
        // After a failure, the next attempt meets the obstacle again.
        if to != from && matches!(clusters.advance_rollback(&from, &to, None).await, Ok(true)) {
            tracing::error!(cause, "{}", to.explain(&clusters.current_name()));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreachable_peer_does_not_block_namespaces_of_other_clusters() {
        let held = [Arc::new(Namespace {
            clusters: vec!["west".into(), "east".into()],
            ..Default::default()
        })];
        let down = |peer: &str| RecoveryError::NoResponse {
            peer: peer.into(),
            status: Status::unavailable("down"),
        };
        assert!(down("east").blocks(&held));
        assert!(!down("north").blocks(&held));
        assert!(down("north").blocks(&[]));
        let peer = "north".into();
        assert!(RecoveryError::Stale { peer, missed: 2 }.blocks(&held));
    }
}

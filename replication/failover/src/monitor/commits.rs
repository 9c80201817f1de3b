//! Observes whether a cluster can commit, for as long as plans ask. Their steps share the result, so
//! that a dead cluster is waited for once.

use std::{sync::Arc, time::Duration};

use cluster_runtime::TaskKind;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::ClusterFacts;
use proto_ids::{ClusterName, Release};
use replication_witness_rules::Health;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::{
    Monitor, Work,
    state::{Liveness, Patience, Signal},
};
use crate::{
    peer,
    preflight::evidence::{TARGET_DATABASE, commit_outage},
};

/// An older observation does not show that the cluster is up.
const AGE_MAX: Duration = Duration::from_secs(1);
const INTERVAL_WHILE_UP: Duration = Duration::from_millis(500);
/// Short, so that a plan stops forcing failovers as soon as the cluster returns.
const INTERVAL_WHILE_FAILING: Duration = Duration::from_millis(100);
/// How long the observation continues after the last request. It outlasts the backoff of a step.
const IDLE_MAX: Duration = Duration::from_secs(5);

impl Monitor {
    /// Waits until the cluster is either up or down by [`Patience::PLAN`], and fails if it is down.
    pub(crate) async fn check_commits(
        &self,
        cluster: &ClusterName,
        namespace: &Arc<Namespace>,
    ) -> Result<(), Status> {
        let peer = self.peer(cluster);
        let mut state = peer.state.subscribe();
        loop {
            if peer
                .commits_wanted_at
                .lock()
                .replace(Instant::now())
                .is_none()
            {
                let observe = self
                    .clone()
                    .observe_commits(cluster.clone(), namespace.clone());
                self.tasks
                    .spawn(TaskKind::Background, "peer-commits", observe);
            }
            let age = state
                .borrow_and_update()
                .age(Signal::Commits, Instant::now());
            match self.liveness(cluster, &Patience::PLAN) {
                Liveness::Up if age.is_some_and(|age| age < AGE_MAX) => return Ok(()),
                Liveness::Down(evidence) => {
                    return Err(Status::unavailable(format!(
                        "{cluster} is down: {evidence}"
                    )));
                }
                Liveness::Up | Liveness::Suspect | Liveness::Unknown => {}
            }
            // The sender lives as long as `peer`.
            let _ = state.changed().await;
        }
    }

    async fn observe_commits(self, cluster: ClusterName, namespace: Arc<Namespace>) {
        let peer = self.peer(&cluster);
        loop {
            let health = self.commit_health(&cluster, &namespace).await;
            let interval = match health {
                Some(Health::Serving) => INTERVAL_WHILE_UP,
                Some(Health::Outage(_)) | None => INTERVAL_WHILE_FAILING,
            };
            peer.state
                .send_modify(|state| state.observe(Signal::Commits, health, Instant::now()));
            sleep(interval).await;
            // Under the lock, so that the next caller finds no outdated observation.
            let mut wanted_at = peer.commits_wanted_at.lock();
            if wanted_at.take_if(|at| IDLE_MAX < at.elapsed()).is_some() {
                return self.forget(&cluster, &Patience::PLAN);
            }
        }
    }

    /// Returns `None` if the cluster does not respond.
    async fn commit_health(&self, cluster: &ClusterName, namespace: &Namespace) -> Option<Health> {
        let release = self.reach(cluster).await.ok()?.release;
        if !peer::has_service(release.as_ref()) && !peer::has_probe(release.as_ref()) {
            return Some(Health::Serving);
        }
        health_of(
            release.as_ref(),
            &self.facts(cluster, namespace, Work::Recent).await,
        )
    }
}

/// Where there is a probe, only it decides, because an overloaded cluster also fails some calls.
pub(crate) fn health_of(
    release: Option<&Release>,
    facts: &Result<ClusterFacts, Status>,
) -> Option<Health> {
    let outage = match facts {
        Ok(ClusterFacts {
            serving: Some(report),
            ..
        }) => commit_outage(report).map(str::to_owned),
        Ok(facts) => facts.errors.get(TARGET_DATABASE).cloned(),
        Err(error) if error.code() == Code::Unavailable && !peer::has_probe(release) => {
            return None;
        }
        Err(_) => None,
    };
    Some(outage.map_or(Health::Serving, Health::Outage))
}

//! The state of a cluster whose database went back in time.
//!
//! Such a database is missing writes that other clusters have. Writing under the same failover
//! version would give the same event ids to different events. So the cluster goes through the
//! stages of [`Stage`], which are stored in its own directory row: any host can continue after a
//! crash. [`RollbackGuard`] pauses writes, and the worker service recovers.

use proto_ids::{
    ClusterName, Timestamp,
    mutant::{self, Mutant},
};

use super::{ClusterInfo, Clusters};
use crate::{error::Refusal, namespace::Namespace, rules::Topology};

mod epoch;
mod guard;
pub mod timeline;

pub use epoch::HostEpoch;
pub use guard::RollbackGuard;

/// One rollback of this cluster's database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// Rises each time that a rollback reaches [`Stage::Held`]. Hosts then drop their caches.
    pub epoch: i64,
    /// How far the recovery is.
    pub stage: Stage,
    /// How the rollback was detected.
    pub evidence: String,
    /// Why the recovery cannot continue; empty if it can.
    pub obstacle: String,
}

/// The progress of a recovery. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The rollback is recorded. Writes may not be paused yet.
    Detected = 1,
    /// Writes to replicated namespaces are paused, and all shard owners are fenced.
    Held = 2,
    /// The database is so far behind that it may be a backup or a clone. An operator must decide.
    Stale = 3,
    /// All peers have responded, and the database has a new cluster id.
    Refilling = 4,
    /// Writes have resumed under a higher failover version, or an operator declared a restore.
    Recovered = 5,
}

impl Stage {
    /// An unknown number restarts the recovery, which is always safe.
    pub(super) fn from_number(number: i32) -> Self {
        let later = [Self::Held, Self::Stale, Self::Refilling, Self::Recovered];
        let found = later.into_iter().find(|stage| *stage as i32 == number);
        found.unwrap_or(Self::Detected)
    }
}

impl Rollback {
    fn detected(before: Option<&Self>, evidence: &str) -> Self {
        Self {
            epoch: before.map_or(0, |before| before.epoch),
            stage: Stage::Detected,
            evidence: evidence.to_owned(),
            obstacle: String::new(),
        }
    }

    /// Describes the state of `cluster` and the remedy, for operators.
    pub fn explain(&self, cluster: &ClusterName) -> String {
        let (evidence, obstacle) = (&self.evidence, &self.obstacle);
        if self.stage == Stage::Stale {
            return format!(
                "the database of cluster {cluster} is stale ({obstacle}), so writes to \
                 replicated namespaces are paused there. Stop {cluster}, run `meridian schema \
                 restored --config FILE`, then restart it. See docs/runbooks/restored-database.md"
            );
        }
        let paused = format!(
            "the database of cluster {cluster} went back in time ({evidence}), so writes to \
             replicated namespaces are paused there until it has recovered"
        );
        if obstacle.is_empty() {
            return paused;
        }
        format!(
            "{paused}; {obstacle}. To resume without waiting, run `meridian namespace failover \
             --namespace NAME --to {cluster} --accept-unknown` against {cluster}"
        )
    }
}

impl ClusterInfo {
    /// Returns the rollback from which this cluster has not recovered yet.
    pub fn pending_rollback(&self) -> Option<&Rollback> {
        (self.rollback.as_ref()).filter(|rollback| rollback.stage != Stage::Recovered)
    }
}

impl Clusters {
    /// Explains a pending rollback of this cluster's database.
    pub fn explain_rollback(&self) -> Option<String> {
        let own = self.current();
        Some(own.pending_rollback()?.explain(&own.name))
    }

    /// Records a peer's evidence that the database with this cluster id went back in time. Does
    /// nothing if the id has changed since, or if a recovery is in progress.
    pub async fn report_rollback(&self, cluster_id: &str, evidence: &str) -> Result<(), Refusal> {
        let report = |own: &mut ClusterInfo| {
            let is_new = own.cluster_id == cluster_id && own.pending_rollback().is_none();
            let is_new = is_new && !mutant::is(Mutant::RollbackIgnored);
            if is_new {
                own.rollback = Some(Rollback::detected(own.rollback.as_ref(), evidence));
            }
            is_new
        };
        self.change_own(report).await.map(drop)
    }

    /// Replaces the rollback `from` with `to`, and the cluster id if one is given. Returns false if
    /// the stored rollback is no longer `from`.
    pub async fn advance_rollback(
        &self,
        from: &Rollback,
        to: &Rollback,
        cluster_id: Option<&str>,
    ) -> Result<bool, Refusal> {
        self.change_own(|own| {
            let is_current = own.rollback.as_ref() == Some(from);
            own.rollback = Some(to.clone());
            if let Some(id) = cluster_id {
                id.clone_into(&mut own.cluster_id);
            }
            is_current
        })
        .await
    }

    /// Holds a namespace that a peer's message makes active here during a recovery. The database
    /// may have forgotten both that failover and the writes that followed it.
    pub(crate) async fn keep_held(
        &self,
        before: Option<&Namespace>,
        after: &mut Namespace,
    ) -> Result<(), Refusal> {
        let topology = self.topology();
        let is_failover = before.is_none_or(|b| b.failover_version != after.failover_version);
        if is_failover && self.0.store.is_some() && needs_hold(&topology, after) {
            let (own, _) = self.read_own().await?;
            if own.pending_rollback().is_some() {
                hold(&topology, after);
            }
        }
        Ok(())
    }

    /// Applies `change` to this cluster's row, and stores the result if `change` returns true.
    async fn change_own(&self, change: impl Fn(&mut ClusterInfo) -> bool) -> Result<bool, Refusal> {
        for _ in 0..super::TRIES {
            let (mut own, secret) = self.read_own().await?;
            let is_wanted = change(&mut own);
            if !is_wanted || self.compare_and_set(&own, secret).await? {
                self.refresh().await?;
                return Ok(is_wanted);
            }
        }
        Err(Refusal::Contended)
    }
}

fn needs_hold(topology: &Topology, namespace: &Namespace) -> bool {
    namespace.is_replicated()
        && !namespace.is_deleted()
        && namespace.is_active_in(&topology.current)
        && !namespace.is_held_since_restore()
}

/// Pauses writes until the next failover, and marks the namespace as partial so that a standby
/// sends the missing runs back. A Temporal cluster would never clear that mark.
fn hold(topology: &Topology, namespace: &mut Namespace) {
    namespace.handover = true;
    namespace.handover_until = Timestamp::MAX;
    namespace.held_by_rollback = true;
    let is_meridian_peer = |name: &&ClusterName| {
        let known = topology.clusters.get(*name);
        **name != topology.current && known.is_some_and(|peer| peer.release.is_some())
    };
    if namespace.lacks_past_of.is_none() {
        namespace.lacks_past_of = namespace.clusters.iter().find(is_meridian_peer).cloned();
    }
}

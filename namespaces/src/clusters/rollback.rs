//! The state of a cluster whose database went back in time.
//!
//! Such a database is missing writes that other clusters have. Writing under the same failover
//! version would give the same event ids to different events. So the cluster goes through the
//! stages of [`Stage`], which are stored in its own directory row: any host can continue after a
//! crash. [`RollbackGuard`] pauses writes, and the worker service recovers.

use proto_ids::mutant::{self, Mutant};

use super::{ClusterInfo, Clusters};
use crate::{error::Refusal, namespace::Namespace};

mod epoch;
mod guard;
mod pause;
mod report;
mod state;
pub mod timeline;

pub use epoch::HostEpoch;
pub use guard::RollbackGuard;
pub use state::{Effect, PeerResponses, Rollback, Stage};

impl ClusterInfo {
    /// Returns the rollback from which this cluster has not recovered yet.
    pub fn pending_rollback(&self) -> Option<&Rollback> {
        (self.rollback.as_ref()).filter(|rollback| rollback.stage != Stage::Recovered)
    }
}

impl Clusters {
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
        if is_failover && self.0.store.is_some() && after.is_active_in(&topology.current) {
            let (own, _) = self.read_own().await?;
            if let Some(rollback) = own.pending_rollback() {
                pause::pause(&topology, rollback, after);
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

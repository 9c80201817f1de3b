//! A cluster that must have every write before a handover ends: its target, or its new standby.

use std::{sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::Completeness;
use replication_verify::completeness::Check;

use super::progress::Progress;
use crate::{local::LocalCluster, operation::conclusion::Conclusion};

/// Call `check.end` afterwards.
pub(super) struct Receiver {
    pub cluster: LocalCluster,
    pub progress: Progress,
    pub namespace: Arc<Namespace>,
    pub to: ClusterName,
    pub max_pause: Duration,
    pub accept_unknown: bool,
    pub check: Check,
    /// The comparison before the pause. `None` if the runs could not be compared.
    pub completeness: Option<Completeness>,
    /// The id of its database, from before that comparison.
    pub database_id: String,
    /// The runs for which the pause had to wait.
    pub drained_runs: usize,
}

impl Receiver {
    /// Compares the runs that have changed, so that few are left for the pause.
    pub async fn catch_up(&mut self) -> Result<(), Conclusion> {
        if self.completeness.is_some() {
            self.check.catch_up().await?;
        }
        Ok(())
    }
}

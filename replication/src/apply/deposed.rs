//! Writes the buffered events of a cluster that a forced failover has deposed to their histories.
//!
//! They were acknowledged, but have no replication task, and no workflow task will end to flush them.

use std::{collections::BTreeSet, time::Duration};

use cluster_jobs::{Job, Next, Run};
use cluster_shard::{Shard, Txn};
use namespaces::Namespace;
use proto_ids::{FailoverVersion, RunKey};
use tonic::Status;

use super::{absorb, context::Applier, error::ApplyError, status};

const INTERVAL: Duration = Duration::from_secs(2);

/// Runs on every history host.
pub(crate) struct DeposedBuffers {
    pub applier: Applier,
}

impl Job for DeposedBuffers {
    const NAME: &'static str = "deposed-buffers";

    fn first_run(&self) -> Next {
        Next::After(INTERVAL)
    }

    async fn run(&mut self, run: &Run) -> Next {
        let applier = &self.applier;
        let mut namespaces = applier.deps().registry.all();
        namespaces.retain(|namespace| applier.may_be_deposed(namespace));
        if namespaces.is_empty() {
            return Next::After(INTERVAL);
        }
        let ids = BTreeSet::from_iter(namespaces.iter().map(|namespace| &namespace.id));
        for shard in applier.deps().shards.owned() {
            let runs = shard.runs_with_buffered_events();
            for key in runs.iter().filter(|key| ids.contains(&key.namespace_id)) {
                if let Err(error) = applier.flush_deposed(&shard, key).await {
                    run.failed(format!("run {key}: {}", error.message()));
                }
            }
        }
        Next::After(INTERVAL)
    }
}

impl Applier {
    fn may_be_deposed(&self, namespace: &Namespace) -> bool {
        namespace.rewind_version != FailoverVersion::default()
            && !namespace.is_active_in(&self.deps().clusters.current_name())
    }

    /// Writes the run's buffered events to its history, if this cluster was deposed.
    pub(super) async fn flush_deposed(&self, shard: &Shard, key: &RunKey) -> Result<(), Status> {
        let (here, clusters) = (self.here(), &self.deps().clusters);
        let flush = async |txn: &mut Txn| -> Result<(), ApplyError> {
            let run = txn.peek(&key.run_id).await?;
            let Some(version) = run
                .filter(|run| absorb::has_buffered_events(run))
                .map(|run| run.last_version())
            else {
                return Ok(());
            };
            let namespace = txn.namespace();
            // A database that went back in time may have flushed them already, and forgotten it.
            let is_safe = here.wrote(version)
                && !clusters.is_suspect(namespace, &here.name, version)
                && clusters.current().recovery([&**namespace]).is_none();
            match is_safe && self.may_be_deposed(namespace) {
                true => absorb::flush_buffered_events(txn, &key.run_id).await,
                false => Ok(()),
            }
        };
        let flushed = shard.replicate(&key.namespace_id, &key.workflow_id, flush);
        flushed.await.map_err(|error| status::txn(error, key))
    }
}

//! Records late events that no run can receive, because either cluster has deleted their run.
//!
//! No commit stores such events, so their entries are stored before the task is acknowledged.

use cluster_core::{EventBatch, VersionItem};
use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry, SideEffect};
use proto_ids::RunKey;
use replication_ndc::ledger::{LateEvent, Place, erased_entry};
use replication_peer::{dlq::unavailable, ledger::copy_to_writer, wire::ErasedEvents};
use tonic::Status;

use super::{holds, lateness::is_late, runs};
use crate::apply::context::{Applier, ApplyTarget};

impl Applier {
    /// Records late events that are dropped because their run was deleted here.
    pub(in crate::apply) async fn record_discarded(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        batches: &[EventBatch],
    ) -> Result<(), Status> {
        let here = self.here();
        // A third cluster relays a whole run, with the events that this cluster had before the
        // deletion. Only the writer's own stream shows which events are late.
        let late = batches.iter().filter(|batch| {
            is_late(&at.namespace, batch.version(), &here)
                && here.clusters.cluster_of(batch.version()) == at.source
        });
        let events = late.flat_map(|batch| &batch.events);
        let entries = events.filter_map(|event| {
            LateEvent::without_run(event, &key.run_id, Place::DeletedRun).entry(&[])
        });
        self.store_and_copy(at, key, entries.collect()).await
    }

    /// Records late events that their writer deleted before this cluster had them.
    pub(in crate::apply) async fn record_erased(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        erased: ErasedEvents,
    ) -> Result<(), Status> {
        let version = erased.last.version;
        if !is_late(&at.namespace, version, &self.here())
            || self.deps().clusters.cluster_of(version) != at.source
            || key.workflow_id.activity_id().is_some()
        {
            return Ok(());
        }
        // The writer has listed the events of a run that it discarded as unconfirmed.
        if at.namespace.is_fenced(version) {
            let (ledger, workflow_id) = (&self.deps().ledger, key.workflow_id.as_str());
            let listed = ledger.list_workflow(&key.namespace_id, workflow_id).await;
            let is_of_run = |entry: &LedgerEntry| entry.run_id == key.run_id.as_str();
            if listed.map_err(unavailable)?.iter().any(is_of_run) {
                return Ok(());
            }
        }
        let run = runs::load(&at.shard, key).await?;
        if run.is_some_and(|run| holds(&run, erased.last)) {
            return Ok(());
        }
        let first = VersionItem {
            event_id: erased.first,
            version,
        };
        let mut entry = erased_entry(&key.run_id, first);
        if at.namespace.is_fenced(version) {
            // No worker has received a task from those events.
            entry.set_disposition(Disposition::Unconfirmed);
            entry.set_side_effect(SideEffect::Unspecified);
        }
        self.store_and_copy(at, key, vec![entry]).await
    }

    async fn store_and_copy(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        entries: Vec<LedgerEntry>,
    ) -> Result<(), Status> {
        let entries = self.store_entries(&at.namespace, key, entries).await?;
        // Ignore the error: a missing copy must not block replication.
        let _ = copy_to_writer(&self.deps().remotes, &at.namespace, &entries).await;
        Ok(())
    }
}

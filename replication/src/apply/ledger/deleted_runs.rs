//! Records late events that no run can receive, because either cluster has deleted their run.
//!
//! No commit stores such events, so their entries are stored before the task is acknowledged.

use cluster_core::{EventBatch, VersionItem};
use proto_failover::meridian::failover::v1::LedgerEntry;
use proto_ids::RunKey;
use replication_ndc::ledger::{Delivery, LateEvent, Place, erased_entry};
use replication_peer::{ledger::copy_to_writer, wire::ErasedEvents};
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
        let entries = late.flat_map(|batch| &batch.events).filter_map(|event| {
            let late = LateEvent {
                event,
                run_id: &key.run_id,
                place: Place::DeletedRun,
                delivery: Delivery::Unneeded,
                scheduled: None,
                started: None,
                shares_scheduled: false,
                ran_on_winner: false,
                may_be_repeated: false,
                is_unfinished_task: false,
            };
            late.entry(&[])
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
        let run = runs::load(&at.shard, key).await?;
        if run.is_some_and(|run| holds(&run, erased.last)) {
            return Ok(());
        }
        let first = VersionItem {
            event_id: erased.first,
            version,
        };
        let entry = erased_entry(&key.run_id, first);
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

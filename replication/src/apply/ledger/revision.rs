//! Revises the entries of a workflow id after a later conflict has changed which events survive.
//!
//! Each cluster revises the entries that it holds from its own copies of the runs. The copies
//! converge, so the entries do too. A revision never reapplies an event, because an operator may
//! already have resent a discarded request.

use cluster_core::{Task, TaskKind, VersionItem};
use cluster_shard::{Shard, Txn};
use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry};
use proto_ids::{EventId, FormatLevel, RunId, RunKey};
use replication_ndc::ledger::{is_for_erased_events, is_write};
use replication_peer::dlq::unavailable;
use tonic::Status;

use super::{
    evidence::{EventRange, Evidence},
    lateness::DELAY,
    runs,
};
use crate::apply::{
    absorb::Work,
    context::{Applier, ApplyTarget, LocalCluster},
    error::ApplyError,
    status,
};

/// What decides the dispositions of a workflow id's entries, for one run and the current run.
#[derive(PartialEq)]
pub(crate) struct Placement(Vec<(RunId, RunPlacement)>);

/// Appending events to a run changes none of this, unless they were reapplied or end a zombie.
#[derive(PartialEq)]
struct RunPlacement {
    branch_index: usize,
    is_displaced: bool,
    is_ended_by_conflict: bool,
    is_finished_zombie: bool,
    reapplied_count: usize,
}

impl Placement {
    /// Reads the placement of `run_id` and of the current run.
    pub(crate) async fn read(txn: &mut Txn, run_id: &RunId) -> Result<Self, ApplyError> {
        let mut runs = Vec::new();
        // Without a failover, there are no entries.
        if !txn.namespace().failover_history.is_empty() {
            let current = txn.current_run().await?.filter(|id| id != run_id);
            for run_id in current.into_iter().chain([run_id.clone()]) {
                let placement = RunPlacement::read(txn, &run_id).await?;
                runs.extend(placement.map(|placement| (run_id, placement)));
            }
        }
        Ok(Self(runs))
    }

    /// [`Self::read`] outside a transaction.
    pub(super) async fn load(shard: &Shard, key: &RunKey) -> Result<Self, Status> {
        let read = async |txn: &mut Txn| Self::read(txn, &key.run_id).await;
        let read = shard.replicate(&key.namespace_id, &key.workflow_id, read);
        read.await.map_err(|error| status::txn(error, key))
    }

    pub(super) fn has_finished_zombie(&self) -> bool {
        self.0.iter().any(|(_, run)| run.is_finished_zombie)
    }

    /// Stages a revision if the transaction has changed this placement by applying events to `run_id`.
    pub(crate) async fn stage_revision(
        self,
        txn: &mut Txn,
        run_id: &RunId,
        here: &LocalCluster,
    ) -> Result<(), ApplyError> {
        let mut is_changed = false;
        for (run_id, before) in self.0 {
            is_changed |= RunPlacement::read(txn, &run_id).await? != Some(before);
        }
        if is_changed {
            stage_revision(txn, run_id, here).await?;
        }
        Ok(())
    }
}

/// Whether a run that `work` is about to create may have entries from [`Applier::record_discarded`].
/// Only a run from before a failover has late events, so no other costs a read.
pub(crate) async fn may_have_discarded(at: &ApplyTarget, work: &Work) -> Result<bool, ApplyError> {
    let is_older = |first: &VersionItem| first.version < at.namespace.failover_version;
    Ok(work.items.first().is_some_and(is_older)
        && at.shard.deleted_under(&work.key).await?.is_some())
}

/// Stages a revision of the entries of the run's workflow id, if the run exists.
pub(crate) async fn stage_revision(
    txn: &mut Txn,
    run_id: &RunId,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    if here.format_level < FormatLevel::V4 || txn.peek(run_id).await?.is_none() {
        return Ok(());
    }
    let task = Task {
        version: txn.namespace().failover_version,
        fire_at: Some(txn.decision_context().borrowed().now.plus(DELAY)),
        // The empty range asks for a revision. Release 0.4.0 skips such a task.
        kind: TaskKind::Ledger {
            first_event_id: EventId::new(1),
            last_event_id: EventId::new(0),
            ends_local_activity: false,
        },
    };
    Ok(txn.add_tasks(run_id, vec![task])?)
}

impl RunPlacement {
    async fn read(txn: &mut Txn, run_id: &RunId) -> Result<Option<Self>, ApplyError> {
        Ok(txn.peek(run_id).await?.map(|run| Self {
            branch_index: run.versions.current,
            is_displaced: run.is_displaced(),
            is_ended_by_conflict: run.execution_info.ended_by_conflict,
            is_finished_zombie: run.is_displaced() && runs::is_finished(run),
            reapplied_count: run.execution_info.reapplied.len(),
        }))
    }
}

impl Applier {
    /// Stores a revision of each entry of the workflow id that the histories contradict. Returns
    /// them with this cluster's earlier revisions, whose copies may have failed.
    ///
    /// It also returns the entries of repeated tasks whose events may have lost before. Such an entry
    /// is not copied when it is stored, although it can replace one that the writer has.
    pub(super) async fn revise_entries(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
    ) -> Result<Vec<LedgerEntry>, Status> {
        let ledger = &self.deps().ledger;
        let stored = ledger.list_workflow(&key.namespace_id, key.workflow_id.as_str());
        let mut stored = stored.await.map_err(unavailable)?;
        stored.retain(|entry| !is_for_erased_events(entry));
        let (here, mut entries) = (self.here(), Vec::new());
        for group in stored.chunk_by(|a, b| (a.version, &a.run_id) == (b.version, &b.run_id)) {
            let evidence = self.read_evidence(&at.shard, key, group).await?;
            let (mut revised, mut uncopied) = (Vec::new(), Vec::new());
            for entry in group {
                match evidence.as_ref().and_then(|found| found.revise(entry)) {
                    Some(revision) => revised.push(revision),
                    None if entry.revision != 0 && entry.recorder == here.name.as_str() => {
                        entries.push(entry.clone());
                    }
                    None if is_of_repeated_task(entry) && entry.recorder == here.name.as_str() => {
                        uncopied.push(entry);
                    }
                    None => {}
                }
            }
            let has_revisions = !revised.is_empty() || group.iter().any(|e| e.revision != 0);
            uncopied.retain(|entry| {
                has_revisions || (evidence.as_ref()).is_some_and(|found| found.follows_fork(entry))
            });
            entries.extend(uncopied.into_iter().cloned());
            entries.extend(self.store_entries(&at.namespace, key, revised).await?);
        }
        Ok(entries)
    }

    /// Returns the evidence for entries of one run and version, unless a run that they name is
    /// deleted. `changed` is the run whose events caused the revision.
    async fn read_evidence(
        &self,
        shard: &Shard,
        changed: &RunKey,
        entries: &[LedgerEntry],
    ) -> Result<Option<Evidence>, Status> {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Ok(None);
        };
        let key_of = |run_id: &str| RunKey {
            run_id: RunId::new(run_id),
            ..changed.clone()
        };
        let mut named = vec![changed.run_id.clone()];
        for entry in entries {
            let key = key_of(&entry.reapplied_run_id);
            let is_named = entry.disposition() == Disposition::Reapplied && !key.run_id.is_empty();
            if is_named && !named.contains(&key.run_id) {
                if runs::load(shard, &key).await?.is_none() {
                    return Ok(None);
                }
                named.push(key.run_id);
            }
        }
        let range = EventRange {
            first: first.event_id.into(),
            last: VersionItem {
                event_id: last.event_id.into(),
                version: last.version.into(),
            },
            ends_local_activity: false,
        };
        let mut evidence = Evidence::read(shard, &key_of(&first.run_id), range).await?;
        if let Some(evidence) = &mut evidence {
            evidence.trace(self, shard, &named).await?;
        }
        Ok(evidence)
    }
}

fn is_of_repeated_task(entry: &LedgerEntry) -> bool {
    entry.disposition() == Disposition::Kept && !is_write(entry.event_type())
}

//! Adds the events of records to the runs of a copy.

use cluster_core::{
    BranchToken, Delta, Durability, EventBatch, MutableState, Transition,
    component::activity::Pause,
};
use cluster_shard::{CurrentChange, Shard, Txn};
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{EventId, RunKey};
use proto_replication::meridian::replication::v1::{
    ChangedActivity, ImportRunsRequest, ImportRunsResponse, IncompleteRun, RecordKind, RunRecord,
};
use replication_peer::wire;
use tonic::Status;

use super::transaction::{CONCURRENCY, CopyError, fill, incomplete};
use crate::apply::{rebuild, status};

#[derive(PartialEq, Eq)]
enum Stored {
    Done,
    /// The record has another history than the stored run: a repair has replaced the original's.
    Diverged,
}

pub(crate) async fn import(
    shard: &Shard,
    request: ImportRunsRequest,
) -> Result<ImportRunsResponse, Status> {
    let namespace_id = request.namespace_id.as_str();
    let imports = Vec::from_iter(request.records.iter().map(|record| async move {
        let key = RunKey::new(namespace_id, &*record.workflow_id, &*record.run_id);
        import_run(shard, &key, record).await
    }));
    let imports = stream::iter(imports).buffer_unordered(CONCURRENCY);
    let results: Vec<_> = imports.try_collect().await?;
    Ok(ImportRunsResponse {
        rejected: results.into_iter().filter_map(Result::err).collect(),
    })
}

async fn import_run(
    shard: &Shard,
    key: &RunKey,
    record: &RunRecord,
) -> Result<Result<(), IncompleteRun>, Status> {
    if record.kind() != RecordKind::Events {
        return remove(shard, key).await;
    }
    let blobs = Vec::from_iter(record.batches.iter().cloned().map(wire::blob));
    let batches = match wire::batches_from_blobs(&blobs) {
        Ok(batches) => batches,
        Err(malformed) => return Ok(Err(incomplete(key, malformed.0))),
    };
    let batches = &batches;
    let write = || {
        fill(shard, key, async |txn: &mut Txn| {
            store(txn, key, record, batches).await
        })
    };
    let stored = write().await?;
    if stored != Ok(Stored::Diverged) {
        return Ok(stored.map(drop));
    }
    if let Err(rejected) = remove(shard, key).await? {
        return Ok(Err(rejected));
    }
    Ok(write().await?.map(drop))
}

async fn remove(shard: &Shard, key: &RunKey) -> Result<Result<(), IncompleteRun>, Status> {
    let exists = async |txn: &mut Txn| Ok(txn.peek(&key.run_id).await?.is_some());
    let exists = fill(shard, key, exists).await?;
    if exists == Ok(true) {
        shard.delete_run(key).await.map_err(status::shard)?;
    }
    Ok(exists.map(drop))
}

async fn store(
    txn: &mut Txn,
    key: &RunKey,
    record: &RunRecord,
    batches: &[EventBatch],
) -> Result<Stored, CopyError> {
    let stored = txn.peek(&key.run_id).await?;
    let next = stored.map_or(EventId::new(1), |run| run.execution_info.next_event_id);
    let branch = stored.map(|run| run.versions.current().branch.clone());
    if next.get() < record.first_event_id {
        // Without events, it is only later state of a run that was cut or left out.
        if batches.is_empty() {
            return Ok(Stored::Done);
        }
        let last = record.first_event_id - 1;
        return Err(CopyError::Rejected(format!(
            "its events {next} to {last} are missing"
        )));
    }
    let (known, new) = batches.split_at(batches.partition_point(|b| b.first_event_id() < next));
    let Some(branch) = branch else {
        return create(txn, key, record, new).map(|()| Stored::Done);
    };
    if record.first_event_id == 1 && !is_stored(txn, key, &branch, known.last(), next).await? {
        return Ok(Stored::Diverged);
    }
    let context = txn.decision_context();
    let Some(run) = txn.run(&key.run_id).await? else {
        return Ok(Stored::Done);
    };
    if let Some(delta) = apply(run, record, new, context.borrowed().limits)? {
        let transition = Transition {
            events: new.to_vec(),
            delta,
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(&key.run_id, transition)?;
    }
    Ok(Stored::Done)
}

/// Whether the stored history, which ends before `next`, has this batch.
async fn is_stored(
    txn: &mut Txn,
    key: &RunKey,
    branch: &BranchToken,
    batch: Option<&EventBatch>,
    next: EventId,
) -> Result<bool, CopyError> {
    let Some(batch) = batch else {
        return Ok(true);
    };
    let (first, until) = (batch.first_event_id(), batch.next_event_id());
    if next < until {
        return Ok(false);
    }
    let stored = rebuild::read_from(txn.shard(), key, branch, first, until).await?;
    Ok(stored.iter().flat_map(|b| &b.events).eq(&batch.events))
}

fn create(
    txn: &mut Txn,
    key: &RunKey,
    record: &RunRecord,
    batches: &[EventBatch],
) -> Result<(), CopyError> {
    if batches.is_empty() {
        return Ok(());
    }
    let context = txn.decision_context();
    let context = context.borrowed();
    // The original's tree is named after the run, and may be in this shard too.
    let branch = BranchToken {
        tree_id: context.seed.uuid(0),
        branch_id: context.seed.uuid(1),
        ancestors: Vec::new(),
    };
    let mut run = MutableState::empty(key.clone(), branch);
    apply(&mut run, record, batches, context.limits)?;
    Ok(txn.insert(run, batches.to_vec(), Vec::new(), CurrentChange::Keep)?)
}

/// Applies the batches and the record's other state. Returns `None` if the run is unchanged.
fn apply(
    run: &mut MutableState,
    record: &RunRecord,
    batches: &[EventBatch],
    limits: &cluster_core::Limits,
) -> Result<Option<Delta>, CopyError> {
    let mut delta: Option<Delta> = None;
    if !batches.is_empty() {
        run.revive();
        for batch in batches {
            let applied = run.apply(batch, limits)?;
            delta.get_or_insert_default().merge(applied.delta);
        }
        // Only a run that is still open becomes a zombie again.
        run.suppress();
    }
    let state = record.state.as_ref().map(wire::non_history_from_wire);
    let synced = state.and_then(|state| run.sync_non_history(state));
    for changed in synced
        .into_iter()
        .chain(restore_activities(run, record, limits))
    {
        delta.get_or_insert_default().merge(changed);
    }
    Ok(delta)
}

/// Gives the run's activities their recorded pauses and options, and returns the changes.
pub(super) fn restore_activities(
    run: &mut MutableState,
    record: &RunRecord,
    limits: &cluster_core::Limits,
) -> Vec<Delta> {
    let restore = |activity: &ChangedActivity| {
        let pause = activity.pause.clone().map(Pause::from_replica);
        let options = activity.options.as_ref()?;
        run.restore_activity(activity.scheduled_event_id.into(), pause, options, limits)
    };
    record
        .changed_activities
        .iter()
        .filter_map(restore)
        .collect()
}

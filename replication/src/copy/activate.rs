//! Chooses the current run of each workflow id in a copy, and creates the tasks of its runs.

use cluster_core::{
    Durability, MutableState, Transition, component::workflow_task::TakeOverWorkflowTask,
};
use cluster_shard::{Shard, Txn};
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{RunId, Timestamp};
use proto_replication::meridian::replication::v1::{
    ActivateRunsResponse, CopiedRunsRequest, LateChild,
};
use tonic::Status;

use super::{
    rehearsal,
    transaction::{CONCURRENCY, CopyError, fill, run_key, wire_key},
};

enum Activated {
    Open,
    Closed,
    Missing,
    Late(Box<LateChild>),
}

/// Orders the runs of a workflow id. The greatest is the current one, whichever is activated first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_open: bool,
    start_time: Timestamp,
    /// A run can continue as new at the instant of its start.
    ends_chain: bool,
    close_time: Timestamp,
}

impl Rank {
    fn of(run: &MutableState) -> Self {
        Self {
            is_open: run.is_running(),
            start_time: run.wall_start_time(),
            ends_chain: run.execution_info.new_run_id.is_empty(),
            close_time: run.execution_info.close_time,
        }
    }
}

pub(crate) async fn activate(
    shard: &Shard,
    request: CopiedRunsRequest,
) -> Result<ActivateRunsResponse, Status> {
    let request = &request;
    let runs = Vec::from_iter(request.runs.iter().map(|key| async move {
        let key = run_key(key.clone());
        let activate = async |txn: &mut Txn| activate_run(txn, &key.run_id, request).await;
        fill(shard, &key, activate).await
    }));
    let runs = stream::iter(runs).buffer_unordered(CONCURRENCY);
    let results: Vec<_> = runs.try_collect().await?;
    let mut response = ActivateRunsResponse::default();
    for result in results {
        match result {
            Ok(Activated::Open) => response.open_runs += 1,
            Ok(Activated::Closed) => response.closed_runs += 1,
            Ok(Activated::Missing) => {}
            Ok(Activated::Late(child)) => response.late_children.push(*child),
            Err(rejected) => response.rejected.push(rejected),
        }
    }
    Ok(response)
}

async fn activate_run(
    txn: &mut Txn,
    run_id: &RunId,
    request: &CopiedRunsRequest,
) -> Result<Activated, CopyError> {
    let copy_time = txn.namespace().copy.as_ref().map(|copy| copy.time);
    let Some(run) = txn.peek(run_id).await? else {
        return Ok(Activated::Missing);
    };
    let rank = Rank::of(run);
    if rank.is_open && !run.execution_info.zombie {
        // An earlier attempt has activated it.
        return Ok(Activated::Open);
    }
    if let Some(parent) = run.start.parent.as_ref().filter(|_| !request.have_parents)
        && copy_time < Some(rank.start_time)
    {
        return Ok(Activated::Late(Box::new(LateChild {
            child: Some(wire_key(&run.key)),
            parent: Some(wire_key(&parent.key)),
        })));
    }
    let other = match txn.current_run().await?.filter(|other| other != run_id) {
        Some(other) => txn.peek(&other).await?.map(Rank::of),
        None => None,
    };
    match other {
        // Only the loss of a run's last changes leaves two runs open. This one stays a zombie.
        Some(other) if rank.is_open && other.is_open => {
            return Err(CopyError::Rejected(
                "another run of its workflow id is open too".to_owned(),
            ));
        }
        Some(other) if rank <= other => {}
        _ if txn.namespace().is_rehearsal() => {
            return rehearsal::dispatch(txn, run_id, request.tested_version.as_ref())
                .await
                .map(|()| Activated::Open);
        }
        _ => txn.set_current(run_id)?,
    }
    create_tasks(txn, run_id).await?;
    Ok(if rank.is_open {
        Activated::Open
    } else {
        Activated::Closed
    })
}

async fn create_tasks(txn: &mut Txn, run_id: &RunId) -> Result<(), CopyError> {
    let context = txn.decision_context();
    let context = context.borrowed();
    let Some(run) = txn.run(run_id).await? else {
        return Ok(());
    };
    run.revive();
    let mut transition = Transition::default();
    if !run.unwritten_events().is_empty() {
        // These requests were acknowledged before the cut. Any request writes them to the history.
        transition = run.handle(TakeOverWorkflowTask, &context)?;
    }
    transition.durability = Durability::Durable;
    transition.tasks = run.pending_tasks(context.limits);
    // The cut may lie between a child's start and its first workflow task, or its end and its report.
    transition.tasks.extend(run.ask_children());
    txn.put(run_id, transition)?;
    Ok(())
}

//! OpenSlotSession and PollSlotSession: matching follows the started attempts of a limited task queue.

use std::time::Duration;

use cluster_rpc::status;
use cluster_shard::{LimitedQueue, SlotChange, SlotEvent, StartedAttempt};
use proto_ids::{FailoverVersion, RunKey};
use proto_messages::meridian::{
    history::v1::{
        self as rpc, OpenSlotSessionRequest, OpenSlotSessionResponse, PollSlotSessionResponse,
        SlotSession, slot_change::Change,
    },
    taskqueue::v1::SlotHolder,
};
use tokio::time::Instant;
use tonic::Status;

use crate::{api, engine::Engine};

/// Short, because matching notices a silent host only when a response is overdue.
const POLL_WAIT: Duration = Duration::from_secs(2);

/// Opens a session for this host's shards.
pub async fn open_session(
    engine: &Engine,
    request: OpenSlotSessionRequest,
) -> Result<OpenSlotSessionResponse, Status> {
    let session = api::required(request.session)?;
    let queue = queue_of(&session);
    let version = FailoverVersion::new(request.failover_version);
    let mut namespace = engine.namespace(&queue.namespace_id).await?;
    if namespace.failover_version < version || namespace.concurrency_limits(&queue.name).is_none() {
        let caught_up = engine.deps.registry.catch_up().await;
        caught_up.map_err(|error| status::unavailable(error.to_string()))?;
        namespace = engine.namespace(&queue.namespace_id).await?;
    }
    if namespace.failover_version != version {
        return Err(status::unavailable("the namespace is failing over"));
    }
    if !engine.is_active(&namespace) {
        return Err(status::failed_precondition(format!(
            "the namespace is active in {}",
            namespace.active_cluster
        )));
    }
    let shards = &engine.deps.shards;
    // Before the snapshot, which could otherwise miss the last runs of a scan that ends meanwhile.
    let is_counting = shards.is_counting_slots(&queue);
    let snapshot = shards.open_slot_session(&queue, session.id, version).await;
    let snapshot = snapshot.map_err(|error| status::unavailable(error.to_string()))?;
    let holders = snapshot.holders.into_iter();
    Ok(OpenSlotSessionResponse {
        shard_ids: snapshot.shards.iter().map(|shard| shard.get()).collect(),
        holders: holders.map(|(run, it)| holder(&run, it)).collect(),
        is_counting,
    })
}

/// Returns a session's next changes.
pub async fn poll_session(
    engine: &Engine,
    request: rpc::PollSlotSessionRequest,
) -> Result<PollSlotSessionResponse, Status> {
    let session = api::required(request.session)?;
    let queue = queue_of(&session);
    let shards = &engine.deps.shards;
    let is_counting = request.is_counting && shards.is_counting_slots(&queue);
    let changes = shards.poll_slot_session(&queue, session.id, Instant::now() + POLL_WAIT);
    let changes = changes.await;
    let changes = changes.ok_or_else(|| status::unavailable("the slot session has ended"))?;
    Ok(PollSlotSessionResponse {
        changes: changes.into_iter().map(to_message).collect(),
        is_counting,
    })
}

fn queue_of(session: &SlotSession) -> LimitedQueue {
    LimitedQueue {
        namespace_id: session.namespace_id.as_str().into(),
        name: session.task_queue.clone(),
    }
}

fn to_message(change: SlotChange) -> rpc::SlotChange {
    let change = match change {
        SlotChange::Committed(SlotEvent::Taken(run, it)) => Change::Taken(holder(&run, it)),
        SlotChange::Committed(SlotEvent::Freed(run, it)) => Change::Freed(holder(&run, it)),
        SlotChange::Settled(ticket) => Change::SettledTicket(ticket),
    };
    rpc::SlotChange {
        change: Some(change),
    }
}

fn holder(run: &RunKey, attempt: StartedAttempt) -> SlotHolder {
    SlotHolder {
        workflow_id: run.workflow_id.to_string(),
        run_id: run.run_id.to_string(),
        scheduled_event_id: attempt.scheduled_event_id.get(),
        fairness_key: attempt.fairness_key,
        activity_id: attempt.activity_id,
        is_paused: attempt.is_paused,
    }
}

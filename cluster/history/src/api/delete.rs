//! DeleteWorkflowExecution: an open run is terminated; what is left of it is removed by a queue task,
//! after its parent and callbacks were notified. Operators may also remove this cluster's copy alone.

use proto_ids::RunKey;
use proto_messages::meridian::history::v1::{DeleteWorkflowExecutionRequest, Empty};
use proto_messages::temporal::api::enums::v1::CallbackState;
use tonic::Status;

use cluster_core::{DELETION_REASON, Durability, Transition};
use cluster_shard::Shard;

use crate::{api, change, engine::Engine, error};

/// Serves the call.
pub async fn delete(
    engine: &Engine,
    request: DeleteWorkflowExecutionRequest,
) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_of(&key).await?;
    if request.local_copy_only && !has_relatives_elsewhere(engine, &shard, &key).await? {
        return delete_copy(engine, &shard, key).await;
    }
    let decided = engine.change_once(&key, request.gateway_attempt, |ms, ctx| {
        let mut transition = if ms.is_running() && !ms.execution_info.zombie {
            ms.handle(change::terminate(DELETION_REASON.to_owned()), ctx)?
        } else {
            Transition {
                durability: Durability::Durable,
                ..Transition::default()
            }
        };
        transition.tasks.extend(ms.request_deletion(ctx));
        Ok(transition)
    });
    decided.await
}

/// Removes what is here of a run, whatever it is doing and wherever its namespace is active.
async fn delete_copy(engine: &Engine, shard: &Shard, key: RunKey) -> Result<Empty, Status> {
    let found = shard.read(&key, |ms| ms.key.clone()).await;
    let run = found.map_err(|e| error::status(e.into(), &key))?;
    let removal = shard.begin_removal();
    let deleted = shard.delete_run(&run).await;
    deleted.map_err(|e| error::status(e.into(), &run))?;
    let namespace = engine.deps.registry.by_id(&run.namespace_id);
    if namespace.is_some_and(|namespace| namespace.is_deleted()) {
        removal.finish_without_loss();
        return Ok(Empty {});
    }
    removal.finish_with_loss();
    tracing::warn!(
        namespace = %run.namespace_id, workflow_id = %run.workflow_id, run_id = %run.run_id,
        "an operator deleted a run from this cluster only"
    );
    Ok(Empty {})
}

/// Whether a run that goes with its namespace must first notify a parent, children or callers
/// that stay.
async fn has_relatives_elsewhere(
    engine: &Engine,
    shard: &Shard,
    key: &RunKey,
) -> Result<bool, Status> {
    let namespace = engine.deps.registry.by_id(&key.namespace_id);
    // The relatives and callers that a copied run names belong to its original.
    let notifies = namespace.is_some_and(|namespace| {
        namespace.is_deleted() && engine.is_active(&namespace) && !namespace.is_inert_copy()
    });
    if !notifies {
        return Ok(false);
    }
    let found = shard.read(key, |ms| {
        let parent = ms
            .start
            .parent
            .iter()
            .map(|parent| parent.key.namespace_id.as_str());
        let children = ms
            .children
            .values()
            .map(|child| child.namespace_id.as_str());
        let owes_callback = ms.callbacks.values().any(|callback| match callback.state {
            CallbackState::Standby => ms.is_running(),
            state => state == CallbackState::Scheduled,
        });
        owes_callback
            || parent
                .chain(children)
                .any(|id| !id.is_empty() && id != key.namespace_id.as_str())
    });
    found.await.map_err(|e| error::status(e.into(), key))
}

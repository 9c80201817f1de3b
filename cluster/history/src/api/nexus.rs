//! CompleteNexusOperation: a handler tells how an operation has ended.

use cluster_core::{
    MutableState,
    component::nexus::{CompleteOperation, Ended},
};
use cluster_nexus::{OPERATION_TOKEN_MAX, link};
use cluster_rpc::status;
use cluster_shard::ReadError;
use proto_ids::{RunId, RunKey};
use proto_messages::meridian::history::v1::{CompleteNexusOperationRequest, Empty};
use tonic::{Code, Status};

use crate::{api, engine::Engine, error};

/// Ends the operation in its run, or in the one that a reset has put in its place.
pub async fn complete(
    engine: &Engine,
    request: CompleteNexusOperationRequest,
) -> Result<Empty, Status> {
    let (completion, execution) = (
        api::required(request.completion)?,
        api::required(request.execution)?,
    );
    let length = completion.operation_token.len();
    if length > OPERATION_TOKEN_MAX {
        return Err(status::invalid_argument(format!(
            "operation token length exceeds allowed limit ({length}/{OPERATION_TOKEN_MAX})"
        )));
    }
    let core_request = CompleteOperation {
        request_id: request.request_id,
        operation_token: completion.operation_token,
        links: link::for_event(&completion.links),
        ended: match completion.failure {
            Some(failure) => Ended::Failed(failure),
            None => Ended::Succeeded(completion.result.or_else(|| Some(cluster_nexus::nothing()))),
        },
    };
    let key = RunKey::new(
        request.namespace_id,
        execution.workflow_id,
        execution.run_id,
    );
    // Looked at first: what is found missing afterwards is then not on its way.
    let is_early = is_early(
        engine,
        &key,
        request.scheduled_event_id,
        request.scheduled_version,
    )
    .await?;
    let current = RunKey {
        run_id: RunId::default(),
        ..key.clone()
    };
    let is_missing = |refused: &Status| refused.code() == Code::NotFound;
    let ended = match engine
        .apply_request(&key, core_request.clone().into())
        .await
    {
        Err(refused) if is_missing(&refused) => {
            engine.apply_request(&current, core_request.into()).await
        }
        ended => ended,
    };
    match ended {
        Err(refused) if is_early && is_missing(&refused) => Err(status::unavailable(
            "the operation was scheduled in another cluster, and has not been replicated to this one yet",
        )),
        ended => ended.map(|_| Empty {}),
    }
}

/// Whether the event with this id and version may still arrive from a cluster that was active before. A completion can overtake it
/// after a forced failover, and is not repeated once it is refused for good.
async fn is_early(engine: &Engine, key: &RunKey, id: i64, version: i64) -> Result<bool, Status> {
    let namespace = engine.namespace(&key.namespace_id).await?;
    if id == 0 || !namespace.is_replicated() || version >= namespace.failover_version.get() {
        return Ok(false);
    }
    let last = |ms: &MutableState| ms.versions.current().last();
    match engine.shard_of(key).await?.read(key, last).await {
        // After a write under a later version it would arrive on a branch that loses.
        Ok(last) => {
            Ok(last.is_none_or(|last| last.event_id.get() < id && last.version.get() <= version))
        }
        Err(ReadError::NotFound) => Ok(true),
        Err(refused) => Err(error::status(refused.into(), key)),
    }
}

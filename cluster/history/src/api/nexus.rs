//! CompleteNexusOperation: a handler tells how an operation has ended.

use cluster_core::component::nexus::{CompleteOperation, Ended};
use cluster_nexus::{OPERATION_TOKEN_MAX, link};
use cluster_rpc::status;
use proto_ids::{RunId, RunKey};
use proto_messages::meridian::history::v1::{CompleteNexusOperationRequest, Empty};
use tonic::{Code, Status};

use crate::{api, engine::Engine};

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
    match engine
        .apply_request(&key, core_request.clone().into())
        .await
    {
        Err(refused) if refused.code() == Code::NotFound => {
            let current = RunKey {
                run_id: RunId::default(),
                ..key
            };
            engine.apply_request(&current, core_request.into()).await?
        }
        ended => ended?,
    };
    Ok(Empty {})
}

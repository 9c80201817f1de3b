//! Trailers that tell a proxy which meters calls what a call was about: types and task queues of its workflow and activity.
//! They are read after the call, and only where they are asked for, so that no other call pays for them.

use proto_messages::{
    Wire,
    meridian::history::v1::{GetContextMetadataRequest, TaskToken},
    temporal::api::common::v1::WorkflowExecution,
};
use proto_rpcs::{Access, Token};
use proto_services::Trailers;
use tonic::metadata::{AsciiMetadataKey, MetadataMap, MetadataValue};

use super::rpc::ErasedCall;
use crate::{frontend::Host, limits, token};

/// Bytes of all values above which only the binary trailer is sent: clients take 8 KiB of trailers.
const REPEATED_MAX: usize = 1_024;

impl Host {
    /// What to ask for after a call that changes or queries a run. Of one that names no run by a token, the current one.
    pub(super) fn metered(&self, rpc: &dyn ErasedCall) -> Option<Box<GetContextMetadataRequest>> {
        let row = rpc.row();
        let is_metered = row.access == Access::Write || row.name == "QueryWorkflow";
        if !is_metered || !self.settings.get(&limits::CONTEXT_METADATA) {
            return None;
        }
        let task = match (rpc.task_token(), row.token) {
            (Some(task), Token::Task) => token::task(task).ok()?,
            _ => TaskToken {
                namespace_id: self
                    .registry
                    .by_name(&rpc.namespace().into())?
                    .id
                    .to_string(),
                workflow_id: rpc.workflow_id()?.to_owned(),
                activity_id: rpc.activity_id().to_owned(),
                ..Default::default()
            },
        };
        Some(Box::new(GetContextMetadataRequest {
            namespace_id: task.namespace_id,
            execution: Some(WorkflowExecution {
                workflow_id: task.workflow_id,
                run_id: task.run_id,
            }),
            activity_id: task.activity_id,
        }))
    }

    /// `None` when this cluster cannot tell: the call has had its effect all the same.
    pub(super) async fn trailers(&self, request: GetContextMetadataRequest) -> Option<Trailers> {
        let told = self.history.get_context_metadata(request).await.ok()?;
        let mut trailers = MetadataMap::new();
        trailers.insert_bin(
            "contextmetadata-bin",
            MetadataValue::from_bytes(&told.to_wire()),
        );
        // Each once more as text, if it is any, and those of the workflow under their bare names, too.
        for (name, value) in told
            .entries
            .iter()
            .filter(|_| told.wire_len() <= REPEATED_MAX)
        {
            let bare = name.starts_with("workflow-").then(|| name.clone());
            for name in bare.into_iter().chain([format!("contextmetadata-{name}")]) {
                if let (Ok(name), Ok(value)) = (name.parse::<AsciiMetadataKey>(), value.parse()) {
                    trailers.insert(name, value);
                }
            }
        }
        Some(Trailers(trailers))
    }
}

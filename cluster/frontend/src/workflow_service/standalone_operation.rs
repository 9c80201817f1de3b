//! The RPCs of one standalone Nexus operation.

use cluster_nexus::token::key_id;
use cluster_rpc::status;
use proto_ids::FormatLevel;
use proto_messages::{
    meridian::history::v1 as history,
    nexus, standalone_operation,
    temporal::api::{
        enums::v1::NexusOperationWaitStage as Stage,
        nexus::v1::PropagatedSerializationContext,
        workflowservice::v1::{
            describe_nexus_operation_execution_response::Outcome as Described,
            poll_nexus_operation_execution_response::Outcome as Polled, *,
        },
    },
};
use tonic::Status;

use super::standalone::identified;
use crate::{
    edge::{Call, Serve},
    frontend::{Host, NewId},
    refusal, validate,
};

impl Serve for StartNexusOperationExecutionRequest {
    identified!();

    async fn serve(mut self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let aliases = &call.namespace.custom_search_attribute_aliases;
        validate::standalone_operation::start(&mut self, aliases, limits)?;
        check_clusters(host, call)?;
        let (here, name) = (host.clusters.current_name(), &self.endpoint);
        let endpoint = host.registry.endpoint(&here, "", name).await;
        let (endpoint_id, _) = endpoint.map_err(refusal::of_store)?.ok_or_else(|| {
            status::not_found(format!("could not find Nexus endpoint by name: {name}"))
        })?;
        let key = call.namespace.signing_key();
        let request_id = nexus::request_id(host.ids.make(), key.map(|key| key_id(key)).as_deref());
        let (run, operation) = standalone_operation::start(self);
        let limits = limits.of_nexus_operations();
        let operation = nexus::scheduled_event(operation, endpoint_id, request_id, &limits);
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            request: Some(run),
            operation: Some(Box::new(operation)),
            gateway_attempt: call.gateway_attempt(),
            ..Default::default()
        };
        let response = host
            .history
            .start_workflow_execution(call.onward(request))
            .await?;
        Ok(StartNexusOperationExecutionResponse {
            run_id: response.run_id,
            started: response.started,
        })
    }
}

/// Temporal and older Meridian releases would treat the run as a workflow and never close it.
fn check_clusters(host: &Host, call: &Call) -> Result<(), Status> {
    if host
        .clusters
        .all_meridian_at(&call.namespace, FormatLevel::V4)
    {
        return Ok(());
    }
    Err(status::failed_precondition(
        "standalone Nexus operations need Meridian 0.4.0 or later (format level 4) in every cluster \
         of the namespace; check `meridian cluster list`",
    ))
}

impl Serve for DescribeNexusOperationExecutionRequest {
    fn is_long(&self) -> bool {
        !self.long_poll_token.is_empty()
    }

    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let mut response = describe(self, Stage::Unspecified, host, call).await?;
        let info = response.info.as_mut();
        if let Some(attributes) = info.and_then(|info| info.search_attributes.as_mut()) {
            call.namespace
                .custom_search_attribute_aliases
                .to_names(attributes);
        }
        Ok(response)
    }
}

impl Serve for PollNexusOperationExecutionRequest {
    fn is_long(&self) -> bool {
        true
    }

    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let stage = match Stage::try_from(self.wait_stage) {
            Ok(Stage::Started) => Stage::Started,
            Ok(Stage::Unspecified | Stage::Closed) => Stage::Closed,
            Err(_) => {
                let text = format!("unsupported wait_stage: {}", self.wait_stage);
                return Err(status::invalid_argument(text));
            }
        };
        let wanted = DescribeNexusOperationExecutionRequest {
            operation_id: self.operation_id,
            run_id: self.run_id,
            include_outcome: true,
            ..Default::default()
        };
        let response = describe(wanted, stage, host, call).await?;
        let Some(info) = response.info else {
            return Ok(Default::default());
        };
        Ok(PollNexusOperationExecutionResponse {
            run_id: response.run_id,
            wait_stage: info
                .close_time
                .map_or(Stage::Started, |_| Stage::Closed)
                .into(),
            operation_token: info.operation_token,
            outcome: response.outcome.map(|outcome| match outcome {
                Described::Result(result) => Polled::Result(result),
                Described::Failure(failure) => Polled::Failure(failure),
            }),
            propagated_nexus_serialization_context: Some(PropagatedSerializationContext {
                endpoint: info.endpoint,
                service: info.service,
                operation: info.operation,
            }),
        })
    }
}

async fn describe(
    wanted: DescribeNexusOperationExecutionRequest,
    stage: Stage,
    host: &Host,
    call: &Call,
) -> Result<DescribeNexusOperationExecutionResponse, Status> {
    let limits = host.limits(call.namespace.name.as_str());
    let run = validate::standalone_operation::run(&wanted.operation_id, &wanted.run_id, limits)?;
    if run.run_id.is_empty() && !wanted.long_poll_token.is_empty() {
        validate::refuse("run_id is required when long_poll_token is provided")?;
    }
    let request = history::DescribeStandaloneOperationRequest {
        namespace_id: call.namespace_id(),
        execution: Some(run),
        request: Some(wanted),
        wait_stage: stage.into(),
    };
    host.history
        .describe_standalone_operation(call.onward(request))
        .await
}

/// Cancel and terminate requests have the same fields.
macro_rules! serve_end {
    ($request:ty, terminates: $terminates:expr) => {
        impl Serve for $request {
            identified!();

            async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
                let limits = host.limits(call.namespace.name.as_str());
                let run =
                    validate::standalone_operation::run(&self.operation_id, &self.run_id, limits)?;
                validate::standalone_end(&self.request_id, &self.identity, &self.reason, limits)?;
                let request = history::EndStandaloneOperationRequest {
                    namespace_id: call.namespace_id(),
                    gateway_attempt: call.gateway_attempt(),
                    execution: Some(run),
                    terminates: $terminates,
                    reason: self.reason,
                    identity: self.identity,
                    request_id: self.request_id,
                };
                let ended = host.history.end_standalone_operation(call.onward(request));
                ended.await.map(|_| Default::default())
            }
        }
    };
}

serve_end!(RequestCancelNexusOperationExecutionRequest, terminates: false);
serve_end!(TerminateNexusOperationExecutionRequest, terminates: true);

impl Serve for DeleteNexusOperationExecutionRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let run = validate::standalone_operation::run(&self.operation_id, &self.run_id, limits)?;
        let request = history::DeleteWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            execution: Some(run),
            ..Default::default()
        };
        host.history
            .delete_workflow_execution(call.onward(request))
            .await?;
        Ok(DeleteNexusOperationExecutionResponse {})
    }
}

//! Standalone activities. Behind each is a run whose workflow id is made of the activity's.

use cluster_rpc::status;
use proto_ids::FormatLevel;
use proto_messages::{
    meridian::history::v1 as history,
    standalone,
    temporal::api::{
        common::v1::{Link, link},
        workflowservice::v1::{
            DeleteActivityExecutionRequest, DeleteActivityExecutionResponse,
            DescribeActivityExecutionRequest, DescribeActivityExecutionResponse,
            PollActivityExecutionRequest, PollActivityExecutionResponse,
            RequestCancelActivityExecutionRequest, RequestCancelActivityExecutionResponse,
            StartActivityExecutionRequest, StartActivityExecutionResponse,
            TerminateActivityExecutionRequest, TerminateActivityExecutionResponse,
        },
    },
};
use tonic::Status;

use crate::{
    callback_access,
    edge::{Call, Serve},
    frontend::{Host, NewId},
    validate,
};

/// Gives a request without a request id one.
macro_rules! identified {
    () => {
        fn identify(&mut self, new_id: NewId<'_>) {
            if self.request_id.is_empty() {
                self.request_id = new_id();
            }
        }
    };
}

pub(super) use identified;

impl Serve for StartActivityExecutionRequest {
    identified!();

    fn begins_on(&self) -> Option<&str> {
        self.task_queue.as_ref().map(|queue| queue.name.as_str())
    }

    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<StartActivityExecutionResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let aliases = &call.namespace.custom_search_attribute_aliases;
        validate::standalone_start(&mut self, aliases, limits)?;
        if !self.completion_callbacks.is_empty() {
            check_callback_support(host, call)?;
            callback_access::check(host, call, &self.completion_callbacks).await?;
        }
        let activity_id = self.activity_id.clone();
        let (run, activity) = standalone::start(self);
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(run),
            activity: Some(activity),
            ..Default::default()
        };
        let started = host
            .history
            .start_workflow_execution(call.onward(request))
            .await?;
        let link = link::Variant::Activity(link::Activity {
            namespace: call.namespace.name.to_string(),
            activity_id,
            run_id: started.run_id.clone(),
        });
        Ok(StartActivityExecutionResponse {
            run_id: started.run_id,
            started: started.started,
            link: Some(Link {
                variant: Some(link),
            }),
            eager_activity_task: None,
        })
    }
}

/// After a failover, an older release would report an empty result, and Temporal none at all.
fn check_callback_support(host: &Host, call: &Call) -> Result<(), Status> {
    if host
        .clusters
        .all_meridian_at(&call.namespace, FormatLevel::V5)
    {
        return Ok(());
    }
    Err(status::failed_precondition(
        "completion callbacks of standalone activities need Meridian 0.5.0 or later (format level 5) \
         in every cluster of the namespace; check `meridian cluster list`",
    ))
}

impl Serve for DescribeActivityExecutionRequest {
    fn is_long(&self) -> bool {
        !self.long_poll_token.is_empty()
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<DescribeActivityExecutionResponse, Status> {
        let mut told = describe(self, false, host, call).await?;
        let attributes = told
            .info
            .as_mut()
            .and_then(|info| info.search_attributes.as_mut());
        if let Some(attributes) = attributes {
            call.namespace
                .custom_search_attribute_aliases
                .to_names(attributes);
        }
        Ok(told)
    }
}

impl Serve for PollActivityExecutionRequest {
    fn is_long(&self) -> bool {
        true
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<PollActivityExecutionResponse, Status> {
        let wanted = DescribeActivityExecutionRequest {
            activity_id: self.activity_id,
            run_id: self.run_id,
            include_outcome: true,
            ..Default::default()
        };
        let told = describe(wanted, true, host, call).await?;
        Ok(PollActivityExecutionResponse {
            run_id: told.run_id,
            outcome: told.outcome,
            propagated_nexus_serialization_context: told
                .info
                .and_then(|info| info.propagated_nexus_serialization_context),
        })
    }
}

async fn describe(
    wanted: DescribeActivityExecutionRequest,
    waits_for_end: bool,
    host: &Host,
    call: &Call,
) -> Result<DescribeActivityExecutionResponse, Status> {
    let limits = host.limits(call.namespace.name.as_str());
    let run = validate::standalone_run(&wanted.activity_id, wanted.run_id.clone(), limits)?;
    if run.run_id.is_empty() && !wanted.long_poll_token.is_empty() {
        validate::refuse("run id is required when long poll token is provided")?;
    }
    let request = history::DescribeActivityExecutionRequest {
        namespace_id: call.namespace_id(),
        execution: Some(run),
        request: Some(wanted),
        waits_for_end,
    };
    host.history
        .describe_activity_execution(call.onward(request))
        .await
}

/// The two requests have the same fields.
macro_rules! ending {
    ($request:ty, $answer:ident, terminates: $terminates:expr) => {
        impl Serve for $request {
            identified!();

            async fn serve(self, host: &Host, call: &Call) -> Result<$answer, Status> {
                let limits = host.limits(call.namespace.name.as_str());
                let run = validate::standalone_run(&self.activity_id, self.run_id, limits)?;
                validate::standalone_end(&self.request_id, &self.identity, &self.reason, limits)?;
                let request = history::EndActivityExecutionRequest {
                    namespace_id: call.namespace_id(),
                    gateway_attempt: call.gateway_attempt(),
                    execution: Some(run),
                    terminates: $terminates,
                    reason: self.reason,
                    identity: self.identity,
                    request_id: self.request_id,
                };
                let ended = host.history.end_activity_execution(call.onward(request));
                ended.await?;
                Ok($answer {})
            }
        }
    };
}

ending!(RequestCancelActivityExecutionRequest, RequestCancelActivityExecutionResponse, terminates: false);
ending!(TerminateActivityExecutionRequest, TerminateActivityExecutionResponse, terminates: true);

impl Serve for DeleteActivityExecutionRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<DeleteActivityExecutionResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let request = history::DeleteWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            execution: Some(validate::standalone_run(
                &self.activity_id,
                self.run_id,
                limits,
            )?),
            ..Default::default()
        };
        host.history
            .delete_workflow_execution(call.onward(request))
            .await?;
        Ok(DeleteActivityExecutionResponse {})
    }
}

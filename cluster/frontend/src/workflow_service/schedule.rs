//! The RPCs of one schedule. Behind each is a run of its own, which nothing but its workflow id tells from others here.

use cluster_calendar::{Spec, TooManyExclusions};
use cluster_rpc::status;
use proto_messages::attributes::SearchAttributeValue;
use proto_messages::{
    meridian::{
        history::v1 as history,
        record::v1::{Schedule, SchedulePatched},
    },
    schedule,
    temporal::api::{
        common::v1::{Payloads, WorkflowExecution, WorkflowType},
        enums::v1::{WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
        schedule::v1::schedule_action::Action,
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            CreateScheduleRequest, CreateScheduleResponse, DeleteScheduleRequest,
            DeleteScheduleResponse, DescribeScheduleRequest, DescribeScheduleResponse,
            ListScheduleMatchingTimesRequest, ListScheduleMatchingTimesResponse,
            PatchScheduleRequest, PatchScheduleResponse, StartWorkflowExecutionRequest,
            TerminateWorkflowExecutionRequest, UpdateScheduleRequest, UpdateScheduleResponse,
        },
    },
    time::{from_proto, to_proto},
};
use tonic::{Code, Status};

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits::Limits,
    validate,
};

/// The token of a schedule that has not changed since it was made.
const FIRST_TOKEN: i64 = 1;

/// Most times that ListScheduleMatchingTimes answers with.
const TIMES_MAX: usize = 1_000;

/// The limits of a namespace that may use schedules.
pub(super) fn enabled<'a>(host: &'a Host, call: &'a Call) -> Result<Limits<'a>, Status> {
    let limits = host.limits(call.namespace.name.as_str());
    match limits.is_on(&crate::limits::SCHEDULES) {
        true => Ok(limits),
        false => Err(status::permission_denied(
            "Schedules are disabled on this namespace.",
        )),
    }
}

impl Serve for CreateScheduleRequest {
    async fn serve(mut self, host: &Host, call: &Call) -> Result<CreateScheduleResponse, Status> {
        let limits = enabled(host, call)?;
        validate::schedule_id(&self.schedule_id, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        let mut schedule = self.schedule.take().unwrap_or_default();
        let aliases = &call.namespace.custom_search_attribute_aliases;
        validate::schedule(&mut schedule, aliases, limits)?;
        if let Some(patch) = &self.initial_patch {
            validate::schedule_patch(patch, limits)?;
        }
        validate::listed_with(&mut self.memo, &mut self.search_attributes, aliases, limits)?;
        if self.request_id.is_empty() {
            self.request_id = host.ids.for_call(&call.headers);
        }
        let taken = format!("schedule {:?} is already registered", self.schedule_id);
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            request: Some(start(self, schedule)),
            gateway_attempt: call.gateway_attempt(),
            ..Default::default()
        };
        host.history
            .start_workflow_execution(call.onward(request))
            .await
            .map_err(|error| match error.code() {
                Code::AlreadyExists => status::already_started(taken, "", "", ""),
                _ => error,
            })?;
        Ok(CreateScheduleResponse {
            conflict_token: FIRST_TOKEN.to_be_bytes().to_vec().into(),
        })
    }
}

/// The start of the run behind a schedule.
fn start(
    request: CreateScheduleRequest,
    public: proto_messages::temporal::api::schedule::v1::Schedule,
) -> StartWorkflowExecutionRequest {
    let input = Schedule {
        schedule: Some(public),
        initial_patch: request.initial_patch.map(|patch| SchedulePatched {
            patch: Some(patch),
            request_id: request.request_id.clone(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut search_attributes = request.search_attributes.unwrap_or_default();
    let division = SearchAttributeValue::Keyword(schedule::DIVISION.to_owned());
    search_attributes.indexed_fields.insert(
        "TemporalNamespaceDivision".to_owned(),
        division.to_payload(),
    );
    StartWorkflowExecutionRequest {
        namespace: request.namespace,
        workflow_id: schedule::workflow_id(&request.schedule_id),
        workflow_type: Some(WorkflowType {
            name: schedule::WORKFLOW_TYPE.to_owned(),
        }),
        task_queue: Some(TaskQueue {
            name: schedule::TASK_QUEUE.to_owned(),
            ..Default::default()
        }),
        input: Some(Payloads {
            payloads: vec![schedule::payload(&input)],
        }),
        identity: request.identity,
        request_id: request.request_id,
        workflow_id_reuse_policy: WorkflowIdReusePolicy::AllowDuplicate.into(),
        workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail.into(),
        memo: request.memo,
        search_attributes: Some(search_attributes),
        ..Default::default()
    }
}

fn execution(schedule_id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: schedule::workflow_id(schedule_id),
        run_id: String::new(),
    })
}

impl Serve for DescribeScheduleRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<DescribeScheduleResponse, Status> {
        let limits = enabled(host, call)?;
        validate::schedule_id(&self.schedule_id, limits)?;
        let request = history::DescribeScheduleRequest {
            namespace_id: call.namespace_id(),
            execution: execution(&self.schedule_id),
        };
        let described = host.history.describe_schedule(call.onward(request)).await;
        let mut described = described?;
        let action = described.schedule.as_mut().and_then(|s| s.action.as_mut());
        let started = match action.and_then(|action| action.action.as_mut()) {
            Some(Action::StartWorkflow(workflow)) => workflow.search_attributes.as_mut(),
            None => None,
        };
        let aliases = &call.namespace.custom_search_attribute_aliases;
        for attributes in started.into_iter().chain(&mut described.search_attributes) {
            aliases.to_names(attributes);
        }
        Ok(described)
    }
}

impl Serve for UpdateScheduleRequest {
    async fn serve(mut self, host: &Host, call: &Call) -> Result<UpdateScheduleResponse, Status> {
        let limits = enabled(host, call)?;
        validate::schedule_id(&self.schedule_id, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        let aliases = &call.namespace.custom_search_attribute_aliases;
        validate::schedule(self.schedule.get_or_insert_default(), aliases, limits)?;
        // Given and empty means that none is left.
        let is_given = (self.memo.is_some(), self.search_attributes.is_some());
        validate::listed_with(&mut self.memo, &mut self.search_attributes, aliases, limits)?;
        if is_given.0 {
            self.memo.get_or_insert_default();
        }
        if is_given.1 {
            self.search_attributes.get_or_insert_default();
        }
        if self.request_id.is_empty() {
            self.request_id = host.ids.for_call(&call.headers);
        }
        let request = history::UpdateScheduleRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            execution: execution(&self.schedule_id),
            request: Some(self),
        };
        host.history.update_schedule(call.onward(request)).await?;
        Ok(UpdateScheduleResponse {})
    }
}

impl Serve for PatchScheduleRequest {
    async fn serve(mut self, host: &Host, call: &Call) -> Result<PatchScheduleResponse, Status> {
        let limits = enabled(host, call)?;
        validate::schedule_id(&self.schedule_id, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        let Some(patch) = &self.patch else {
            return Err(status::invalid_argument("Patch is not set on request."));
        };
        validate::schedule_patch(patch, limits)?;
        if self.request_id.is_empty() {
            self.request_id = host.ids.for_call(&call.headers);
        }
        let request = history::PatchScheduleRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            execution: execution(&self.schedule_id),
            request: Some(self),
        };
        host.history.patch_schedule(call.onward(request)).await?;
        Ok(PatchScheduleResponse {})
    }
}

impl Serve for DeleteScheduleRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<DeleteScheduleResponse, Status> {
        let limits = enabled(host, call)?;
        validate::schedule_id(&self.schedule_id, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        let request = history::TerminateWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(TerminateWorkflowExecutionRequest {
                namespace: self.namespace,
                workflow_execution: execution(&self.schedule_id),
                reason: "terminated by DeleteSchedule".to_owned(),
                identity: self.identity,
                ..Default::default()
            }),
            ..Default::default()
        };
        host.history
            .terminate_workflow_execution(call.onward(request))
            .await?;
        Ok(DeleteScheduleResponse {})
    }
}

impl Serve for ListScheduleMatchingTimesRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ListScheduleMatchingTimesResponse, Status> {
        enabled(host, call)?;
        let (Some(start), Some(end)) = (&self.start_time, &self.end_time) else {
            return Err(status::invalid_argument("missing or invalid query"));
        };
        validate::timestamp("start_time", Some(start))?;
        validate::timestamp("end_time", Some(end))?;
        let (mut after, end) = (from_proto(start), from_proto(end));
        let describe = DescribeScheduleRequest {
            namespace: self.namespace,
            schedule_id: self.schedule_id.clone(),
        };
        let described = describe.serve(host, call).await?;
        let spec = described.schedule.and_then(|s| s.spec).unwrap_or_default();
        let spec = Spec::new(spec)
            .map_err(|fault| status::invalid_argument(format!("invalid schedule: {fault}")))?;
        let seed = format!("{}-{}", call.namespace.id, self.schedule_id);
        let mut times = Vec::new();
        while times.len() < TIMES_MAX {
            let next = spec.next(&seed, after).map_err(|TooManyExclusions| {
                status::invalid_argument(
                    "the schedule calendar specification requires too much exclusion processing. \
                     Please modify the specification.",
                )
            })?;
            let Some(due) = next.filter(|due| due.at <= end) else {
                break;
            };
            times.push(to_proto(due.at));
            after = due.at;
        }
        Ok(ListScheduleMatchingTimesResponse { start_time: times })
    }
}

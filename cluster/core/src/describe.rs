//! A run's state as DescribeWorkflowExecution shows it. Each component fills in its own.

use proto_ids::Timestamp;
use proto_messages::{
    attributes::{self, SearchAttributeValue, TypedSearchAttributes},
    temporal::api::{
        common::v1::{SearchAttributes, WorkerVersionStamp},
        enums::v1::{EventType, WorkflowExecutionStatus},
        workflow::v1 as view,
        workflowservice::v1::DescribeWorkflowExecutionResponse,
    },
    time::duration_to_proto,
};

use crate::{
    MutableState,
    component::{self, activity, pause},
    view::{at as time, execution, normal_queue},
};

/// The attribute that tells why workflow tasks keep ending badly.
const PROBLEMS: &str = "TemporalReportedProblems";
/// The attribute that tells which builds took part.
const BUILD_IDS: &str = "BuildIds";
/// The attribute that tells what is paused.
const PAUSE_INFO: &str = "TemporalPauseInfo";

impl MutableState {
    /// The description of the run at a time of the wall clock. A run made by a reset is told to have started with the reset.
    pub fn describe(&self, now: Timestamp) -> DescribeWorkflowExecutionResponse {
        let mut response = DescribeWorkflowExecutionResponse {
            execution_config: Some(config(self)),
            workflow_execution_info: Some(info(self)),
            workflow_extended_info: Some(extended(self)),
            ..Default::default()
        };
        for component in component::all() {
            (component.describe)(self, self.own_time(now), &mut response);
        }
        response
    }
}

impl MutableState {
    /// The search attributes of the run: those that it has set, its workers' builds, what is paused of it, and
    /// what keeps it from going on.
    pub fn search_attributes(&self) -> SearchAttributes {
        let set = self.execution_info.search_attributes.clone();
        let mut all = set.unwrap_or_default();
        let mut paused = match self.is_running() {
            true => pause::told(self),
            false => Vec::new(),
        };
        paused.extend(activity::paused_types(self));
        let problems = self.execution_info.workflow_task_problems.told.clone();
        let build_ids = self.listed_build_ids();
        for (name, told) in [
            (BUILD_IDS, build_ids),
            (PAUSE_INFO, paused),
            (PROBLEMS, problems),
        ] {
            if !told.is_empty() {
                let payload = SearchAttributeValue::KeywordList(told).to_payload();
                all.indexed_fields.insert(name.to_owned(), payload);
            }
        }
        all.indexed_fields.extend(self.schedule_paused());
        self.add_versioning_attributes(&mut all);
        all
    }

    /// What lists find the run by: its search attributes, and figures that descriptions tell in other ways.
    pub fn listed_attributes(&self) -> TypedSearchAttributes {
        let mut all = attributes::decode(&self.search_attributes());
        let external = self.execution_info.external_payloads;
        if !self.is_running() && external.count > 0 {
            all.insert(
                "TemporalExternalPayloadCount".into(),
                SearchAttributeValue::Int(external.count),
            );
            all.insert(
                "TemporalExternalPayloadSizeBytes".into(),
                SearchAttributeValue::Int(external.bytes),
            );
        }
        self.add_schedule_figures(&mut all);
        all
    }
}

fn config(ms: &MutableState) -> view::WorkflowExecutionConfig {
    // Unset where there is none: the TypeScript SDK tells that from zero.
    let limit = |d: std::time::Duration| (!d.is_zero()).then(|| duration_to_proto(d));
    view::WorkflowExecutionConfig {
        task_queue: Some(normal_queue(&ms.start.task_queue)),
        workflow_execution_timeout: limit(ms.start.execution_timeout),
        workflow_run_timeout: limit(ms.start.run_timeout),
        default_workflow_task_timeout: Some(duration_to_proto(ms.start.task_timeout)),
        user_metadata: ms.start.user_metadata.clone(),
    }
}

#[expect(deprecated, reason = "older clients and the Web UI still read it")]
fn info(ms: &MutableState) -> view::WorkflowExecutionInfo {
    let closed = !ms.execution_info.close_time.is_zero();
    let begun = if ms.start.execution_time.is_zero() {
        ms.start.start_time
    } else {
        ms.start.execution_time
    };
    let root = ms.start.root.clone().or_else(|| Some(execution(&ms.key)));
    let parent = ms.start.parent.as_ref();
    view::WorkflowExecutionInfo {
        execution: Some(execution(&ms.key)),
        r#type: Some(ms.start.workflow_type.clone()),
        start_time: time(ms.start.start_time),
        close_time: time(ms.execution_info.close_time),
        status: status(ms) as i32,
        history_length: ms.execution_info.next_event_id.get() - 1,
        parent_namespace_id: parent
            .map(|p| p.key.namespace_id.as_str().to_owned())
            .unwrap_or_default(),
        parent_execution: parent.map(|p| execution(&p.key)),
        execution_time: time(begun),
        // Never unset: clients look into them without asking.
        memo: Some(ms.execution_info.memo.clone().unwrap_or_default()),
        search_attributes: Some(ms.search_attributes()),
        auto_reset_points: ms.execution_info.reset_points.clone(),
        task_queue: ms.start.task_queue.clone(),
        state_transition_count: ms.execution_info.state_transition_count,
        history_size_bytes: ms.execution_info.history_size,
        external_payload_count: ms.execution_info.external_payloads.count,
        external_payload_size_bytes: ms.execution_info.external_payloads.bytes,
        most_recent_worker_version_stamp: stamp(ms),
        versioning_info: ms.versioning_info(),
        worker_deployment_name: ms.deployment_name().to_owned(),
        execution_duration: closed
            .then(|| duration_to_proto(ms.execution_info.close_time.since(begun))),
        root_execution: root,
        first_run_id: ms.start.first_run_id.as_str().to_owned(),
        priority: ms.start.priority.clone(),
        ..Default::default()
    }
}

fn stamp(ms: &MutableState) -> Option<WorkerVersionStamp> {
    let build_id = &ms.execution_info.most_recent_build_id;
    (!build_id.is_empty() && ms.worker_version().is_none()).then(|| WorkerVersionStamp {
        build_id: build_id.clone(),
        ..Default::default()
    })
}

fn status(ms: &MutableState) -> WorkflowExecutionStatus {
    match ms.execution_info.status {
        WorkflowExecutionStatus::Unspecified => WorkflowExecutionStatus::Running,
        status => status,
    }
}

fn extended(ms: &MutableState) -> view::WorkflowExecutionExtendedInfo {
    let run_expires = if ms.start.run_timeout.is_zero() {
        Timestamp::ZERO
    } else {
        ms.start
            .execution_time
            .max(ms.start.start_time)
            .plus(ms.start.run_timeout)
    };
    let started = view::RequestIdInfo {
        event_type: EventType::WorkflowExecutionStarted as i32,
        event_id: 1,
        ..Default::default()
    };
    let request_id = ms.start.request_id.clone();
    view::WorkflowExecutionExtendedInfo {
        execution_expiration_time: time(ms.start.execution_expiration),
        run_expiration_time: time(run_expires),
        cancel_requested: ms.execution_info.cancel_request.is_some(),
        original_start_time: time(ms.start.start_time),
        propagated_nexus_serialization_context: ms.start.nexus_context.as_deref().cloned(),
        reset_run_id: ms.execution_info.reset_run_id.as_str().to_owned(),
        request_id_infos: (!request_id.is_empty())
            .then_some((request_id, started))
            .into_iter()
            .collect(),
        ..Default::default()
    }
}

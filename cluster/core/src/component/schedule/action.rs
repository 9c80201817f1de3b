//! What a schedule has decided and nobody has reported: the workflows that have to be started, and those to be asked.

use proto_ids::{EventId, RunId, Timestamp};
use proto_messages::{
    attributes::SearchAttributeValue,
    meridian::record::v1::{RunningCheck, Schedule, ScheduledStart},
    temporal::api::{
        common::v1::WorkflowExecution,
        enums::v1::{IndexedValueType, ScheduleOverlapPolicy, WorkflowIdReusePolicy},
        schedule::v1::schedule_action::Action,
        workflow::v1::NewWorkflowExecutionInfo,
        workflowservice::v1::StartWorkflowExecutionRequest,
    },
};

use super::{plan::schedule_id, state, tasks::is_pending};
use crate::{MutableState, task::TaskKind};

/// The search attributes by which a workflow tells who started it, and for which moment.
const BY_ID: &str = "TemporalScheduledById";
const START_TIME: &str = "TemporalScheduledStartTime";

/// What has to be done for a schedule.
#[derive(Clone, Debug)]
pub struct ScheduleActions {
    /// The schedule's first run.
    pub first_run_id: RunId,
    /// The id under which clients know it.
    pub schedule_id: String,
    /// Workflows to be started, without the namespace and the identity.
    pub starts: Vec<StartWorkflowExecutionRequest>,
    /// The earliest time at which one of those starts was due.
    pub first_due: Option<Timestamp>,
    /// What is to be done with those that run.
    pub check: RunningCheck,
    /// Those that run, by their first runs.
    pub running: Vec<WorkflowExecution>,
}

impl MutableState {
    /// What the schedule has owed since an event, at most so many starts. `None` when it owes nothing, or more since.
    pub fn schedule_actions(&self, event_id: EventId, most: usize) -> Option<ScheduleActions> {
        let schedule = self.schedule.as_deref()?;
        if !is_pending(self, &TaskKind::ScheduleActions { event_id }) {
            return None;
        }
        let action = schedule.schedule.as_ref()?.action.as_ref();
        let workflow = match action.and_then(|action| action.action.as_ref()) {
            Some(Action::StartWorkflow(workflow)) => workflow.clone(),
            None => NewWorkflowExecutionInfo::default(),
        };
        let id = schedule_id(self);
        let starts = schedule.starting.iter().take(most);
        let running = schedule.info.as_ref().map(|i| i.running_workflows.clone());
        Some(ScheduleActions {
            first_run_id: self.start.first_run_id.clone(),
            schedule_id: id.to_owned(),
            first_due: (starts.clone().map(|start| start.at).min()).map(Timestamp::from_nanos),
            starts: starts
                .map(|start| request(schedule, start, workflow.clone(), id))
                .collect(),
            check: schedule.check(),
            running: running.unwrap_or_default(),
        })
    }

    /// The schedule that started this workflow.
    pub fn scheduled_by(&self) -> Option<String> {
        let attributes = self.execution_info.search_attributes.as_ref()?;
        let by = attributes.indexed_fields.get(BY_ID)?;
        match SearchAttributeValue::from_payload(IndexedValueType::Keyword, by) {
            Ok(Some(SearchAttributeValue::Keyword(id))) => Some(id),
            _ => None,
        }
    }

    /// Names that schedule in the run that continues this one, whatever search attributes the workflow gave it: only so does
    /// the schedule hear of the end of the chain.
    pub(crate) fn pass_on_scheduled_by(&self, next: &mut StartWorkflowExecutionRequest) {
        if let Some(id) = self.scheduled_by() {
            let fields = &mut next
                .search_attributes
                .get_or_insert_default()
                .indexed_fields;
            let by = || SearchAttributeValue::Keyword(id).to_payload();
            fields.entry(BY_ID.to_owned()).or_insert_with(by);
        }
    }
}

fn request(
    schedule: &Schedule,
    start: &ScheduledStart,
    workflow: NewWorkflowExecutionInfo,
    schedule_id: &str,
) -> StartWorkflowExecutionRequest {
    let policies = state::policies(schedule);
    let policy = state::overlap_policy(start.overlap_policy, &policies);
    // Workflows that may overlap get nothing of each other.
    let follows = policy != ScheduleOverlapPolicy::AllowAll;
    // A moment is one workflow, also where two clusters decided on it.
    let is_once = !start.is_manual && !policies.keep_original_workflow_id;
    let reuse = match is_once {
        true => WorkflowIdReusePolicy::RejectDuplicate,
        false => WorkflowIdReusePolicy::AllowDuplicate,
    };
    let second = start.nominal - start.nominal.rem_euclid(1_000_000_000);
    let at = SearchAttributeValue::Datetime(Timestamp::from_nanos(second).into());
    let by = SearchAttributeValue::Keyword(schedule_id.to_owned());
    let mut search_attributes = workflow.search_attributes.unwrap_or_default();
    search_attributes
        .indexed_fields
        .extend([(START_TIME, at), (BY_ID, by)].map(|(name, v)| (name.to_owned(), v.to_payload())));
    StartWorkflowExecutionRequest {
        workflow_id: start.workflow_id.clone(),
        workflow_type: workflow.workflow_type,
        task_queue: workflow.task_queue,
        input: workflow.input,
        workflow_execution_timeout: workflow.workflow_execution_timeout,
        workflow_run_timeout: workflow.workflow_run_timeout,
        workflow_task_timeout: workflow.workflow_task_timeout,
        request_id: start.request_id.clone(),
        workflow_id_reuse_policy: reuse.into(),
        retry_policy: workflow.retry_policy,
        memo: workflow.memo,
        search_attributes: Some(search_attributes),
        header: workflow.header,
        continued_failure: schedule.continued_failure.clone().filter(|_| follows),
        last_completion_result: schedule.last_completion_result.clone().filter(|_| follows),
        user_metadata: workflow.user_metadata,
        priority: workflow.priority,
        versioning_override: workflow.versioning_override,
        ..Default::default()
    }
}

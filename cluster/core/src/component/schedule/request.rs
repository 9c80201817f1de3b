//! Requests to a schedule: updates and patches from clients, and reports about the workflows that it started.

use std::collections::HashMap;

use prost::{Message, Name};
use proto_ids::RunId;
use proto_messages::{
    meridian::record::v1::{
        ActionClosed, Schedule, SchedulePatched, ScheduleReported, ScheduleUpdated,
    },
    schedule,
    temporal::api::{
        common::v1::{Memo, Payload, Payloads, SearchAttributes, WorkflowExecution},
        enums::v1::WorkflowExecutionStatus,
        history::v1::{
            UpsertWorkflowSearchAttributesEventAttributes,
            WorkflowPropertiesModifiedEventAttributes,
        },
        schedule::v1::{Schedule as PublicSchedule, SchedulePatch},
    },
};

use super::{
    apply::{PATCH, REPORTED, UPDATE},
    view::INTERNAL,
};
use crate::{
    MutableState, Refusal, Reply,
    component::{
        marker::mark,
        signal::{Signal, signaled},
    },
    decision::Decision,
    event::Attributes,
    request::Decide,
};

/// Ranges that may wait to be made up for.
const BACKFILLS_MAX: usize = 100;

/// Replaces the schedule. What it is listed with is replaced when it is given.
#[derive(Clone, Debug, Default)]
pub struct UpdateSchedule {
    /// The new one, in its canonical form.
    pub schedule: Box<PublicSchedule>,
    /// Refuse when it has changed since it had this token; 0 for any.
    pub conflict_token: i64,
    /// The identity of the caller.
    pub identity: String,
    /// Dedup id; empty for none.
    pub request_id: String,
    /// The new memo.
    pub memo: Option<Memo>,
    /// The new search attributes.
    pub search_attributes: Option<SearchAttributes>,
}

/// Triggers, backfills, pauses or unpauses the schedule.
#[derive(Clone, Debug, Default)]
pub struct PatchSchedule {
    /// What is to be done.
    pub patch: SchedulePatch,
    /// The identity of the caller.
    pub identity: String,
    /// Dedup id; empty for none.
    pub request_id: String,
}

/// Reports what became of workflows that the schedule decided to start.
#[derive(Clone, Debug, Default)]
pub struct ReportActions {
    /// The schedule's first run; empty for any. Another schedule may have its id by now.
    pub first_run_id: RunId,
    /// The news.
    pub reported: ScheduleReported,
}

impl Decide for UpdateSchedule {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let current = own(decision.ms)?.conflict_token;
        if is_repeated(decision, &self.request_id) {
            return Ok(());
        }
        if self.conflict_token != 0 && self.conflict_token != current {
            return Err(Refusal::Limit {
                exhausted: false,
                text: "mismatched conflict token".to_owned(),
            });
        }
        decision.ms.check_room(decision.ctx.limits)?;
        let updated = ScheduleUpdated {
            schedule: Some(*self.schedule),
            memo: self.memo.clone(),
            search_attributes: self.search_attributes.clone(),
            ..Default::default()
        };
        signal(decision, UPDATE, &updated, self.identity, self.request_id)?;
        replace_properties(decision, self.memo, self.search_attributes)?;
        decision.tick_schedule()
    }
}

impl Decide for PatchSchedule {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let backfills = own(decision.ms)?.backfills.len();
        if is_repeated(decision, &self.request_id) {
            return Ok(());
        }
        let asked = self.patch.backfill_request.len();
        if asked > 0 && backfills + asked > BACKFILLS_MAX {
            return Err(Refusal::Limit {
                exhausted: false,
                text: "too many concurrent backfills".to_owned(),
            });
        }
        decision.ms.check_room(decision.ctx.limits)?;
        let patched = SchedulePatched {
            patch: Some(self.patch),
            at: decision.now().nanos(),
            request_id: self.request_id.clone(),
            ..Default::default()
        };
        signal(decision, PATCH, &patched, self.identity, self.request_id)?;
        decision.tick_schedule()
    }
}

impl Decide for ReportActions {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let schedule = own(decision.ms)?;
        let first = &decision.ms.start.first_run_id;
        let is_other = !self.first_run_id.is_empty() && self.first_run_id != *first;
        let mut reported = self.reported;
        // The start of a workflow is told first, or its end would be lost.
        let is_early = |closed: &ActionClosed| {
            let mut starting = schedule.starting.iter();
            !knows(schedule, closed) && starting.any(|s| s.workflow_id == closed.workflow_id)
        };
        if !is_other && reported.started.is_empty() && reported.closed.iter().any(is_early) {
            return Err(Refusal::NotReady(
                "the schedule has not recorded the start yet".to_owned(),
            ));
        }
        let is_starting = |id: &str| schedule.starting.iter().any(|s| s.request_id == id);
        reported
            .started
            .retain(|started| is_starting(&started.request_id));
        reported.closed.retain(|closed| knows(schedule, closed));
        if is_other || (reported.started.is_empty() && reported.closed.is_empty()) {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        mark(decision, REPORTED, &reported)?;
        decision.tick_schedule()
    }
}

/// Replaces the schedule's memo and search attributes, each if it is given.
pub(super) fn replace_properties(
    decision: &mut Decision<'_>,
    memo: Option<Memo>,
    search_attributes: Option<SearchAttributes>,
) -> Result<(), Refusal> {
    if let Some(memo) = memo {
        let known = decision.ms.execution_info.memo.as_ref();
        let fields = replacing(known.map(|m| &m.fields), memo.fields);
        decision.write(Attributes::WorkflowPropertiesModifiedEventAttributes(
            WorkflowPropertiesModifiedEventAttributes {
                upserted_memo: Some(Memo { fields }),
                ..Default::default()
            },
        ))?;
    }
    if let Some(attributes) = search_attributes {
        let known = decision.ms.execution_info.search_attributes.as_ref();
        let fields = replacing(known.map(|a| &a.indexed_fields), attributes.indexed_fields);
        decision.write(Attributes::UpsertWorkflowSearchAttributesEventAttributes(
            UpsertWorkflowSearchAttributesEventAttributes {
                search_attributes: Some(SearchAttributes {
                    indexed_fields: fields,
                }),
                ..Default::default()
            },
        ))?;
    }
    Ok(())
}

fn own(ms: &MutableState) -> Result<&Schedule, Refusal> {
    let schedule = ms.schedule.as_deref();
    schedule.ok_or_else(|| Refusal::Invalid("the workflow is not a schedule".to_owned()))
}

/// Whether the schedule counts a workflow as running.
fn knows(schedule: &Schedule, closed: &ActionClosed) -> bool {
    let is_it =
        |e: &WorkflowExecution| e.workflow_id == closed.workflow_id && e.run_id == closed.run_id;
    schedule.info.as_ref().is_some_and(|info| {
        let runs = |status| status == WorkflowExecutionStatus::Running;
        info.running_workflows.iter().any(is_it)
            || info.recent_actions.iter().any(|action| {
                runs(action.start_workflow_status())
                    && action.start_workflow_result.as_ref().is_some_and(is_it)
            })
    })
}

fn is_repeated(decision: &mut Decision<'_>, request_id: &str) -> bool {
    let is_repeated = !request_id.is_empty() && decision.ms.signal_request_ids.contains(request_id);
    if is_repeated {
        decision.reply = Reply::Duplicate;
    }
    is_repeated
}

/// Changes come as signals, which survive when the branch loses that holds them.
fn signal<M: Message + Name>(
    decision: &mut Decision<'_>,
    name: &str,
    input: &M,
    identity: String,
    request_id: String,
) -> Result<(), Refusal> {
    let signal = Signal {
        name: name.to_owned(),
        input: Some(Payloads {
            payloads: vec![schedule::payload(input)],
        }),
        identity,
        request_id,
        ..Signal::default()
    };
    decision.record_event(signaled(decision, signal))
}

/// The new fields, and an end to those that are not among them. The server's own stay.
fn replacing(
    known: Option<&HashMap<String, Payload>>,
    mut new: HashMap<String, Payload>,
) -> HashMap<String, Payload> {
    let none = Payload {
        metadata: [("encoding".to_owned(), "binary/null".into())].into(),
        ..Default::default()
    };
    for name in known.into_iter().flat_map(HashMap::keys) {
        if !INTERNAL.contains(&name.as_str()) {
            new.entry(name.clone()).or_insert_with(|| none.clone());
        }
    }
    new
}

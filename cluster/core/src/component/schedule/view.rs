//! A schedule as clients see it: described, and in lists.

use std::borrow::Cow;

use cluster_calendar::{Spec, fill_defaults};
use proto_ids::Timestamp;
use proto_messages::{
    attributes::{OF_SCHEDULES, SearchAttributeValue, TypedSearchAttributes},
    meridian::record::v1::{RunningCheck, Schedule},
    schedule,
    temporal::api::{
        common::v1::{Memo, Payload},
        schedule::v1::{ScheduleListInfo, schedule_action::Action},
        workflowservice::v1::DescribeScheduleResponse,
    },
    time::{from_proto, to_proto},
};

use super::{plan, state};
use crate::MutableState;

/// Search attributes by which the server finds schedules. Clients are not shown them.
pub(super) const INTERNAL: [&str; 2] = ["TemporalNamespaceDivision", PAUSED];
const PAUSED: &str = "TemporalSchedulePaused";

/// Future moments in descriptions.
const FUTURE_DESCRIBED: usize = 10;

/// Future moments, and recent actions, in lists.
const LISTED: usize = 5;

/// Calendars and intervals of a specification in lists.
const SPEC_LISTED: usize = 10;

impl MutableState {
    /// The description; `None` for a run that is no schedule, or was one.
    pub fn describe_schedule(&self, now: Timestamp) -> Option<DescribeScheduleResponse> {
        let schedule = self.schedule.as_deref().filter(|_| self.is_running())?;
        let mut info = schedule.info.clone().unwrap_or_default();
        info.buffer_size = schedule.buffered.len() as i64;
        // One that is paused is not woken, and what it misses meanwhile is not made up for.
        let after = match state::state(schedule).paused {
            true => schedule.processed.max(now.nanos()),
            false => schedule.processed,
        };
        info.future_action_times = upcoming(self, schedule, after, FUTURE_DESCRIBED);
        let mut described = schedule.schedule.clone().unwrap_or_default();
        described.spec.as_mut().map(fill_defaults);
        let is_shown = |name: &String| !INTERNAL.contains(&name.as_str());
        let mut search_attributes = self.execution_info.search_attributes.clone();
        if let Some(attributes) = &mut search_attributes {
            attributes.indexed_fields.retain(|name, _| is_shown(name));
        }
        // Clients tell "none" by their absence.
        search_attributes.take_if(|a| a.indexed_fields.is_empty());
        let memo = self.execution_info.memo.clone();
        Some(DescribeScheduleResponse {
            schedule: Some(described),
            info: Some(info),
            memo: memo.filter(|m| !m.fields.is_empty()),
            search_attributes,
            conflict_token: schedule.conflict_token.to_be_bytes().to_vec().into(),
        })
    }

    /// Whether the schedule has decided on an action whose start it has not recorded yet.
    ///
    /// A trigger or backfill may also wait for a look at the running workflow. A look that finds it
    /// running is not recorded, so it counts only for a moment.
    pub fn has_action_in_flight(&self, now: Timestamp) -> bool {
        const LOOK_TIME: std::time::Duration = std::time::Duration::from_millis(250);
        let awaits_look = |schedule: &Schedule| {
            schedule.check() == RunningCheck::Look
                && schedule.buffered.iter().any(|start| start.is_manual)
                && now.since(self.execution_info.last_update_time) < LOOK_TIME
        };
        let schedule = self.schedule.as_deref().filter(|_| self.is_running());
        schedule.is_some_and(|s| !s.starting.is_empty() || awaits_look(s))
    }

    /// The memo for lists. That of a schedule tells what lists of schedules show.
    pub fn listed_memo(&self) -> Option<Cow<'_, Memo>> {
        let memo = self.execution_info.memo.as_ref();
        let Some(schedule) = self.schedule.as_deref() else {
            return memo.map(Cow::Borrowed);
        };
        let mut memo = memo.cloned().unwrap_or_default();
        let info = schedule::payload(&listed(self, schedule));
        memo.fields.insert(schedule::LIST_INFO.to_owned(), info);
        Some(Cow::Owned(memo))
    }

    /// Adds what only lists of schedules are filtered by.
    pub(crate) fn add_schedule_figures(&self, to: &mut TypedSearchAttributes) {
        use SearchAttributeValue as V;
        let Some(schedule) = self.schedule.as_deref() else {
            return;
        };
        let [next, running, buffered] = OF_SCHEDULES.map(|(name, _)| name.to_owned());
        if let Some(at) = upcoming(self, schedule, schedule.processed, 1).first() {
            to.insert(next, V::Datetime(from_proto(at).into()));
        }
        let workflows = schedule
            .info
            .as_ref()
            .map_or(0, |info| info.running_workflows.len());
        to.insert(running, V::Int(workflows as i64));
        to.insert(buffered, V::Int(schedule.buffered.len() as i64));
    }

    /// The search attribute that tells whether a schedule is paused; `None` for other runs.
    pub(crate) fn schedule_paused(&self) -> Option<(String, Payload)> {
        let schedule = self.schedule.as_deref()?;
        let paused = SearchAttributeValue::Bool(state::state(schedule).paused);
        Some((PAUSED.to_owned(), paused.to_payload()))
    }
}

fn listed(ms: &MutableState, schedule: &Schedule) -> ScheduleListInfo {
    let mut spec = plan::spec(schedule);
    spec.timezone_data.clear();
    spec.structured_calendar.truncate(SPEC_LISTED);
    spec.exclude_structured_calendar.truncate(SPEC_LISTED);
    spec.interval.truncate(SPEC_LISTED);
    fill_defaults(&mut spec);
    let action = schedule.schedule.as_ref().and_then(|s| s.action.as_ref());
    let workflow_type = match action.and_then(|action| action.action.as_ref()) {
        Some(Action::StartWorkflow(workflow)) => workflow.workflow_type.clone(),
        None => None,
    };
    let state = state::state(schedule);
    let recent = schedule.info.as_ref().map(|info| &info.recent_actions);
    let recent = recent.map(|all| all[all.len().saturating_sub(LISTED)..].to_vec());
    ScheduleListInfo {
        spec: Some(spec),
        workflow_type,
        notes: state.notes,
        paused: state.paused,
        recent_actions: recent.unwrap_or_default(),
        future_action_times: upcoming(ms, schedule, schedule.processed, LISTED),
        ..Default::default()
    }
}

/// The next moments after one, as many as there are actions left.
fn upcoming(
    ms: &MutableState,
    schedule: &Schedule,
    after: i64,
    most: usize,
) -> Vec<prost_types::Timestamp> {
    let state = state::state(schedule);
    let left = match state.limited_actions {
        true => usize::try_from(state.remaining_actions).unwrap_or_default(),
        false => usize::MAX,
    };
    let Ok(spec) = Spec::new(plan::spec(schedule)) else {
        return Vec::new();
    };
    let after = Timestamp::from_nanos(after);
    let times = spec.upcoming(&plan::seed(ms), after, most.min(left));
    times.into_iter().map(to_proto).collect()
}

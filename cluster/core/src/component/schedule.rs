//! A run that is a schedule. No worker drives it: it decides by itself which workflows are to be started, and history is
//! told all of it. The first event's input is the schedule, signals carry updates and patches, a marker tells what was
//! decided at a moment, another what became of it. Transfer tasks start the workflows; the ids that they start them under
//! follow from the schedule and the moment, so a moment is one workflow whoever carries it out, and how often.

mod action;
mod apply;
mod overlap;
mod plan;
mod reapply;
mod record;
mod request;
mod state;
mod tasks;
mod tick;
mod view;

pub(crate) use self::reapply::reapply_signal;
pub use self::{
    action::ScheduleActions,
    reapply::{drop_finished_actions, is_superseded_deletion, requests_actions},
    request::{PatchSchedule, ReportActions, UpdateSchedule},
    state::OwnSchedule,
};
use super::Component;
use crate::task::TaskType;

pub(super) const COMPONENT: Component = Component {
    tasks: &[TaskType::ScheduleWake, TaskType::ScheduleActions],
    fire: |decision, _| decision.tick_schedule(),
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    rows: Some(record::ROWS),
    ..Component::NONE
};

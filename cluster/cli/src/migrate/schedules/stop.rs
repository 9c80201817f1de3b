//! Stops a schedule at a known time, and saves it in the journal.
//!
//! The pause's note holds the first time that had not fired, and the original note. The pause
//! itself thus stores what a repeated command needs.

use std::collections::BTreeSet;

use anyhow::Context;
use proto_ids::Timestamp;
use proto_messages::{
    meridian::record::v1::{Schedule, ScheduleDecided, ScheduleReported},
    schedule,
    temporal::api::{
        history::v1::history_event::Attributes,
        schedule::v1::{SchedulePatch, ScheduleState},
        workflowservice::v1::DescribeScheduleResponse,
    },
    time,
};

use super::{SHORT_WAIT, delete, describe, is_original, patch, resume, times::Times};
use crate::migrate::{
    job::request_id,
    journal::{Journal, SavedSchedule},
    site::current_run,
};

const NOTE_PREFIX: &str = "paused by meridian migrate, resumes at ";
const NOTE_SEPARATOR: &str = "; ";

pub(super) async fn stop(journal: &Journal<'_>, id: &str) -> anyhow::Result<()> {
    let job = journal.job;
    let Some(mut described) = describe(journal, id).await? else {
        return Ok(());
    };
    let saved = journal.contents.borrow().schedules.get(id).cloned();
    if let Some(saved) = saved.flatten().filter(|s| !is_original(s, &described)) {
        // An interrupted command created it again, and may not have backfilled it.
        resume::resume(journal, saved).await?;
        described = existing(journal, id).await?;
    }
    let times = Times::new(&job.namespace_id, id, &described)?;
    if !state(&described).paused {
        pause(journal, id, &times).await?;
    }
    let mut described = wait_until_at_rest(journal, id).await?;
    let mut resume_at = None;
    if let Some((noted, notes)) = parse_note(&state(&described)) {
        // It may have fired between the last description and the pause.
        resume_at = Some(noted.max(times.after_last_action(&described)).nanos());
        let schedule = described.schedule.get_or_insert_default();
        let state = schedule.state.get_or_insert_default();
        (state.paused, state.notes) = (false, notes);
    }
    let saved = SavedSchedule {
        id: id.to_owned(),
        described,
        resume_at,
        backfill_id: request_id(),
        ..Default::default()
    };
    journal.save_schedule(saved).await?;
    job.progress(format!("saved schedule {id}"));
    delete(journal, id).await
}

async fn pause(journal: &Journal<'_>, id: &str, times: &Times) -> anyhow::Result<()> {
    let job = journal.job;
    // Buffered starts of a backfill would be lost, so the buffer gets some time to drain.
    let mut described = DescribeScheduleResponse::default();
    let what = format!("schedule {id} to start its buffered workflows");
    let drained = job.wait_at_most(SHORT_WAIT, &what, async || {
        described = existing(journal, id).await?;
        Ok(described.info.clone().filter(|info| info.buffer_size == 0))
    });
    let resume_at = match drained.await? {
        Some(info) => info.future_action_times.first().map(time::from_proto),
        None => Some(times.after_last_action(&described)),
    };
    let state = state(&described);
    let Some(resume_at) = resume_at.filter(|_| !state.paused) else {
        return Ok(());
    };
    let pause = SchedulePatch {
        pause: note(resume_at, &state.notes)?,
        ..Default::default()
    };
    patch(journal, id, pause, request_id()).await?;
    job.progress(format!("paused schedule {id}"));
    wait_until_paused(journal, id).await
}

pub(super) async fn wait_until_paused(journal: &Journal<'_>, id: &str) -> anyhow::Result<()> {
    let job = journal.job;
    job.wait(&format!("schedule {id} to pause"), async || {
        Ok(state_of(journal, id).await?.paused.then_some(()))
    })
    .await
}

pub(super) async fn wait_until_at_rest(
    journal: &Journal<'_>,
    id: &str,
) -> anyhow::Result<DescribeScheduleResponse> {
    let (job, what) = (journal.job, format!("schedule {id} to finish its starts"));
    job.wait(&what, async || at_rest(journal, id).await).await
}

/// Describes the schedule, unless one of its starts is in flight.
async fn at_rest(
    journal: &Journal<'_>,
    id: &str,
) -> anyhow::Result<Option<DescribeScheduleResponse>> {
    if journal.site.is_meridian() && has_unreported_starts(journal, id).await? {
        return Ok(None);
    }
    let described = existing(journal, id).await?;
    let info = described.info.as_ref();
    let is_starting = info.is_some_and(|i| i.buffer_size > 0 && i.running_workflows.is_empty());
    Ok((!is_starting).then_some(described))
}

/// Meridian starts workflows after it has decided on them, and only its history shows those
/// decisions.
async fn has_unreported_starts(journal: &Journal<'_>, id: &str) -> anyhow::Result<bool> {
    let run = current_run(&schedule::workflow_id(id));
    let mut starting = BTreeSet::new();
    for event in journal.site.history(&journal.job.namespace, run).await? {
        match event.attributes {
            Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) => {
                let first = schedule::message::<Schedule>(started.input.as_ref());
                let starts = first.unwrap_or_default().starting.into_iter();
                starting.extend(starts.map(|start| start.request_id));
            }
            Some(Attributes::MarkerRecordedEventAttributes(marker)) => {
                let detail = marker.details.values().next();
                let decided = schedule::message::<ScheduleDecided>(detail);
                let starts = decided.unwrap_or_default().starting.into_iter();
                starting.extend(starts.map(|start| start.request_id));
                let reported = schedule::message::<ScheduleReported>(detail);
                for started in reported.unwrap_or_default().started {
                    starting.remove(&started.request_id);
                }
            }
            _ => {}
        }
    }
    Ok(!starting.is_empty())
}

async fn existing(journal: &Journal<'_>, id: &str) -> anyhow::Result<DescribeScheduleResponse> {
    let described = describe(journal, id).await?;
    described.with_context(|| format!("schedule {id} was deleted during the handover"))
}

async fn state_of(journal: &Journal<'_>, id: &str) -> anyhow::Result<ScheduleState> {
    Ok(state(&existing(journal, id).await?))
}

fn state(described: &DescribeScheduleResponse) -> ScheduleState {
    let state = described.schedule.as_ref().and_then(|s| s.state.clone());
    state.unwrap_or_default()
}

pub(super) fn is_paused_by_us(described: &DescribeScheduleResponse) -> bool {
    parse_note(&state(described)).is_some()
}

fn note(resume_at: Timestamp, original: &str) -> anyhow::Result<String> {
    let at = jiff::Timestamp::from_nanosecond(resume_at.nanos().into())?;
    Ok(format!("{NOTE_PREFIX}{at}{NOTE_SEPARATOR}{original}"))
}

fn parse_note(state: &ScheduleState) -> Option<(Timestamp, String)> {
    let note = state.notes.strip_prefix(NOTE_PREFIX);
    let (at, original) = note.filter(|_| state.paused)?.split_once(NOTE_SEPARATOR)?;
    Some((time::from_rfc3339(at)?, original.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_keeps_the_time_and_the_original_note() {
        let at = Timestamp::from_millis(1_795_798_942_163);
        for original in ["", "owner: billing; do not delete"] {
            let mut state = ScheduleState {
                notes: note(at, original).unwrap(),
                paused: true,
                ..Default::default()
            };
            assert_eq!(parse_note(&state), Some((at, original.to_owned())));
            state.paused = false;
            assert_eq!(parse_note(&state), None);
        }
    }
}

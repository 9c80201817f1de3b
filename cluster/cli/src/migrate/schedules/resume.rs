//! Creates a saved schedule in the active cluster, and fires the times that it missed.
//!
//! A new schedule fires the times after its creation. The backfill ends at the creation time that
//! the server reports, so the two neither overlap nor leave a gap.

use cluster_calendar::Due;
use cluster_runtime::terminal::counted;
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::{ScheduleOverlapPolicy, WorkflowExecutionStatus as Status},
        schedule::v1::{BackfillRequest, SchedulePatch, schedule_action::Action},
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::CreateScheduleRequest,
    },
    time,
};

use super::{
    SHORT_WAIT, create, created_at, delete, describe, is_original, limit::create_limited, patch,
    times::Times,
};
use crate::migrate::{
    journal::{Journal, Record, SavedSchedule},
    site::current_run,
};

/// Leaves the schedule in the journal while its last workflow runs, because the new schedule's
/// overlap policy would not know that workflow.
pub(super) async fn resume(journal: &Journal<'_>, mut saved: SavedSchedule) -> anyhow::Result<()> {
    let (job, id) = (journal.job, &saved.id.clone());
    let times = Times::new(&job.namespace_id, id, &saved.described)?;
    let last = last_workflow(journal, &saved, &times).await?;
    let is_busy = last.as_ref().is_some_and(|run| run.close_time.is_none());
    let is_paused_by_failure = times.policies.pause_on_failure
        && (last.as_ref()).is_some_and(|r| matches!(r.status(), Status::Failed | Status::TimedOut));
    let resume_at = saved.resume_at.filter(|_| !is_paused_by_failure);
    let missed = |until: Timestamp| {
        let busy_until = last.as_ref().map(|run| run.close_time.as_ref());
        let busy_until = busy_until.map(|closed| closed.map_or(until, time::from_proto));
        let missed = |from| times.missed(Timestamp::from_nanos(from), until, busy_until);
        resume_at.map(missed).unwrap_or_default()
    };
    let mut found = describe(journal, id).await?;
    if found.take_if(|found| is_original(&saved, found)).is_some() {
        delete(journal, id).await?;
    }
    if found.is_none() && is_busy && !job.args.allow_overlap {
        return Ok(());
    }
    let mut request = create_request(journal, &saved);
    if is_paused_by_failure {
        let schedule = request.schedule.get_or_insert_default();
        let state = schedule.state.get_or_insert_default();
        state.paused = true;
        state.notes = "paused due to workflow failure during a migration".to_owned();
    }
    let state = request.schedule.as_ref().and_then(|s| s.state.as_ref());
    let stays_paused = state.is_some_and(|state| state.paused);
    let created_at = match found.as_ref().map(created_at) {
        existing if times.is_limited() => {
            create_limited(journal, &mut saved, &times, request, existing, missed).await?
        }
        Some(at) => at,
        None => create(journal, request).await?,
    };
    let missed = times.unfired(missed(created_at), &saved.fired_times);
    if backfill(journal, &saved, &times, created_at, &missed).await? {
        let count = missed.iter().map(Vec::len).sum();
        wait_for_backfill(journal, id, &times, created_at, count).await?;
    }
    let record = Record {
        restored_schedule: Some(id.to_owned()),
        ..Default::default()
    };
    journal.append(record).await?;
    if stays_paused {
        job.progress(format!("restored schedule {id}, which stays paused"));
    } else {
        job.progress(format!("resumed schedule {id}"));
    }
    Ok(())
}

/// The latest run of the workflow that was running when the schedule stopped.
async fn last_workflow(
    journal: &Journal<'_>,
    saved: &SavedSchedule,
    times: &Times,
) -> anyhow::Result<Option<WorkflowExecutionInfo>> {
    let info = saved.described.info.as_ref();
    let running = info.and_then(|info| info.running_workflows.last());
    let Some(first) = running.filter(|_| saved.resume_at.is_some() && !times.may_overlap()) else {
        return Ok(None);
    };
    let run = current_run(&first.workflow_id);
    let run = journal.site.workflow(&journal.job.namespace, run).await?;
    Ok(run.filter(|run| run.first_run_id == first.run_id))
}

fn create_request(journal: &Journal<'_>, saved: &SavedSchedule) -> CreateScheduleRequest {
    let described = saved.described.clone();
    let mut search_attributes = described.search_attributes;
    if let Some(attributes) = &mut search_attributes {
        // Each server sets its own.
        let fields = &mut attributes.indexed_fields;
        fields.retain(|name, _| !proto_messages::attributes::is_known(name));
    }
    CreateScheduleRequest {
        namespace: journal.job.namespace.clone(),
        schedule_id: saved.id.clone(),
        schedule: described.schedule,
        identity: journal.job.identity.clone(),
        memo: described.memo,
        search_attributes,
        ..Default::default()
    }
}

/// Requests the `missed` ranges of times. Returns false if all have fired.
///
/// The request id makes a repetition harmless until the schedule continues as new. By then the
/// workflows of the first request exist.
async fn backfill(
    journal: &Journal<'_>,
    saved: &SavedSchedule,
    times: &Times,
    created_at: Timestamp,
    missed: &[Vec<Due>],
) -> anyhow::Result<bool> {
    let schedule = saved.described.schedule.as_ref();
    let action = schedule.and_then(|s| s.action.as_ref()?.action.as_ref());
    let Some(Action::StartWorkflow(workflow)) = action else {
        return Ok(false);
    };
    let mut ranges = Vec::from_iter(missed.iter().map(Vec::as_slice));
    for range in &mut ranges {
        while let Some((first, rest)) = range.split_first() {
            let second = jiff::Timestamp::from_millisecond(first.nominal.millis())?;
            let run = current_run(&format!("{}-{second}", workflow.workflow_id));
            match journal.site.workflow(&journal.job.namespace, run).await? {
                Some(_) => *range = rest,
                None => break,
            }
        }
    }
    ranges.retain(|range| !range.is_empty());
    let count: usize = ranges.iter().map(|range| range.len()).sum();
    let Some((last, earlier)) = ranges.last().copied().and_then(<[Due]>::split_last) else {
        return Ok(false);
    };
    // After a backfill, Temporal may also fire a time whose jitter had not passed at the creation.
    // It rejects that start as a duplicate only if the backfill's start came first.
    if !journal.site.is_meridian() && last.at > created_at {
        ranges.pop();
        ranges.push(earlier);
        ranges.insert(0, std::slice::from_ref(last));
    }
    // The missed times are due together, and any other policy would drop all but one or two.
    let overlap_policy = match times.may_overlap() {
        true => ScheduleOverlapPolicy::AllowAll,
        false => ScheduleOverlapPolicy::BufferAll,
    };
    let range = |times: &[Due]| {
        Some(BackfillRequest {
            start_time: Some(time::to_proto(times.first()?.nominal)),
            end_time: Some(time::to_proto(times.last()?.at)),
            overlap_policy: overlap_policy.into(),
        })
    };
    let request = SchedulePatch {
        backfill_request: ranges.into_iter().filter_map(range).collect(),
        ..Default::default()
    };
    patch(journal, &saved.id, request, saved.backfill_id.clone()).await?;
    let count = counted(count, "time");
    let text = format!("backfilled schedule {} ({count})", saved.id);
    journal.job.progress(text);
    Ok(true)
}

/// Waits until the schedule has taken up the backfill, which another handover would otherwise lose.
async fn wait_for_backfill(
    journal: &Journal<'_>,
    id: &str,
    times: &Times,
    created_at: Timestamp,
    missed: usize,
) -> anyhow::Result<()> {
    let what = format!("schedule {id} to catch up");
    let caught_up = journal.job.wait_at_most(SHORT_WAIT, &what, async || {
        let info = describe(journal, id).await?.and_then(|d| d.info);
        let info = info.unwrap_or_default();
        let next = info.future_action_times.first().map(time::from_proto);
        let is_past = |due: &Due| next.is_some_and(|next| due.at < next);
        let expected = missed + times.after(created_at).take_while(is_past).count();
        let handled = info.action_count + info.buffer_size + info.overlap_skipped;
        Ok((handled >= expected as i64).then_some(()))
    });
    if caught_up.await?.is_none() {
        journal.job.warn(format!(
            "schedule {id} is still catching up. Let it finish before you move the namespace again"
        ));
    }
    Ok(())
}

//! Keeps the remaining actions of a limited schedule exact.
//!
//! A backfill does not use up actions, so the schedule is created without those of the missed times.
//! Their number depends on the creation time, which the command can only predict. After a wrong
//! prediction, it discards the schedule and creates it again.

use std::time::{Duration, UNIX_EPOCH};

use cluster_calendar::Due;
use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    schedule::v1::SchedulePatch, workflowservice::v1::CreateScheduleRequest,
};

use super::{create, created_at, delete, patch, stop, times::Times};
use crate::{
    inside,
    migrate::{
        job::request_id,
        journal::{Journal, SavedSchedule},
    },
};

const ATTEMPTS: usize = 8;
/// A repeated creation may be this much faster than the previous one.
const MARGIN: Duration = Duration::from_millis(300);

/// Creates the schedule, unless the one from the time `existing` has the right limit. Returns the
/// creation time. `missed` returns the times that a schedule created at a given time has missed.
pub(super) async fn create_limited(
    journal: &Journal<'_>,
    saved: &mut SavedSchedule,
    times: &Times,
    request: CreateScheduleRequest,
    existing: Option<Timestamp>,
    missed: impl Fn(Timestamp) -> Vec<Due>,
) -> anyhow::Result<Timestamp> {
    let used = |saved: &SavedSchedule, at| {
        let unfired = times.unfired(missed(at), &saved.fired_times);
        (unfired.concat().len() + saved.fired_times.len()) as i64
    };
    match existing {
        Some(at) if used(saved, at) == saved.deducted_actions => return Ok(at),
        Some(_) => discard(journal, saved, times).await?,
        None => {}
    }
    // The creation time minus the local time of the request: clock skew and latency.
    let mut offset_nanos = 0;
    for _ in 0..ATTEMPTS {
        let gap = times.next_gap(Timestamp::from_nanos(local_nanos() + offset_nanos));
        let deducted = used(saved, gap);
        if deducted != saved.deducted_actions {
            saved.deducted_actions = deducted;
            journal.save_schedule(saved.clone()).await?;
        }
        let mut request = request.clone();
        let schedule = request.schedule.get_or_insert_default();
        schedule.state.get_or_insert_default().remaining_actions -= deducted;
        let send_at = gap.nanos() - offset_nanos;
        let wait = u64::try_from(send_at - local_nanos()).unwrap_or(0);
        tokio::time::sleep(Duration::from_nanos(wait)).await;
        let at = create(journal, request).await?;
        if used(saved, at) == deducted {
            return Ok(at);
        }
        offset_nanos = at.minus(MARGIN).nanos() - send_at;
        discard(journal, saved, times).await?;
    }
    anyhow::bail!(
        "schedule {} is still stopped: the cluster's response times vary too much to keep its \
         remaining actions exact. Repeat the command",
        saved.id
    )
}

/// Deletes a schedule that has the wrong limit, and saves the times that it has fired.
async fn discard(
    journal: &Journal<'_>,
    saved: &mut SavedSchedule,
    times: &Times,
) -> anyhow::Result<()> {
    let text = format!(
        "recreating schedule {} to correct its remaining actions",
        saved.id
    );
    journal.job.progress(text);
    let pause = SchedulePatch {
        pause: "paused by meridian migrate to correct its remaining actions".to_owned(),
        ..Default::default()
    };
    patch(journal, &saved.id, pause, request_id()).await?;
    stop::wait_until_paused(journal, &saved.id).await?;
    let described = stop::wait_until_at_rest(journal, &saved.id).await?;
    let end = times.after_last_action(&described);
    let fired = times
        .after(created_at(&described))
        .take_while(|due| due.at < end);
    let last_saved = saved.fired_times.last().copied();
    let fired = fired.map(|due| due.nominal.nanos());
    let fired = Vec::from_iter(fired.filter(|time| last_saved < Some(*time)));
    if !fired.is_empty() {
        saved.fired_times.extend(fired);
        journal.save_schedule(saved.clone()).await?;
    }
    delete(journal, &saved.id).await
}

fn local_nanos() -> i64 {
    let since_epoch = inside::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::default().plus(since_epoch).nanos()
}

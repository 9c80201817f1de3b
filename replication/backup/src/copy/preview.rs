//! Counts what a restore would contain and repeat, with the reader and the cut of a real one.

use std::time::Duration;

use proto_failover::meridian::backup::v1::{Gap, RestorePreview};
use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::{
    schedule,
    temporal::api::{enums::v1::EventType, history::v1::HistoryEvent},
};
use proto_replication::meridian::replication::v1::{RecordKind, RunRecord};
use replication_backup_log::times;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    cut::{Cut, cut, is_close, is_request, reported_activity},
    plan::Plan,
    source::{Reader, incomplete, note_incomplete},
};
use crate::{deps::BackupDeps, error::Result};

const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// What is known of one run. It is small, because a preview keeps one for every run.
#[derive(Default)]
struct RunTally {
    /// Records can overlap, so the events before this one are not counted again.
    next_event_id: i64,
    state: RunState,
    is_schedule: bool,
    pending_activities: i32,
    later_activities: i32,
    later_requests: i32,
    closes_later: bool,
}

/// At the time of the restore.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum RunState {
    #[default]
    NotStarted,
    Open,
    Closed,
}

/// Reads the whole source. `report` receives the fraction that is done from time to time.
pub(crate) async fn preview(
    deps: &BackupDeps,
    plan: Plan,
    report: impl Fn(f64),
) -> Result<RestorePreview> {
    let mut progress = plan.progress;
    // The work that a restore would repeat is in the later segments.
    if let Some(range) = &mut progress.segments {
        range.until = times::to_wire(Timestamp::MAX);
    }
    let mut reader = Reader::open(deps, &plan.source, plan.time, &progress)?;
    let mut runs = HashMap::<u128, RunTally>::default();
    let mut last_report = Instant::now();
    while let Some(mut page) = reader.next().await? {
        for record in &page.records {
            let key = xxh3_128([&*record.workflow_id, &record.run_id].join("\0").as_bytes());
            if record.kind() != RecordKind::Events {
                runs.remove(&key);
                continue;
            }
            match cut(record, plan.time) {
                Ok(cut) => runs.entry(key).or_default().add(record, &cut),
                Err(error) => page.incomplete.push(incomplete(record, &error.0)),
            }
            tokio::task::coop::consume_budget().await;
        }
        note_incomplete(&mut progress, page.incomplete);
        if PROGRESS_EVERY <= last_report.elapsed() {
            last_report = Instant::now();
            reader.checkpoint(&mut progress);
            report(progress.fraction);
        }
    }
    let mut preview = RestorePreview {
        is_complete: true,
        fraction: 1.0,
        source_namespace: plan.source.name.to_string(),
        time: times::to_wire(plan.time),
        incomplete_count: progress.incomplete_count,
        incomplete: progress.incomplete,
        warnings: progress.warnings,
        ..RestorePreview::default()
    };
    if let Some(coverage) = plan.coverage {
        preview.earliest_time = times::to_wire(coverage.restorable.earliest);
        preview.latest_time = times::to_wire(coverage.restorable.latest);
        preview.later_work_end_time = times::to_wire(coverage.chain_end);
        preview.gaps.extend(coverage.gaps.iter().map(Gap::from));
    }
    runs.values().for_each(|run| run.add_to(&mut preview));
    Ok(preview)
}

impl RunTally {
    fn add(&mut self, record: &RunRecord, cut: &Cut) {
        self.is_schedule = record.workflow_id.starts_with(schedule::ID_PREFIX);
        let next_event_id = self.next_event_id;
        let is_new = |event: &&HistoryEvent| next_event_id <= event.event_id;
        for event in cut
            .kept
            .iter()
            .flat_map(|batch| &batch.events)
            .filter(is_new)
        {
            self.next_event_id = event.event_id + 1;
            match event.event_type() {
                EventType::WorkflowExecutionStarted => self.state = RunState::Open,
                EventType::ActivityTaskScheduled => self.pending_activities += 1,
                EventType::ActivityTaskCompleted
                | EventType::ActivityTaskFailed
                | EventType::ActivityTaskTimedOut
                | EventType::ActivityTaskCanceled => self.pending_activities -= 1,
                _ if is_close(event) => self.state = RunState::Closed,
                _ => {}
            }
        }
        for event in cut.later.iter().filter(is_new) {
            self.next_event_id = event.event_id + 1;
            let is_same = |kept: &HistoryEvent| {
                (kept.event_time, kept.event_type) == (event.event_time, event.event_type)
            };
            let is_activity = reported_activity(event).is_some();
            if cut.buffered.iter().any(is_same) {
                self.pending_activities -= i32::from(is_activity);
                continue;
            }
            self.later_activities += i32::from(is_activity);
            self.later_requests += i32::from(is_request(event));
            self.closes_later |= is_close(event);
        }
    }

    fn add_to(&self, preview: &mut RestorePreview) {
        match self.state {
            RunState::NotStarted => preview.later_runs += 1,
            RunState::Closed => preview.closed_runs += 1,
            RunState::Open => {
                preview.open_runs += 1;
                preview.schedules += i64::from(self.is_schedule);
                preview.pending_activities += i64::from(self.pending_activities);
                preview.later_activities += i64::from(self.later_activities);
                preview.later_closed_runs += i64::from(self.closes_later);
                preview.later_requests += i64::from(self.later_requests);
            }
        }
    }
}

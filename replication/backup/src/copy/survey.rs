//! Reads the whole source of a copy, and keeps a summary of each run. It writes nothing.

use std::{collections::BTreeMap, time::Duration};

use namespaces::CopySource;
use proto_failover::meridian::backup::v1::{CopyProgress, RepeatedActivity};
use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};
use proto_replication::meridian::replication::v1::{RecordKind, RunRecord};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    cut::{Cut, cut, is_close, is_request, reported_activity},
    source::{Reader, incomplete, note_incomplete},
};
use crate::{
    deps::BackupDeps,
    error::Result,
    outline::{Outline, scheduled_activity},
};

const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// What is known of one run. Only an open run has more than a few bytes.
#[derive(Default)]
pub(super) struct SurveyedRun {
    /// The hash of its workflow id and of its chain's first run, by which a parent knows it.
    pub chain: u128,
    pub state: RunState,
    /// Records can overlap, so the events before this one are not counted again.
    next_event_id: i64,
}

/// At the time of the copy.
#[derive(Default)]
pub(super) enum RunState {
    #[default]
    NotStarted,
    Open(Box<OpenRun>),
    Closed,
}

#[derive(Default)]
pub(super) struct OpenRun {
    pub workflow_id: String,
    pub run_id: String,
    pub outline: Outline,
    /// Those that were scheduled or have finished after that time, by their scheduled events.
    pub later_activities: BTreeMap<i64, RepeatedActivity>,
    pub later_requests: i64,
    pub closes_later: bool,
}

/// Adds the incomplete runs to `progress`. `report` receives the fraction that is done.
pub(super) async fn survey(
    deps: &BackupDeps,
    source: &CopySource,
    time: Timestamp,
    progress: &mut CopyProgress,
    report: impl Fn(f64),
) -> Result<Vec<SurveyedRun>> {
    let mut reader = Reader::open(deps, source, time, progress)?;
    let mut runs = HashMap::<u128, SurveyedRun>::default();
    let mut last_report = Instant::now();
    while let Some(mut page) = reader.next().await? {
        for record in &page.records {
            let key = run_hash(&record.workflow_id, &record.run_id);
            if record.kind() != RecordKind::Events {
                runs.remove(&key);
                continue;
            }
            match cut(record, time) {
                Ok(cut) => runs.entry(key).or_default().add(record, &cut),
                Err(error) => page.incomplete.push(incomplete(record, &error.0)),
            }
            tokio::task::coop::consume_budget().await;
        }
        note_incomplete(progress, page.incomplete);
        if PROGRESS_EVERY <= last_report.elapsed() {
            last_report = Instant::now();
            reader.checkpoint(progress);
            report(progress.fraction);
        }
    }
    Ok(runs.into_values().collect())
}

pub(super) fn run_hash(workflow_id: &str, run_id: &str) -> u128 {
    xxh3_128([workflow_id, run_id].join("\0").as_bytes())
}

impl SurveyedRun {
    fn add(&mut self, record: &RunRecord, cut: &Cut) {
        let next_event_id = self.next_event_id;
        let is_new = |event: &&HistoryEvent| next_event_id <= event.event_id;
        let kept = cut.kept.iter().flat_map(|batch| &batch.events);
        for event in kept.filter(is_new) {
            self.advance(record, event);
            if event.event_id == 1 {
                self.state = RunState::Open(Box::new(OpenRun {
                    workflow_id: record.workflow_id.clone(),
                    run_id: record.run_id.clone(),
                    ..OpenRun::default()
                }));
            }
            if is_close(event) {
                self.state = RunState::Closed;
            } else if let RunState::Open(run) = &mut self.state {
                run.outline.add(event);
            }
        }
        for event in cut.later.iter().filter(is_new) {
            self.advance(record, event);
            if let RunState::Open(run) = &mut self.state {
                run.add_later(event, &cut.buffered);
            }
        }
    }

    fn advance(&mut self, record: &RunRecord, event: &HistoryEvent) {
        self.next_event_id = event.event_id + 1;
        if let Some(Attributes::WorkflowExecutionStartedEventAttributes(a)) = &event.attributes {
            let ids = [&a.first_execution_run_id, &record.run_id];
            let first = ids.into_iter().find(|id| !id.is_empty());
            self.chain = run_hash(&record.workflow_id, first.map_or("", String::as_str));
        }
    }
}

impl OpenRun {
    fn add_later(&mut self, event: &HistoryEvent, buffered: &[HistoryEvent]) {
        let is_same = |kept: &HistoryEvent| {
            (kept.event_time, kept.event_type) == (event.event_time, event.event_type)
        };
        if buffered.iter().any(is_same) {
            // The copy has it too.
            return self.outline.add(event);
        }
        self.later_requests += i64::from(is_request(event));
        self.closes_later |= is_close(event);
        if let Some(activity) = scheduled_activity(event) {
            self.later_activities.insert(event.event_id, activity);
        } else if let Some(id) = reported_activity(event) {
            let pending = self.outline.activities().find(|(it, _)| *it == id);
            let pending = pending.map(|(_, activity)| activity.clone());
            let activity = self.later_activities.entry(id);
            activity.or_insert(pending.unwrap_or_default()).has_finished = true;
        }
    }
}

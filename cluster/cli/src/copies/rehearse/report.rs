//! The report of a rehearsal, as JSON and as text.

use cluster_runtime::terminal::counted;
use proto_failover::meridian::backup::v1::{
    CopyInfo, RehearsalReport, RehearsalVerdict, ReplayGroup,
};
use serde::Serialize;

use super::COULD_NOT_RUN;
use crate::{
    REFUSED,
    copies::{IncompleteRun, caveat_lines},
    output,
};

#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// `passed`, `failed` or `nothing_to_replay`.
    verdict: String,
    #[serde(skip)]
    wire_verdict: RehearsalVerdict,
    source_namespace: String,
    time: String,
    /// The value of `--build`.
    tested_version: Option<String>,
    groups: Vec<Group>,
    task_queues_without_worker: Vec<Queue>,
    incomplete_runs: i64,
    incomplete: Vec<IncompleteRun>,
    warnings: Vec<String>,
}

/// The runs of one workflow type that the same build has executed last.
#[derive(Debug, Serialize)]
struct Group {
    workflow_type: String,
    build_id: String,
    test_worker_build_ids: Vec<String>,
    replayed: i64,
    failed: i64,
    /// A worker took the task, and did not respond.
    no_response: i64,
    no_worker: i64,
    /// The runs have completed no workflow task, are paused, or are pinned to an untested version.
    skipped: i64,
    failures: Vec<Failure>,
}

#[derive(Debug, Serialize)]
struct Failure {
    workflow_id: String,
    run_id: String,
    message: String,
}

#[derive(Debug, Serialize)]
struct Queue {
    task_queue: String,
    runs: i64,
}

impl Report {
    pub fn exit_code(&self) -> u8 {
        match self.wire_verdict {
            RehearsalVerdict::Passed => 0,
            RehearsalVerdict::Failed => REFUSED,
            RehearsalVerdict::NothingToReplay | RehearsalVerdict::Unspecified => COULD_NOT_RUN,
        }
    }

    fn total(&self, count: impl Fn(&Group) -> i64) -> i64 {
        self.groups.iter().map(count).sum()
    }
}

pub(super) fn progress_line(report: &RehearsalReport) -> String {
    let total = |count: fn(&ReplayGroup) -> i64| report.groups.iter().map(count).sum::<i64>();
    let mut line = format!(
        "replaying: {} replayed, {} failed, {} left",
        total(|group| group.replayed),
        total(|group| group.failed),
        total(|group| group.waiting + group.started)
    );
    let queues = Vec::from_iter(report.waiting_queues.iter().map(|q| q.task_queue.as_str()));
    if !queues.is_empty() {
        line += &format!("; waiting for workers on {}", queues.join(", "));
    }
    line
}

pub(super) fn lines(report: &Report) -> Vec<String> {
    let mut lines = vec![headline(report)];
    if !report.groups.is_empty() {
        let header = [
            "workflow type",
            "build",
            "test build",
            "replayed",
            "failed",
            "no response",
            "no worker",
            "skipped",
        ];
        lines.push(String::new());
        lines.extend(output::table(&header, report.groups.iter().map(row)));
        lines.push(String::new());
    }
    for group in &report.groups {
        lines.extend(group.failures.iter().map(|failure| {
            format!(
                "{} failed, as in {} ({}): {}",
                group.workflow_type, failure.workflow_id, failure.run_id, failure.message
            )
        }));
    }
    lines.extend(report.task_queues_without_worker.iter().map(|queue| {
        let runs = counted(queue.runs, "run");
        format!(
            "No worker took {runs} of the task queue {}.",
            queue.task_queue
        )
    }));
    lines.extend(caveat_lines(
        &report.warnings,
        report.incomplete_runs,
        &report.incomplete,
    ));
    lines.pop_if(|line| line.is_empty());
    lines
}

fn headline(report: &Report) -> String {
    let replayed = report.total(|group| group.replayed);
    let others = report.total(|group| group.failed + group.no_response + group.no_worker);
    let of_all = format!(
        "{replayed} of {} replayed, from {} as of {}",
        counted(replayed + others, "run"),
        report.source_namespace,
        report.time
    );
    match report.wire_verdict {
        RehearsalVerdict::Passed => format!("PASSED  {of_all}"),
        RehearsalVerdict::Failed if 0 < report.incomplete_runs => {
            format!("FAILED  the copy is incomplete; {of_all}")
        }
        RehearsalVerdict::Failed => format!("FAILED  {of_all}"),
        _ if report.tested_version.is_some() => format!(
            "NOTHING TO REPLAY  no copied run of {} that has completed a workflow task would go to {}",
            report.source_namespace,
            report.tested_version.as_deref().unwrap_or_default()
        ),
        RehearsalVerdict::NothingToReplay | RehearsalVerdict::Unspecified => format!(
            "NOTHING TO REPLAY  no copied run of {} is open and has completed a workflow task",
            report.source_namespace
        ),
    }
}

fn row(group: &Group) -> Vec<String> {
    let or_dash = |text: String| {
        if text.is_empty() {
            "-".to_owned()
        } else {
            text
        }
    };
    let names = [
        group.workflow_type.clone(),
        or_dash(group.build_id.clone()),
        or_dash(group.test_worker_build_ids.join(", ")),
    ];
    let counts = [
        group.replayed,
        group.failed,
        group.no_response,
        group.no_worker,
        group.skipped,
    ];
    names
        .into_iter()
        .chain(counts.map(|count| count.to_string()))
        .collect()
}

impl From<CopyInfo> for Report {
    fn from(copy: CopyInfo) -> Self {
        let progress = copy.progress.unwrap_or_default();
        let report = progress.report.unwrap_or_default();
        let wire_verdict = report.verdict();
        let queues = report.waiting_queues.into_iter().map(|queue| Queue {
            task_queue: queue.task_queue,
            runs: queue.runs,
        });
        Self {
            verdict: output::enum_name(wire_verdict.as_str_name(), "REHEARSAL_VERDICT_"),
            wire_verdict,
            source_namespace: copy.source_namespace,
            time: output::moment(copy.time.as_ref()).unwrap_or_default(),
            tested_version: (progress.tested_version)
                .map(|it| format!("{}:{}", it.deployment_name, it.build_id)),
            groups: report.groups.into_iter().map(Group::from).collect(),
            task_queues_without_worker: queues.collect(),
            incomplete_runs: progress.incomplete_count,
            incomplete: progress.incomplete.into_iter().map(Into::into).collect(),
            warnings: progress.warnings,
        }
    }
}

impl From<ReplayGroup> for Group {
    fn from(group: ReplayGroup) -> Self {
        let failures = group.failures.into_iter().map(|replay| Failure {
            workflow_id: replay.workflow_id,
            run_id: replay.run_id,
            message: replay.failure,
        });
        Self {
            workflow_type: group.workflow_type,
            build_id: group.build_id,
            test_worker_build_ids: group.worker_build_ids,
            replayed: group.replayed,
            failed: group.failed,
            no_response: group.started,
            no_worker: group.waiting,
            skipped: group.skipped,
            failures: failures.collect(),
        }
    }
}

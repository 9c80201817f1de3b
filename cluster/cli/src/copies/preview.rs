//! `meridian namespace restore --dry-run`.

use std::process::ExitCode;

use cluster_runtime::terminal::counted;
use proto_failover::meridian::backup::v1::{PreviewRestoreRequest, PreviewedRun, RestorePreview};
use serde::Serialize;

use super::{
    Activity, CALL_TIMEOUT, IncompleteRun, MESSAGE_TIMEOUT, ProgressLines, activities_text,
    caveat_lines, cell,
};
use crate::{Format, UNKNOWN, backup_gap::Gap, connect::Server, output};

/// The gaps that the text form names.
const GAPS_SHOWN: usize = 5;

/// The fields are those of `RestorePreview`.
#[derive(Debug, Serialize)]
struct Preview {
    source_namespace: String,
    time: String,
    earliest_time: Option<String>,
    latest_time: Option<String>,
    gaps: Vec<Gap>,
    open_runs: i64,
    closed_runs: i64,
    schedules: i64,
    pending_activities: i64,
    later_activities: i64,
    later_closed_runs: i64,
    later_requests: i64,
    later_runs: i64,
    later_work_end_time: Option<String>,
    incomplete_runs: i64,
    incomplete: Vec<IncompleteRun>,
    warnings: Vec<String>,
    /// Every open run that would repeat work, or has a link to something that is not in the restore.
    runs: Vec<Run>,
}

#[derive(Debug, Serialize)]
struct Run {
    workflow_id: String,
    run_id: String,
    workflow_type: String,
    activities: Vec<Activity>,
    has_closed_since: bool,
    links: Vec<Link>,
}

#[derive(Debug, Serialize)]
struct Link {
    /// `parent`, `child`, `workflow`, `callback`, `nexus_operation` or `missing_child`.
    kind: String,
    target: String,
    waits_forever: bool,
}

pub(super) async fn run(
    server: &Server,
    request: PreviewRestoreRequest,
    format: Format,
) -> anyhow::Result<ExitCode> {
    let failed = |status| server.backup_error("preview the restore", status);
    let messages = server
        .within(CALL_TIMEOUT, server.backup().preview_restore(request))
        .await;
    let mut messages = messages.map_err(failed)?.into_inner();
    let mut lines = ProgressLines::default();
    let mut runs = Vec::new();
    while let Some(message) = server
        .within(MESSAGE_TIMEOUT, messages.message())
        .await
        .map_err(failed)?
    {
        if !message.is_complete {
            lines.show(format!("reading: {} %", (message.fraction * 100.0).floor()));
            runs.extend(message.runs.into_iter().map(Run::from));
            continue;
        }
        let preview = Preview {
            runs,
            ..Preview::from(message)
        };
        format.print(&preview, describe)?;
        return Ok(ExitCode::from(if preview.incomplete_runs == 0 {
            0
        } else {
            UNKNOWN
        }));
    }
    anyhow::bail!("the server stopped before it had read everything; repeat the command")
}

fn describe(preview: &Preview) -> Vec<String> {
    // The table can be long, so the counts follow it.
    let mut lines = run_lines(&preview.runs);
    if let (Some(earliest), Some(latest)) = (&preview.earliest_time, &preview.latest_time) {
        lines.push(format!(
            "The backup can restore any time from {earliest} to {latest}."
        ));
    }
    lines.extend(gap_lines(&preview.gaps));
    let row = |label: &str, count: i64| format!("  {count:>9}  {label}");
    lines.extend([
        format!(
            "A restore of {} as of {} would have:",
            preview.source_namespace, preview.time
        ),
        row("open runs", preview.open_runs),
        row("of them schedules", preview.schedules),
        row("closed runs", preview.closed_runs),
        "Once resumed, it would repeat:".to_owned(),
        row(
            "activities that were pending at that time",
            preview.pending_activities,
        ),
        row(
            "activities that its open runs have finished since",
            preview.later_activities,
        ),
        row("runs that have closed since", preview.later_closed_runs),
        "It would not have:".to_owned(),
        row(
            "signals, updates and other requests to its open runs since",
            preview.later_requests,
        ),
        row("runs that have started since", preview.later_runs),
    ]);
    if let Some(end) = &preview.later_work_end_time {
        lines.push(if preview.latest_time.as_ref() == Some(end) {
            "The counts cover the later work up to the backup's latest time, and part of what followed.".to_owned()
        } else {
            format!("The counts cover the later work up to a gap at {end}, and part of the gap. There may be much more.")
        });
    }
    lines.extend(caveat_lines(
        &preview.warnings,
        preview.incomplete_runs,
        &preview.incomplete,
    ));
    lines
}

fn run_lines(runs: &[Run]) -> Vec<String> {
    if runs.is_empty() {
        return Vec::new();
    }
    let rows = runs.iter().map(|run| {
        let mut repeats = activities_text(&run.activities);
        repeats.extend(run.has_closed_since.then(|| "its close".to_owned()));
        let links = Vec::from_iter(run.links.iter().map(|link| {
            let wait = if link.waits_forever {
                " (waits for ever)"
            } else {
                ""
            };
            format!("{} {}{wait}", link.kind.replace('_', " "), link.target)
        }));
        vec![
            run.workflow_id.clone(),
            run.run_id.clone(),
            run.workflow_type.clone(),
            cell(&repeats, ", "),
            cell(&links, ", "),
        ]
    });
    let mut lines = output::table(
        &["workflow", "run", "type", "would repeat", "detached links"],
        rows,
    );
    lines.push(String::new());
    lines
}

/// Names the latest gaps.
fn gap_lines(gaps: &[Gap]) -> Vec<String> {
    if gaps.is_empty() {
        return Vec::new();
    }
    let (earlier, shown) = gaps.split_at(gaps.len().saturating_sub(GAPS_SHOWN));
    let count = counted(gaps.len(), "gap");
    let mut lines = vec![format!(
        "It has {count}, in which a restore may be missing runs:"
    )];
    if !earlier.is_empty() {
        lines.push("  --output json lists the earlier ones".to_owned());
    }
    let line = |gap: &Gap| format!("  {}", gap.text());
    lines.extend(shown.iter().map(line));
    lines
}

impl From<RestorePreview> for Preview {
    fn from(wire: RestorePreview) -> Self {
        Self {
            source_namespace: wire.source_namespace,
            time: output::moment(wire.time.as_ref()).unwrap_or_default(),
            earliest_time: output::moment(wire.earliest_time.as_ref()),
            latest_time: output::moment(wire.latest_time.as_ref()),
            gaps: wire.gaps.iter().map(Gap::from).collect(),
            open_runs: wire.open_runs,
            closed_runs: wire.closed_runs,
            schedules: wire.schedules,
            pending_activities: wire.pending_activities,
            later_activities: wire.later_activities,
            later_closed_runs: wire.later_closed_runs,
            later_requests: wire.later_requests,
            later_runs: wire.later_runs,
            later_work_end_time: output::moment(wire.later_work_end_time.as_ref()),
            incomplete_runs: wire.incomplete_count,
            incomplete: wire.incomplete.into_iter().map(Into::into).collect(),
            warnings: wire.warnings,
            runs: Vec::new(),
        }
    }
}

impl From<PreviewedRun> for Run {
    fn from(run: PreviewedRun) -> Self {
        let links = run.links.into_iter().map(|link| Link {
            kind: output::enum_name(link.kind().as_str_name(), "RUN_LINK_KIND_"),
            target: link.target,
            waits_forever: link.waits_forever,
        });
        Self {
            workflow_id: run.workflow_id,
            run_id: run.run_id,
            workflow_type: run.workflow_type,
            activities: run.activities.into_iter().map(Activity::from).collect(),
            has_closed_since: run.has_closed_since,
            links: links.collect(),
        }
    }
}

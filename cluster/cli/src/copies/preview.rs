//! `meridian namespace restore --dry-run`.

use std::process::ExitCode;

use proto_failover::meridian::backup::v1::{PreviewRestoreRequest, RestorePreview, Source};
use serde::Serialize;

use super::{CALL_TIMEOUT, IncompleteRun, MESSAGE_TIMEOUT, ProgressLines, caveat_lines};
use crate::{Format, UNKNOWN, connect::Server, output};

/// The fields are those of `RestorePreview`.
#[derive(Debug, Serialize)]
struct Preview {
    source_namespace: String,
    time: String,
    earliest_time: Option<String>,
    latest_time: Option<String>,
    open_runs: i64,
    closed_runs: i64,
    schedules: i64,
    pending_activities: i64,
    later_activities: i64,
    later_closed_runs: i64,
    later_requests: i64,
    later_runs: i64,
    incomplete_runs: i64,
    incomplete: Vec<IncompleteRun>,
    warnings: Vec<String>,
}

pub(super) async fn run(
    server: &Server,
    source: Source,
    skip_damaged: bool,
    format: Format,
) -> anyhow::Result<ExitCode> {
    let failed = |status| server.backup_error("preview the restore", status);
    let request = PreviewRestoreRequest {
        source: Some(source),
        skip_damaged,
    };
    let messages = server
        .within(CALL_TIMEOUT, server.backup().preview_restore(request))
        .await;
    let mut messages = messages.map_err(failed)?.into_inner();
    let mut lines = ProgressLines::default();
    while let Some(message) = server
        .within(MESSAGE_TIMEOUT, messages.message())
        .await
        .map_err(failed)?
    {
        if !message.is_complete {
            lines.show(format!("reading: {} %", (message.fraction * 100.0).floor()));
            continue;
        }
        let preview = Preview::from(message);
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
    let mut lines = Vec::new();
    if let (Some(earliest), Some(latest)) = (&preview.earliest_time, &preview.latest_time) {
        lines.push(format!(
            "The backup can restore any time from {earliest} to {latest}."
        ));
    }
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
    if preview.latest_time.is_some() {
        lines.push(
            "The counts of later work end at the backup's latest time, or at the next failover."
                .to_owned(),
        );
    }
    lines.extend(caveat_lines(
        &preview.warnings,
        preview.incomplete_runs,
        &preview.incomplete,
    ));
    lines
}

impl From<RestorePreview> for Preview {
    fn from(wire: RestorePreview) -> Self {
        Self {
            source_namespace: wire.source_namespace,
            time: output::moment(wire.time.as_ref()).unwrap_or_default(),
            earliest_time: output::moment(wire.earliest_time.as_ref()),
            latest_time: output::moment(wire.latest_time.as_ref()),
            open_runs: wire.open_runs,
            closed_runs: wire.closed_runs,
            schedules: wire.schedules,
            pending_activities: wire.pending_activities,
            later_activities: wire.later_activities,
            later_closed_runs: wire.later_closed_runs,
            later_requests: wire.later_requests,
            later_runs: wire.later_runs,
            incomplete_runs: wire.incomplete_count,
            incomplete: wire.incomplete.into_iter().map(Into::into).collect(),
            warnings: wire.warnings,
        }
    }
}

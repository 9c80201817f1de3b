//! `meridian namespace restore --into`, which puts chosen workflows back into their namespace.

use std::{collections::BTreeMap, path::PathBuf, process::ExitCode};

use anyhow::Context;
use clap::{ArgGroup, Args, builder::NonEmptyStringValueParser};
use cluster_runtime::terminal::counted;
use proto_failover::meridian::backup::v1::{
    RestoreWorkflowsRequest, RestoredWorkflow, WorkflowIds, WorkflowOutcome, WorkflowRestore,
    WorkflowRestoreStep, WorkflowSelection, workflow_selection::Kind,
};
use serde::Serialize;

use super::{Activity, CALL_TIMEOUT, MESSAGE_TIMEOUT, ProgressLines, activities_text, cell};
use crate::{GlobalArgs, REFUSED, UNKNOWN, output};

/// Chooses the workflows of a restore into their own namespace.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("selection").multiple(true).requires("into")))]
pub struct InPlaceArgs {
    /// Put chosen workflows back into this namespace, while its other workflows keep running. It
    /// reads the namespace and, unless you name another source, its backup.
    #[arg(long, value_name = "NAMESPACE", requires_all = ["at", "selection"], conflicts_with_all = ["name", "rate"], value_parser = NonEmptyStringValueParser::new())]
    pub into: Option<String>,
    /// With --into: choose every workflow that a client has terminated or deleted since --at.
    #[arg(long, group = "selection", conflicts_with_all = ["workflow_id", "workflow_id_file", "query"])]
    pub terminated_or_deleted: bool,
    /// With --into: choose this workflow. Repeat it for several.
    #[arg(long, short, group = "selection", value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub workflow_id: Vec<String>,
    /// With --into: choose the workflows in this file, which has one ID on each line.
    #[arg(long, group = "selection", value_name = "FILE")]
    pub workflow_id_file: Option<PathBuf>,
    /// With --into: choose the workflows that match this list filter, and have closed since --at.
    /// It cannot match deleted workflows.
    #[arg(long, group = "selection", conflicts_with_all = ["workflow_id", "workflow_id_file"], value_parser = NonEmptyStringValueParser::new())]
    pub query: Option<String>,
}

#[derive(Debug, Serialize)]
struct Report {
    namespace: String,
    time: String,
    dry_run: bool,
    /// Unset if no backup was read.
    backup_uri: Option<String>,
    /// The number of workflows with each outcome.
    counts: BTreeMap<String, usize>,
    workflows: Vec<Workflow>,
    warnings: Vec<String>,
    /// Why workflows that match the selection may not have been found.
    omissions: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Workflow {
    workflow_id: String,
    outcome: String,
    #[serde(skip)]
    wire_outcome: WorkflowOutcome,
    run_id: Option<String>,
    new_run_id: Option<String>,
    workflow_type: Option<String>,
    activities: Vec<Activity>,
    notes: Vec<String>,
}

impl InPlaceArgs {
    pub(super) fn selection(self) -> anyhow::Result<WorkflowSelection> {
        let mut workflow_ids = self.workflow_id;
        if let Some(path) = &self.workflow_id_file {
            let text = std::fs::read_to_string(path)
                .with_context(|| format!("cannot read {} as UTF-8 text", path.display()))?;
            let ids = parse_ids(&text);
            anyhow::ensure!(!ids.is_empty(), "{} has no workflow ID", path.display());
            workflow_ids.extend(ids);
        }
        let kind = match self.query {
            Some(query) => Kind::Query(query),
            None if self.terminated_or_deleted => Kind::TerminatedOrDeleted(true),
            None => Kind::Ids(WorkflowIds { workflow_ids }),
        };
        Ok(WorkflowSelection { kind: Some(kind) })
    }
}

/// An id can begin or end with a space, so only the marks of editors and empty lines are dropped.
fn parse_ids(text: &str) -> Vec<String> {
    let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']);
    lines
        .filter(|line| !line.trim().is_empty())
        .map(str::to_owned)
        .collect()
}

pub(super) async fn run(
    global: &GlobalArgs,
    request: RestoreWorkflowsRequest,
) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    let (namespace, dry_run) = (request.namespace.clone(), request.dry_run);
    let failed = |status| server.error_since("0.7.0", "restore the workflows", status);
    let messages = server
        .within(CALL_TIMEOUT, server.backup().restore_workflows(request))
        .await;
    let mut messages = messages.map_err(failed)?.into_inner();
    let mut lines = ProgressLines::default();
    let mut workflows = Vec::new();
    while let Some(message) = server
        .within(MESSAGE_TIMEOUT, messages.message())
        .await
        .map_err(failed)?
    {
        if !message.is_complete {
            if let Some(line) = progress_line(&message) {
                lines.show(line);
            }
            workflows.extend(message.workflows.into_iter().map(Workflow::from));
            continue;
        }
        let mut counts = BTreeMap::new();
        for workflow in &workflows {
            *counts.entry(workflow.outcome.clone()).or_default() += 1;
        }
        let report = Report {
            namespace,
            time: output::moment(message.time.as_ref()).unwrap_or_default(),
            dry_run,
            backup_uri: non_empty(message.backup_uri),
            counts,
            workflows,
            warnings: message.warnings,
            omissions: message.omissions,
        };
        global.output.print(&report, describe)?;
        return Ok(ExitCode::from(report.exit_code()));
    }
    anyhow::bail!("the server stopped before it had finished; repeat the command")
}

fn progress_line(message: &WorkflowRestore) -> Option<String> {
    let WorkflowRestore { done, total, .. } = message;
    Some(match message.step() {
        WorkflowRestoreStep::Unspecified => return None,
        WorkflowRestoreStep::AwaitBackup => {
            "waiting for the backup to reach the present".to_owned()
        }
        WorkflowRestoreStep::ReadBackup => {
            format!("reading the backup: {}", counted(*done, "segment"))
        }
        WorkflowRestoreStep::ReadNamespace => {
            format!("reading the namespace: {done} of {total} workflows")
        }
        WorkflowRestoreStep::Write => format!("restoring: {done} of {total} workflows"),
    })
}

impl Workflow {
    fn needs_attention(&self) -> bool {
        use WorkflowOutcome as Outcome;
        let is_lost = [Outcome::IdReused, Outcome::NotFound, Outcome::Unspecified];
        is_lost.contains(&self.wire_outcome) || !self.notes.is_empty()
    }
}

impl Report {
    fn exit_code(&self) -> u8 {
        let workflows = || self.workflows.iter();
        if workflows().any(|it| it.wire_outcome == WorkflowOutcome::Failed) {
            REFUSED
        } else if self.has_nothing()
            || !self.omissions.is_empty()
            || workflows().any(Workflow::needs_attention)
        {
            UNKNOWN
        } else {
            0
        }
    }

    fn has_nothing(&self) -> bool {
        use WorkflowOutcome as Outcome;
        let is_restored = [
            Outcome::Restored,
            Outcome::RestoredClosed,
            Outcome::AlreadyRestored,
        ];
        !self
            .workflows
            .iter()
            .any(|it| is_restored.contains(&it.wire_outcome))
    }
}

fn describe(report: &Report) -> Vec<String> {
    let rows = report.workflows.iter().map(|workflow| {
        vec![
            workflow.workflow_id.clone(),
            workflow.outcome.replace('_', " "),
            workflow
                .new_run_id
                .clone()
                .unwrap_or_else(|| "-".to_owned()),
            cell(&activities_text(&workflow.activities), ", "),
            cell(&workflow.notes, "; "),
        ]
    });
    let mut lines = Vec::new();
    if !report.workflows.is_empty() {
        lines.extend(output::table(
            &["workflow", "outcome", "new run", "runs again", "notes"],
            rows,
        ));
        lines.push(String::new());
    }
    let counts = report.counts.iter();
    let counts = Vec::from_iter(
        counts.map(|(outcome, count)| format!("{count} {}", outcome.replace('_', " "))),
    );
    let Report {
        namespace, time, ..
    } = report;
    lines.push(match (counts.is_empty(), report.dry_run) {
        (true, _) => format!("No workflow of {namespace} matches since {time}. Check --at."),
        (false, true) => format!(
            "Dry run for {namespace} since {time}: {}. Nothing was changed.",
            counts.join(", ")
        ),
        (false, false) => format!(
            "Workflows of {namespace} since {time}: {}.",
            counts.join(", ")
        ),
    });
    let noted = report
        .workflows
        .iter()
        .filter(|it| it.needs_attention())
        .count();
    if 0 < noted {
        lines.push(format!(
            "CHECK the outcome or the notes of {}.",
            counted(noted, "workflow")
        ));
    }
    lines.extend(
        report
            .warnings
            .iter()
            .map(|warning| format!("note: {warning}")),
    );
    lines.extend(
        report
            .omissions
            .iter()
            .map(|cause| format!("INCOMPLETE: {cause}")),
    );
    lines
}

fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

impl From<RestoredWorkflow> for Workflow {
    fn from(wire: RestoredWorkflow) -> Self {
        let wire_outcome = wire.outcome();
        Self {
            workflow_id: wire.workflow_id,
            outcome: output::enum_name(wire_outcome.as_str_name(), "WORKFLOW_OUTCOME_"),
            wire_outcome,
            run_id: non_empty(wire.run_id),
            new_run_id: non_empty(wire.new_run_id),
            workflow_type: non_empty(wire.workflow_type),
            activities: wire.activities.into_iter().map(Activity::from).collect(),
            notes: wire.notes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_ids_may_come_from_any_editor() {
        assert_eq!(parse_ids("\u{feff}a\r\n\r\n b \n  \nc"), ["a", " b ", "c"]);
    }
}

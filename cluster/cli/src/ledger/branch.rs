//! `meridian ledger branch`: prints the events that a run lost in conflicts.

use anyhow::Context;
use proto_messages::{Wire, temporal::api::history::v1::History};
use serde::Serialize;
use serde_json::Value;

use crate::{
    events,
    namespaces::{OneArgs, rejoin::side::Side},
};

/// Selects a run.
#[derive(Clone, Debug, clap::Args)]
pub struct BranchArgs {
    /// Workflow ID.
    #[arg(long, short)]
    workflow_id: String,
    /// Run ID. The default is the workflow's current run.
    #[arg(long, short)]
    run_id: Option<String>,
    #[command(flatten)]
    args: OneArgs,
}

#[derive(Debug, Serialize)]
struct LosingBranches {
    workflow_id: String,
    run_id: String,
    branches: Vec<LosingBranch>,
}

#[derive(Debug, Serialize)]
struct LosingBranch {
    /// The last event that the current branch has too.
    forks_after_event_id: i64,
    /// In the protobuf JSON format.
    events: Vec<Value>,
}

pub(super) async fn run(
    BranchArgs {
        workflow_id,
        run_id,
        mut args,
    }: BranchArgs,
) -> anyhow::Result<()> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let side = Side::at(&args.global.connect, &args.namespace.to_string()).await?;
    let run = side.run(&workflow_id, &run_id.unwrap_or_default()).await?;
    let run = run.with_context(|| {
        format!(
            "cluster {} has no such run of workflow {workflow_id}. A losing branch is deleted with \
             its run, but its entries in `meridian ledger show` are not",
            side.cluster
        )
    })?;
    let mut branches = Vec::new();
    for branch in run.losing_branches() {
        let history = History {
            events: side.events(&run, &branch).await?,
        };
        let mut history = events::to_json("temporal.api.history.v1.History", &history.to_wire())?;
        branches.push(LosingBranch {
            forks_after_event_id: branch.shared.event_id.get(),
            events: events::take_list(&mut history, "events"),
        });
    }
    let found = LosingBranches {
        workflow_id,
        run_id: run.run_id,
        branches,
    };
    args.global.output.print(&found, text)
}

fn text(found: &LosingBranches) -> Vec<String> {
    let run = format!("{} ({})", found.workflow_id, found.run_id);
    if found.branches.is_empty() {
        return vec![format!(
            "{run} has no losing branch; for an earlier run, pass --run-id"
        )];
    }
    let mut lines = Vec::new();
    for branch in &found.branches {
        lines.push(format!(
            "{run} lost these events after event {}:",
            branch.forks_after_event_id
        ));
        lines.extend(events::table(&branch.events));
    }
    lines
}

//! `meridian namespace rejoin --plan`: what will become of the losing side's writes when two clusters reach each other again. Both
//! are read from the operator's terminal, since they cannot ask each other. Nothing is changed, and the plan is that of a moment.

use std::{collections::BTreeSet, process::ExitCode};

use clap::Args;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use futures::{StreamExt, TryStreamExt, stream};
use replication_ndc::rejoin::{self, Class, Fate, Receiver};
use serde::Serialize;

use crate::{GlobalArgs, output};

mod planned;
pub(crate) mod side;

use planned::Planned;
use side::Side;

/// Workflows that are read at a time.
const AT_ONCE: usize = 16;
/// Runs that are listed as text.
const SHOWN: usize = 20;

/// Two clusters that were apart.
#[derive(Clone, Debug, Args)]
pub struct RejoinArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Print the plan. Required, because clusters rejoin automatically as soon as they reconnect.
    #[arg(long, required = true)]
    pub plan: bool,
    /// Address of the other cluster's frontend, as HOST:PORT.
    #[arg(long)]
    pub also: String,
    /// Where and how. Name a frontend of either cluster.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Plan {
    namespace: String,
    /// The cluster that is active under the higher version.
    winner: String,
    failover_version: i64,
    /// Whether the winner is partial: it is sent more than the plan tells of.
    partial: bool,
    loser: String,
    totals: Totals,
    /// Runs that the loser has changed, and deleted since.
    deleted_runs: usize,
    runs: Vec<Planned>,
}

#[derive(Debug, Serialize)]
struct Totals {
    /// Runs, by class.
    behind: usize,
    diverged: usize,
    started_on_both: usize,
    closed_on_one_side: usize,
    /// Events, by fate.
    kept: i64,
    delivered_again: usize,
    perhaps_delivered_again: usize,
    side_branch_only: i64,
    unconfirmed: i64,
    /// Events that have no place in a history yet, and so no fate.
    buffered: usize,
}

pub(super) async fn run(mut args: RejoinArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let (connect, namespace) = (&args.global.connect, &args.namespace);
    let other = connect.at(&args.also);
    let (one, other) = tokio::join!(Side::at(connect, namespace), Side::at(&other, namespace));
    let (winner, loser) = &ranked(one?, other?)?;
    let written = loser.unacknowledged_by(winner).await?;
    let workflows: Vec<_> = stream::iter(written)
        .map(|(workflow_id, run_ids)| of_workflow(winner, loser, workflow_id, run_ids))
        .buffered(AT_ONCE)
        .try_collect()
        .await?;
    let deleted_runs = workflows.iter().map(|(_, deleted)| deleted).sum();
    let mut runs: Vec<_> = workflows.into_iter().flat_map(|(runs, _)| runs).collect();
    runs.sort_by_key(|run| run.class);
    let plan = Plan {
        namespace: namespace.to_string(),
        winner: winner.cluster.clone(),
        failover_version: winner.view.failover_version,
        partial: winner.view.is_partial,
        loser: loser.cluster.clone(),
        totals: Totals::of(&runs),
        deleted_runs,
        runs,
    };
    args.global.output.print(&plan, text)?;
    Ok(ExitCode::SUCCESS)
}

/// The side that wins, and the other one.
fn ranked(one: Side, other: Side) -> anyhow::Result<(Side, Side)> {
    anyhow::ensure!(
        one.cluster != other.cluster,
        "--address and --also are both frontends of cluster {}; point --also at the other cluster",
        one.cluster
    );
    anyhow::ensure!(
        one.namespace_id == other.namespace_id,
        "the namespace has different IDs in {} and {}, so it is not replicated between them; \
         check --namespace, --address and --also",
        one.cluster,
        other.cluster
    );
    let rank = |side: &Side| {
        (
            side.view.failover_version,
            side.view.active_cluster == side.cluster,
        )
    };
    let (winner, loser) = match rank(&one) < rank(&other) {
        true => (other, one),
        false => (one, other),
    };
    anyhow::ensure!(
        winner.view.active_cluster == winner.cluster,
        "cluster {} reports {} as active (version {}); point --address or --also at the active cluster",
        winner.cluster,
        winner.view.active_cluster,
        winner.view.failover_version
    );
    Ok((winner, loser))
}

/// The plan for these runs of a workflow id, and how many of them the loser has no more.
async fn of_workflow(
    winner: &Side,
    loser: &Side,
    workflow_id: String,
    mut run_ids: BTreeSet<String>,
) -> anyhow::Result<(Vec<Planned>, usize)> {
    // A run that continues another one goes with the last events of that one, and may have no change of its own yet.
    let mut runs = Vec::from_iter(loser.run(&workflow_id, "").await?);
    run_ids.retain(|id| runs.iter().all(|run| run.run_id != *id));
    let mut deleted = 0;
    for run_id in &run_ids {
        match loser.run(&workflow_id, run_id).await? {
            Some(run) => runs.push(run),
            None => deleted += 1,
        }
    }
    runs.sort_by_key(|run| run.order());
    let current = winner.run(&workflow_id, "").await?;
    let mut receiver = Receiver::of(current.as_ref());
    let mut planned = Vec::new();
    for run in &runs {
        let there = winner.run(&workflow_id, &run.run_id).await?;
        for lacking in rejoin::lacking(run, there.as_ref(), current.as_ref()) {
            planned.push(match lacking.loses {
                _ if winner.discards(&lacking) => {
                    Planned::unconfirmed(run, &lacking, &winner.cluster)
                }
                true => {
                    let events = loser.events(run, &lacking).await?;
                    Planned::lost(run, &lacking, &winner.cluster, &events, &mut receiver)
                }
                false => Planned::kept(run, &lacking, &loser.cluster),
            });
        }
    }
    Ok((planned, deleted))
}

impl Totals {
    fn of(runs: &[Planned]) -> Self {
        let of_class = |class| runs.iter().filter(|run| run.class == class).count();
        let of_fate = |fate| runs.iter().map(|run| run.count(fate)).sum();
        Self {
            behind: of_class(Class::Behind),
            diverged: of_class(Class::Diverged),
            started_on_both: of_class(Class::StartedOnBoth),
            closed_on_one_side: of_class(Class::ClosedOnOneSide),
            kept: runs.iter().map(|run| run.kept).sum(),
            delivered_again: of_fate(Fate::DeliveredAgain),
            perhaps_delivered_again: of_fate(Fate::PerhapsDeliveredAgain),
            side_branch_only: runs.iter().map(|run| run.side_branch_only).sum(),
            unconfirmed: runs.iter().map(|run| run.unconfirmed).sum(),
            buffered: runs.iter().map(|run| run.buffered).sum(),
        }
    }
}

fn text(plan: &Plan) -> Vec<String> {
    let Plan {
        winner,
        loser,
        totals,
        ..
    } = plan;
    let mut lines = vec![
        format!(
            "{}   {winner} wins (version {})   {loser} has events of {} that {winner} is missing",
            plan.namespace,
            plan.failover_version,
            cluster_runtime::terminal::counted(plan.runs.len(), "run")
        ),
        format!(
            "  runs      {} only behind, {} diverged, {} started on both sides, {} closed on one side",
            totals.behind, totals.diverged, totals.started_on_both, totals.closed_on_one_side
        ),
        format!(
            "  events    {} kept unchanged, {} reapplied, {} only on the losing branch",
            totals.kept, totals.delivered_again, totals.side_branch_only
        ),
    ];
    if totals.unconfirmed > 0 {
        lines.push(format!(
            "  discards  {} events that {winner} had not confirmed when it took over, and that no caller has seen",
            totals.unconfirmed
        ));
    }
    for (count, what) in [
        (
            totals.perhaps_delivered_again,
            "events are reapplied only if they arrive after a signal has reopened their workflow, or delete a schedule that has not changed since",
        ),
        (
            totals.buffered,
            "events are buffered until a workflow task completes, and are not in the plan yet",
        ),
        (
            plan.deleted_runs,
            "runs were deleted in the losing cluster, and are not in the plan",
        ),
    ] {
        if count > 0 {
            lines.push(format!("  note      {count} {what}"));
        }
    }
    if plan.partial {
        lines.push(format!("  partial   {winner} is a partial replica and will also receive a backfill, which is not in the plan"));
    }
    if !plan.runs.is_empty() {
        let header = ["workflow", "run", "class", "winner", "events"];
        let rows = plan.runs.iter().take(SHOWN).map(Planned::row);
        lines.push(String::new());
        lines.extend(output::table(&header, rows));
    }
    if plan.runs.len() > SHOWN {
        lines.push(format!(
            "and {} more (--output json lists all)",
            plan.runs.len() - SHOWN
        ));
    }
    lines
}

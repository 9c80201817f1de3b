//! `meridian cluster evacuate`: switches over the namespaces that are active in one cluster. The
//! server runs the moves as a plan.

mod plan;
mod step;

use std::{collections::BTreeMap, process::ExitCode, time::Duration};

use anyhow::ensure;
use clap::Args;
use cluster_runtime::terminal::counted;
use futures::{StreamExt, stream::FuturesUnordered};
use proto_failover::meridian::failover::v1::{OperationKind, PlanStep, StartOperationRequest};
use proto_messages::time;
use serde::Serialize;
use tokio::time::Instant;

use crate::{GlobalArgs, connect::Server, output, plans::selection};
use step::{StepOutcome, StepResult};

/// An evacuation.
#[derive(Clone, Debug, Args)]
pub struct EvacuateArgs {
    /// Cluster to make active.
    #[arg(long, value_name = "CLUSTER")]
    pub to: String,
    /// Cluster to evacuate. Defaults to the cluster at --address.
    #[arg(long, value_name = "CLUSTER")]
    pub from: Option<String>,
    /// Maximum write pause of each namespace.
    #[arg(long, default_value = "5s", value_parser = proto_ids::duration_argument)]
    pub max_pause: Duration,
    /// Number of switchovers that run concurrently.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
    /// Run each namespace's checks, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Refuse a namespace if its preflight checks have warnings.
    #[arg(long)]
    pub strict: bool,
    /// Switch over even if the target cannot be verified, as `namespace switchover` does.
    #[arg(long)]
    pub accept_unknown: bool,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Default, Serialize)]
struct Evacuation {
    from: String,
    to: String,
    dry_run: bool,
    elapsed_ms: u128,
    /// `None` if no plan was run.
    plan: Option<String>,
    /// Sorted by name.
    namespaces: Vec<StepResult>,
    /// The namespaces that stay in `from`, because they are not replicated to `to`.
    not_replicated: Vec<String>,
}

pub(super) async fn run(args: EvacuateArgs) -> anyhow::Result<ExitCode> {
    let (server, started) = (args.global.connect.connect().await?, Instant::now());
    let here = super::current_name(&server).await?;
    let from = source(&server, &args, &here).await?;
    // The plan is read first, so that the selection reflects every move that the plan reports.
    let unfinished = match args.dry_run {
        true => None,
        false => plan::unfinished(&server, &from, &args.to).await?,
    };
    let (steps, not_replicated) = selection::select(&server, &from, &args.to).await?;
    if here != from {
        tell!("{}", selection::unlisted(&here, &from));
    }
    let mut evacuation = Evacuation {
        from,
        to: args.to.clone(),
        dry_run: args.dry_run,
        not_replicated,
        ..Default::default()
    };
    if args.dry_run || steps.is_empty() {
        run_without_plan(&server, &args, &steps, &mut evacuation).await;
    } else if let Some(plan) = unfinished {
        plan::check_matches(&plan, &args, &steps)?;
        plan::run(&server, &args, plan, &mut evacuation).await;
    } else {
        let created = plan::create(&server, &args, &here, &evacuation.from).await?;
        if let Some(plan) = created.plan {
            plan::run(&server, &args, plan, &mut evacuation).await;
        } else {
            match created.problems.iter().find(|p| p.field == "max_pause") {
                // Each switchover is refused too, which gives scripts a result per namespace.
                Some(problem) => tell!("invalid --max-pause: {}", problem.message),
                None => tell!(
                    "{here} cannot run this evacuation as a plan, so it stops if this command stops"
                ),
            }
            run_without_plan(&server, &args, &steps, &mut evacuation).await;
        }
    }
    evacuation.elapsed_ms = started.elapsed().as_millis();
    args.global.output.print(&evacuation, Evacuation::lines)?;
    Ok(ExitCode::from(evacuation.exit_code()))
}

async fn run_without_plan(
    server: &Server,
    args: &EvacuateArgs,
    steps: &[PlanStep],
    evacuation: &mut Evacuation,
) {
    let (request, mut waiting) = (args.switchover(), steps.iter());
    let start = |step| step::run(server, &request, step);
    let first = waiting.by_ref().take(args.concurrency.into());
    let mut running = FuturesUnordered::from_iter(first.map(start));
    while let Some(result) = running.next().await {
        evacuation.record(result, steps.len());
        if !evacuation.is_stopped() {
            running.extend(waiting.next().map(start));
        }
    }
    for step in waiting {
        let result = StepResult::new(step, StepOutcome::NotStarted, String::new());
        evacuation.record(result, steps.len());
    }
}

/// Returns the cluster to evacuate. A misspelled name must not look like an empty cluster.
async fn source(server: &Server, args: &EvacuateArgs, here: &str) -> anyhow::Result<String> {
    let from = args.from.as_deref().unwrap_or(here).to_owned();
    ensure!(
        from != args.to,
        "cannot evacuate {from} to itself; name the cluster to evacuate with --from"
    );
    let known = super::all(server).await?;
    for name in [&from, &args.to] {
        ensure!(
            known.iter().any(|cluster| cluster.cluster_name == *name),
            "cluster {name} is unknown; see `meridian cluster list`"
        );
    }
    Ok(from)
}

impl EvacuateArgs {
    fn switchover(&self) -> StartOperationRequest {
        StartOperationRequest {
            target_cluster: self.to.clone(),
            kind: OperationKind::Switchover.into(),
            reason: self.global.connect.reason.clone(),
            strict: self.strict,
            dry_run: self.dry_run,
            max_pause: Some(time::duration_to_proto(self.max_pause)),
            accept_unknown: self.accept_unknown,
            ..Default::default()
        }
    }
}

impl Evacuation {
    /// Finds the result of a namespace, or the place for it.
    fn position(&self, namespace: &str) -> Result<usize, usize> {
        (self.namespaces).binary_search_by(|result| result.namespace.as_str().cmp(namespace))
    }

    /// Adds one of `total` results, and prints the progress.
    fn record(&mut self, result: StepResult, total: usize) {
        if result.outcome != StepOutcome::NotStarted {
            let (name, outcome) = (&result.namespace, result.outcome.label());
            let pause = result.pause_ms.map(|ms| format!(", pause {ms} ms"));
            let (finished, pause) = (self.namespaces.len() + 1, pause.unwrap_or_default());
            tell!("[{finished}/{total}] {name}: {outcome}{pause}");
        }
        let (Ok(index) | Err(index)) = self.position(&result.namespace);
        self.namespaces.insert(index, result);
    }

    fn is_stopped(&self) -> bool {
        (self.namespaces.iter()).any(|step| step.outcome.stops_evacuation())
    }

    fn exit_code(&self) -> u8 {
        let codes = self.namespaces.iter().map(|step| step.outcome.exit_code());
        codes.max().unwrap_or(0)
    }

    fn lines(&self) -> Vec<String> {
        let Self { from, to, .. } = self;
        let mut lines = Vec::new();
        let mut counts: BTreeMap<StepOutcome, usize> = BTreeMap::new();
        for step in &self.namespaces {
            *counts.entry(step.outcome).or_default() += 1;
            if step.outcome.exit_code() != 0 && !step.detail.is_empty() {
                let outcome = step.outcome.label();
                lines.push(format!("{}: {outcome}: {}", step.namespace, step.detail));
            }
        }
        lines.extend(selection::left_behind(&self.not_replicated, from, to));
        if self.namespaces.is_empty() {
            lines.push(format!(
                "DONE  no namespace that is replicated to {to} is active in {from}"
            ));
            return lines;
        }
        let verdict = match (self.dry_run, self.exit_code()) {
            (true, 0) => "GO",
            (true, _) => "NO-GO",
            (false, 0) => "DONE",
            (false, _) => "INCOMPLETE",
        };
        let counts = counts
            .iter()
            .map(|(outcome, n)| format!("{n} {}", outcome.label()));
        let pause = self
            .namespaces
            .iter()
            .filter_map(|step| step.pause_ms)
            .max();
        lines.push(format!(
            "{verdict}  {} from {from} to {to} in {}: {}{}",
            counted(self.namespaces.len(), "namespace"),
            output::span(Duration::from_millis(self.elapsed_ms as u64)),
            Vec::from_iter(counts).join(", "),
            pause
                .map(|ms| format!("; longest pause {ms} ms"))
                .unwrap_or_default()
        ));
        lines
    }
}

//! `meridian plan`: moves many namespaces in waves. The addressed cluster stores and runs the plan.

mod create;
mod file;
mod forecast;
mod report;
pub(crate) mod selection;

use std::{process::ExitCode, time::Duration};

use clap::{Args, Subcommand};
use proto_failover::meridian::failover::v1::{
    GetPlanRequest, ListPlansRequest, Plan, PlanAction, PlanState, UpdatePlanRequest,
};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::{GlobalArgs, REFUSED, connect::Server, ledger};
use forecast::Forecast;
use report::{PlanRecord, Progress};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(25);
/// How long a waiting command tolerates an unreachable server, such as one that restarts.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Commands on plans.
#[derive(Clone, Debug, Subcommand)]
pub enum PlanCommand {
    /// Store a plan from a TOML file, from --all or from --select. Nothing moves until it is run.
    Create(Box<create::CreateArgs>),
    /// Start a plan and show its progress. The plan continues if this command is interrupted.
    Run(StartArgs),
    /// Show a plan and its namespaces.
    Status {
        /// Show progress until the plan stops, and exit with 1 unless it is done.
        #[arg(long)]
        wait: bool,
        /// The plan.
        #[command(flatten)]
        args: PlanArgs,
    },
    /// Summarize the ledgers of all namespaces that a plan forced.
    ///
    /// Exits with 3 unless every one of them is complete. JSON output has every entry.
    Ledger(PlanArgs),
    /// List the plans of the cluster at --address.
    List(GlobalArgs),
    /// Start no further moves, and wait for those in progress.
    Pause(PlanArgs),
    /// Continue a paused plan, and retry its failed namespaces.
    Resume {
        /// Leave the failed namespaces where they are.
        #[arg(long)]
        skip_failed: bool,
        /// The plan.
        #[command(flatten)]
        args: StartArgs,
    },
    /// End a plan permanently, and wait for the moves in progress. Moved namespaces stay moved.
    Abort(PlanArgs),
    /// Switch the namespaces that a plan moved back, with a new plan named NAME.undo.
    ///
    /// A namespace that has failed over since then is listed and stays where it is.
    Undo(StartArgs),
}

/// One plan.
#[derive(Clone, Debug, Args)]
pub struct PlanArgs {
    /// Name of the plan.
    pub name: String,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// A plan to start.
#[derive(Clone, Debug, Args)]
pub struct StartArgs {
    /// Return as soon as the plan is running.
    #[arg(long)]
    pub no_wait: bool,
    /// The plan.
    #[command(flatten)]
    pub plan: PlanArgs,
}

pub(crate) async fn run(command: PlanCommand) -> anyhow::Result<ExitCode> {
    let (action, skip_failed, wait, args) = match command {
        PlanCommand::Create(args) => return create::run(*args).await,
        PlanCommand::List(global) => return list(global).await,
        PlanCommand::Ledger(args) => return show_ledger(args).await,
        PlanCommand::Status { wait, args } => (None, false, wait, args),
        PlanCommand::Run(args) => (Some(PlanAction::Run), false, !args.no_wait, args.plan),
        PlanCommand::Resume { skip_failed, args } => (
            Some(PlanAction::Resume),
            skip_failed,
            !args.no_wait,
            args.plan,
        ),
        PlanCommand::Undo(args) => (Some(PlanAction::Undo), false, !args.no_wait, args.plan),
        PlanCommand::Pause(args) => (Some(PlanAction::Pause), false, true, args),
        PlanCommand::Abort(args) => (Some(PlanAction::Abort), false, true, args),
    };
    let server = args.global.connect.connect().await?;
    let mut forecast = None;
    if matches!(action, Some(PlanAction::Run | PlanAction::Resume)) {
        forecast = Forecast::of(&server, &read(&server, &args.name).await?).await;
        for line in forecast.iter().flat_map(Forecast::lines) {
            tell!("{line}");
        }
    }
    let mut plan = match action {
        None => read(&server, &args.name).await?,
        Some(action) => {
            let request = UpdatePlanRequest {
                name: args.name,
                action: action.into(),
                skip_failed,
            };
            update(&server, request).await?
        }
    };
    if wait {
        let mut progress = Progress::new(&plan);
        while is_busy(&plan) {
            plan = poll(&server, &plan.name).await?;
            for line in progress.lines(&plan) {
                tell!("{line}");
            }
        }
    }
    let wants_done = wait && !matches!(action, Some(PlanAction::Pause | PlanAction::Abort));
    let code = if wants_done && plan.state() != PlanState::Done {
        REFUSED
    } else {
        0
    };
    let lines = if action.is_none() && !wait {
        PlanRecord::full_lines
    } else {
        PlanRecord::summary_lines
    };
    let mut record = PlanRecord::from(plan);
    record.forecast = forecast;
    args.global.output.print(&record, lines)?;
    Ok(ExitCode::from(code))
}

async fn show_ledger(args: PlanArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    let plan = read(&server, &args.name).await?;
    ledger::plan::show(&server, &plan, args.global.output).await
}

pub(crate) async fn read(server: &Server, name: &str) -> anyhow::Result<Plan> {
    let plan = get(server, name).await;
    plan.map_err(|status| server.failover_error("read the plan", status))
}

async fn get(server: &Server, name: &str) -> Result<Plan, Status> {
    let request = GetPlanRequest {
        name: name.to_owned(),
    };
    let response = server
        .within(CALL_TIMEOUT, server.failover().get_plan(request))
        .await?;
    Ok(response.into_inner().plan.unwrap_or_default())
}

pub(crate) async fn update(server: &Server, request: UpdatePlanRequest) -> anyhow::Result<Plan> {
    let mut client = server.failover();
    let response = server
        .within(CALL_TIMEOUT, client.update_plan(request))
        .await;
    let response = response.map_err(|status| server.failover_error("change the plan", status))?;
    Ok(response.into_inner().plan.unwrap_or_default())
}

/// Whether the plan is running, or has stopped with moves in progress.
pub(crate) fn is_busy(plan: &Plan) -> bool {
    plan.state() == PlanState::Running || plan.counts.is_some_and(|counts| counts.moving != 0)
}

/// Reads a busy plan again after the poll interval.
pub(crate) async fn poll(server: &Server, name: &str) -> anyhow::Result<Plan> {
    let started = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let status = match get(server, name).await {
            Ok(plan) => return Ok(plan),
            Err(status) => status,
        };
        let is_outage = matches!(
            status.code(),
            Code::Unavailable | Code::Unknown | Code::Cancelled
        );
        if !is_outage || OUTAGE_MAX < started.elapsed() {
            let error = server.failover_error("follow the plan", status);
            return Err(error.context(format!(
                "plan {name} continues; see `meridian plan status {name}`"
            )));
        }
    }
}

async fn list(global: GlobalArgs) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    let plans = all(&server).await;
    let plans = plans.map_err(|status| server.failover_error("list the plans", status))?;
    let plans = Vec::from_iter(plans.into_iter().map(PlanRecord::from));
    global.output.print(&plans, |plans| report::table(plans))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the cluster's plans without their steps.
pub(crate) async fn all(server: &Server) -> Result<Vec<Plan>, Status> {
    let (mut plans, mut request) = (Vec::new(), ListPlansRequest::default());
    loop {
        let page = server
            .within(CALL_TIMEOUT, server.failover().list_plans(request.clone()))
            .await?
            .into_inner();
        plans.extend(page.plans);
        if page.next_page_token.is_empty() {
            return Ok(plans);
        }
        request.next_page_token = page.next_page_token;
    }
}

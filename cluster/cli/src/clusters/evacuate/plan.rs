//! Runs an evacuation as a plan of the addressed cluster, and reports its steps as switchovers.

use anyhow::bail;
use futures::future::join_all;
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, CreatePlanResponse, ListOperationsRequest, Operation, Plan, PlanAction,
    PlanOptions, PlanOrigin, PlanState, PlanStep, PlanStepState, StartOperationRequest,
    UpdatePlanRequest, WaveSelector,
};
use proto_ids::FormatLevel;
use proto_messages::time;
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use tonic::Code;

use super::{
    EvacuateArgs, Evacuation,
    step::{self, StepOutcome, StepResult},
};
use crate::{
    connect::Server,
    grpc_error, output,
    plans::{self, CALL_TIMEOUT},
};

/// Finds the running or paused plan of an earlier evacuation.
pub(super) async fn unfinished(
    server: &Server,
    from: &str,
    to: &str,
) -> anyhow::Result<Option<Plan>> {
    let listed = match plans::all(server).await {
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
            return Ok(None);
        }
        listed => listed.map_err(|status| server.failover_error("list the plans", status))?,
    };
    let candidates = listed.iter().filter(|plan| {
        matches!(plan.state(), PlanState::Running | PlanState::Paused) && is_evacuation(plan)
    });
    for candidate in candidates {
        let plan = plans::read(server, &candidate.name).await?;
        let mut steps = plan.steps.iter();
        if steps.any(|step| step.source_cluster == from && step.target_cluster == to) {
            return Ok(Some(plan));
        }
    }
    Ok(None)
}

fn is_evacuation(plan: &Plan) -> bool {
    match plan.origin() {
        PlanOrigin::Evacuation => true,
        PlanOrigin::Operator => false,
        // Release 0.5.0 stores no origin. Its evacuations have this shape.
        PlanOrigin::Unspecified => {
            plan.name.strip_prefix("plan-") == Some(&plan.id)
                && plan.counts.is_some_and(|counts| counts.waves == 1)
                && plan.options.as_ref().is_some_and(|o| o.continue_on_failure)
        }
    }
}

/// Fails unless the unfinished `plan` moves every `wanted` namespace with the requested options.
pub(super) fn check_matches(
    plan: &Plan,
    args: &EvacuateArgs,
    wanted: &[PlanStep],
) -> anyhow::Result<()> {
    let will_move = |wanted: &PlanStep| {
        let step = plan.steps.iter().find(|s| s.namespace == wanted.namespace);
        step.is_some_and(|s| !matches!(s.state(), PlanStepState::Moved | PlanStepState::Skipped))
    };
    let difference = match wanted.iter().find(|step| !will_move(step)) {
        Some(step) => format!("will not move namespace {}", step.namespace),
        None if plan.options != Some(options(args)) => "has other options".to_owned(),
        None => return Ok(()),
    };
    bail!(
        "plan {0} of an earlier evacuation is unfinished and {difference}. Finish it with \
         `meridian plan resume {0}` or end it with `meridian plan abort {0}`, then repeat the command",
        plan.name
    )
}

fn options(args: &EvacuateArgs) -> PlanOptions {
    PlanOptions {
        reason: args.global.connect.reason.clone(),
        concurrency: args.concurrency.into(),
        max_pause: Some(time::duration_to_proto(args.max_pause)),
        strict: args.strict,
        accept_unknown: args.accept_unknown,
        continue_on_failure: true,
        ..Default::default()
    }
}

/// Stores the plan. Returns no plan if the addressed cluster, `here`, cannot run it: it is a third
/// cluster, a release is too old, or the caller may start only single switchovers.
pub(super) async fn create(
    server: &Server,
    args: &EvacuateArgs,
    here: &str,
    from: &str,
) -> anyhow::Result<CreatePlanResponse> {
    if here != from && !supports_plans(server, from).await {
        return Ok(CreatePlanResponse::default());
    }
    let request = CreatePlanRequest {
        source_cluster: from.to_owned(),
        target_cluster: args.to.clone(),
        waves: vec![WaveSelector {
            all: true,
            ..Default::default()
        }],
        options: Some(options(args)),
        origin: PlanOrigin::Evacuation.into(),
        ..Default::default()
    };
    let mut client = server.failover();
    match server
        .within(CALL_TIMEOUT, client.create_plan(request))
        .await
    {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
            Ok(CreatePlanResponse::default())
        }
        Err(status) => Err(server.failover_error("create the plan", status)),
    }
}

async fn supports_plans(server: &Server, cluster: &str) -> bool {
    let mut client = server.replication();
    let call = client.get_replication_status(GetReplicationStatusRequest::default());
    let status = server.within(CALL_TIMEOUT, call).await;
    let releases = status.into_iter().flat_map(|s| s.into_inner().releases);
    releases
        .filter(|entry| entry.cluster == cluster)
        .filter_map(|entry| FormatLevel::new(entry.release?.format_level))
        .any(|level| FormatLevel::V4 <= level)
}

/// Runs the plan, and records a result for each of its steps.
pub(super) async fn run(
    server: &Server,
    args: &EvacuateArgs,
    plan: Plan,
    evacuation: &mut Evacuation,
) {
    tell!(
        "running plan {0}; it continues without this command until `meridian plan abort {0}`",
        plan.name
    );
    evacuation.plan = Some(plan.name.clone());
    let (outcome, detail) = match follow(server, args, &plan, evacuation).await {
        Ok(()) => (StepOutcome::NotStarted, String::new()),
        Err(error) => (StepOutcome::Interrupted, output::explain(&error)),
    };
    for step in &plan.steps {
        if evacuation.position(&step.namespace).is_err() {
            evacuation.record(
                StepResult::new(step, outcome, detail.clone()),
                plan.steps.len(),
            );
        }
    }
}

async fn follow(
    server: &Server,
    args: &EvacuateArgs,
    plan: &Plan,
    evacuation: &mut Evacuation,
) -> anyhow::Result<()> {
    use PlanStepState::{Failed, Moved, Skipped};
    let name = plan.name.as_str();
    let start = match plan.state() {
        PlanState::Created => PlanAction::Run,
        _ => PlanAction::Resume,
    };
    let request = |action: PlanAction| UpdatePlanRequest {
        name: name.to_owned(),
        action: action.into(),
        skip_failed: false,
    };
    let mut plan = plans::update(server, request(start)).await?;
    let mut is_aborted = false;
    loop {
        let ended = plan.steps.iter().filter(|step| {
            matches!(step.state(), Moved | Failed | Skipped)
                && evacuation.position(&step.namespace).is_err()
        });
        for result in join_all(ended.map(|step| result(server, args, &plan, step))).await {
            evacuation.record(result, plan.steps.len());
        }
        // A failed plan that stayed paused would block a retry with other options.
        let has_failed = !plans::is_busy(&plan) && evacuation.exit_code() != 0;
        plan = if !is_aborted && (has_failed || evacuation.is_stopped()) {
            is_aborted = true;
            plans::update(server, request(PlanAction::Abort)).await?
        } else if plans::is_busy(&plan) {
            plans::poll(server, name).await?
        } else {
            return Ok(());
        };
    }
}

/// A plan stores only that a step failed, but the exit code depends on how. The step's operation
/// has that outcome. If the step failed before its first operation, a dry run has it.
async fn result(server: &Server, args: &EvacuateArgs, plan: &Plan, step: &PlanStep) -> StepResult {
    let outcome = match step.state() {
        PlanStepState::Moved if step.is_unconfirmed() => StepOutcome::Unconfirmed,
        PlanStepState::Moved => StepOutcome::Moved,
        PlanStepState::Failed if step.attempts != 0 => match operation(server, plan, step).await {
            Some(operation) => return StepResult::of_operation(step, operation),
            None => StepOutcome::Interrupted,
        },
        PlanStepState::Failed => {
            let dry_run = StartOperationRequest {
                dry_run: true,
                ..args.switchover()
            };
            let mut result = step::run(server, &dry_run, step).await;
            if result.outcome == StepOutcome::Ready {
                let detail = grpc_error::reword(&step.detail);
                result = StepResult::new(step, StepOutcome::Refused, detail);
            }
            // A server before 0.6.0 stores no record of such a refusal.
            result.operation_id = operation(server, plan, step).await.map(|found| found.id);
            return result;
        }
        _ => StepOutcome::Refused,
    };
    StepResult::new(step, outcome, grpc_error::reword(&step.detail))
}

/// Returns the step's operation that may have taken effect, or else its last one.
async fn operation(server: &Server, plan: &Plan, step: &PlanStep) -> Option<Operation> {
    let mut client = server.failover();
    let call = client.list_operations(ListOperationsRequest {
        namespace: step.namespace.clone(),
        ..Default::default()
    });
    let newest_first = server.within(CALL_TIMEOUT, call).await.ok()?.into_inner();
    let is_match = |operation: &Operation| match step.operation_id.as_str() {
        "" => (operation.request.iter()).any(|request| request.idempotency_key.contains(&plan.id)),
        id => operation.id == id,
    };
    newest_first.operations.into_iter().find(is_match)
}

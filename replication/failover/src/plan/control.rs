//! What operators do with a plan: create it, and change its state.

use cluster_audit::{Action, Actor};
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, CreatePlanResponse, Plan, PlanAction, PlanOptions, PlanProblem, PlanState,
    PlanStep, PlanStepState, UpdatePlanRequest,
};
use proto_ids::{ClusterName, NamespaceId};
use proto_messages::time;

use super::{
    schedule,
    selection::{self, UNDO_SUFFIX, problem},
};
use crate::{context::FailoverDeps, error::FailoverError, operation::store::new_id};

const CONCURRENCY: u32 = 16;

pub(crate) async fn create(
    deps: &FailoverDeps,
    request: CreatePlanRequest,
    actor: &Actor,
) -> Result<CreatePlanResponse, FailoverError> {
    let registry = &deps.registry;
    registry.catch_up().await?;
    let steps =
        check_clusters(deps, &request).and_then(|()| selection::resolve(&request, registry.all()));
    let steps = match steps {
        Ok(steps) => steps,
        Err(problems) => {
            return Ok(CreatePlanResponse {
                plan: None,
                problems,
            });
        }
    };
    let mut options = request.options.unwrap_or_default();
    if options.concurrency == 0 {
        options.concurrency = CONCURRENCY;
    }
    let mut plan = new_plan(deps, request.name, options, steps, actor);
    plan.origin = request.origin;
    if !request.dry_run {
        let insert = async {
            let stored = deps.plans.insert(plan.clone()).await?;
            match stored.id == plan.id {
                true => Ok(stored),
                false => Err(FailoverError::PlanExists(stored.name)),
            }
        };
        plan = audited(deps, actor, "CreatePlan", &plan.name, insert).await?;
    }
    Ok(CreatePlanResponse {
        plan: Some(plan),
        problems: Vec::new(),
    })
}

fn check_clusters(
    deps: &FailoverDeps,
    request: &CreatePlanRequest,
) -> Result<(), Vec<PlanProblem>> {
    let clusters = &deps.cluster.clusters;
    let (here, source, target) = (
        clusters.current_name(),
        &request.source_cluster,
        &request.target_cluster,
    );
    let is_unknown = |name: &str| clusters.get(&ClusterName::new(name)).is_none();
    let unknown = |field, name| {
        problem(
            field,
            format!("cluster {name} is unknown; see `meridian cluster list`"),
        )
    };
    // A cluster can hand its own namespaces over, but cannot act once it is down. A wave that lists
    // names may include the namespaces of a third cluster.
    let is_evacuation = source == here.as_str()
        && request.waves.iter().all(|wave| wave.namespaces.is_empty())
        && !request.options.iter().any(|options| options.force_if_down);
    Err(vec![if is_unknown(target) {
        unknown("target_cluster", target)
    } else if target != here.as_str() && !is_evacuation {
        let message = format!(
            "the target runs the plan, but this server belongs to {here}; set --address to a frontend of {target}"
        );
        problem("target_cluster", message)
    } else if !source.is_empty() && is_unknown(source) {
        unknown("source_cluster", source)
    } else {
        return Ok(());
    }])
}

fn new_plan(
    deps: &FailoverDeps,
    name: String,
    options: PlanOptions,
    steps: Vec<PlanStep>,
    actor: &Actor,
) -> Plan {
    let id = new_id(deps.now(), deps.cluster.env.random.number());
    let mut plan = Plan {
        name: if name.is_empty() {
            format!("plan-{id}")
        } else {
            name
        },
        id,
        coordinator: deps.cluster.clusters.current_name().to_string(),
        options: Some(options),
        state: PlanState::Created.into(),
        steps,
        actor: actor.who.clone(),
        create_time: Some(time::to_proto(deps.now())),
        ..Default::default()
    };
    schedule::count(&mut plan);
    plan
}

/// Every action can be repeated. Returns the changed plan, or the plan that undoes it.
pub(crate) async fn update(
    deps: &FailoverDeps,
    request: &UpdatePlanRequest,
    actor: &Actor,
) -> Result<Plan, FailoverError> {
    let what = match request.action() {
        PlanAction::Unspecified => return Err(FailoverError::Invalid("action is not set".into())),
        PlanAction::Run => "RunPlan",
        PlanAction::Pause => "PausePlan",
        PlanAction::Resume => "ResumePlan",
        PlanAction::Abort => "AbortPlan",
        PlanAction::Undo => "UndoPlan",
    };
    let name = &deps.plans.get(&request.name).await?.name;
    let work = async {
        if matches!(request.action(), PlanAction::Run | PlanAction::Resume) {
            deps.plans.activate(name, deps.now()).await?;
        }
        deps.registry.catch_up().await?;
        let plan = deps
            .plans
            .update(name, |plan| apply(deps, plan, request, actor))
            .await?;
        match request.action() {
            PlanAction::Undo => undo(deps, &plan, actor).await,
            _ => Ok(plan),
        }
    };
    let plan = audited(deps, actor, what, name, work).await;
    deps.plans.activated.notify_one();
    plan
}

fn apply(
    deps: &FailoverDeps,
    plan: &mut Plan,
    request: &UpdatePlanRequest,
    actor: &Actor,
) -> Result<(), FailoverError> {
    use {PlanAction::*, PlanState::*};
    let refuse = |problem: &str| {
        Err(FailoverError::PlanState(format!(
            "plan {} {problem}",
            plan.name
        )))
    };
    let now = Some(time::to_proto(deps.now()));
    match (request.action(), plan.state()) {
        (Run | Resume, Running | Done) | (Pause, Paused | Done) | (Abort, Aborted | Done) => {}
        (Run, Created) => {
            plan.steps
                .iter_mut()
                .for_each(|step| record_source(deps, step));
            plan.start_time = now;
            start(plan, actor);
        }
        (Resume, Paused) => {
            if plan.undoes.is_empty() {
                let failed = plan
                    .steps
                    .iter_mut()
                    .filter(|step| step.state() == PlanStepState::Failed);
                failed.for_each(|step| record_source(deps, step));
            }
            plan.steps
                .iter_mut()
                .for_each(|step| reopen(step, request.skip_failed));
            start(plan, actor);
        }
        (Pause, Running) => {
            plan.set_state(Paused);
            plan.detail = format!("paused by {}", actor.who);
        }
        (Undo, _) if !schedule::is_idle(plan) => {
            return refuse(
                "is still moving namespaces; run `meridian plan pause` or `meridian plan abort` first",
            );
        }
        (Undo, Done | Aborted) => {}
        (Abort, _) | (Undo, Paused) => {
            plan.set_state(Aborted);
            (plan.detail, plan.end_time) = (format!("aborted by {}", actor.who), now);
        }
        (_, Created) => return refuse("has not started; start it with `meridian plan run`"),
        (_, Paused) => return refuse("is paused; continue it with `meridian plan resume`"),
        _ => return refuse("was aborted; create a new plan"),
    }
    Ok(())
}

fn start(plan: &mut Plan, actor: &Actor) {
    plan.set_state(PlanState::Running);
    plan.detail.clear();
    plan.actor.clone_from(&actor.who);
    if let Some(options) = plan
        .options
        .as_mut()
        .filter(|options| options.reason.is_empty())
    {
        options.reason.clone_from(&actor.why);
    }
}

/// A namespace may move before the operator runs or retries its step. In the target, the step needs
/// no version, and keeps the source for an undo.
fn record_source(deps: &FailoverDeps, step: &mut PlanStep) {
    if let Some(namespace) = deps.registry.by_id(&NamespaceId::new(&step.namespace_id))
        && namespace.active_cluster.as_str() != step.target_cluster
    {
        step.source_cluster = namespace.active_cluster.to_string();
        step.source_version = namespace.failover_version.get();
    }
}

/// A preflight from before the pause is repeated.
fn reopen(step: &mut PlanStep, skip_failed: bool) {
    match step.state() {
        PlanStepState::Failed if skip_failed => step.set_state(PlanStepState::Skipped),
        PlanStepState::Failed | PlanStepState::Ready => {
            step.set_state(PlanStepState::Pending);
            step.detail.clear();
        }
        _ => {}
    }
}

/// Starts the plan that reverses the moves of `plan`, last wave first. It only switches over.
async fn undo(deps: &FailoverDeps, plan: &Plan, actor: &Actor) -> Result<Plan, FailoverError> {
    let (mut steps, mut wave, mut previous) = (Vec::new(), 0, 0);
    for step in plan.steps.iter().rev() {
        let Some(source_version) = version_after(deps, step) else {
            continue;
        };
        wave += u32::from(std::mem::replace(&mut previous, step.wave) != step.wave);
        steps.push(PlanStep {
            namespace: step.namespace.clone(),
            namespace_id: step.namespace_id.clone(),
            wave,
            source_cluster: step.target_cluster.clone(),
            source_version,
            target_cluster: step.source_cluster.clone(),
            state: PlanStepState::Pending.into(),
            ..Default::default()
        });
    }
    let options = PlanOptions {
        reason: String::new(),
        wait_between_waves: None,
        force_if_down: false,
        accept_unknown: false,
        accept_loss_window: None,
        accept_partial: false,
        ..plan.options.clone().unwrap_or_default()
    };
    let mut reverse = new_plan(
        deps,
        format!("{}{UNDO_SUFFIX}", plan.name),
        options,
        steps,
        actor,
    );
    (reverse.undoes, reverse.start_time) = (plan.name.clone(), reverse.create_time);
    start(&mut reverse, actor);
    deps.plans.activate(&reverse.name, deps.now()).await?;
    let name = deps.plans.insert(reverse).await?.name;
    // A repeated undo retries the steps that failed.
    let resume = UpdatePlanRequest {
        action: PlanAction::Resume.into(),
        ..Default::default()
    };
    deps.plans
        .update(&name, |plan| apply(deps, plan, &resume, actor))
        .await
}

/// Returns the failover version that the step wrote. Its operation may have taken effect after the
/// plan stopped waiting for it.
fn version_after(deps: &FailoverDeps, step: &PlanStep) -> Option<i64> {
    if step.state() == PlanStepState::Moved {
        return Some(step.failover_version);
    }
    let namespace = deps.registry.by_id(&NamespaceId::new(&step.namespace_id))?;
    super::step::has_moved(step, &namespace).then(|| namespace.failover_version.get())
}

async fn audited(
    deps: &FailoverDeps,
    actor: &Actor,
    what: &str,
    name: &str,
    work: impl Future<Output = Result<Plan, FailoverError>>,
) -> Result<Plan, FailoverError> {
    let audit = &deps.audit;
    let action = Action {
        what: what.to_owned(),
        target: format!("plan {name}"),
        ..Default::default()
    };
    let begun = audit.begin(actor, action).await?;
    let result = work.await;
    let failure = result.as_ref().err().map(ToString::to_string);
    let after = result
        .as_ref()
        .map(|plan| format!("{} namespaces", plan.steps.len()));
    audit
        .end(begun, failure.as_deref(), after.unwrap_or_default())
        .await;
    result
}

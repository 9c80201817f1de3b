//! Checks or moves one namespace of a plan. Safe to repeat, and to run twice at once.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use namespaces::{Namespace, Refusal};
use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, Operation, OperationKind, Outcome, Plan, PlanOptions, PlanState,
    PlanStep, PlanStepState, Severity, StartOperationRequest,
};
use proto_ids::NamespaceId;
use proto_messages::time;
use tokio::time::sleep;

use crate::{
    context::{FailoverDeps, MoveContext},
    error::FailoverError,
    operation::coordinator,
    peer,
};

/// The pauses between attempts. They outlast the reconnection of a cluster that has restarted.
const BACKOFFS: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
];
/// After this silence, an operation of an earlier coordinator is no longer awaited.
const SILENCE_MAX: Duration = Duration::from_secs(4);
const DETAIL_BYTES_MAX: usize = 400;

pub(super) struct StepRunner {
    deps: Arc<FailoverDeps>,
    plan_id: String,
    options: PlanOptions,
    actor: Actor,
    /// False if the plan was stopped, and only the outcome of earlier operations is wanted.
    may_start: bool,
    is_undo: bool,
    step: PlanStep,
    /// The last dry run, which explains a step that fails before its first operation.
    dry_run: Option<Operation>,
}

/// The result of one attempt.
enum Attempt {
    Ended(PlanStepState, String),
    Failed(String),
    /// An operation of an earlier coordinator did not move the namespace.
    Superseded,
}

/// Whether the target is active after an operation of the step that may have caused that.
pub(super) fn has_moved(step: &PlanStep, namespace: &Namespace) -> bool {
    !step.operation_id.is_empty() && namespace.active_cluster.as_str() == step.target_cluster
}

impl StepRunner {
    pub fn new(deps: Arc<FailoverDeps>, plan: &Plan, step: PlanStep) -> Self {
        let options = plan.options.clone().unwrap_or_default();
        let why = match options.reason.as_str() {
            "" => format!("plan {}", plan.name),
            reason => format!("plan {}: {reason}", plan.name),
        };
        Self {
            deps,
            plan_id: plan.id.clone(),
            options,
            actor: Actor {
                who: plan.actor.clone(),
                why,
                ..Default::default()
            },
            is_undo: !plan.undoes.is_empty(),
            may_start: plan.state() == PlanState::Running,
            step,
            dry_run: None,
        }
    }

    /// Checks a pending step, or moves a moving one. Returns the step in its next state.
    pub async fn run(mut self) -> PlanStep {
        let mut backoffs = BACKOFFS.into_iter();
        let (state, mut detail) = loop {
            let cause = match Box::pin(self.attempt()).await {
                Ok(Attempt::Ended(state, detail)) => break (state, detail),
                Ok(Attempt::Superseded) => continue,
                Ok(Attempt::Failed(cause)) => cause,
                Err(FailoverError::Namespace(Refusal::NamespaceNotFound(_))) => {
                    break (PlanStepState::Skipped, "the namespace was deleted".into());
                }
                // Without the database, the step's failure could not be stored either.
                Err(
                    error @ (FailoverError::Store(_) | FailoverError::Namespace(Refusal::Store(_))),
                ) => {
                    tracing::warn!(namespace = self.step.namespace, %error, "retrying a step of a plan");
                    sleep(BACKOFFS[0]).await;
                    continue;
                }
                Err(error) => error.to_string(),
            };
            match backoffs.next() {
                Some(backoff) => sleep(backoff).await,
                None => break (PlanStepState::Failed, cause),
            }
        };
        if state == PlanStepState::Failed && self.step.attempts == 0 {
            self.record_refusal(detail.clone()).await;
        }
        detail.truncate(detail.floor_char_boundary(DETAIL_BYTES_MAX));
        PlanStep {
            state: state.into(),
            detail,
            ..self.step
        }
    }

    async fn attempt(&mut self) -> Result<Attempt, FailoverError> {
        let is_move = self.step.state() == PlanStepState::Moving;
        let key = format!("plan/{}/{}", self.plan_id, self.step.attempts);
        let store = &self.deps.operations.store;
        if is_move && let Some(id) = store.id_of_key(&self.step.namespace_id, &key).await? {
            return Ok(match self.follow(&id).await? {
                Attempt::Failed(_) => Attempt::Superseded,
                ended => ended,
            });
        }
        let namespace = self.namespace().await?;
        if let Some(ended) = self.without_operation(&namespace) {
            return Ok(ended);
        }
        let mut context = MoveContext::for_plan(
            self.deps.clone(),
            namespace,
            &self.step.target_cluster,
            &self.actor,
        )?;
        let commits = context
            .monitor()
            .check_commits(context.source(), &context.namespace);
        context.source_outage = commits.await.err();
        let mut request = match self.request(&context) {
            Ok(request) => request,
            Err(cause) => return Ok(Attempt::Failed(cause)),
        };
        if !is_move {
            request.dry_run = true;
            let dry_run = coordinator::start(context, request).await?;
            return Ok(gate(self.dry_run.insert(dry_run)));
        }
        request.idempotency_key = key;
        let operation = coordinator::start(context, request).await?;
        self.follow(&operation.id).await
    }

    /// Gives a step that started no operation a record for `failover show`. The step's own
    /// `operation_id` stays empty, because it names only operations that may have taken effect.
    async fn record_refusal(&mut self, cause: String) {
        let Ok(namespace) = self.namespace().await else {
            return;
        };
        let dry_run = self.dry_run.take();
        let checked = dry_run.as_ref().and_then(|checked| checked.request.clone());
        // `cluster evacuate` finds the record by the plan's id. A resumed plan can be refused again.
        let unique = self.deps.cluster.env.random.uuid();
        let request = StartOperationRequest {
            dry_run: false,
            idempotency_key: format!("plan/{}/refusal/{unique}", self.plan_id),
            ..checked.unwrap_or_else(|| self.switchover())
        };
        let log = &self.deps.operations;
        log.record_refusal(&self.actor, &namespace, request, dry_run, cause)
            .await;
    }

    async fn namespace(&self) -> Result<Arc<Namespace>, FailoverError> {
        let id = NamespaceId::new(&self.step.namespace_id);
        match self.deps.cluster.manager.get_by_id(&id).await? {
            namespace if namespace.is_deleted() => {
                Err(Refusal::NamespaceNotFound(id.to_string()).into())
            }
            namespace => Ok(namespace),
        }
    }

    /// Ends the step if it must not start an operation.
    fn without_operation(&mut self, namespace: &Namespace) -> Option<Attempt> {
        let (active, version) = (&namespace.active_cluster, namespace.failover_version.get());
        let (state, detail) = if has_moved(&self.step, namespace) {
            self.step.failover_version = version;
            (PlanStepState::Moved, String::new())
        } else if active.as_str() == self.step.target_cluster {
            (
                PlanStepState::Skipped,
                format!("already active in {active}"),
            )
        } else if version != self.step.source_version {
            let expected = self.step.source_version;
            let detail = format!(
                "another failover made {active} active with version {version}, and the plan expects version {expected}"
            );
            match self.is_undo {
                true => (PlanStepState::Skipped, detail),
                false => (PlanStepState::Failed, detail),
            }
        } else if !self.may_start {
            (PlanStepState::Pending, String::new())
        } else {
            return None;
        };
        Some(Attempt::Ended(state, detail))
    }

    fn switchover(&self) -> StartOperationRequest {
        let (step, options) = (&self.step, &self.options);
        StartOperationRequest {
            namespace: step.namespace.clone(),
            target_cluster: step.target_cluster.clone(),
            kind: OperationKind::Switchover.into(),
            reason: self.actor.why.clone(),
            expected_active_cluster: step.source_cluster.clone(),
            strict: options.strict,
            max_pause: options.max_pause,
            accept_unknown: options.accept_unknown,
            ..Default::default()
        }
    }

    fn request(&self, context: &MoveContext) -> Result<StartOperationRequest, String> {
        let (step, options) = (&self.step, &self.options);
        let release = context.monitor().release_of(context.source());
        let supports_plans =
            context.is_here(context.source()) || peer::has_service(release.as_ref());
        match context.source_outage {
            None if supports_plans => Ok(self.switchover()),
            Some(_) if options.force_if_down => Ok(StartOperationRequest {
                kind: OperationKind::Forced.into(),
                accept_loss_window: options.accept_loss_window,
                accept_partial: options.accept_partial,
                ..self.switchover()
            }),
            Some(_) => Err(format!(
                "{} does not respond, or cannot read its database. Resume the plan when it is back, or create a plan with --force-if-down",
                step.source_cluster
            )),
            None => Err(format!(
                "plans need Meridian 0.4.0 or later in {}; use `meridian cluster evacuate`",
                step.source_cluster
            )),
        }
    }

    /// Waits for an operation of this step, and records it.
    async fn follow(&mut self, id: &str) -> Result<Attempt, FailoverError> {
        let log = &self.deps.operations;
        let operation = loop {
            let operation = log
                .get(&self.step.namespace_id, id, Some(usize::MAX))
                .await?;
            let silence = operation
                .update_time
                .map(|at| self.deps.now().since(time::from_proto(&at)));
            if operation.outcome() != Outcome::Running
                || silence.is_some_and(|silence| SILENCE_MAX < silence)
            {
                break operation;
            }
        };
        // Such an operation changed nothing, even if another plan has moved the namespace meanwhile.
        if matches!(
            operation.outcome(),
            Outcome::Refused | Outcome::RolledBack | Outcome::LossUnknown
        ) {
            self.step.attempts += 1;
            return Ok(Attempt::Failed(operation.detail));
        }
        let namespace = self.namespace().await?;
        let step = &mut self.step;
        step.operation_id = id.to_owned();
        step.is_forced = operation
            .request
            .is_some_and(|request| request.kind() == OperationKind::Forced);
        step.pause = operation.switchover.and_then(|result| result.pause);
        step.failover_version = match operation.outcome == i32::from(Outcome::Done) {
            true => operation.failover_version,
            false if has_moved(step, &namespace) => namespace.failover_version.get(),
            false => {
                step.attempts += 1;
                return Ok(Attempt::Failed(operation.detail));
            }
        };
        let detail = match operation.outcome == i32::from(Outcome::Done) {
            true => String::new(),
            // This cluster knows that it is active, whatever became of the confirmation.
            false if self.deps.is_here(&namespace.active_cluster) => {
                let report = self.deps.probe.confirmed_report().await;
                let failure = cluster_probe::failure(&report);
                failure.map_or_else(String::new, |service| {
                    format!("the target cannot run workflows: {}", service.cause)
                })
            }
            // The detail of an open operation says how to make the target confirm it.
            false if operation.outcome == i32::from(Outcome::Open) => operation.detail,
            false => String::new(),
        };
        Ok(Attempt::Ended(PlanStepState::Moved, detail))
    }
}

/// Judges a dry run.
fn gate(operation: &Operation) -> Attempt {
    let blocks = |check: &&CheckResult| {
        check.severity() == Severity::Blocker && check.status() == CheckStatus::Fail
    };
    let blocker = operation
        .preflight
        .iter()
        .flat_map(|report| &report.checks)
        .find(blocks);
    let is_forced = operation
        .request
        .as_ref()
        .is_some_and(|request| request.kind() == OperationKind::Forced);
    let passed = operation.outcome() == Outcome::Ready || operation.would_proceed;
    match blocker {
        _ if !passed => Attempt::Failed(operation.detail.clone()),
        // The loss limits decide whether a partial replica may be forced.
        Some(check) if !is_forced => Attempt::Failed(format!(
            "preflight check {} failed: {}. {}",
            check.name, check.detail, check.remedy
        )),
        _ => Attempt::Ended(PlanStepState::Ready, String::new()),
    }
}

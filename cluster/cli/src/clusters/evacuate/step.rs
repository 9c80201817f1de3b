//! The outcome of one namespace in an evacuation, and its switchover outside a plan.

use proto_failover::meridian::failover::v1::{Operation, Outcome, PlanStep, StartOperationRequest};
use serde::Serialize;

use crate::{
    REFUSED, ROLLED_BACK, UNCONFIRMED, UNKNOWN, UNREACHABLE, connect::Server, grpc_error,
    operations::follow, output,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StepOutcome {
    Moved,
    /// The dry run passed.
    Ready,
    Refused,
    RolledBack,
    LossUnknown,
    /// The operation may or may not have taken effect.
    Interrupted,
    /// The active cluster changed, but the target has not confirmed it.
    Unconfirmed,
    NotStarted,
}

#[derive(Debug, Serialize)]
pub(super) struct StepResult {
    pub namespace: String,
    pub outcome: StepOutcome,
    /// The cause and the remedy, unless the step succeeded.
    pub detail: String,
    failover_version_before: i64,
    /// `None` if the active cluster is not known to have changed.
    failover_version: Option<i64>,
    /// `None` if writes are not known to have been paused.
    pub pause_ms: Option<u64>,
    /// `None` for a dry run, and if no operation was stored.
    pub operation_id: Option<String>,
}

impl StepOutcome {
    /// The exit code of a single switchover with this outcome.
    pub(super) fn exit_code(self) -> u8 {
        match self {
            Self::Moved | Self::Ready => 0,
            Self::Refused | Self::NotStarted => REFUSED,
            Self::RolledBack => ROLLED_BACK,
            Self::LossUnknown => UNKNOWN,
            Self::Interrupted => UNREACHABLE,
            Self::Unconfirmed => UNCONFIRMED,
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Moved => "moved",
            Self::Ready => "ready",
            Self::Refused => "refused",
            Self::RolledBack => "rolled back",
            Self::LossUnknown => "loss unknown",
            Self::Interrupted => "interrupted",
            Self::Unconfirmed => "unconfirmed",
            Self::NotStarted => "not started",
        }
    }

    /// A cluster or the link has failed, so further steps could leave more namespaces paused.
    pub(super) fn stops_evacuation(self) -> bool {
        matches!(self, Self::Interrupted | Self::Unconfirmed)
    }
}

impl StepResult {
    pub(super) fn new(step: &PlanStep, outcome: StepOutcome, detail: String) -> Self {
        Self {
            namespace: step.namespace.clone(),
            outcome,
            detail,
            failover_version_before: step.source_version,
            failover_version: Some(step.failover_version).filter(|version| *version != 0),
            pause_ms: output::wire_millis(step.pause.as_ref()),
            operation_id: Some(step.operation_id.clone()).filter(|id| !id.is_empty()),
        }
    }

    pub(super) fn of_operation(step: &PlanStep, operation: Operation) -> Self {
        let outcome = match operation.outcome() {
            Outcome::Done => StepOutcome::Moved,
            Outcome::Ready => StepOutcome::Ready,
            Outcome::Refused => StepOutcome::Refused,
            Outcome::RolledBack => StepOutcome::RolledBack,
            Outcome::LossUnknown => StepOutcome::LossUnknown,
            Outcome::Open => StepOutcome::Unconfirmed,
            Outcome::Interrupted | Outcome::Running | Outcome::Unspecified => {
                StepOutcome::Interrupted
            }
        };
        let pause = operation.switchover.and_then(|result| result.pause);
        Self {
            failover_version_before: operation.source_version,
            failover_version: Some(operation.failover_version).filter(|version| *version != 0),
            pause_ms: output::wire_millis(pause.as_ref()),
            operation_id: Some(operation.id).filter(|id| !id.is_empty()),
            ..Self::new(step, outcome, grpc_error::reword(&operation.detail))
        }
    }
}

/// Runs `template` for one namespace, unless another operator has moved it away.
pub(super) async fn run(
    server: &Server,
    template: &StartOperationRequest,
    step: &PlanStep,
) -> StepResult {
    let request = StartOperationRequest {
        namespace: step.namespace.clone(),
        expected_active_cluster: step.source_cluster.clone(),
        ..template.clone()
    };
    let action = "switch the namespace over";
    let started = match server.failover().start_operation(request).await {
        Ok(response) => response.into_inner().operation.unwrap_or_default(),
        Err(status) => {
            let outcome = match is_rejection(status.code()) {
                true => StepOutcome::Refused,
                false => StepOutcome::Interrupted,
            };
            let detail = output::explain(&server.failover_error(action, status));
            return StepResult::new(step, outcome, detail);
        }
    };
    let operation_id = Some(started.id.clone()).filter(|id| !id.is_empty());
    match follow::until_finished(server, action, &step.namespace, started, |_, _| ()).await {
        Ok(operation) => StepResult::of_operation(step, operation),
        Err(error) => StepResult {
            operation_id,
            ..StepResult::new(step, StepOutcome::Interrupted, output::explain(&error))
        },
    }
}

/// Whether the error proves that no operation has started.
fn is_rejection(code: tonic::Code) -> bool {
    use tonic::Code::*;
    matches!(
        code,
        InvalidArgument
            | FailedPrecondition
            | NotFound
            | PermissionDenied
            | Unauthenticated
            | ResourceExhausted
            | Unimplemented
    )
}

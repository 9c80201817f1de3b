//! Starts an operation on the server and follows it to its end.

use anyhow::Context;
use clap::{Args, builder::NonEmptyStringValueParser};
use proto_failover::meridian::failover::v1::{
    GetOperationRequest, Operation, OperationStep, Outcome, StartOperationRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

use crate::{connect::Server, grpc_error, output};

/// The step after which an operation has its preflight report.
pub(crate) const PREFLIGHT_STEP: &str = "preflight";

/// The options that switchovers and forced failovers share.
#[derive(Clone, Debug, Args)]
pub struct OperationArgs {
    /// Refuse unless this cluster is the active one.
    #[arg(long, value_name = "CLUSTER", value_parser = NonEmptyStringValueParser::new())]
    pub expect_active: Option<String>,
    /// Make the command safe to repeat: with the same key, it reports the first operation and
    /// starts no other.
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub idempotency_key: Option<String>,
    /// Refuse if the preflight checks have warnings.
    #[arg(long)]
    pub strict: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct StepShown {
    time: Option<String>,
    step: String,
    detail: String,
    #[serde(skip)]
    clock: String,
}

impl OperationArgs {
    pub(crate) fn request(&self) -> StartOperationRequest {
        StartOperationRequest {
            expected_active_cluster: self.expect_active.clone().unwrap_or_default(),
            idempotency_key: self.idempotency_key.clone().unwrap_or_default(),
            strict: self.strict,
            ..Default::default()
        }
    }
}

impl From<&OperationStep> for StepShown {
    fn from(step: &OperationStep) -> Self {
        Self {
            time: output::moment(step.time.as_ref()),
            step: step.name.clone(),
            detail: grpc_error::reword(&step.detail),
            clock: output::clock(step.time.as_ref()),
        }
    }
}

impl StepShown {
    pub(crate) fn line(&self) -> String {
        format!("{}  {:<9} {}", self.clock, self.step, self.detail)
    }
}

/// Returns the finished operation, or `None` if the caller must use the older calls: the server
/// has no failover service, or the caller's permissions predate it.
pub(crate) async fn run(
    server: &Server,
    action: &str,
    request: StartOperationRequest,
    on_step: impl FnMut(&Operation, &OperationStep),
) -> anyhow::Result<Option<Operation>> {
    let namespace = request.namespace.clone();
    let new_flags = [
        ("--strict", request.strict),
        (
            "--expect-active",
            !request.expected_active_cluster.is_empty(),
        ),
        ("--idempotency-key", !request.idempotency_key.is_empty()),
        ("--accept-loss-window", request.accept_loss_window.is_some()),
    ];
    let operation = match server.failover().start_operation(request).await {
        Ok(response) => response.into_inner().operation.unwrap_or_default(),
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
            return match new_flags.iter().find(|(_, is_set)| *is_set) {
                Some((flag, _)) => Err(server.failover_error(&format!("use {flag}"), status)),
                None => Ok(None),
            };
        }
        Err(status) => return Err(status).context(server.cannot(action)),
    };
    let finished = until_finished(server, action, &namespace, operation, on_step).await;
    finished.map(Some)
}

/// Follows an operation that has started. Fails if its outcome is unknown.
pub(crate) async fn until_finished(
    server: &Server,
    action: &str,
    namespace: &str,
    mut operation: Operation,
    mut on_step: impl FnMut(&Operation, &OperationStep),
) -> anyhow::Result<Operation> {
    let mut shown = 0;
    loop {
        for step in operation.steps.iter().skip(shown) {
            on_step(&operation, step);
        }
        shown = shown.max(operation.steps.len());
        match operation.outcome() {
            Outcome::Running => {}
            Outcome::Interrupted => {
                return Err(Status::unavailable(operation.detail)).context(server.cannot(action));
            }
            _ => return Ok(operation),
        }
        let request = GetOperationRequest {
            namespace: namespace.to_owned(),
            id: operation.id.clone(),
            wait_after_steps: i32::try_from(shown).ok(),
        };
        let response = server
            .failover()
            .get_operation(request)
            .await
            .with_context(|| {
                let failure = server.cannot(&format!("follow operation {}", operation.id));
                format!(
                    "{failure}; run `meridian namespace describe` to see which cluster is active"
                )
            })?;
        operation = response.into_inner().operation.unwrap_or_default();
    }
}

//! Requests a handover from the active cluster, which may be this one, and records its steps.

use std::time::Duration;

use cluster_rpc::origin;
use futures::TryStreamExt;
use proto_failover::meridian::failover::v1::{RequestSwitchoverRequest, StartOperationRequest};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    SwitchoverProgress, SwitchoverRequest, switchover_progress::Step,
};
use replication_peer::remotes;
use tonic::{Code, Status, codegen::BoxStream};

use crate::{
    context::MoveContext,
    extension::switchover::SOURCE_VERSION_HEADER,
    machine::{
        announce::{CONFIRMATION_TIMEOUT, unconfirmed},
        handover::progress,
    },
    operation::{conclusion::Conclusion, journal::Journal},
    peer,
};

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest silence of the active cluster before it pauses writes.
const FORECAST_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    let mut last_step = None;
    let error = match follow(context, request, journal, &mut last_step).await {
        Ok(conclusion) => return conclusion,
        Err(error) => error,
    };
    let cause = error.message();
    let reject = |detail: String| {
        journal.edit(|operation| operation.rejection_code = error.code().into());
        Conclusion::refused(detail)
    };
    match error.code() {
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::NotFound
        | Code::PermissionDenied
        | Code::Unauthenticated => reject(cause.to_owned()),
        Code::Unimplemented => reject(format!(
            "{} is a Temporal cluster and cannot run a switchover; see docs/guides/migrate-from-temporal.md",
            context.source()
        )),
        progress::UNDECIDED => Conclusion::interrupted(cause),
        // Once replication has drained, the active cluster proceeds without the link.
        _ if matches!(last_step, Some(Step::Drain | Step::Flip | Step::Announce)) => {
            unconfirmed(&context.namespace, &context.target, cause)
        }
        _ => Conclusion::interrupted(cause),
    }
}

async fn follow(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
    last_step: &mut Option<Step>,
) -> Result<Conclusion, Status> {
    let switchover = SwitchoverRequest {
        namespace: request.namespace.clone(),
        to_cluster: request.target_cluster.clone(),
        max_pause: request.max_pause,
        dry_run: request.dry_run,
        reason: request.reason.clone(),
        accept_unknown: request.accept_unknown,
        new_standby: request.new_standby.clone(),
    };
    let source = context.source();
    let mut messages = peer::within(START_TIMEOUT, source, start(context, switchover)).await?;
    let max_pause = time::duration_from_proto(request.max_pause.as_ref());
    loop {
        let is_paused = last_step.is_some_and(|step| step != Step::Forecast);
        let limit = if is_paused && !context.is_here(source) {
            max_pause + CONFIRMATION_TIMEOUT * 2
        } else {
            FORECAST_TIMEOUT
        };
        let message = peer::within(limit, source, messages.try_next()).await?;
        let message =
            message.ok_or_else(|| Status::unavailable("the switchover ended without a result"))?;
        journal.add_progress(message.clone());
        if let Some(result) = &message.result {
            return Ok(progress::conclusion_of(result, *last_step));
        }
        *last_step = Some(message.step());
    }
}

async fn start(
    context: &MoveContext,
    switchover: SwitchoverRequest,
) -> Result<BoxStream<SwitchoverProgress>, Status> {
    let (source, source_version) = (context.source(), context.namespace.failover_version.get());
    if context.calls_as_cluster() && !context.is_here(source) {
        let mut call = remotes::request(RequestSwitchoverRequest {
            namespace_id: context.namespace.id.to_string(),
            switchover: Some(switchover),
            source_version,
        });
        origin::tell(&context.actor(), call.metadata_mut());
        let mut client = peer::client(context.remotes(), source)?;
        return Ok(Box::pin(
            client.request_switchover(call).await?.into_inner(),
        ));
    }
    let mut call = context.request(switchover);
    call.metadata_mut()
        .insert(SOURCE_VERSION_HEADER, source_version.into());
    Ok(context
        .deps
        .replication
        .switchover(call)
        .await?
        .into_inner())
}

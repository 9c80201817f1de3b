//! Requests a switchover from the active cluster, which may be this one, and records its steps.

use std::time::Duration;

use futures::TryStreamExt;
use proto_messages::{
    meridian::{
        failover::v1::{Outcome, StartOperationRequest},
        replication::v1::SwitchoverRequest,
    },
    time,
};
use proto_services::meridian::replication::v1::replication_extension_service_server::ReplicationExtensionService;
use tonic::{Code, Status, metadata::AsciiMetadataValue};

use super::journal::{Conclusion, Journal};
use crate::{
    context::MoveContext,
    extension::switchover::SOURCE_VERSION_HEADER,
    peer,
    switchover::announce::{CONFIRMATION_TIMEOUT, unconfirmed},
};

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest silence of the active cluster before it pauses writes.
const FORECAST_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    let error = match follow(context, request, journal).await {
        Ok(conclusion) => return conclusion,
        Err(error) => error,
    };
    let cause = error.message();
    match error.code() {
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::NotFound
        | Code::PermissionDenied
        | Code::Unauthenticated => Conclusion(Outcome::Refused, cause.to_owned()),
        Code::Unimplemented => Conclusion(
            Outcome::Refused,
            format!(
                "{} is a Temporal cluster and cannot run a switchover; see docs/guides/migrate-from-temporal.md",
                context.source()
            ),
        ),
        // Once replication has drained, the active cluster proceeds without the link.
        _ if journal.has_step("drain") && !journal.has_step("rollback") => Conclusion(
            Outcome::Open,
            unconfirmed(&context.namespace, &context.target, cause),
        ),
        _ => Conclusion(
            Outcome::Interrupted,
            format!("{cause}. Run `meridian namespace describe` to see which cluster is active"),
        ),
    }
}

async fn follow(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Result<Conclusion, Status> {
    let mut call = context.request(SwitchoverRequest {
        namespace: request.namespace.clone(),
        to_cluster: request.target_cluster.clone(),
        max_pause: request.max_pause,
        dry_run: request.dry_run,
        reason: request.reason.clone(),
        accept_unknown: request.accept_unknown,
    });
    let version = AsciiMetadataValue::from(context.namespace.failover_version.get());
    call.metadata_mut().insert(SOURCE_VERSION_HEADER, version);
    let (source, started) = (context.source(), context.deps.extension.switchover(call));
    let mut messages = peer::within(START_TIMEOUT, source, started)
        .await?
        .into_inner();
    let max_pause = time::duration_from_proto(request.max_pause.as_ref());
    loop {
        let limit = match journal.has_step("hold") && !context.is_here(source) {
            true => max_pause + CONFIRMATION_TIMEOUT * 2,
            false => FORECAST_TIMEOUT,
        };
        let progress = peer::within(limit, source, messages.try_next()).await?;
        let progress =
            progress.ok_or_else(|| Status::unavailable("the switchover ended without a result"))?;
        if let Some(conclusion) = journal.add_progress(progress) {
            return Ok(conclusion);
        }
    }
}

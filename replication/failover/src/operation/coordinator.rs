//! Starts an operation: validates the request, stores it once for each idempotency key, and runs it.

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_ids::ClusterName;

use super::{conclusion::Conclusion, journal::Journal};
use crate::{
    context::MoveContext,
    error::FailoverError,
    machine,
    monitor::{Monitor, work::NoWork},
};

const TEXT_BYTES_MAX: usize = 16 << 10;

/// Returns the running operation, the finished dry run, or the operation that has the request's
/// idempotency key.
pub(crate) async fn start(
    context: MoveContext,
    mut request: StartOperationRequest,
) -> Result<Operation, FailoverError> {
    validate(&request)?;
    let log = context.deps.operations.clone();
    let (namespace, actor) = (context.namespace.clone(), context.actor());
    if request.reason.is_empty() {
        request.reason.clone_from(&actor.why);
    }
    if !request.dry_run
        && !request.idempotency_key.is_empty()
        && let Some(id) = log
            .store
            .id_of_key(namespace.id.as_str(), &request.idempotency_key)
            .await?
    {
        return repeat(&context, &id, request).await;
    }
    // A forced failover to the active cluster ends its handover.
    if !(request.kind() == OperationKind::Forced && namespace.pause.is_on()) {
        context.check_target_is_standby()?;
    }
    let journal = log.journal(&actor, &namespace, request.clone());
    if request.dry_run {
        journal.edit(|operation| operation.id.clear());
        let conclusion = Box::pin(run(context, request, journal.clone())).await;
        return Ok(journal.finished(conclusion));
    }
    let operation = journal.snapshot();
    let owner = log.store.insert(&operation).await?;
    if owner != operation.id {
        log.store.delete(&operation).await?;
        return repeat(&context, &owner, request).await;
    }
    let work = Box::pin(run(context, request, journal.clone()));
    log.spawn(journal, namespace.clusters.clone(), work);
    Ok(operation)
}

fn validate(request: &StartOperationRequest) -> Result<(), FailoverError> {
    let has_loss_option = request.accept_loss.is_some()
        || request.accept_loss_window.is_some()
        || request.accept_partial;
    let mut durations = request.max_pause.iter().chain(&request.accept_loss_window);
    let is_negative = request.accept_loss.is_some_and(i64::is_negative)
        || durations.any(|d| d.seconds < 0 || d.nanos < 0);
    let texts = [
        &request.reason,
        &request.idempotency_key,
        &request.expected_active_cluster,
        &request.new_standby,
    ];
    let problem = match request.kind() {
        OperationKind::Unspecified
        | OperationKind::NamespaceUpdate
        | OperationKind::Automatic
        | OperationKind::ContinueAlone => {
            "kind must be OPERATION_KIND_SWITCHOVER or OPERATION_KIND_FORCED"
        }
        OperationKind::Switchover if has_loss_option => {
            "accept_loss, accept_loss_window and accept_partial apply only to a forced failover"
        }
        OperationKind::Forced if !request.new_standby.is_empty() => {
            "new_standby applies only to a switchover"
        }
        _ if is_negative => "accept_loss, accept_loss_window and max_pause must not be negative",
        _ if texts.iter().any(|text| TEXT_BYTES_MAX < text.len()) => {
            "reason, idempotency_key, expected_active_cluster and new_standby are limited to 16 KiB each"
        }
        _ => return Ok(()),
    };
    Err(FailoverError::Invalid(problem.to_owned()))
}

/// Returns the operation `id`, if `request` differs from its request only in the reason.
async fn repeat(
    context: &MoveContext,
    id: &str,
    mut request: StartOperationRequest,
) -> Result<Operation, FailoverError> {
    let log = &context.deps.operations;
    let operation = log.get(context.namespace.id.as_str(), id, None).await?;
    let first = operation.request.clone().unwrap_or_default();
    request.reason.clone_from(&first.reason);
    match first == request {
        true => Ok(operation),
        false => Err(FailoverError::KeyReused(operation.id)),
    }
}

async fn run(context: MoveContext, request: StartOperationRequest, journal: Journal) -> Conclusion {
    let conclusion = Box::pin(machine::request::run(&context, &request, &journal)).await;
    if conclusion.outcome != Outcome::Done {
        return conclusion;
    }
    conclude_by_work(context.monitor(), &context.target, &context.namespace).await
}

/// Concludes an operation whose target has become active. It is done only if the target then works.
pub(crate) async fn conclude_by_work(
    monitor: &Monitor,
    target: &ClusterName,
    namespace: &Namespace,
) -> Conclusion {
    let Err(NoWork { cause }) = monitor.wait_for_work(target, namespace).await else {
        return Conclusion::done();
    };
    let detail = format!(
        "{target} is active, but has not shown that it can run workflows: {cause}. Restore that service, \
         or move the namespace to another cluster"
    );
    Conclusion::new(Outcome::Open, detail)
}

//! Starts an operation: validation, idempotency, and the steps that both kinds share.

use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_ids::ClusterName;

use super::{
    forced,
    journal::{Conclusion, Journal},
    planned,
};
use crate::{
    context::MoveContext,
    error::FailoverError,
    preflight::{checks, evidence::Evidence, gather, loss, names::TARGET_SERVICES, verdict},
    serving::{self, NoWork},
};

const TEXT_BYTES_MAX: usize = 16 << 10;

/// Returns the running operation, the finished dry run, or the operation that has the request's
/// idempotency key.
pub(crate) async fn start(
    context: MoveContext,
    mut request: StartOperationRequest,
) -> Result<Operation, FailoverError> {
    validate(&request)?;
    let log = context.deps.services().operations.clone();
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
        _ if is_negative => "accept_loss, accept_loss_window and max_pause must not be negative",
        _ if texts.iter().any(|text| TEXT_BYTES_MAX < text.len()) => {
            "reason, idempotency_key and expected_active_cluster are limited to 16 KiB each"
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
    let log = &context.deps.services().operations;
    let operation = log.get(context.namespace.id.as_str(), id, None).await?;
    let first = operation.request.clone().unwrap_or_default();
    request.reason.clone_from(&first.reason);
    match first == request {
        true => Ok(operation),
        false => Err(FailoverError::KeyReused(operation.id)),
    }
}

/// An operation is done only when the new active cluster has done work.
async fn run(context: MoveContext, request: StartOperationRequest, journal: Journal) -> Conclusion {
    let conclusion = Box::pin(change_active(&context, &request, &journal)).await;
    match conclusion.0 {
        Outcome::Done => conclude_by_work(&context.target, serving::wait_for_work(&context).await),
        _ => conclusion,
    }
}

/// Concludes an operation whose target has become active, by whether it then did work.
pub(crate) fn conclude_by_work(target: &ClusterName, work: Result<(), NoWork>) -> Conclusion {
    let Err(NoWork { cause }) = work else {
        return Conclusion(Outcome::Done, String::new());
    };
    let detail = format!(
        "{target} is active, but has not shown that it can run workflows: {cause}. Restore that service, \
         or move the namespace to another cluster"
    );
    Conclusion(Outcome::Open, detail)
}

async fn change_active(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    let (expected, active) = (&request.expected_active_cluster, context.source());
    if !expected.is_empty() && expected != active.as_str() {
        let detail = format!("the active cluster is {active}, but --expect-active is {expected}");
        return Conclusion(Outcome::Refused, detail);
    }
    if *active == context.target {
        return forced::end_handover(context, request, journal).await;
    }
    let is_forced = request.kind() == OperationKind::Forced;
    let mut evidence = match is_forced {
        true => gather::with_comparison(context).await,
        false => gather::without_comparison(context).await,
    };
    if let Some(refusal) = preflight(&evidence, request, journal) {
        return refusal;
    }
    if is_forced {
        return forced::run(context, request, &evidence, journal).await;
    }
    let conclusion = planned::run(context, request, journal).await;
    if let Some(comparison) = journal
        .snapshot()
        .switchover
        .and_then(|result| result.completeness)
    {
        loss::add_comparison(&mut evidence, comparison);
        journal.edit(|operation| {
            operation.preflight = Some(checks::report(&evidence, request.strict))
        });
    }
    conclusion
}

/// Records the checks. Refuses in strict mode, and if a switchover would stop the application.
fn preflight(
    evidence: &Evidence,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Option<Conclusion> {
    let report = checks::report(evidence, request.strict);
    let failures = verdict::strict_failures(evidence, &report.checks).join(", ");
    let names = |status| {
        let checks = report.checks.iter().filter(|c| c.status() == status);
        Vec::from_iter(checks.map(|c| c.name.as_str()))
    };
    let (passed, failed) = (names(CheckStatus::Pass), names(CheckStatus::Fail));
    let mut summary = format!("{} checks passed, {} failed", passed.len(), failed.len());
    if !failed.is_empty() {
        summary = format!("{summary}: {}", failed.join(", "));
    }
    let stops_work =
        |c: &&CheckResult| c.name == TARGET_SERVICES && c.status() == CheckStatus::Fail;
    let outage = report.checks.iter().find(stops_work).cloned();
    journal.edit(|operation| operation.preflight = Some(report));
    journal.step("preflight", summary);
    if let Some(check) = outage.filter(|_| request.kind() != OperationKind::Forced) {
        let detail = format!(
            "the target cannot run workflows: {}. {}",
            check.detail, check.remedy
        );
        return Some(Conclusion(Outcome::Refused, detail));
    }
    (request.strict && !failures.is_empty()).then(|| {
        let detail = format!(
            "--strict is set, and these checks did not pass: {failures}. See `meridian preflight`"
        );
        Conclusion(Outcome::Refused, detail)
    })
}

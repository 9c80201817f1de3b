//! A forced failover: changes the active cluster here, without waiting for replication.

use std::sync::Arc;

use cluster_audit::{Action, Begun};
use namespaces::{
    Namespace, Refusal,
    rules::{Activation, Expected, Transition, Update},
};
use proto_failover::meridian::failover::v1::{LossForecast, Outcome, StartOperationRequest};
use replication_verify::completeness::is_complete;

use super::{
    journal::{Conclusion, Journal},
    loss_limits::{self, Loss},
    planned,
};
use crate::{
    context::MoveContext,
    preflight::{checks, evidence::Evidence, gather},
    switchover::announce,
};

pub(super) async fn run(
    context: &MoveContext,
    request: &StartOperationRequest,
    evidence: &Evidence,
    journal: &Journal,
) -> Conclusion {
    let forecast = &evidence.forecast;
    // A running cluster acknowledges more writes after the comparison. Only the switchover protocol
    // can promise that none is lost.
    if request.accept_loss == Some(0) && has_every_run(forecast) {
        return match drain(context, request, journal).await {
            Conclusion(outcome @ (Outcome::Refused | Outcome::RolledBack), cause) => {
                without_drain(context, request, journal, Conclusion(outcome, cause)).await
            }
            conclusion => conclusion,
        };
    }
    within_limits(context, request, forecast, journal).await
}

fn has_every_run(forecast: &LossForecast) -> bool {
    forecast.comparison.as_ref().is_some_and(is_complete)
}

/// Runs the switchover protocol, and audits it here as a forced failover.
async fn drain(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    if request.dry_run {
        return planned::run(context, request, journal).await;
    }
    let begun = match begin_audit(context, request).await {
        Ok(begun) => begun,
        Err(refusal) => return failure(&refusal),
    };
    let conclusion = planned::run(context, request, journal).await;
    let (failure, after) = match &conclusion {
        Conclusion(Outcome::Done | Outcome::Open, _) => {
            let manager = &context.deps.cluster().manager;
            let stored = manager.get_by_id(&context.namespace.id).await;
            let after = stored.map(|namespace| audited_result(&namespace, journal));
            (None, after.unwrap_or_default())
        }
        Conclusion(_, cause) => (Some(cause.as_str()), String::new()),
    };
    let audit = &context.deps.services().audit;
    audit.end(begun, failure, after).await;
    conclusion
}

/// Decides after a switchover has failed. Writes continue in the active cluster, so the loss is
/// unknown even if a new comparison finds nothing missing.
async fn without_drain(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
    Conclusion(outcome, cause): Conclusion,
) -> Conclusion {
    let refusal = format!("--accept-loss is 0, which needs a switchover: {cause}");
    if !request.accept_unknown {
        let remedy = "To rely on a comparison of the runs instead, pass --accept-unknown";
        return Conclusion(outcome, format!("{refusal}. {remedy}"));
    }
    let evidence = Box::pin(gather::with_comparison(context)).await;
    if !has_every_run(&evidence.forecast) {
        return Conclusion(outcome, refusal);
    }
    journal.edit(|operation| {
        // The ledger tracks only operations without a switchover result.
        operation.switchover = None;
        operation.preflight = Some(checks::report(&evidence, request.strict));
    });
    let detail = format!("continuing without a switchover (--accept-unknown): {cause}");
    journal.step("force", detail);
    within_limits(context, request, &evidence.forecast, journal).await
}

async fn within_limits(
    context: &MoveContext,
    request: &StartOperationRequest,
    forecast: &LossForecast,
    journal: &Journal,
) -> Conclusion {
    match loss_limits::check(request, forecast) {
        Err(refusal) => refusal,
        Ok(Loss::Unbounded) if request.dry_run => {
            journal.edit(|operation| operation.would_proceed = true);
            Conclusion(Outcome::LossUnknown, String::new())
        }
        Ok(_) if request.dry_run => Conclusion(Outcome::Ready, String::new()),
        Ok(_) => {
            let activation = match forecast.claimed_guarantee() {
                Some(_) => Activation::InSync,
                None => Activation::Requested,
            };
            activate(context, request, activation, journal).await
        }
    }
}

/// Resumes writes in the cluster that is already active.
pub(super) async fn end_handover(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    if request.accept_unknown && !request.dry_run {
        return activate(context, request, Activation::Requested, journal).await;
    }
    let (name, target) = (&context.namespace.name, &context.target);
    let recovery = context
        .deps
        .cluster()
        .clusters
        .current()
        .recovery([&*context.namespace]);
    let recovery = recovery
        .map(|r| format!(". {}", r.description))
        .unwrap_or_default();
    let detail = format!(
        "writes to {name} are paused in {target} (handover). If the database of {target} was \
         restored from a backup, another cluster may have newer data: fail over to that cluster \
         with --to, then switch back with a switchover. To make {target} active anyway with a \
         higher failover version, pass --accept-unknown; conflicting writes in other clusters then \
         lose. See docs/runbooks/restored-database.md{recovery}"
    );
    Conclusion(Outcome::LossUnknown, detail)
}

async fn activate(
    context: &MoveContext,
    request: &StartOperationRequest,
    activation: Activation,
    journal: &Journal,
) -> Conclusion {
    let (audit, target) = (&context.deps.services().audit, &context.target);
    let begun = match begin_audit(context, request).await {
        Ok(begun) => begun,
        Err(refusal) => return failure(&refusal),
    };
    let changed = match change_active(context, activation).await {
        Ok(changed) => changed,
        Err(refusal) => {
            audit
                .end(begun, Some(&refusal.to_string()), String::new())
                .await;
            return failure(&refusal);
        }
    };
    journal.changed_active(target.as_str(), changed.failover_version.get());
    let after = audited_result(&changed, journal);
    audit.end(begun, None, after).await;
    if !context.is_here(target) {
        if let Err(error) = announce::wait_until_active(context.remotes(), &changed).await {
            return Conclusion(
                Outcome::Open,
                announce::unconfirmed(&changed, target, error.message()),
            );
        }
        journal.step("announce", format!("{target} confirmed the change"));
    }
    Conclusion(Outcome::Done, String::new())
}

async fn begin_audit(
    context: &MoveContext,
    request: &StartOperationRequest,
) -> Result<Begun, Refusal> {
    let name = &context.namespace.name;
    let mut actor = context.actor();
    actor.why.clone_from(&request.reason);
    // Audit queries find every forced failover under this name, whichever client requested it.
    let action = Action {
        what: "UpdateNamespace".to_owned(),
        namespace: name.to_string(),
        target: name.to_string(),
        before: context.namespace.brief(),
    };
    Ok(context.deps.services().audit.begin(&actor, action).await?)
}

fn audited_result(namespace: &Namespace, journal: &Journal) -> String {
    let id = journal.snapshot().id;
    format!("{}; forced failover {id}", namespace.brief())
}

/// Makes the target active, unless another failover has happened since the checks.
async fn change_active(
    context: &MoveContext,
    activation: Activation,
) -> Result<Arc<Namespace>, Refusal> {
    let manager = &context.deps.cluster().manager;
    let mut known = context.namespace.clone();
    loop {
        let update = Update::of(
            Transition::Activate(context.target.clone(), activation),
            Expected::Version(known.notification_version),
        );
        let refusal = match manager.update(&known.name, update).await {
            Ok(changed) => return Ok(changed),
            Err(refusal) => refusal,
        };
        let stored = manager.get_by_id(&known.id).await?;
        if stored.notification_version == known.notification_version {
            return Err(refusal);
        }
        // The write may have committed although its response was lost.
        if stored.active_cluster == context.target && !stored.pause.is_on() {
            return Ok(stored);
        }
        if stored.failover_version != known.failover_version {
            return Err(Refusal::Precondition(format!(
                "{} became active during the checks; repeat the command if it still applies",
                stored.active_cluster
            )));
        }
        known = stored;
    }
}

fn failure(refusal: &Refusal) -> Conclusion {
    match refusal {
        Refusal::Invalid(_)
        | Refusal::Precondition(_)
        | Refusal::NamespaceNotFound(_)
        | Refusal::ClusterNotFound(_) => Conclusion(Outcome::Refused, refusal.to_string()),
        _ => Conclusion(
            Outcome::Interrupted,
            format!("{refusal}. Run `meridian namespace describe` to see which cluster is active"),
        ),
    }
}

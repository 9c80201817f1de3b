//! The actions of an operator's or a plan's request, in the cluster that coordinates it.

use cluster_audit::{Action, Begun};
use cluster_runtime::terminal::counted;
use namespaces::{Namespace, Refusal, rules::Activation};
use proto_failover::meridian::failover::v1::{
    CheckResult, CheckStatus, OperationKind, Outcome, Severity, StartOperationRequest,
};
use replication_failover_rules::{Kind, Mode, Request, RequestAction};
use replication_verify::completeness::is_complete;

use super::{
    announce,
    executor::{self, Actions},
    row::{Change, NamespaceRow, WriteError},
};
use crate::{
    context::MoveContext,
    operation::{
        conclusion::Conclusion,
        journal::Journal,
        loss_limits::{self, Loss},
    },
    preflight::{checks, evidence::Evidence, gather, loss, names::DURABILITY, switchover, verdict},
};

mod delegate;

const NEEDS_SWITCHOVER: &str = "--accept-loss is 0, which needs a switchover";

struct RequestActions<'a> {
    context: &'a MoveContext,
    request: &'a StartOperationRequest,
    journal: &'a Journal,
    /// From the last preflight. A recovery has none.
    evidence: Option<Evidence>,
    /// Why the handover of a forced failover did not happen.
    failed_handover: Option<Conclusion>,
}

/// Runs the request until the target is active, and adds its steps to `journal`.
pub(crate) async fn run(
    context: &MoveContext,
    request: &StartOperationRequest,
    journal: &Journal,
) -> Conclusion {
    let procedure = Request {
        kind: match request.kind() {
            OperationKind::Forced if *context.source() == context.target => Kind::Recovery,
            OperationKind::Forced if request.accept_loss == Some(0) => Kind::ForcedWithoutLoss,
            OperationKind::Forced => Kind::Forced,
            _ => Kind::Switchover,
        },
        mode: if request.dry_run {
            Mode::DryRun
        } else {
            Mode::Apply
        },
        accepts_unknown: request.accept_unknown,
    };
    let mut actions = RequestActions {
        context,
        request,
        journal,
        evidence: None,
        failed_handover: None,
    };
    let mut row = NamespaceRow::new(
        &context.deps.cluster,
        context.namespace.clone(),
        context.target.clone(),
    );
    executor::run(procedure, &mut actions, &mut row).await
}

impl Actions<RequestAction> for RequestActions<'_> {
    async fn perform(
        &mut self,
        action: RequestAction,
        row: &mut NamespaceRow,
    ) -> Result<(), Conclusion> {
        match action {
            RequestAction::CheckActive => self.check_active(),
            RequestAction::CheckRecovery => self.check_recovery(),
            RequestAction::Preflight => self.preflight().await,
            RequestAction::CheckEveryRun => self.check_every_run(),
            RequestAction::Delegate if self.is_forced() => self.delegate_forced().await,
            RequestAction::Delegate => self.delegate_switchover().await,
            RequestAction::CompareAgain => self.compare_again().await,
            RequestAction::CheckLoss => self.check_loss(),
            RequestAction::Force => self.force(row).await,
            RequestAction::AwaitTarget => self.await_target(row.current()).await,
        }
    }
}

impl RequestActions<'_> {
    fn is_forced(&self) -> bool {
        self.request.kind() == OperationKind::Forced
    }

    fn evidence(&mut self) -> &mut Evidence {
        self.evidence
            .as_mut()
            .expect("the rules run the preflight first")
    }

    fn check_active(&self) -> Result<(), Conclusion> {
        let expected = &self.request.expected_active_cluster;
        let active = self.context.source();
        if expected.is_empty() || expected == active.as_str() {
            return Ok(());
        }
        Err(Conclusion::refused(format!(
            "the active cluster is {active}, but --expect-active is {expected}"
        )))
    }

    /// A dry run always reports the unknown loss.
    fn check_recovery(&self) -> Result<(), Conclusion> {
        if self.request.accept_unknown && !self.request.dry_run {
            return Ok(());
        }
        let MoveContext {
            deps,
            namespace,
            target,
            ..
        } = self.context;
        let name = &namespace.name;
        let recovery = deps.cluster.clusters.current().recovery([&**namespace]);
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
        Err(Conclusion::new(Outcome::LossUnknown, detail))
    }

    /// Records the checks. Refuses in strict mode, and if a switchover would stop the application.
    async fn preflight(&mut self) -> Result<(), Conclusion> {
        let mut evidence = if self.is_forced() {
            gather::with_comparison(self.context).await
        } else {
            gather::without_comparison(self.context).await
        };
        if !self.request.new_standby.is_empty()
            && let Ok(facts) = &mut evidence.target.facts
        {
            // The target need not be the standby: the handover compares both new clusters.
            facts.checks.retain(|check| check.name != DURABILITY);
        }
        let report = checks::report(&evidence, self.request.strict);
        let strict_failures = verdict::strict_failures(&evidence, &report.checks).join(", ");
        self.evidence = Some(evidence);
        self.journal
            .edit(|operation| operation.preflight = Some(report.clone()));
        self.journal.step("preflight", summarize(&report.checks));
        if !self.is_forced() {
            switchover::check_target_services(&report)?;
        }
        if self.request.strict && !strict_failures.is_empty() {
            return Err(Conclusion::refused(format!(
                "--strict is set, and these checks did not pass: {strict_failures}. See `meridian preflight`"
            )));
        }
        Ok(())
    }

    fn record_checks_again(&mut self) {
        let is_strict = self.request.strict;
        let report = checks::report(self.evidence(), is_strict);
        self.journal
            .edit(|operation| operation.preflight = Some(report));
    }

    fn check_every_run(&mut self) -> Result<(), Conclusion> {
        match &self.evidence().forecast.comparison {
            Some(found) if is_complete(found) => Ok(()),
            _ => Err(Conclusion::refused("the target may be missing runs")),
        }
    }

    async fn delegate_switchover(&mut self) -> Result<(), Conclusion> {
        let conclusion = delegate::run(self.context, self.request, self.journal).await;
        let result = self.journal.snapshot().switchover;
        if let Some(comparison) = result.and_then(|result| result.completeness) {
            loss::add_comparison(self.evidence(), comparison);
            self.record_checks_again();
        }
        conclusion.into_result()
    }

    /// Audits the handover here as a forced failover.
    async fn delegate_forced(&mut self) -> Result<(), Conclusion> {
        let deps = &self.context.deps;
        let mut begun = None;
        if !self.request.dry_run {
            begun = Some(self.begin_audit().await?);
        }
        let mut conclusion = delegate::run(self.context, self.request, self.journal).await;
        if let Some(begun) = begun {
            let audit = &deps.audit;
            if matches!(conclusion.outcome, Outcome::Done | Outcome::Open) {
                let stored = deps
                    .cluster
                    .manager
                    .get_by_id(&self.context.namespace.id)
                    .await;
                let after = stored.map(|namespace| self.audited_result(&namespace));
                audit.end(begun, None, after.unwrap_or_default()).await;
            } else {
                audit
                    .end(begun, Some(&conclusion.detail), String::new())
                    .await;
            }
        }
        self.failed_handover = conclusion.clone().into_result().err();
        if matches!(conclusion.outcome, Outcome::Refused | Outcome::RolledBack) {
            conclusion.detail = format!(
                "{NEEDS_SWITCHOVER}: {}. To rely on a comparison of the runs instead, pass --accept-unknown",
                conclusion.detail
            );
        }
        conclusion.into_result()
    }

    async fn compare_again(&mut self) -> Result<(), Conclusion> {
        let Conclusion { outcome, detail } = self
            .failed_handover
            .take()
            .expect("the rules try a handover first");
        self.evidence = Some(Box::pin(gather::with_comparison(self.context)).await);
        if self.check_every_run().is_err() {
            return Err(Conclusion::new(
                outcome,
                format!("{NEEDS_SWITCHOVER}: {detail}"),
            ));
        }
        // The ledger tracks only operations without a switchover result.
        self.journal.edit(|operation| operation.switchover = None);
        self.record_checks_again();
        self.journal.step(
            "force",
            format!("continuing without a switchover (--accept-unknown): {detail}"),
        );
        Ok(())
    }

    fn check_loss(&mut self) -> Result<(), Conclusion> {
        match loss_limits::check(self.request, &self.evidence().forecast)? {
            Loss::Unbounded if self.request.dry_run => {
                self.journal
                    .edit(|operation| operation.would_proceed = true);
                Err(Conclusion::new(Outcome::LossUnknown, ""))
            }
            Loss::Unbounded | Loss::Accepted => Ok(()),
        }
    }

    async fn force(&self, row: &mut NamespaceRow) -> Result<(), Conclusion> {
        let forecast = self.evidence.as_ref().map(|evidence| &evidence.forecast);
        let activation = match forecast.and_then(|forecast| forecast.claimed_guarantee()) {
            Some(_) => Activation::InSync,
            None => Activation::Requested,
        };
        let audit = &self.context.deps.audit;
        let begun = self.begin_audit().await?;
        if let Err(error) = row.write(Change::Force(activation)).await {
            let cause = error.to_string();
            audit.end(begun, Some(&cause), String::new()).await;
            return Err(match error {
                WriteError::Unknown
                | WriteError::Refused(Refusal::Store(_) | Refusal::Contended) => {
                    Conclusion::interrupted(&cause)
                }
                _ => Conclusion::refused(cause),
            });
        }
        let changed = row.current();
        self.journal.changed_active(
            changed.active_cluster.as_str(),
            changed.failover_version.get(),
        );
        audit.end(begun, None, self.audited_result(changed)).await;
        Ok(())
    }

    async fn await_target(&self, changed: &Namespace) -> Result<(), Conclusion> {
        let target = &self.context.target;
        if !self.context.is_here(target) {
            let confirmed = announce::wait_until_active(self.context.remotes(), changed).await;
            confirmed.map_err(|error| announce::unconfirmed(changed, target, error.message()))?;
            self.journal
                .step("announce", format!("{target} confirmed the change"));
        }
        Ok(())
    }

    async fn begin_audit(&self) -> Result<Begun, Conclusion> {
        let namespace = &self.context.namespace;
        let mut actor = self.context.actor();
        actor.why.clone_from(&self.request.reason);
        // Audit queries find every forced failover under this name, whichever client requested it.
        let action = Action {
            what: "UpdateNamespace".to_owned(),
            namespace: namespace.name.to_string(),
            target: namespace.name.to_string(),
            before: namespace.brief(),
        };
        let begun = self.context.deps.audit.begin(&actor, action).await;
        begun.map_err(|error| Conclusion::interrupted(&Refusal::from(error).to_string()))
    }

    fn audited_result(&self, namespace: &Namespace) -> String {
        format!(
            "{}; forced failover {}",
            namespace.brief(),
            self.journal.snapshot().id
        )
    }
}

fn summarize(checks: &[CheckResult]) -> String {
    let mut passed = 0;
    let mut failures = Vec::new();
    let mut warnings = Vec::new();
    for check in checks {
        match (check.status(), check.severity()) {
            (CheckStatus::Pass, _) => passed += 1,
            (CheckStatus::Fail, Severity::Warning) => warnings.push(check.name.as_str()),
            (CheckStatus::Fail, _) => failures.push(check.name.as_str()),
            _ => {}
        }
    }
    let mut summary = format!("{passed} checks passed, {} failed", failures.len());
    if !failures.is_empty() {
        summary += &format!(": {}", failures.join(", "));
    }
    if !warnings.is_empty() {
        let count = counted(warnings.len(), "warning");
        summary += &format!("; {count}: {}", warnings.join(", "));
    }
    summary
}

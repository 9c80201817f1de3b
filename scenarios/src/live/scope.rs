//! Keeps the report of a live drill to what the drill measured.

use crate::{
    check::Checker,
    definition::{Action, Drill},
    report::Report,
};

/// Returns what a passed run of the drill does not prove.
pub(super) fn not_tested(drill: &Drill) -> Vec<String> {
    let has = |is: fn(&Action) -> bool| drill.steps.iter().any(|step| contains(&step.action, is));
    let items = [
        (
            true,
            "Your namespaces: only the canary was moved, and the RPO and RTO are the canary's.",
        ),
        (
            has(|action| matches!(action, Action::PauseReplication { .. })),
            "Your usual loss: the RPO is the replication pause that the drill created.",
        ),
        (
            !has(|action| matches!(action, Action::Failover { .. })),
            "A forced failover, and the writes that it would lose.",
        ),
        (
            !has(|action| matches!(action, Action::Switchover { .. })),
            "A switchover.",
        ),
        (
            true,
            "An outage: the drill stopped no cluster, so the RTO excludes detection and timeouts.",
        ),
        (
            true,
            "Your workers, clients, load balancer and DNS, and the standby under your full load.",
        ),
        (
            true,
            "Whether the clusters share a database server, a zone or another point of failure.",
        ),
    ];
    let items = items.into_iter().filter(|(applies, _)| *applies);
    items.map(|(_, text)| text.to_owned()).collect()
}

fn contains(action: &Action, is: fn(&Action) -> bool) -> bool {
    is(action)
        || match action {
            Action::OneOf { actions } => actions.iter().any(|inner| contains(inner, is)),
            Action::Switchover { meanwhile, .. } => meanwhile.iter().any(|m| contains(m, is)),
            _ => false,
        }
}

/// Leaves the recovery point as the only loss figure. The checkers count other things: the writes
/// that lost a conflict after both clusters converged, and the ledger's entries, one per event.
pub(super) fn keep_one_loss_figure(report: &mut Report) {
    if report.measured.rpo_writes.unwrap_or(0) == 0 {
        return;
    }
    for judgement in report.judgements.iter_mut().filter(|j| j.passed) {
        let finding = match judgement.checker {
            Checker::AcknowledgedWrites if judgement.rule == crate::check::ACKNOWLEDGED_RULE => {
                "after the clusters converged, each is in the winning history or a losing branch"
            }
            Checker::Ledger => "each has an entry that agrees with the histories",
            _ => continue,
        };
        finding.clone_into(&mut judgement.finding);
    }
}

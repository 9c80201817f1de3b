//! Decides whether a namespace's workflows run, which is the first thing that an operator asks. Pure.

use namespaces::{Namespace, SyncPhase};
use proto_failover::meridian::failover::v1::{
    Availability, ClusterStatus, Operation, OperationKind, ReadinessState, ServingState,
};
use proto_ids::ClusterName;

use crate::readiness::Judged;

/// What this cluster knows besides a namespace's verdicts.
pub(super) struct Circumstances<'a> {
    pub here: &'a ClusterName,
    pub clusters: &'a [ClusterStatus],
    /// The namespace's newest operation.
    pub last: Option<&'a Operation>,
    /// Whether this host has found the namespace's standby overdue.
    pub is_standby_overdue: bool,
    pub has_lost_witness: bool,
}

/// Returns the verdict and its reason.
pub(super) fn of(judged: &Judged, known: &Circumstances<'_>) -> (Availability, String) {
    let Circumstances { here, clusters, .. } = *known;
    let active = (judged.successor.as_ref()).unwrap_or(&judged.namespace.active_cluster);
    let report = clusters.iter().find(|it| it.name == active.as_str());
    let state = report.and_then(|it| Some(it.serving.as_ref()?.state()));
    let has_responded = active == here || report.is_some_and(|it| it.error.is_empty());
    match state {
        Some(ServingState::Down) => {
            return (
                Availability::Down,
                format!("the active cluster {active} does no work"),
            );
        }
        _ if !has_responded && judged.successor.is_some() => {
            return (
                Availability::Unknown,
                format!(
                    "the witness shows that {active} has taken over, but {here} cannot reach it"
                ),
            );
        }
        _ if !has_responded => {
            return (
                Availability::Unknown,
                format!("the active cluster {active} does not respond to {here}"),
            );
        }
        Some(ServingState::Degraded) if !only_side_services_fail(judged) => {
            return (
                Availability::Impaired,
                format!("some work fails in the active cluster {active}"),
            );
        }
        _ => {}
    }
    if judged.successor.is_some() {
        return (
            Availability::TakenOver,
            format!("{active} has taken over, and {here} has not applied that yet"),
        );
    }
    of_serving_cluster(judged, known)
}

fn only_side_services_fail(judged: &Judged) -> bool {
    (judged.verdicts.iter()).any(|it| it.state() == ReadinessState::Degraded)
}

fn of_serving_cluster(judged: &Judged, known: &Circumstances<'_>) -> (Availability, String) {
    let namespace = &judged.namespace;
    let active = &namespace.active_cluster;
    let has = |state| judged.verdicts.iter().any(|it| it.state() == state);
    if has(ReadinessState::Restored) {
        let text = "a database was restored from a backup, which can block writes";
        return (Availability::Impaired, text.to_owned());
    }
    if has(ReadinessState::WritesPaused) {
        return (
            Availability::Impaired,
            format!("writes are paused in {active}"),
        );
    }
    let lost = judged
        .verdicts
        .iter()
        .filter(|it| it.state() == ReadinessState::StandbyDown);
    let lost = Vec::from_iter(lost.map(|it| it.standby_cluster.as_str()));
    if let Some(sync) = namespace.synchronous()
        && let Some(standby) = sync.standby.filter(|it| lost.contains(&it.as_str()))
    {
        // A standby that has lost its database does not learn that the active cluster has gone on.
        let waits = if active == known.here {
            sync.phase != SyncPhase::CatchingUp
        } else {
            judged.waits_for_standby != Some(false)
        };
        if waits {
            return of_waiting_cluster(namespace, standby, known);
        }
    }
    if lost.is_empty() || lost.len() < judged.verdicts.len() {
        return (Availability::Running, format!("workflows run in {active}"));
    }
    let lost = lost.join(" and ");
    // Only the phase shows that the standby has not been back since the operation.
    let is_catching_up =
        (namespace.synchronous()).is_some_and(|it| it.phase == SyncPhase::CatchingUp);
    let version = namespace.failover_version.get();
    let last = (known.last).filter(|it| is_catching_up && it.failover_version == version);
    match last.and_then(|it| it.request.as_ref()).map(|it| it.kind()) {
        Some(OperationKind::Automatic) => (
            Availability::TakenOver,
            format!("{active} has taken over from {lost}, and no write was lost"),
        ),
        Some(OperationKind::Forced) => (
            Availability::TakenOver,
            format!("an operator has forced a failover to {active}, and {lost} is unavailable"),
        ),
        _ => (
            Availability::Alone,
            format!("workflows run in {active}, and the standby {lost} is unavailable"),
        ),
    }
}

/// For an active cluster whose writes wait for a standby that has not responded to the status in time.
fn of_waiting_cluster(
    namespace: &Namespace,
    standby: &ClusterName,
    known: &Circumstances<'_>,
) -> (Availability, String) {
    let active = &namespace.active_cluster;
    let is_slow = |it: &ClusterStatus| {
        it.name == standby.as_str()
            && (it.serving.as_ref()).is_some_and(|it| it.state() == ServingState::Slow)
    };
    let may_be_deposed =
        active == known.here && known.has_lost_witness && namespace.automatic_policy().is_some();
    let (availability, state) = if known.clusters.iter().any(is_slow) && !known.is_standby_overdue {
        (Availability::Impaired, "is slow")
    } else if may_be_deposed {
        (Availability::Unknown, "is unavailable or has taken over")
    } else {
        (Availability::Down, "is unavailable")
    };
    let detail = format!("writes in {active} wait for the standby {standby}, which {state}");
    (availability, detail)
}

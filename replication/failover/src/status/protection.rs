//! Compares a namespace's configuration with its verdicts. Pure.

use cluster_runtime::terminal::shell_option;
use namespaces::{Namespace, Setting, SyncPhase};
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, NamespaceStatus, Protection, Readiness, ReadinessState,
    Verdict,
};
use proto_ids::ClusterName;

use crate::{automatic::warning, readiness::Judged};

#[derive(Default)]
struct Reason {
    cause: String,
    remedy: String,
}

pub(super) fn of(
    judged: Judged,
    here: &ClusterName,
    automatic: Option<&AutomaticFailover>,
) -> NamespaceStatus {
    let configured = configured(&judged.namespace);
    let current = observed(&judged, automatic).min(configured);
    let Reason { cause, remedy } = reason(&judged, here, automatic, current).unwrap_or_default();
    let active = (judged.successor.as_ref()).unwrap_or(&judged.namespace.active_cluster);
    NamespaceStatus {
        namespace: judged.namespace.name.to_string(),
        active_cluster: active.to_string(),
        configured: configured.into(),
        current: current.into(),
        is_protected: current == configured
            && judged.successor.is_none()
            && judged.verdicts.iter().all(is_sound),
        cause,
        remedy,
        standbys: judged.verdicts,
        automatic: automatic.cloned(),
        ..NamespaceStatus::default()
    }
}

fn configured(namespace: &Namespace) -> Protection {
    if matches!(namespace.automatic_setting(), Setting::On(policy) if !policy.observes) {
        Protection::Automatic
    } else if namespace.synchronous().is_some() {
        Protection::Synchronous
    } else if 1 < namespace
        .clusters
        .iter()
        .filter(|it| !namespace.is_spare_in(it))
        .count()
    {
        Protection::Asynchronous
    } else {
        Protection::None
    }
}

fn observed(judged: &Judged, automatic: Option<&AutomaticFailover>) -> Protection {
    if automatic.is_some_and(|automatic| automatic.state() == AutomaticState::Armed) {
        Protection::Automatic
    } else if judged.is_guaranteed {
        Protection::Synchronous
    } else if judged.verdicts.iter().any(is_go) {
        Protection::Asynchronous
    } else {
        Protection::None
    }
}

fn is_go(readiness: &Readiness) -> bool {
    readiness.verdict() == Verdict::Go
}

/// GO only means that a move would lose nothing. A cluster whose visibility store has found the
/// volume full still has that verdict, and would stop soon after a takeover.
fn is_sound(readiness: &Readiness) -> bool {
    is_go(readiness)
        && matches!(
            readiness.state(),
            ReadinessState::Ready | ReadinessState::Warning
        )
}

fn failover_command(readiness: &Readiness) -> String {
    let namespace = shell_option("--namespace", &readiness.namespace);
    let standby = &readiness.standby_cluster;
    format!("`meridian namespace failover {namespace} --to {standby}`")
}

/// The remedies of readiness address an operator who wants to move the namespace.
fn remedy(
    readiness: &Readiness,
    here: &ClusterName,
    automatic: Option<&AutomaticFailover>,
) -> String {
    // A cluster that reaches the witness is armed or alone, or knows that it was deposed.
    let may_be_deposed = automatic.is_some_and(|one| {
        one.state() == AutomaticState::NotArmed && one.standby_cluster == readiness.standby_cluster
    });
    match readiness.state() {
        ReadinessState::StandbyDown if readiness.standby_cluster == here.as_str() => format!(
            "Restore the database and the services of this cluster, {here}. The status of {} is \
             more complete",
            readiness.active_cluster
        ),
        ReadinessState::ActiveDown if readiness.active_cluster == here.as_str() => format!(
            "Restore the database and the services of this cluster, {here}. Or, against {}, run {}",
            readiness.standby_cluster,
            failover_command(readiness)
        ),
        ReadinessState::StandbyDown if may_be_deposed => format!(
            "Writes wait until {0} confirms them. Run `meridian status` there: if this cluster \
             is cut off, {0} may have taken over. Otherwise restore {0} and the witness",
            readiness.standby_cluster
        ),
        ReadinessState::ActiveDown => format!(
            "First run `meridian status` at {}, which may still be serving. Restore that cluster \
             or the link, or run {}",
            readiness.active_cluster,
            failover_command(readiness)
        ),
        ReadinessState::StandbyDown | ReadinessState::StandbyFailing => format!(
            "Check {}, its database and the link to it. If it was rebuilt, run `meridian pair \
             apply`, or connect the clusters again",
            readiness.standby_cluster
        ),
        _ => readiness.remedy.clone(),
    }
}

/// A standby that is not ready explains the rest, so it comes first. Warnings come last.
fn reason(
    judged: &Judged,
    here: &ClusterName,
    automatic: Option<&AutomaticFailover>,
    current: Protection,
) -> Option<Reason> {
    if let Some(successor) = &judged.successor {
        return Some(Reason {
            cause: format!(
                "it is active in {successor} now, and {here} has not applied that failover"
            ),
            remedy: format!(
                "If this lasts, restore the database of {here}, or its link to {successor}. It then becomes the standby"
            ),
        });
    }
    let worst = judged
        .verdicts
        .iter()
        .min_by_key(|verdict| (is_sound(verdict), verdict.state()));
    let of_worst = worst.map(|verdict| Reason {
        cause: verdict.cause.clone(),
        remedy: remedy(verdict, here, automatic),
    });
    if worst.is_some_and(|verdict| !is_sound(verdict)) {
        return of_worst;
    }
    if let Some(automatic) = automatic
        && let Some(cause) = warning::cause(automatic)
    {
        let namespace = shell_option("--namespace", &automatic.namespace);
        let remedy = match automatic.state() {
            AutomaticState::Suspended => {
                format!("To end the suspension early, run `meridian auto enable {namespace}`")
            }
            _ => "If this lasts, check that both clusters reach the witness and each other. Until \
                  it is armed, only an operator can fail over"
                .to_owned(),
        };
        return Some(Reason { cause, remedy });
    }
    match judged.namespace.synchronous() {
        Some(sync) if current < Protection::Synchronous => Some(match sync.standby {
            None => Reason {
                cause:
                    "its synchronous standby has left the namespace, or a third cluster is active"
                        .to_owned(),
                remedy: "Set its durability again with `meridian namespace update`".to_owned(),
            },
            Some(standby) => Reason {
                cause: if sync.phase == SyncPhase::CatchingUp {
                    format!("writes do not wait for {standby} until it has caught up")
                } else {
                    format!("{standby} has not shown yet that it has every write")
                },
                remedy: "If this lasts, see `meridian preflight`".to_owned(),
            },
        }),
        _ => of_worst,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_service_ends_the_protection_although_a_move_would_lose_nothing() {
        use ReadinessState::*;
        let results = [Ready, Warning, Degraded, ActiveFailing].map(|state| {
            is_sound(&Readiness {
                verdict: Verdict::Go.into(),
                state: state.into(),
                ..Default::default()
            })
        });
        assert_eq!(results, [true, true, false, false]);
    }
}

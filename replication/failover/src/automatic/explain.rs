//! Describes why a standby would not take over, and what helps. Either cluster can show the text, so
//! it names both.

use cluster_runtime::terminal::shell_option;
use proto_failover::meridian::failover::v1::ServingReport;
use replication_witness_rules::{Evidence, Obstacle, Register, Row, State, Step, armed_register};
use tonic::Status;

use super::member::Member;

/// `step` is what the active cluster does once it considers the standby down.
pub(super) fn silent_standby(member: &Member, error: &Status, step: &Step) -> String {
    let cause = format!("{} does not respond ({})", member.peer, error.message());
    match step {
        Step::Wait(_) | Step::Observe => format!(
            "{cause}, and writes wait for it. To continue without it, run `meridian namespace \
             update {} --durability async`",
            shell_option("--namespace", member.namespace.name.as_str())
        ),
        _ => format!("{cause}; see `meridian replication status`"),
    }
}

/// For a standby that will not take over from a cluster whose heartbeat has stopped.
pub(super) fn silent_active_cluster(member: &Member) -> String {
    format!(
        "The heartbeat of {} has stopped, so the namespace may be down. If that cluster is lost, run \
         `meridian namespace failover {} {}`",
        member.peer,
        shell_option("--namespace", member.namespace.name.as_str()),
        shell_option("--to", member.here.as_str())
    )
}

/// `row` and `serving` belong to the cluster that has met the obstacle.
pub(super) fn obstacle(
    obstacle: Obstacle,
    member: &Member,
    row: &Row<'_>,
    register: Option<&Register>,
    serving: &ServingReport,
) -> String {
    let Row { here, peer, .. } = row;
    let active = &member.namespace.active_cluster;
    let standby = member.standby();
    let namespace = shell_option("--namespace", member.namespace.name.as_str());
    let target = format!("{namespace} {}", shell_option("--to", standby.as_str()));
    let if_lost = format!("If {active} is lost, run `meridian namespace failover {target}`");
    match obstacle {
        Obstacle::Unfit => match cluster_probe::failure(serving) {
            Some(service) => format!("in {here}, {}; restore that service", service.cause),
            None => {
                format!("the database of {here} was restored; see `meridian replication status`")
            }
        },
        Obstacle::NotInSync => format!(
            "waiting until {standby} has been compared and is in sync; if this lasts, see \
             `meridian preflight {target}`"
        ),
        Obstacle::NotArmed | Obstacle::Paused => format!(
            "waiting until {active} has compared the runs and armed the witness; if this lasts, see \
             `meridian preflight {target}`"
        ),
        Obstacle::NoHeartbeat => format!(
            "{here} has no current heartbeat in the witness; if this lasts, see the logs of its frontends"
        ),
        Obstacle::NoPeerHeartbeat => {
            format!("waiting for {peer}'s first heartbeat; it must use the same witness")
        }
        Obstacle::SessionEnded => format!(
            "a heartbeat was interrupted, or the witness or a database was replaced; both clusters \
             must run to arm it again. {if_lost}"
        ),
        Obstacle::Alone => format!(
            "{active} has continued without {standby}, which may be missing writes; both clusters \
             must run to arm it again. {if_lost}"
        ),
        Obstacle::Superseded => {
            let newer = register.map_or(*peer, |register| &register.active);
            format!("the witness shows {newer} as active; {here} has not stored that failover yet")
        }
        Obstacle::Cooldown => format!(
            "the minimum time between failovers ends in {} s",
            member.cooldown().unwrap_or_default().as_secs() + 1
        ),
        Obstacle::WaitsForStandby | Obstacle::Suspended => {
            format!("the policy prevents it; run `meridian auto enable {namespace}`")
        }
    }
}

/// Why the register must be armed, for the audit log.
pub(super) fn arming(row: &Row<'_>, evidence: &Evidence<'_>) -> &'static str {
    let Some(register) = evidence.register else {
        return "the witness had no register";
    };
    match register.state {
        State::Alone => "the active cluster had continued alone",
        State::TakenOver => "the standby had taken over",
        State::Revoked => "a change, a recovery or an unfinished arming had revoked it",
        State::InSync if armed_register(row, evidence) == Err(Obstacle::SessionEnded) => {
            "a heartbeat was interrupted, or the witness or a database was replaced"
        }
        State::InSync => "the policy or the phase had changed",
    }
}

//! Describes the faults behind a status. Pure.

use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::{
    CertificateFacts, Problem, ProblemKind, ServingReport, TokenIssuer,
};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;

use crate::{
    durability::STEADY_FOR,
    monitor::link::{LinkFault, WINDOW},
};

/// Earlier than preflight's warning, because a renewal takes planning.
const CERTIFICATE_DAYS_MIN: u64 = 30;

pub(crate) fn of_cluster(cluster: &ClusterName, report: &ServingReport) -> Vec<Problem> {
    let services = report
        .services
        .iter()
        .map(|service| (ProblemKind::Service, &service.cause));
    let hosts = report
        .host_changes
        .iter()
        .map(|change| (ProblemKind::Host, change));
    services
        .chain(hosts)
        .filter(|(_, cause)| !cause.is_empty())
        .map(|(kind, cause)| Problem {
            kind: kind.into(),
            cluster: cluster.to_string(),
            detail: format!("in {cluster}, {cause}"),
        })
        .collect()
}

pub(super) fn of_certificate(
    cluster: &ClusterName,
    certificate: &CertificateFacts,
    now: Timestamp,
) -> Option<Problem> {
    let left = time::from_proto(&certificate.expiry_time?).since(now);
    let when = match left.as_secs() / 86_400 {
        CERTIFICATE_DAYS_MIN.. => return None,
        0 if left.is_zero() => "has expired".to_owned(),
        0 => "expires within a day".to_owned(),
        days => format!("expires in {}", counted(days, "day")),
    };
    Some(Problem {
        kind: ProblemKind::Certificate.into(),
        cluster: cluster.to_string(),
        detail: format!(
            "in {cluster}, the certificate {} {when}; renew it",
            certificate.name
        ),
    })
}

pub(super) fn of_issuer(cluster: &ClusterName, issuer: &TokenIssuer) -> Option<Problem> {
    let effect = match (issuer.key_ids.is_empty(), issuer.key_error.is_empty()) {
        (false, true) => return None,
        (false, false) => "are checked with its last keys",
        (true, _) => "are refused, because it has no keys",
    };
    let mut detail = format!("in {cluster}, the tokens of {} {effect}", issuer.name);
    if !issuer.key_error.is_empty() {
        detail += &format!(": {}", issuer.key_error);
    }
    Some(Problem {
        kind: ProblemKind::TokenIssuer.into(),
        cluster: cluster.to_string(),
        detail,
    })
}

pub(crate) fn of_link(here: &ClusterName, peer: &ClusterName, fault: &LinkFault) -> Problem {
    let link = format!("the link from {here} to {peer}");
    let detail = match fault {
        LinkFault::Silent { duration } => format!(
            "{here} has had no response from {peer} for {} s; that cluster is down or rejects the \
             calls, or the link is down",
            duration.as_secs()
        ),
        LinkFault::Flapping { gaps } => format!(
            "{link} flaps: it was interrupted {gaps} times in {} s. Synchronous replication may \
             resume only after {} s without a gap",
            WINDOW.as_secs(),
            STEADY_FOR.as_secs()
        ),
        LinkFault::Slow { round_trip } => format!(
            "{link} is slow: a round trip takes {} ms, and each synchronous write waits for one",
            round_trip.as_millis()
        ),
        LinkFault::Unsteady { late, responses } => format!(
            "{link} is unsteady: {late} of the last {responses} responses were late. It loses \
             packets, or a frontend is overloaded"
        ),
        LinkFault::Interrupted { ago } => {
            format!("{link} was interrupted until {} s ago", ago.as_secs())
        }
    };
    Problem {
        kind: ProblemKind::Link.into(),
        cluster: peer.to_string(),
        detail,
    }
}

/// For a standby, which stays armed when the active cluster loses the witness.
pub(crate) fn of_stopped_heartbeat(here: &ClusterName, active: &ClusterName) -> Problem {
    Problem {
        kind: ProblemKind::Link.into(),
        cluster: active.to_string(),
        detail: format!(
            "the heartbeat of {active} has stopped: it is down, or cannot use the witness or its \
             database. It could not continue without {here}"
        ),
    }
}

//! Lists the faults behind a status. Every frontend already observes both clusters, so this makes no
//! call, and works while the database or the peer does not.

use std::collections::BTreeSet;

use proto_failover::meridian::failover::v1::{Problem, ProblemKind, ServingReport};
use proto_ids::ClusterName;

use super::deps::AutomaticDeps;
use crate::{
    durability::STEADY_FOR,
    monitor::link::{LinkFault, WINDOW},
};

/// Returns the problems of this cluster, of these peers, and of the links to them.
pub(super) fn list(deps: &AutomaticDeps, peers: &BTreeSet<&ClusterName>) -> Vec<Problem> {
    if peers.is_empty() {
        return Vec::new();
    }
    let here = deps.cluster.clusters.current_name();
    let monitor = &deps.cluster.monitor;
    let mut problems = of_cluster(&here, &deps.probe.report());
    for peer in peers {
        if let Some(report) = monitor.observed_services(peer) {
            problems.extend(of_cluster(peer, &report));
        }
        problems.extend(
            monitor
                .link_fault(peer)
                .map(|fault| of_link(&here, peer, &fault)),
        );
    }
    problems
}

fn of_cluster(cluster: &ClusterName, report: &ServingReport) -> Vec<Problem> {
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

fn of_link(here: &ClusterName, peer: &ClusterName, fault: &LinkFault) -> Problem {
    let link = format!("the link from {here} to {peer}");
    let detail = match fault {
        LinkFault::Silent { duration } => format!(
            "{here} has had no response from {peer} for {} s; that cluster or the link is down",
            duration.as_secs()
        ),
        LinkFault::Flapping { gaps } => format!(
            "{link} flaps: it was interrupted {gaps} times in {} s. A standby that was lost twice \
             must respond for {} s before writes wait for it again",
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

//! The diagram of this cluster, its peers, the witness, and both directions of each link.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{ClusterStatus, GetStatusResponse, ServingState};
use proto_replication::LAG_MAX;

use crate::{
    format,
    readiness::{self, Namespace},
    topology::{Cluster, Health, Link, Peer, Topology},
    widgets::{self, Icon, Tone},
};

pub(crate) fn diagram(
    topology: &Topology,
    status: &GetStatusResponse,
    namespaces: &[Namespace],
) -> Markup {
    let here = &topology.here;
    let report = |name: &str| status.clusters.iter().find(|cluster| cluster.name == name);
    html! {
        section.card.diagram aria-label="Clusters" {
            (node(here, report(&here.name), "This cluster", namespaces))
            div.peers {
                @for peer in &topology.peers {
                    @let there = &peer.cluster;
                    div.peer {
                        div.lanes {
                            (lane("out", (here, there), peer.outgoing.as_ref(), peer))
                            (lane("in", (there, here), peer.incoming.as_ref(), peer))
                            (witness(status, &there.name))
                        }
                        (node(there, report(&there.name), &contact(peer), namespaces))
                    }
                }
                @if topology.peers.is_empty() {
                    (widgets::empty(Icon::Server, "No other cluster is connected",
                        "Connect one with `meridian cluster upsert`."))
                }
            }
        }
    }
}

fn contact(peer: &Peer) -> String {
    match (&peer.cluster.health, peer.last_contact) {
        (Health::Unreachable(_) | Health::Checking, Some(age)) => {
            format!("Last contact {} ago", format::span(age))
        }
        _ => peer.address.clone(),
    }
}

/// Draws the witness, if it decides between this cluster and `peer`.
fn witness(status: &GetStatusResponse, peer: &str) -> Markup {
    let mut pairs = status.namespaces.iter().flat_map(|one| &one.automatic);
    let is_used = pairs.any(|pair| pair.active_cluster == peer || pair.standby_cluster == peer);
    let Some(witness) = status.witness.as_ref().filter(|_| is_used) else {
        return html! {};
    };
    let (tone, state) = if witness.error.is_empty() {
        (Tone::Good, "Up")
    } else {
        (Tone::Bad, "Unavailable")
    };
    html! {
        div.witness {
            div.node.down[tone == Tone::Bad] {
                div.node-name { h2 { "Witness" } (widgets::badge(tone, state)) }
                p.muted { (witness.address) }
                (widgets::folded(&witness.error))
            }
        }
    }
}

fn hosts(report: &ClusterStatus) -> Markup {
    html! {
        @if !report.hosts.is_empty() {
            details.message.hosts {
                summary { (format::counted(report.hosts.len(), "host")) }
                @for host in &report.hosts { p { (host.address) small { (host.services.join(", ")) } } }
            }
        }
        @if !report.gateways.is_empty() {
            details.message.hosts {
                summary { (format::counted(report.gateways.len(), "gateway")) }
                @for name in &report.gateways { p { (name) } }
            }
        }
    }
}

fn node(
    cluster: &Cluster,
    report: Option<&ClusterStatus>,
    note: &str,
    namespaces: &[Namespace],
) -> Markup {
    let (tone, health) = match cluster.health {
        Health::Up => match report.map(|report| report.serving.as_ref().map(|s| s.state())) {
            // The status omits a cluster that shares no namespace.
            None | Some(Some(ServingState::Serving)) => (Tone::Good, "Up"),
            Some(Some(ServingState::Slow)) => (Tone::Warn, "Slow"),
            Some(Some(ServingState::Degraded)) => (Tone::Warn, "Degraded"),
            Some(Some(ServingState::Down)) => (Tone::Bad, "Down"),
            Some(None | Some(ServingState::Unspecified)) => (Tone::Unknown, "No report"),
        },
        Health::Checking => (Tone::Busy, "Checking"),
        Health::Unreachable(_) => (Tone::Bad, "Unreachable"),
        Health::DatabaseDown(_) => (Tone::Bad, "Database down"),
        Health::ServiceDown(_) => (Tone::Bad, "Down"),
        Health::Restored => (Tone::Bad, "Restored"),
    };
    let replicated = || {
        namespaces
            .iter()
            .filter(|namespace| !namespace.standbys.is_empty())
    };
    let active = replicated().filter(|n| n.active == cluster.name).count();
    let standby = replicated()
        .filter(|n| n.standbys.contains(&cluster.name))
        .count();
    html! {
        div.node.down[tone == Tone::Bad] data-cluster=(cluster.name) {
            div.node-name { (Icon::Server) h2 { (cluster.name) } (widgets::badge(tone, health)) }
            p.muted { (note) @if !cluster.version.is_empty() { " · " (cluster.version) } }
            @if let Some(report) = report { (hosts(report)) }
            dl {
                div { dt { "active" } dd { (format::number(active)) } }
                div { dt { "standby" } dd { (format::number(standby)) } }
            }
        }
    }
}

fn lane(
    direction: &str,
    (from, to): (&Cluster, &Cluster),
    link: Option<&Link>,
    peer: &Peer,
) -> Markup {
    let total = link.filter(|link| !link.needs_resync).and_then(Link::total);
    let is_down = peer.cluster.health.is_down();
    let (style, headline) = match (link, total) {
        _ if peer.cluster.health == Health::Checking => ("idle", "Checking".to_owned()),
        _ if is_down => ("broken", "Interrupted".to_owned()),
        (Some(link), _) if link.connected < link.streams => ("broken", "Disconnected".to_owned()),
        (_, Some(total)) if LAG_MAX < total.lag => {
            ("slow", format!("{} behind", readiness::lag(total)))
        }
        (_, Some(total)) => ("flowing", format!("{} lag", readiness::lag(total))),
        (Some(link), None) if link.needs_resync => ("flowing", "Resent after data loss".to_owned()),
        (_, None) => ("idle", "Lag unknown".to_owned()),
    };
    html! {
        div.lane.(direction).(style) {
            p { span.muted { (widgets::route(&from.name, &to.name)) } strong { (headline) } }
            div.wire {}
            small {
                @if let Some(link) = link {
                    @if !is_down { (link.connected) " of " (format::counted(link.streams, "stream")) }
                    @if let Some(total) = total.filter(|total| 0 < total.changes) {
                        @if !is_down { " · " } (readiness::at_risk(total)) " waiting"
                    }
                }
            }
            @if link.is_none() && !is_down { (widgets::folded(&peer.error)) }
        }
    }
}

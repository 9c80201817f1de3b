//! The diagram of this cluster, its peers, and both directions of each link.

use maud::{Markup, html};
use proto_replication::LAG_MAX;

use crate::{
    format,
    readiness::{self, Namespace},
    topology::{Cluster, Health, Link, Peer, Topology},
    widgets::{self, Icon, Tone},
};

pub(crate) fn diagram(topology: &Topology, namespaces: &[Namespace]) -> Markup {
    let here = &topology.here;
    html! {
        section.card.diagram aria-label="Clusters" {
            (node(here, "This cluster", namespaces))
            div.peers {
                @for peer in &topology.peers {
                    @let there = &peer.cluster;
                    div.peer {
                        div.lanes {
                            (lane("out", (here, there), peer.outgoing.as_ref(), peer))
                            (lane("in", (there, here), peer.incoming.as_ref(), peer))
                        }
                        (node(there, &contact(peer), namespaces))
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

fn node(cluster: &Cluster, note: &str, namespaces: &[Namespace]) -> Markup {
    let (tone, health) = match cluster.health {
        Health::Up => (Tone::Good, "Up"),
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
                } @else if !is_down { (peer.error) }
            }
        }
    }
}

//! Summarises a namespace from the snapshot. Only a preflight decides whether it can move.

use std::time::Duration;

use maud::{Markup, html};
use proto_messages::temporal::api::{
    enums::v1::ReplicationState, workflowservice::v1::DescribeNamespaceResponse,
};
use proto_replication::meridian::replication::v1::{Verification, verification::State};

use crate::{
    format,
    snapshot::Snapshot,
    topology::{Backlog, Health},
    widgets::{self, Tone},
};

/// The limit of preflight's `lag` check.
pub(crate) const LAG_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Namespace {
    pub name: String,
    pub id: String,
    pub active: String,
    pub standbys: Vec<String>,
    pub failover_version: i64,
    is_paused: bool,
}

/// An earlier variant is more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Readiness {
    ActiveDown,
    Restored,
    Differs,
    DeadLetters,
    StandbyDown,
    Disconnected,
    Lagging,
    Unverified,
    Paused,
    Checking,
    Ready,
    NotReplicated,
}

/// The state of one standby of a namespace.
pub(crate) struct Replica<'a> {
    pub cluster: &'a str,
    pub readiness: Readiness,
    pub backlog: Option<Backlog>,
    pub verification: Option<&'a Verification>,
}

impl From<DescribeNamespaceResponse> for Namespace {
    fn from(described: DescribeNamespaceResponse) -> Self {
        let info = described.namespace_info.unwrap_or_default();
        let replication = described.replication_config.unwrap_or_default();
        let is_paused = replication.state() == ReplicationState::Handover;
        let active = replication.active_cluster_name;
        let clusters = replication
            .clusters
            .into_iter()
            .map(|cluster| cluster.cluster_name);
        Self {
            name: info.name,
            id: info.id,
            standbys: clusters.filter(|cluster| *cluster != active).collect(),
            active,
            failover_version: described.failover_version,
            is_paused,
        }
    }
}

impl Namespace {
    /// Returns the standby that needs attention most. A standby knows only its own state.
    pub fn worst_replica<'a>(&'a self, snapshot: &'a Snapshot) -> Replica<'a> {
        let here = &snapshot.topology.here.name;
        let known = self
            .standbys
            .iter()
            .filter(|name| self.active == *here || *name == here);
        let replicas = known.map(|cluster| self.replica(snapshot, cluster));
        replicas
            .min_by_key(|replica| replica.readiness)
            .unwrap_or(Replica {
                cluster: "",
                readiness: Readiness::NotReplicated,
                backlog: None,
                verification: None,
            })
    }

    pub fn replica<'a>(&self, snapshot: &'a Snapshot, cluster: &'a str) -> Replica<'a> {
        let topology = &snapshot.topology;
        let results = snapshot.verifications.get(&self.id).into_iter().flatten();
        let between = |result: &&Verification, from: &str, to: &str| {
            result.from_cluster == from && result.to_cluster == to
        };
        // The standby's result counts if it has something that the active cluster is missing.
        let reverse = results
            .clone()
            .find(|result| between(result, cluster, &self.active));
        let verification = reverse
            .filter(|result| result.state() == State::Different)
            .or_else(|| {
                results
                    .clone()
                    .find(|result| between(result, &self.active, cluster))
            });
        let is_verified =
            verification.is_some_and(|v| v.state() == State::Verified && v.is_current);
        let link = topology.link(&self.active, cluster);
        let backlog = link.filter(|link| is_verified || !link.needs_resync);
        let backlog = backlog.and_then(|link| link.backlog(&self.id));
        let (active, standby) = (topology.health(&self.active), topology.health(cluster));
        let is_either = |health| active == Some(&health) || standby == Some(&health);
        let has_dead_letters = snapshot
            .dead_letters
            .get(&self.id)
            .is_some_and(|count| 0 < *count)
            || verification.is_some_and(|result| 0 < result.dead_letters);
        let conditions = [
            (Readiness::ActiveDown, active.is_some_and(Health::is_down)),
            (Readiness::Restored, is_either(Health::Restored)),
            (
                Readiness::Differs,
                verification.is_some_and(|v| v.state() == State::Different),
            ),
            (Readiness::DeadLetters, has_dead_letters),
            (Readiness::StandbyDown, standby.is_some_and(Health::is_down)),
            (
                Readiness::Disconnected,
                active.is_none() || standby.is_none(),
            ),
            (Readiness::Paused, self.is_paused),
            (Readiness::Checking, !snapshot.is_complete),
            (
                Readiness::Disconnected,
                link.is_some_and(|link| link.connected < link.streams),
            ),
            (
                Readiness::Lagging,
                backlog.is_some_and(|b| LAG_MAX < b.lag || b.is_lower_bound),
            ),
            (Readiness::Unverified, !is_verified || backlog.is_none()),
        ];
        let first = conditions.into_iter().find(|(_, holds)| *holds);
        Replica {
            cluster,
            readiness: first.map_or(Readiness::Ready, |(readiness, _)| readiness),
            backlog,
            verification,
        }
    }
}

impl Readiness {
    pub fn needs_attention(self) -> bool {
        self < Self::Checking
    }

    pub fn badge(self) -> Markup {
        let (tone, text) = match self {
            Self::ActiveDown => (Tone::Bad, "Active is down"),
            Self::Restored => (Tone::Bad, "Database restored"),
            Self::Differs => (Tone::Bad, "Copies differ"),
            Self::DeadLetters => (Tone::Warn, "Dead letters"),
            Self::StandbyDown => (Tone::Warn, "Standby is down"),
            Self::Disconnected => (Tone::Warn, "Disconnected"),
            Self::Lagging => (Tone::Warn, "Lagging"),
            Self::Unverified => (Tone::Unknown, "Not verified"),
            Self::Paused => (Tone::Busy, "Writes paused"),
            Self::Checking => (Tone::Busy, "Checking"),
            Self::Ready => (Tone::Good, "Ready"),
            Self::NotReplicated => (Tone::Neutral, "Not replicated"),
        };
        widgets::badge(tone, text)
    }
}

impl Replica<'_> {
    pub fn lag(&self) -> Markup {
        match self.backlog {
            // Nothing is waiting, but "0 ms" would look like a healthy standby.
            Some(backlog) if backlog.changes == 0 && self.readiness == Readiness::StandbyDown => {
                html! { span.muted { "–" } }
            }
            Some(backlog) => html! { (lag(backlog)) },
            None => self.missing(),
        }
    }

    pub fn at_risk(&self) -> Markup {
        // Dead letters and missing runs are acknowledged, so the backlog does not count them.
        let has_more = matches!(
            self.readiness,
            Readiness::Differs | Readiness::DeadLetters | Readiness::Restored
        );
        match self.backlog {
            Some(backlog) if backlog.changes == 0 && has_more => self.missing(),
            Some(backlog) => {
                html! { (at_risk(Backlog { is_lower_bound: backlog.is_lower_bound || has_more, ..backlog })) }
            }
            None => self.missing(),
        }
    }

    pub fn verified(&self) -> Markup {
        let Some(result) = self.verification else {
            return self.missing();
        };
        match result.state() {
            State::Verified if result.is_current => widgets::state(Tone::Good, "Verified"),
            State::Verified => widgets::state(Tone::Warn, "Stale"),
            State::Different => widgets::state(Tone::Bad, "Different"),
            State::Pending => widgets::state(Tone::Busy, "First pass"),
            State::Unknown | State::Unspecified => self.missing(),
        }
    }

    fn missing(&self) -> Markup {
        match self.readiness {
            Readiness::NotReplicated | Readiness::Checking => html! { span.muted { "–" } },
            _ => html! { span.muted { "Unknown" } },
        }
    }
}

pub(crate) fn lag(backlog: Backlog) -> String {
    let bound = if backlog.is_lower_bound { "≥ " } else { "" };
    format!("{bound}{}", format::span(backlog.lag))
}

pub(crate) fn at_risk(backlog: Backlog) -> String {
    match (backlog.changes, backlog.is_lower_bound) {
        (0, false) => "None".to_owned(),
        (changes, false) => format::counted(changes, "change"),
        (changes, true) => format!("≥ {}", format::counted(changes, "change")),
    }
}

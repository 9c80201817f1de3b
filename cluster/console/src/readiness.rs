//! Shows the server's verdict on a namespace, with its backlog and its verification result.

use std::time::Duration;

use maud::{Markup, html};
use namespaces_keys::{KeyRoles, ReconnectSetting, Setting, SyncPair, SyncPhase};
use proto_failover::meridian::failover::v1::{
    LossWindow, NamespaceStatus, Protection, Readiness, ReadinessState, Verdict,
};
use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceResponse;
use proto_replication::meridian::replication::v1::{Verification, verification::State};

use crate::{
    format,
    snapshot::Snapshot,
    topology::Backlog,
    widgets::{self, Tone},
};

pub(crate) struct Namespace {
    pub name: String,
    pub id: String,
    pub active: String,
    pub standbys: Vec<String>,
    pub failover_version: i64,
    /// Set for a synchronous namespace.
    pub sync_phase: Option<SyncPhase>,
    pub sync_standby: Option<String>,
    pub automatic: Setting,
    /// Set if the attempts of workers that do not reconnect after a takeover time out.
    pub worker_reconnect_timeout: Option<Duration>,
    pub callback_keys: KeyRoles,
}

/// The state of one standby of a namespace.
pub(crate) struct Replica<'a> {
    pub cluster: &'a str,
    /// `None` until the server has given its verdict.
    pub readiness: Option<&'a Readiness>,
    /// The status of the whole namespace.
    pub status: Option<&'a NamespaceStatus>,
    /// The server reports that this standby has every acknowledged write.
    pub is_guaranteed: bool,
    pub backlog: Option<Backlog>,
    pub verification: Option<&'a Verification>,
}

impl From<DescribeNamespaceResponse> for Namespace {
    fn from(described: DescribeNamespaceResponse) -> Self {
        let info = described.namespace_info.unwrap_or_default();
        let replication = described.replication_config.unwrap_or_default();
        let active = replication.active_cluster_name;
        let clusters = replication
            .clusters
            .into_iter()
            .map(|cluster| cluster.cluster_name);
        Self {
            sync_phase: SyncPhase::described(&info.data),
            sync_standby: SyncPair::read(&info.data)
                .and_then(|pair| pair.peer_of(&active))
                .map(str::to_owned),
            automatic: Setting::read(&info.data).unwrap_or_default(),
            worker_reconnect_timeout: ReconnectSetting::timeout(&info.data),
            callback_keys: KeyRoles::read(&info.data),
            name: info.name,
            id: info.id,
            standbys: clusters.filter(|cluster| *cluster != active).collect(),
            active,
            failover_version: described.failover_version,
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
        replicas.min_by_key(Replica::urgency).unwrap_or(Replica {
            cluster: "",
            readiness: None,
            status: snapshot.status_of(&self.name),
            is_guaranteed: false,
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
        let status = snapshot.status_of(&self.name);
        let mut verdicts = status.into_iter().flat_map(|status| &status.standbys);
        Replica {
            status,
            is_guaranteed: self.sync_standby.as_deref() == Some(cluster)
                && status.is_some_and(|status| Protection::Synchronous <= status.current()),
            cluster,
            readiness: verdicts.find(|verdict| verdict.standby_cluster == cluster),
            backlog,
            verification,
        }
    }
}

pub(crate) fn badge(readiness: &Readiness) -> Markup {
    use ReadinessState::*;
    let (tone, text) = match readiness.state() {
        Unspecified => (Tone::Unknown, "Unknown"),
        ActiveDown => (Tone::Bad, "Active is unavailable"),
        Restored => (Tone::Bad, "Database restored"),
        StandbyDown => (Tone::Warn, "Standby is unavailable"),
        StandbyFailing => (Tone::Warn, "Standby is failing"),
        ActiveFailing => (Tone::Warn, "Active is failing"),
        Partial => (Tone::Warn, "Partial replica"),
        Disconnected => (Tone::Warn, "Disconnected"),
        Differs => (Tone::Bad, "Copies differ"),
        DeadLetters => (Tone::Warn, "Dead letters"),
        WritesPaused => (Tone::Busy, "Writes paused"),
        Lagging => (Tone::Warn, "Lagging"),
        Unverified => (Tone::Unknown, "Not verified"),
        Degraded => (Tone::Warn, "Degraded"),
        Warning => (Tone::Warn, "Ready, with warnings"),
        Ready => (Tone::Good, "Ready"),
        NotReplicated => (Tone::Neutral, "Not replicated"),
    };
    widgets::badge(tone, text)
}

impl Replica<'_> {
    pub fn state(&self) -> Option<ReadinessState> {
        match self.cluster {
            "" => Some(ReadinessState::NotReplicated),
            _ => self.readiness.map(Readiness::state),
        }
    }

    /// Orders replicas with the most urgent first.
    pub fn urgency(&self) -> ReadinessState {
        self.state().unwrap_or(ReadinessState::Unverified)
    }

    pub fn is_ready(&self) -> bool {
        self.readiness
            .is_some_and(|found| found.verdict() == Verdict::Go)
    }

    pub fn is_unprotected(&self) -> bool {
        self.status.is_some_and(|status| !status.is_protected)
    }

    /// Whether only a forced failover can move the namespace.
    pub fn is_stranded(&self) -> bool {
        self.state() == Some(ReadinessState::ActiveDown) && !self.is_ready()
    }

    pub fn badge(&self) -> Markup {
        match self.readiness {
            _ if self.cluster.is_empty() => widgets::badge(Tone::Neutral, "Not replicated"),
            Some(readiness) => badge(readiness),
            None => widgets::badge(Tone::Busy, "Checking"),
        }
    }

    pub fn lag(&self) -> Markup {
        match self.backlog {
            // Nothing is waiting, but "0 ms" would look like a healthy standby.
            Some(backlog)
                if backlog.changes == 0 && self.state() == Some(ReadinessState::StandbyDown) =>
            {
                html! { span.muted { "–" } }
            }
            Some(backlog) => html! { (lag(backlog)) },
            None => self.missing(),
        }
    }

    /// The period whose writes may be missing, if the backlog is unknown.
    pub fn window(&self) -> Option<LossWindow> {
        self.readiness?.window.filter(|_| self.backlog.is_none())
    }

    pub fn at_risk(&self) -> Markup {
        use ReadinessState::{DeadLetters, Differs, Partial, Restored};
        // Dead letters and missing runs are acknowledged, so the backlog does not count them.
        let has_more = matches!(
            self.state(),
            Some(Differs | DeadLetters | Restored | Partial)
        ) || (self.verification)
            .is_some_and(|v| v.state() == State::Different || 0 < v.dead_letters);
        match (self.backlog, self.window()) {
            // The backlog then holds only writes that have not been acknowledged.
            _ if self.is_guaranteed && !has_more => html! { "None" },
            // Only the status shows whether the backlog is at risk.
            _ if self.status.is_none() => self.missing(),
            (Some(backlog), _) if backlog.changes == 0 && has_more => self.missing(),
            (Some(backlog), _) => {
                html! { (at_risk(Backlog { is_lower_bound: backlog.is_lower_bound || has_more, ..backlog })) }
            }
            (None, Some(window)) => html! { "Last " (format::wire_span(window.length.as_ref())) },
            (None, None) => self.missing(),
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
        match self.state() {
            Some(ReadinessState::NotReplicated) | None => html! { span.muted { "–" } },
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backlog_of_a_guaranteed_standby_is_not_at_risk() {
        for (is_guaranteed, expected) in [(true, "None"), (false, "5 changes")] {
            let replica = Replica {
                cluster: "east",
                readiness: None,
                status: Some(&NamespaceStatus::default()),
                is_guaranteed,
                backlog: Some(Backlog {
                    changes: 5,
                    ..Default::default()
                }),
                verification: None,
            };
            assert_eq!(replica.at_risk().into_string(), expected);
        }
    }
}

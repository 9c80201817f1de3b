//! The part of a report that only a live drill has: who ran it and where, the readiness of the
//! user's namespaces, and what the drill did not test.

use std::{collections::BTreeSet, fmt::Write};

use cluster_runtime::terminal::escape;
use serde::Serialize;

/// A drill on the user's own clusters.
#[derive(Clone, Debug, Serialize)]
pub struct LiveRun {
    /// The value of `--identity`, by default USER@HOST.
    pub operator: String,
    /// The callers that the servers recorded for the drill's switchovers and failovers.
    pub actors: Vec<String>,
    /// The value of `--reason`.
    pub reason: String,
    /// The canary namespace.
    pub namespace: String,
    /// The clusters. The first was active at the start.
    pub clusters: Vec<LiveCluster>,
    /// What the cleanup could not remove, and how to remove it. Null if nothing is left.
    pub left_behind: Option<String>,
    /// The user's namespaces before the drill, which does not move them. Null if they were not read.
    pub namespaces: Option<Vec<NamespaceVerdict>>,
    /// What a passed drill does not prove.
    pub not_tested: Vec<String>,
}

/// Whether one of the user's namespaces could fail over to one of its standby clusters.
#[derive(Clone, Debug, Serialize)]
pub struct NamespaceVerdict {
    /// The namespace's name.
    pub namespace: String,
    /// Its active cluster.
    pub active_cluster: String,
    /// The standby cluster. Null if the namespace has no replica.
    pub target_cluster: Option<String>,
    /// Whether a switchover could move it without loss.
    pub is_ready: bool,
    /// The verdict in words.
    pub verdict: String,
    /// Why it is not ready, or its warnings. Can be empty.
    pub cause: String,
}

/// A cluster of a live drill.
#[derive(Clone, Debug, Serialize)]
pub struct LiveCluster {
    /// Its name.
    pub name: String,
    /// The frontend that the drill called.
    pub address: String,
    /// The Meridian release of that frontend.
    pub version: String,
    /// The commit from which that frontend was built.
    pub commit: String,
}

impl LiveRun {
    /// Returns the fields that are set, as labels and texts.
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = vec![
            ("operator", self.operator.clone()),
            ("recorded by the servers as", self.actors.join(", ")),
            ("reason", self.reason.clone()),
            ("canary namespace", self.namespace.clone()),
        ];
        let roles = ["first active cluster", "first standby cluster"];
        facts.extend(
            roles
                .into_iter()
                .zip(self.clusters.iter().map(ToString::to_string)),
        );
        facts.extend(self.left_behind.clone().map(|left| ("left behind", left)));
        facts.retain(|(_, text)| !text.is_empty());
        facts
    }

    /// Returns a sentence that limits the report's verdict to the canary.
    pub(super) fn scope(&self) -> String {
        let Some(rows) = &self.namespaces else {
            return "This verdict covers only the canary. Your namespaces were not read."
                .to_owned();
        };
        let count = |rows: &mut dyn Iterator<Item = &NamespaceVerdict>| {
            BTreeSet::from_iter(rows.map(|row| (&row.namespace, &row.active_cluster))).len()
        };
        format!(
            "This verdict covers only the canary. Your namespaces that are not ready to fail \
             over: {} of {}.",
            count(&mut rows.iter().filter(|row| !row.is_ready)),
            count(&mut rows.iter())
        )
    }

    /// Appends the user's namespaces and the untested items to a text report.
    pub(super) fn write_limits(&self, text: &mut String) {
        if let Some(rows) = self.namespaces.as_ref().filter(|rows| !rows.is_empty()) {
            text.push_str("\n  your namespaces, which the drill did not move:");
            for row in rows {
                let line = format!(
                    "{:<12}  {} ({})",
                    row.verdict,
                    row.namespace,
                    row.clusters()
                );
                let _ = write!(text, "\n    {}", escape(&line));
                if !row.cause.is_empty() {
                    let _ = write!(text, ": {}", escape(&row.cause));
                }
            }
        }
        text.push_str("\n  not tested:");
        for item in &self.not_tested {
            let _ = write!(text, "\n    {item}");
        }
    }
}

impl NamespaceVerdict {
    /// Returns the failover that the verdict is about.
    pub(super) fn clusters(&self) -> String {
        match &self.target_cluster {
            Some(target) => format!("{} to {target}", self.active_cluster),
            None => format!("only in {}", self.active_cluster),
        }
    }
}

impl std::fmt::Display for LiveCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} at {}, Meridian {}",
            self.name, self.address, self.version
        )?;
        match self.commit.as_str() {
            "" => Ok(()),
            commit => write!(f, " ({commit})"),
        }
    }
}

//! The part of a report that identifies a live drill: who ran it, and on which clusters.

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

//! Turns the namespace states in an audit entry into sentences.
//!
//! Entries are hashed, so they keep the format of `Namespace::brief`. An entry with a part that
//! this module does not know is shown as it is stored.

use cluster_runtime::terminal::counted;
use namespaces_keys::{
    AUTOMATIC_FAILOVER_KEY, DURABILITY_KEY, DurabilityRequest, SYNC_PHASE_KEY, Setting,
};

/// A namespace, as an entry describes it before or after an action.
#[derive(Debug, Default, PartialEq, Eq)]
struct State<'a> {
    /// `None` for a local namespace.
    replication: Option<Replication<'a>>,
    is_in_handover: bool,
    retention_days: &'a str,
    lifecycle: &'a str,
    config_version: &'a str,
    endpoint_count: Option<&'a str>,
    /// The id of the forced failover that led to this state.
    forced_failover: Option<&'a str>,
    /// The settings whose change led to this state.
    changed: Option<&'a str>,
}

#[derive(Debug, PartialEq, Eq)]
struct Replication<'a> {
    active: &'a str,
    clusters: &'a str,
    version: &'a str,
}

/// What an action did to a namespace.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change<'a> {
    pub title: &'a str,
    pub sentences: String,
}

/// Describes the action `what`. Returns `None` unless `after` describes a namespace.
pub(super) fn describe<'a>(what: &'a str, before: &str, after: &str) -> Option<Change<'a>> {
    let after = State::parse(after)?;
    let (title, sentences) = match before {
        "" if matches!(what, "RegisterNamespace" | "ReplicateNamespace") => {
            ("Namespace registered", vec![registration(&after)])
        }
        before => {
            let before = State::parse(before)?;
            (title(what, &before, &after), differences(&before, &after))
        }
    };
    let sentences = match sentences.is_empty() {
        true => "The active cluster and the replicated settings did not change.".to_owned(),
        false => sentences.join(" "),
    };
    Some(Change { title, sentences })
}

/// Describes the new durability or policy in "KEY from OLD to NEW".
pub(crate) fn describe_protection(change: &str) -> Option<&'static str> {
    match new_value(change)? {
        (DURABILITY_KEY, value) => Some(match DurabilityRequest::parse(value)? {
            DurabilityRequest::Async => "Durability set to asynchronous",
            _ => "Durability set to synchronous",
        }),
        (AUTOMATIC_FAILOVER_KEY, value) => Some(match value.parse().ok()? {
            Setting::Off => "Automatic failover turned off",
            Setting::Overridden => "Automatic failover turned off without the witness",
            Setting::On(policy) if policy.from != 0 => "Automatic failover suspended",
            Setting::On(policy) if policy.observes => "Automatic failover set to observe",
            Setting::On(_) => "Automatic failover turned on",
        }),
        _ => None,
    }
}

/// Returns the key and its new value.
fn new_value(change: &str) -> Option<(&str, &str)> {
    let (key, values) = change.split_once(" from ")?;
    Some((key, values.split_once(" to ")?.1))
}

fn describe_settings(changes: &str) -> Vec<String> {
    let mut sentences = Vec::new();
    let mut others = Vec::new();
    for change in changes.split(", ") {
        if let Some(protection) = describe_protection(change) {
            sentences.push(format!("{protection}."));
        } else if let Some((SYNC_PHASE_KEY, record)) = new_value(change)
            && let Some((phase, _)) = record.split_once(':')
        {
            sentences.push(format!("Its phase is {phase}."));
        } else {
            others.push(change);
        }
    }
    if !others.is_empty() {
        sentences.push(format!("Changed: {}.", others.join(", ")));
    }
    sentences
}

impl<'a> State<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (mut parts, mut state) = (text.split("; "), Self::default());
        let first = parts.next()?;
        if first != "local" {
            let (active, rest) = first.strip_prefix("active in ")?.split_once(" of ")?;
            let (clusters, version) = rest.strip_suffix(')')?.rsplit_once(" (version ")?;
            state.replication = Some(Replication {
                active,
                clusters,
                version,
            });
        }
        for part in parts {
            if part == "held" {
                state.is_in_handover = true;
            } else if let Some(days) = part.strip_suffix(" days kept") {
                state.retention_days = days;
            } else if let Some(lifecycle) = part.strip_prefix("NAMESPACE_STATE_") {
                state.lifecycle = lifecycle;
            } else if let Some(version) = part.strip_prefix("settings ") {
                state.config_version = version;
            } else if let Some(count) = part.strip_prefix("Nexus endpoints ") {
                state.endpoint_count = Some(count);
            } else if let Some(settings) = part.strip_prefix("changed ") {
                state.changed = Some(settings);
            } else {
                state.forced_failover = Some(part.strip_prefix("forced failover ")?);
            }
        }
        Some(state)
    }

    fn active(&self) -> Option<&str> {
        self.replication.as_ref().map(|r| r.active)
    }

    fn retention(&self) -> String {
        counted(self.retention_days, "day")
    }
}

fn title<'a>(what: &'a str, before: &State, after: &State) -> &'a str {
    let has_moved = before.active().is_some() && before.active() != after.active();
    match what {
        "ReplicateNamespace" if has_moved => "Failover received",
        "ReplicateNamespace" => "Namespace change received",
        "UpdateNamespace" if after.forced_failover.is_some() => "Forced failover",
        // A client forces a failover with this call, but a peer also announces a switchover with it.
        "UpdateNamespace" if has_moved => "Failover",
        "DeleteNamespace" => "Namespace deletion",
        "OverrideWitness" => "Witness overridden",
        "AdvanceSynchronousReplication" => "Synchronous replication",
        "ContinueAlone" => "Loss of the standby",
        "UpdateNamespace" => "Namespace change",
        other => other,
    }
}

fn registration(state: &State) -> String {
    let retention = state.retention();
    match &state.replication {
        Some(Replication {
            active, clusters, ..
        }) => format!(
            "Registered in {clusters}, with {active} active and a retention of {retention}."
        ),
        None => format!("Registered as a local namespace, with a retention of {retention}."),
    }
}

fn differences(before: &State, after: &State) -> Vec<String> {
    let mut sentences = Vec::new();
    match (&before.replication, &after.replication) {
        (None, Some(new)) => sentences.push(format!("It is now global, in {}.", new.clusters)),
        (Some(old), Some(new)) if old.clusters != new.clusters => sentences.push(format!(
            "Its clusters are now {} (before: {}).",
            new.clusters, old.clusters
        )),
        _ => {}
    }
    if before.retention_days != after.retention_days {
        let (old, new) = (before.retention(), after.retention());
        sentences.push(format!("The retention changed from {old} to {new}."));
    }
    if before.lifecycle != after.lifecycle {
        sentences.push(format!("It is now {}.", after.lifecycle.to_lowercase()));
    }
    if before.endpoint_count != after.endpoint_count {
        let endpoints = counted(after.endpoint_count.unwrap_or("0"), "Nexus endpoint");
        sentences.push(format!("It is now the target of {endpoints}."));
    }
    match after.changed {
        // The sentence above has that change.
        Some("retention") if before.retention_days != after.retention_days => {}
        Some(settings) => sentences.extend(describe_settings(settings)),
        None if sentences.is_empty() && before.config_version != after.config_version => {
            sentences.push("Its settings changed.".to_owned());
        }
        None => {}
    }
    match (before.is_in_handover, after.is_in_handover) {
        (false, true) => sentences.push("Writes are paused.".to_owned()),
        (true, false) => sentences.push("Writes resumed.".to_owned()),
        _ => {}
    }
    sentences.splice(..0, failover(before, after));
    sentences
}

fn failover(before: &State, after: &State) -> Option<String> {
    let (old, new) = before
        .replication
        .as_ref()
        .zip(after.replication.as_ref())?;
    let (from, to, version) = (old.active, new.active, new.version);
    let how = after
        .forced_failover
        .map(|id| format!(" in forced failover {id}"));
    let how = how.unwrap_or_default();
    if from != to {
        return Some(format!(
            "The active cluster changed from {from} to {to}{how} (failover version {version})."
        ));
    }
    (old.version != version)
        .then(|| format!("Cluster {to} stayed active{how}, with failover version {version}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEST: &str = "active in west of west, east (version 1); 3 days kept; NAMESPACE_STATE_REGISTERED; settings 0";

    #[test]
    fn changes_read_as_sentences() {
        let east = WEST.replace("in west", "in east").replace("n 1", "n 2");
        for (what, before, after, expected) in [
            (
                "UpdateNamespace",
                WEST,
                format!("{east}; forced failover 7"),
                "Forced failover: The active cluster changed from west to east in forced failover \
                 7 (failover version 2).",
            ),
            (
                "UpdateNamespace",
                WEST,
                east.clone(),
                "Failover: The active cluster changed from west to east (failover version 2).",
            ),
            (
                "ReplicateNamespace",
                &*WEST.replace("; 3", "; held; 3"),
                east.clone(),
                "Failover received: The active cluster changed from west to east (failover \
                 version 2). Writes resumed.",
            ),
            (
                "UpdateNamespace",
                WEST,
                WEST.replace("3 days", "1 days").replace("s 0", "s 1"),
                "Namespace change: The retention changed from 3 days to 1 day.",
            ),
            (
                "OverrideWitness",
                WEST,
                format!("{WEST}; changed meridian.automaticFailover from on to override"),
                "Witness overridden: Automatic failover turned off without the witness.",
            ),
            (
                "RegisterNamespace",
                "",
                WEST.to_owned(),
                "Namespace registered: Registered in west, east, with west active and a retention \
                 of 3 days.",
            ),
        ] {
            let Change { title, sentences } = describe(what, before, &after).expect(what);
            assert_eq!(format!("{title}: {sentences}"), expected);
        }
    }

    #[test]
    fn unknown_texts_are_not_described() {
        for after in ["", "east at e:7233, not connected", &format!("{WEST}; new")] {
            assert_eq!(describe("UpdateNamespace", WEST, after), None);
        }
    }
}

//! The result of a comparison, for people.

use std::collections::BTreeSet;

use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::meridian::replication::v1::{
    Completeness, RunDifference, run_difference::Kind,
};

use super::{
    Check, Key, TOLD_MAX, key_of,
    summary::{closed, names},
};

impl Check {
    /// The runs that are lacking.
    pub fn findings(&self) -> Completeness {
        let mut lacking: BTreeSet<Key> = self.open.keys().cloned().collect();
        let mut differences: Vec<_> = self
            .open
            .values()
            .map(|open| open.difference.clone())
            .take(TOLD_MAX)
            .collect();
        for damaged in &self.damaged_in_target {
            if lacking.insert(key_of(damaged.execution.as_ref())) && differences.len() < TOLD_MAX {
                differences.push(damaged.clone());
            }
        }
        for run in &self.dead_letter_runs {
            if lacking.insert(key_of(Some(run))) && differences.len() < TOLD_MAX {
                differences.push(RunDifference {
                    execution: Some(run.clone()),
                    kind: Kind::Behind as i32,
                    detail: "a replication task of this run is in the target's DLQ".to_owned(),
                    ..Default::default()
                });
            }
        }
        let buffered = self
            .buffered
            .iter()
            .filter(|(key, _)| !lacking.contains(*key));
        let buffered: Vec<_> = buffered
            .map(|(key, events)| self::buffered(key, *events))
            .collect();
        let buffered_runs = buffered.len();
        differences.extend(buffered.into_iter().take(TOLD_MAX - differences.len()));
        let standings = self.open.values().map(|open| &open.standing);
        let damaged_runs = standings.filter(|run| !run.damaged.is_empty()).count();
        Completeness {
            source_cluster: self.peer.remotes.clusters().current_name().to_string(),
            source_damaged_runs: i64::try_from(damaged_runs).unwrap_or(i64::MAX),
            is_estimate: self.is_resumed,
            unknown: String::new(),
            old_copy: false,
            checked_runs: i64::try_from(self.checked).unwrap_or(i64::MAX),
            lacking_runs: i64::try_from(lacking.len() + self.more_open).unwrap_or(i64::MAX),
            differences,
            dead_letters: self.dead_letters,
            sent_again: 0,
            sent_again_per_second: self.sent_again_per_second,
            checked_closed_runs: self.checked_closed,
            lacking_closed_runs: self.more_closed
                + closed(self.open.values().map(|open| &open.standing)),
            buffered_runs: i64::try_from(buffered_runs).unwrap_or(i64::MAX),
        }
    }

    pub(super) fn names(&self) -> String {
        let found = self.findings();
        match found.buffered_runs {
            0 => names(&found),
            runs => format!("{}; {runs} workflows have buffered events", names(&found)),
        }
    }
}

/// A run that lacks nothing but buffered events.
fn buffered((workflow_id, run_id): &Key, events: i32) -> RunDifference {
    RunDifference {
        execution: Some(WorkflowExecution {
            workflow_id: workflow_id.clone(),
            run_id: run_id.clone(),
        }),
        kind: Kind::Buffered as i32,
        detail: format!("{events}, until the workflow task in flight completes"),
        ..Default::default()
    }
}

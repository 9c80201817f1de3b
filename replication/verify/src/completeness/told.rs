//! The result of a comparison, for people.

use std::collections::BTreeSet;

use proto_messages::{
    meridian::replication::v1::{Completeness, RunDifference, RunStanding, run_difference::Kind},
    temporal::api::{common::v1::WorkflowExecution, enums::v1::WorkflowExecutionStatus},
};

use super::{Check, Key, TOLD_MAX, key_of};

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
        Completeness {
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

/// Whether nothing is lacking, as far as is known, once buffered events have their place in history.
pub fn is_complete(found: &Completeness) -> bool {
    found.unknown.is_empty() && found.lacking_runs == 0 && found.dead_letters == 0
}

/// How many of them are closed.
pub(super) fn closed<'a>(runs: impl IntoIterator<Item = &'a RunStanding>) -> i64 {
    use WorkflowExecutionStatus::{Paused, Running};
    runs.into_iter()
        .map(|run| i64::from(!matches!(run.status(), Running | Paused) && run.damaged.is_empty()))
        .sum()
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

/// The lacking runs, for people.
pub fn names(found: &Completeness) -> String {
    const SHOWN: usize = 5;
    let shown: Vec<_> = found
        .differences
        .iter()
        .filter(|d| d.kind() != Kind::Buffered)
        .take(SHOWN)
        .filter_map(|d| Some(d.execution.as_ref()?.workflow_id.clone()))
        .collect();
    let more = usize::try_from(found.lacking_runs).unwrap_or(0);
    let more = more.saturating_sub(shown.len());
    let more = match more {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let entries = match found.dead_letters {
        0 => String::new(),
        entries => format!("; {entries} replication tasks are in the target's DLQ"),
    };
    let noun = match found.lacking_runs {
        1 => "workflow",
        _ => "workflows",
    };
    format!(
        "{} {noun} ({}{more}){entries}",
        found.lacking_runs,
        shown.join(", ")
    )
}

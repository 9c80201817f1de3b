//! The keys of the step `move`.

use serde::Deserialize;

use super::Action;
use crate::definition::{Drill, Span};

/// One run of `meridian namespace move`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveStep {
    /// The clusters to move to. The first receives the command, and becomes active.
    pub to: Vec<String>,
    /// Whether it undoes the move to those clusters.
    #[serde(default)]
    pub back: bool,
    /// How long the clusters that the namespace leaves keep their copies.
    pub keep_for: Span,
    /// Phase at which `meanwhile` starts. The command is killed within the next seconds. If unset,
    /// the command is repeated until it succeeds.
    pub at: Option<MovePhase>,
    /// Another step. It needs `at`.
    pub meanwhile: Option<Box<Action>>,
}

/// A phase of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MovePhase {
    /// The new clusters have just been added.
    Copy,
    /// The switchover has measured the first of the new clusters.
    Forecast,
    /// Writes are paused.
    Hold,
    /// Both new clusters have caught up.
    Drain,
    /// One of them is active, but may not have been notified yet.
    Flip,
    /// The switchover has ended.
    Switched,
    /// The namespace is protected in the new clusters.
    Protected,
    /// The old clusters have left the namespace.
    Removed,
    /// They have begun to delete their copies.
    Dropped,
}

impl Drill {
    /// Whether a step moves the namespace to another pair.
    pub fn moves_namespace(&self) -> bool {
        (self.steps.iter()).any(|step| matches!(step.action, Action::Move(_)))
    }
}

impl MoveStep {
    /// Whether the command prints this line in the phase `at`.
    pub fn is_interrupted_by(&self, line: &str) -> bool {
        let is_step = |name| line.split_whitespace().nth(1) == Some(name);
        self.at.is_some_and(|at| match at {
            MovePhase::Copy => {
                line.starts_with("done: replicate") || line.starts_with("done: record")
            }
            MovePhase::Forecast => is_step("forecast"),
            MovePhase::Hold => is_step("hold"),
            MovePhase::Drain => is_step("drain"),
            MovePhase::Flip => is_step("flip"),
            MovePhase::Switched => line.starts_with("done: switch"),
            MovePhase::Protected => line.starts_with("done: keep"),
            MovePhase::Removed => line.starts_with("done: compare"),
            MovePhase::Dropped => line.starts_with("done: delete"),
        })
    }

    pub(super) fn describe(&self) -> String {
        let direction = if self.back { "back from" } else { "to" };
        let mut text = format!("move {direction} {}", self.to.join(" and "));
        if let Some(at) = self.at {
            text += &format!("; interrupted in phase {at:?}").to_lowercase();
        }
        text.extend(
            self.meanwhile
                .iter()
                .map(|action| format!(": {}", action.describe())),
        );
        text
    }
}

//! Derives a procedure's next step by replaying it over the results of its earlier steps.
//!
//! A procedure is written as straight code. Its `?` returns at the first action that has no result
//! yet, and that action is the next step.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    slice,
};

use crate::write::Row;

/// The steps of one kind of change.
pub trait Procedure {
    /// What the executor can do for it.
    type Action;

    /// Takes the steps from the beginning. Must be deterministic.
    fn replay(&self, steps: &mut Replay<'_>) -> Flow<Self::Action, Ending>;
}

/// A value that follows from the results so far, or else the next step.
pub type Flow<A, T> = ControlFlow<Step<A>, T>;

/// What the executor does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<A> {
    /// Performs the action.
    Act(A),
    /// Reports the outcome.
    End(Ending),
}

/// How a procedure has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The change is stored.
    Done,
    /// A dry run found no obstacle.
    Ready,
    /// The last action that did not succeed has the outcome and the cause.
    Stopped,
    /// It has not changed the active cluster, and never will.
    Refused,
    /// Like `Refused`, after writes were paused.
    RolledBack,
    /// The target is active here, but has not confirmed that.
    Unconfirmed,
    /// A write may have changed the active cluster, and the row does not show whether it has.
    Undecided,
}

/// Whether a procedure may change anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It only runs its checks.
    DryRun,
    /// It makes the change.
    Apply,
}

/// How an action has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Status {
    /// It has taken effect.
    Succeeded,
    /// It has not taken effect, and never will.
    Failed,
    /// It may have taken effect, or may still do so.
    Unknown,
}

/// The evidence from one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StepResult {
    /// How the action has ended.
    pub status: Status,
    /// The namespace as it was last read or written.
    pub row: Row,
}

/// The results that a procedure has not consumed yet.
pub struct Replay<'a>(slice::Iter<'a, StepResult>);

/// Returns the step that follows these results.
pub fn next<P: Procedure>(procedure: &P, results: &[StepResult]) -> Step<P::Action> {
    match procedure.replay(&mut Replay(results.iter())) {
        Break(step) => step,
        Continue(ending) => Step::End(ending),
    }
}

impl Replay<'_> {
    /// Returns the result of `action`.
    pub(crate) fn run<A>(&mut self, action: A) -> Flow<A, StepResult> {
        match self.0.next() {
            Some(result) => Continue(*result),
            None => Break(Step::Act(action)),
        }
    }

    pub(crate) fn succeeds<A>(&mut self, action: A) -> Flow<A, bool> {
        Continue(self.run(action)?.status == Status::Succeeded)
    }

    /// Stops the procedure unless `action` succeeds.
    pub(crate) fn require<A>(&mut self, action: A) -> Flow<A, ()> {
        if self.succeeds(action)? {
            Continue(())
        } else {
            Break(Step::End(Ending::Stopped))
        }
    }
}

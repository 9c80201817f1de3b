//! The move that an operator or a plan requests. Its operation is stored before the first step.

use std::ops::ControlFlow::Continue;

use RequestAction::*;

use crate::procedure::{Ending, Flow, Mode, Procedure, Replay, Status};

/// Makes the target active, within the operator's limits.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// How.
    pub kind: Kind,
    /// Whether it is a dry run.
    pub mode: Mode,
    /// Whether the operator accepts a loss that cannot be measured.
    pub accepts_unknown: bool,
}

/// The kinds of [`Request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The active cluster hands the namespace over.
    Switchover,
    /// The addressed cluster changes the row, without waiting for replication.
    Forced,
    /// A forced failover that may lose no workflow's changes.
    ForcedWithoutLoss,
    /// A forced failover to the cluster that is already active, which ends its write pause.
    Recovery,
}

/// The actions of a [`Request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RequestAction {
    /// Fails if the active cluster is not the one that the operator expects.
    CheckActive,
    /// Fails unless the operator has accepted what a recovery can lose.
    CheckRecovery,
    /// Gathers the evidence and runs the checks.
    Preflight,
    /// Fails unless that evidence has a comparison that found nothing missing.
    CheckEveryRun,
    /// Makes the active cluster run a [`crate::Handover`] in the same mode.
    Delegate,
    /// Gathers new evidence, and fails unless nothing is missing.
    CompareAgain,
    /// Fails if the forecast loss exceeds a limit.
    CheckLoss,
    /// Stores [`crate::Write::Force`].
    Force,
    /// Waits until the target has the change.
    AwaitTarget,
}

impl Procedure for Request {
    type Action = RequestAction;

    fn replay(&self, steps: &mut Replay<'_>) -> Flow<RequestAction, Ending> {
        steps.require(CheckActive)?;
        if self.kind == Kind::Recovery {
            steps.require(CheckRecovery)?;
            return self.force(steps);
        }
        steps.require(Preflight)?;
        if self.kind == Kind::Switchover {
            steps.require(Delegate)?;
            return Continue(self.success());
        }
        // A running cluster acknowledges more writes after the comparison. Only a handover can
        // promise that none is lost.
        if self.kind == Kind::ForcedWithoutLoss && steps.succeeds(CheckEveryRun)? {
            match steps.run(Delegate)?.status {
                Status::Succeeded => return Continue(self.success()),
                // Writes continue, so the loss is unknown even if nothing is missing now.
                Status::Failed if self.accepts_unknown => steps.require(CompareAgain)?,
                Status::Failed | Status::Unknown => return Continue(Ending::Stopped),
            }
        }
        steps.require(CheckLoss)?;
        self.force(steps)
    }
}

impl Request {
    fn force(&self, steps: &mut Replay<'_>) -> Flow<RequestAction, Ending> {
        if self.mode == Mode::Apply {
            steps.require(Force)?;
            if !steps.succeeds(AwaitTarget)? {
                return Continue(Ending::Unconfirmed);
            }
        }
        Continue(self.success())
    }

    fn success(&self) -> Ending {
        match self.mode {
            Mode::DryRun => Ending::Ready,
            Mode::Apply => Ending::Done,
        }
    }
}

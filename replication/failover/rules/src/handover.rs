//! The active cluster's part of a switchover.
//!
//! Activating the target and resuming writes both end the same stored handover with a
//! compare-and-set, so at most one of them happens.

use std::ops::ControlFlow::Continue;

use HandoverAction::*;

use crate::{
    procedure::{Ending, Flow, Mode, Procedure, Replay, Status},
    write::{Active, Pause},
};

/// Makes the target active without losing a write.
#[derive(Clone, Copy, Debug)]
pub struct Handover(pub Mode);

/// The actions of a [`Handover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HandoverAction {
    /// Runs the checks, compares the runs and estimates the write pause.
    Forecast,
    /// Compares the runs that have changed, so that few are left for the pause.
    CatchUp,
    /// Stores [`crate::Write::Pause`]. If the synchronous pair changes, that also ends the guarantee.
    PauseWrites,
    /// Waits until every shard has the pause, and its accepted writes are durable.
    Freeze,
    /// If the synchronous pair changes, waits until the former standby has stored the end of its
    /// guarantee. It could otherwise take over after the new pair has acknowledged writes.
    DismissStandby,
    /// Waits until the target, and a new standby, have every write.
    Drain,
    /// Stores [`crate::Write::HandOver`].
    Activate,
    /// Stores [`crate::Write::Resume`], with retries until the handover expires.
    ResumeWrites,
    /// Sends the change to the target, and waits for its confirmation.
    Announce,
    /// Lifts the shards' barrier, which otherwise expires.
    Unfreeze,
}

impl Procedure for Handover {
    type Action = HandoverAction;

    fn replay(&self, steps: &mut Replay<'_>) -> Flow<HandoverAction, Ending> {
        steps.require(Forecast)?;
        if self.0 == Mode::DryRun {
            return Continue(Ending::Ready);
        }
        steps.require(CatchUp)?;
        let paused = steps.run(PauseWrites)?;
        if paused.status != Status::Succeeded {
            return match paused.row.pause {
                // The response was lost. Ending a handover is safe even if it is another's.
                Pause::Own => roll_back(steps),
                Pause::None | Pause::Other => Continue(Ending::Refused),
            };
        }
        // The last writes replicate during the dismissal, so it adds little to the pause.
        if !steps.succeeds(Freeze)? || !steps.succeeds(DismissStandby)? || !steps.succeeds(Drain)? {
            return roll_back(steps);
        }
        match steps.run(Activate)?.status {
            Status::Succeeded => announce(steps),
            Status::Failed => roll_back(steps),
            Status::Unknown => settle_activation(steps),
        }
    }
}

/// The activation can commit for as long as the handover is stored. Only the row after the end of
/// the handover shows whether it has.
fn settle_activation(steps: &mut Replay<'_>) -> Flow<HandoverAction, Ending> {
    let resumed = steps.run(ResumeWrites)?;
    let ending = match (resumed.status, resumed.row.active) {
        (_, Active::HandedOver) => return announce(steps),
        (Status::Succeeded, Active::Unchanged) => Ending::RolledBack,
        _ => Ending::Undecided,
    };
    steps.run(Unfreeze)?;
    Continue(ending)
}

fn announce(steps: &mut Replay<'_>) -> Flow<HandoverAction, Ending> {
    let is_confirmed = steps.succeeds(Announce)?;
    // After the announcement, so that the waiting calls are forwarded to an active cluster.
    steps.run(Unfreeze)?;
    Continue(if is_confirmed {
        Ending::Done
    } else {
        Ending::Unconfirmed
    })
}

fn roll_back(steps: &mut Replay<'_>) -> Flow<HandoverAction, Ending> {
    // If this fails, the worker service ends the handover at its deadline.
    steps.run(ResumeWrites)?;
    steps.run(Unfreeze)?;
    Continue(Ending::RolledBack)
}

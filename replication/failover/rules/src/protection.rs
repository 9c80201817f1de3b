//! The procedures that the server starts by itself. After a failure, their job decides again from the
//! stored row. `replication-witness-rules` decides when to arm, to take over or to continue alone.

use std::ops::ControlFlow::Continue;

use crate::procedure::{Ending, Flow, Procedure, Replay};

/// Advances a synchronous namespace until its standby has every acknowledged write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// The stored phase is an earlier one.
    Establish,
    /// The stored guarantee names other databases than this host's cluster directory.
    Renew,
}

/// The actions of a [`Guarantee`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GuaranteeAction {
    /// Requests the id of the standby's database.
    IdentifyDatabases,
    /// Fails unless the stored guarantee names the identified databases.
    CheckDatabases,
    /// Waits until the standby has confirmed on every shard.
    AwaitConfirmation,
    /// Waits until the standby has discarded its unconfirmed writes from before a takeover.
    AwaitDiscard,
    /// Compares all runs.
    Compare,
    /// Stores the phase in which responses wait for the standby.
    StoreEnforced,
    /// Compares the runs that have changed since [`Self::Compare`].
    CompareChanges,
    /// Stores the guarantee, with the identified databases.
    StoreGuaranteed,
}

/// Arms automatic failover for a guaranteed namespace.
#[derive(Clone, Copy, Debug)]
pub struct Arming;

/// The actions of an [`Arming`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ArmingAction {
    /// Fails if the stored protection differs from the cached one.
    CheckRow,
    /// Waits until the standby has confirmed on every shard.
    AwaitConfirmation,
    /// Compares all runs.
    Compare,
    /// Replaces the register with a claim, unless it has changed since it was read.
    Claim,
    /// Stores a new epoch in the namespace.
    StoreEpoch,
    /// Waits until the standby has that epoch.
    AwaitEpoch,
    /// Replaces the claim with the armed register.
    Arm,
}

/// Stores the takeover, or the decision to continue alone, that the witness's register allows.
#[derive(Clone, Copy, Debug)]
pub struct Decision;

/// The actions of a [`Decision`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DecisionAction {
    /// Fails if the stored protection differs from the cached one.
    CheckRow,
    /// Stores the operation with its evidence.
    Record,
    /// Stores the decision in the namespace.
    Store,
}

impl Procedure for Guarantee {
    type Action = GuaranteeAction;

    fn replay(&self, steps: &mut Replay<'_>) -> Flow<GuaranteeAction, Ending> {
        use GuaranteeAction::*;
        if *self == Self::Renew {
            // Only this host's directory may be outdated, as it is just after a switchover.
            if steps.succeeds(IdentifyDatabases)? && steps.succeeds(CheckDatabases)? {
                return Continue(Ending::Done);
            }
            steps.require(StoreEnforced)?;
        }
        // Responses begin to wait only for a standby that works, so a dead one causes no outage.
        steps.require(AwaitConfirmation)?;
        // A standby that took over would act on those writes. Discarding one briefly removes the
        // latest state of its run, so this precedes every confirmation that a caller relies on.
        steps.require(AwaitDiscard)?;
        // Before the comparison, so that the guarantee never names a database that replaced the
        // compared one.
        steps.require(IdentifyDatabases)?;
        steps.require(Compare)?;
        steps.require(StoreEnforced)?;
        // Writes that were acknowledged before every shard had that phase may still be missing.
        steps.require(AwaitConfirmation)?;
        steps.require(CompareChanges)?;
        steps.require(StoreGuaranteed)?;
        Continue(Ending::Done)
    }
}

impl Procedure for Arming {
    type Action = ArmingAction;

    fn replay(&self, steps: &mut Replay<'_>) -> Flow<ArmingAction, Ending> {
        use ArmingAction::*;
        steps.require(CheckRow)?;
        steps.require(AwaitConfirmation)?;
        steps.require(Compare)?;
        // A new epoch invalidates an armed register. The claim comes first, so that a stale reading
        // ends the procedure before it has changed anything.
        steps.require(Claim)?;
        steps.require(StoreEpoch)?;
        steps.require(AwaitEpoch)?;
        steps.require(Arm)?;
        Continue(Ending::Done)
    }
}

impl Procedure for Decision {
    type Action = DecisionAction;

    fn replay(&self, steps: &mut Replay<'_>) -> Flow<DecisionAction, Ending> {
        use DecisionAction::*;
        steps.require(CheckRow)?;
        // The decision ends an outage, so it does not depend on its record.
        steps.run(Record)?;
        steps.require(Store)?;
        Continue(Ending::Done)
    }
}

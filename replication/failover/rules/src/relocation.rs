//! The move of a namespace from one group of clusters, the sources, to another, the targets.
//!
//! It takes hours or days, so unlike a [`crate::Procedure`] it keeps no results. Each step follows
//! from a new reading of the clusters, which lets any later command continue or reverse it.

/// What the clusters show, for a move in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Relocation {
    /// What the namespace's record says about the move.
    pub stage: RelocationStage,
    /// Whether every source and every target know each other.
    pub is_connected: bool,
    /// Whether all targets are in the namespace's list of clusters.
    pub lists_targets: bool,
    /// Whether any source is in that list.
    pub lists_sources: bool,
    /// Whether a target is active.
    pub has_arrived: bool,
    /// Whether the namespace is synchronous, and its standby is not a target.
    pub needs_standby: bool,
    /// Whether a source that the record allows to be freed may still have its copy.
    pub has_copy_to_drop: bool,
}

/// The recorded progress of a [`Relocation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RelocationStage {
    /// No move is recorded.
    Unrecorded,
    /// The record has the other direction, or other options.
    Outdated,
    /// The namespace is not yet both active and protected in the targets.
    Copying,
    /// The sources keep their copies, so that the move can be undone.
    Keeping,
    /// That time has passed.
    Expired,
    /// The sources have left the namespace.
    Freeing,
}

/// The steps of a [`Relocation`], in their usual order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RelocationStep {
    /// Registers the sources and the targets with each other.
    Connect,
    /// Stores the record, and adds the targets to the namespace.
    Record,
    /// Waits until the targets are complete, and runs a [`crate::Handover`] to them.
    SwitchOver,
    /// Makes a target the synchronous standby. Only a forced failover makes this necessary.
    ChooseStandby,
    /// Waits until the targets protect the namespace, and records when the sources may leave.
    StartKeeping,
    /// Nothing is due before that time.
    Keep,
    /// Compares every copy with the active one, and removes the sources from the namespace.
    RemoveSources,
    /// Compares the targets again, and deletes the copies of the sources.
    DropCopies,
    /// Disconnects the groups unless they share another namespace, and removes the record.
    End,
}

impl Relocation {
    /// Returns the step that is due.
    pub fn next_step(&self) -> RelocationStep {
        use RelocationStage::*;
        use RelocationStep::*;
        let has_targets = self.lists_targets && self.has_arrived;
        match self.stage {
            Unrecorded if has_targets && !self.lists_sources => End,
            _ if !has_targets && !self.is_connected => Connect,
            Unrecorded | Outdated => Record,
            _ if !self.lists_targets => Record,
            Copying if !self.has_arrived => SwitchOver,
            // A failover has taken the namespace back, so the time to keep starts again.
            _ if !self.has_arrived => Record,
            _ if self.needs_standby => ChooseStandby,
            Copying => StartKeeping,
            Keeping => Keep,
            Expired => RemoveSources,
            Freeing if self.lists_sources => RemoveSources,
            Freeing if self.has_copy_to_drop => DropCopies,
            Freeing => End,
        }
    }
}

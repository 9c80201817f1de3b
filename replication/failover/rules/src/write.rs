//! Whether a write of the namespace's row is still due, after the row may have changed.

use crate::procedure::Status;

/// The namespace's row, compared with the row from which a procedure started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Row {
    /// What has happened to the active cluster.
    pub active: Active,
    /// Who has paused writes.
    pub pause: Pause,
    /// Whether this cluster may begin a handover to the target.
    pub admits_handover: bool,
    /// Whether the failover version, durability, phase and policy are as the procedure left them.
    pub has_same_protection: bool,
}

/// What has happened to the active cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Active {
    /// The failover version is the same.
    Unchanged,
    /// A handover has made the target active.
    HandedOver,
    /// A forced failover has made the target active.
    Forced,
    /// A failover has made some other cluster active.
    Elsewhere,
}

/// Who has paused writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Pause {
    /// Writes are not paused.
    None,
    /// This procedure, or possibly so if the outcome of its write is unknown.
    Own,
    /// Another handover, or a rollback of the database.
    Other,
}

/// A change of the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Write {
    /// Begins a handover.
    Pause,
    /// Ends the procedure's handover in the same cluster.
    Resume,
    /// Ends the procedure's handover by making the target active.
    HandOver,
    /// Makes the target active because an operator requests it.
    Force,
    /// Makes this cluster active because the witness allows it.
    TakeOver,
    /// Changes the phase or the epoch of synchronous replication.
    Phase,
}

impl Write {
    /// Returns the write's status if `row` settles it, or `None` if it is due on that row.
    ///
    /// `earlier` is `Unknown` if an earlier attempt may have committed, and otherwise `Failed`.
    pub fn settled(self, row: Row, earlier: Status) -> Option<Status> {
        let is_unmoved = row.active == Active::Unchanged;
        let is_due = match self {
            Self::Pause => is_unmoved && row.admits_handover,
            Self::Resume | Self::HandOver => is_unmoved && row.pause == Pause::Own,
            Self::Force => is_unmoved,
            // The witness's consent, like a comparison, applies only to the row that it was for.
            Self::TakeOver | Self::Phase => row.has_same_protection,
        };
        if is_due {
            return None;
        }
        let may_have_committed = earlier == Status::Unknown;
        let has_effect = match self {
            // It does not matter who has ended the handover.
            Self::Resume => true,
            // A forced failover to the same target may have lost writes, so it does not count.
            Self::HandOver => may_have_committed && row.active == Active::HandedOver,
            Self::Force => row.active != Active::Elsewhere && row.pause == Pause::None,
            Self::TakeOver => may_have_committed && row.active == Active::Forced,
            // The row does not show who has written these.
            Self::Pause | Self::Phase => false,
        };
        Some(if has_effect {
            Status::Succeeded
        } else {
            earlier
        })
    }
}

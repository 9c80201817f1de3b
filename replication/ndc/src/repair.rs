//! Decides whether an automatic repair may replace this cluster's copy of a run.
//!
//! An intact history is replaced only if it contradicts the other copy and comes from a database
//! that went back in time. Being active does not make a copy win.

use proto_ids::{EventId, FailoverVersion};

use crate::divergence::BranchCopy;

/// One of the two clusters whose copies are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The cluster that decides.
    Local,
    /// The other cluster.
    Remote,
}

/// Two clusters' copies of a run.
#[derive(Clone, Copy, Debug)]
pub struct Copies<'a> {
    /// The branches of the local copy. Empty if the run is missing.
    pub local: &'a [BranchCopy],
    /// The index of its current branch.
    pub current: usize,
    /// Whether the local copy fails its checksum or digest.
    pub is_damaged: bool,
    /// Whether the local cluster is active.
    pub is_active: bool,
    /// The intact histories of the run that the local cluster has replaced before.
    pub replaced: &'a [BranchCopy],
    /// The current branch of the remote copy, which is intact.
    pub remote: &'a BranchCopy,
}

/// What happens to the local copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The remote copy replaces it.
    Replace,
    /// It stays, and is sent to the remote cluster.
    Keep,
}

/// Why an operator has to choose the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undecided {
    /// The active cluster may have acknowledged events that no other cluster has.
    #[error("the active cluster's copy is damaged")]
    ActiveDamaged,
    /// One copy was damaged before it had a digest.
    #[error("event {0} is damaged in one of the copies")]
    Altered(EventId),
    /// Nothing explains the difference.
    #[error(
        "both copies are intact and differ from event {0} on, and neither database is known to \
         have gone back in time"
    )]
    NoRollback(EventId),
    /// Another replacement would undo an operator's choice, or swap copies between three clusters.
    #[error("the other copy differs from event {0} on, and this cluster has replaced it before")]
    ReplacedBefore(EventId),
}

impl Copies<'_> {
    /// `suspect` returns the side that may have written twice under a version, because its database
    /// went back in time.
    pub fn decide(
        &self,
        suspect: impl Fn(FailoverVersion) -> Option<Side>,
    ) -> Result<Verdict, Undecided> {
        match (self.is_damaged, self.is_active) {
            (true, true) => return Err(Undecided::ActiveDamaged),
            (true, false) => return Ok(Verdict::Replace),
            (false, _) => {}
        }
        // A standby's branch that has lost anyway must not displace the active cluster's history.
        let branches = self.local.iter().enumerate();
        let branches = branches.filter(|(index, _)| !self.is_active || *index == self.current);
        let differences = branches.filter_map(|(_, own)| {
            let id = own.first_difference(self.remote)?;
            Some((id, own, self.remote.event(id.get())?))
        });
        let Some((id, own, theirs)) = differences.min_by_key(|(id, ..)| *id) else {
            // A standby may rebuild its state from a history that has all of its events.
            let last = self
                .local
                .get(self.current)
                .and_then(|own| own.events.last());
            let loses_nothing = last.is_none_or(|last| self.remote.contains(last));
            return Ok(match loses_nothing && !self.is_active {
                true => Verdict::Replace,
                false => Verdict::Keep,
            });
        };
        if own.first_altered_event(self.remote).is_some() {
            return Err(Undecided::Altered(id));
        }
        match suspect(theirs.version.into()) {
            Some(Side::Local) if self.replaced.iter().any(|old| old.contains(theirs)) => {
                Err(Undecided::ReplacedBefore(id))
            }
            Some(Side::Local) => Ok(Verdict::Replace),
            Some(Side::Remote) => Ok(Verdict::Keep),
            None => Err(Undecided::NoRollback(id)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proto_ids::Timestamp;
    use proto_messages::{temporal::api::history::v1::HistoryEvent, time};

    use super::*;

    /// A branch with one event for each time.
    fn branch(times: &[i64]) -> BranchCopy {
        let events = times.iter().zip(1..).map(|(at, event_id)| HistoryEvent {
            event_id,
            version: 1,
            event_time: Some(time::to_proto(Timestamp::from_nanos(*at))),
            ..HistoryEvent::default()
        });
        BranchCopy {
            events: events.collect(),
            is_verified: true,
        }
    }

    fn decide(
        local: &[&[i64]],
        is_active: bool,
        suspect: Option<Side>,
    ) -> Result<Verdict, Undecided> {
        let local: Vec<_> = local.iter().copied().map(branch).collect();
        let copies = Copies {
            local: &local,
            current: 0,
            is_damaged: false,
            is_active,
            replaced: &[],
            remote: &branch(&[10, 20]),
        };
        copies.decide(|_| suspect)
    }

    #[test]
    fn the_suspect_copy_loses_in_either_role() {
        for is_active in [false, true] {
            let decide = |suspect| decide(&[&[10, 21]], is_active, suspect);
            assert_eq!(decide(Some(Side::Local)), Ok(Verdict::Replace));
            assert_eq!(decide(Some(Side::Remote)), Ok(Verdict::Keep));
            assert_eq!(decide(None), Err(Undecided::NoRollback(2.into())));
        }
    }

    #[test]
    fn a_standby_keeps_a_history_that_is_longer_than_the_active_clusters() {
        assert_eq!(decide(&[&[10, 20, 30]], false, None), Ok(Verdict::Keep));
        assert_eq!(decide(&[&[10, 20]], false, None), Ok(Verdict::Replace));
    }

    #[test]
    fn a_difference_on_a_losing_branch_does_not_replace_the_active_history() {
        let verdict = decide(&[&[10], &[10, 21]], true, Some(Side::Local));
        assert_eq!(verdict, Ok(Verdict::Keep));
    }
}

//! Simulates a database that goes back in time, or whose replica is promoted.

use super::{MemoryStore, State};
use crate::{error::CommitError, execution::CommitBatch};

impl MemoryStore {
    /// Replaces the data with that of an earlier [`Self::copy`], for all clones. The timeline stays.
    pub fn roll_back_to(&self, earlier: &Self) {
        let earlier = earlier.state().clone();
        let mut state = self.state();
        *state = State {
            timeline: state.timeline,
            ..earlier
        };
    }

    /// Starts the next timeline, as the promotion of a replica does. A new store has no timeline.
    pub fn start_timeline(&self) {
        let mut state = self.state();
        state.timeline = Some(state.timeline.unwrap_or(0) + 1);
    }
}

impl State {
    pub(super) fn check_follows(&self, batch: &CommitBatch) -> Result<(), CommitError> {
        let newest = self.lanes.get(&batch.lane).and_then(|seqs| seqs.last());
        match newest.copied() < batch.follows {
            true => Err(CommitError::RolledBack),
            false => Ok(()),
        }
    }
}

//! How complete one store is. Pure rules over a stored format: one byte for each [`Step`].

use proto_ids::ShardId;

const PENDING: u8 = b'-';
const RUNNING: u8 = b'~';
const DONE: u8 = b'+';

/// A part of the work that makes a store complete.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// Delete the rows of runs whose deletion the store missed.
    RemoveOrphans,
    /// Write the rows of the shard's runs.
    Fill(ShardId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Progress(pub(crate) Vec<u8>);

impl Step {
    /// Shard ids start at 1.
    fn index(self) -> usize {
        match self {
            Self::RemoveOrphans => 0,
            Self::Fill(shard) => shard.get() as usize,
        }
    }
}

impl Progress {
    pub(crate) fn complete(shard_count: usize) -> Self {
        Self(vec![DONE; shard_count + 1])
    }

    /// A store that was never written has no orphans.
    pub(crate) fn empty(shard_count: usize) -> Self {
        Self([vec![DONE], vec![PENDING; shard_count]].concat())
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.0.iter().all(|state| *state == DONE)
    }

    pub(crate) fn is_done(&self, step: Step) -> bool {
        self.0[step.index()] == DONE
    }

    pub(crate) fn steps_left(&self) -> usize {
        self.0.iter().filter(|state| **state != DONE).count()
    }

    pub(crate) fn begin(&mut self, step: Step) {
        self.0[step.index()] = RUNNING;
    }

    /// Makes a step pending again, also if it is running.
    pub(crate) fn repeat(&mut self, step: Step) {
        self.0[step.index()] = PENDING;
    }

    /// Has no effect if the store has missed a write since the step began.
    pub(crate) fn finish(&mut self, step: Step) {
        if self.0[step.index()] == RUNNING {
            self.0[step.index()] = DONE;
        }
    }

    /// Records that the store misses a write.
    pub(crate) fn invalidate(&mut self) {
        if self.0[1..].iter().any(|state| *state != PENDING) {
            self.0.fill(PENDING);
        }
    }
}

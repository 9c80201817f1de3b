//! How the times of a run relate to those of the wall clock.

use proto_ids::Timestamp;

use crate::{MutableState, record::read_nanos, task::Task};

impl MutableState {
    /// What the run's clock shows when the wall clock shows this. Zero, which is no time, stays zero.
    pub fn own_time(&self, wall: Timestamp) -> Timestamp {
        match wall.is_zero() {
            true => wall,
            false => wall.plus(self.time_skipping.skipped()),
        }
    }

    /// The reverse of [`Self::own_time`]. It holds for times since the last skip.
    pub fn wall_time(&self, own: Timestamp) -> Timestamp {
        match own.is_zero() {
            true => own,
            false => own.minus(self.time_skipping.skipped()),
        }
    }

    /// When the run started, by the wall clock.
    pub fn wall_start_time(&self) -> Timestamp {
        let inherited = self.time_skipping.0.as_ref().map_or(0, |own| own.inherited);
        self.start.start_time.minus(read_nanos(inherited))
    }

    /// Gives tasks that leave the core the time of the wall clock, by which queues wake them.
    pub(crate) fn set_wall_times(&self, tasks: &mut [Task]) {
        if self.time_skipping.0.is_some() {
            for task in tasks {
                task.fire_at = task.fire_at.map(|at| self.wall_time(at));
            }
        }
    }
}

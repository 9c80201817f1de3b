//! Tasks of a shard that wait for a change, and what wakes them.

use std::time::Duration;

use cluster_shard_state::{Attempts, Observation, SpillKind, WaitList};
use proto_ids::{NamespaceId, RunKey};

use crate::shard::{Executable, Shard, TimerAction};

/// The shortest time after which a parked task of a crowded run is checked again.
const SLEEP_MIN: Duration = Duration::from_secs(1);

/// A way to put a task on the wait list.
type Enlist =
    fn(&mut WaitList<Executable>, &RunKey, Observation, Executable) -> Result<u64, Executable>;

/// A task that is being executed, its run and namespace under observation: no change from here on is missed.
pub(super) struct Observed {
    shard: Shard,
    run: RunKey,
    since: Observation,
}

impl Observed {
    /// To be made before anything is looked at.
    pub(super) fn begin(executable: &Executable) -> Self {
        let (shard, run) = (executable.shard.clone(), executable.task.run.clone());
        let since = shard.0.wait_list.lock().observe(&run);
        Self { shard, run, since }
    }

    /// Makes the task wait until its run changes or `delay` has passed. Gives it back when something changed since its
    /// execution began.
    pub(super) fn wait(self, executable: Executable, delay: Duration) -> Option<Executable> {
        self.enlist(executable, delay, WaitList::wait, TimerAction::WaitOver)
    }

    /// Like [`Self::wait`], but the task is spilled after the delay.
    ///
    /// In a run with many tasks, each change would wake them all. A task is then checked whenever
    /// its `age` has doubled instead.
    pub(super) fn park(
        self,
        executable: Executable,
        age: Duration,
        delay: Duration,
    ) -> Option<Executable> {
        let is_crowded = self.shard.0.wait_list.lock().is_crowded(&self.run);
        if is_crowded {
            let delay = age.max(SLEEP_MIN).min(delay);
            return self.enlist(executable, delay, WaitList::sleep, TimerAction::WaitOver);
        }
        self.enlist(executable, delay, WaitList::wait, TimerAction::SpillParked)
    }

    /// Like [`Self::wait`], but in a spill queue, where only a change of its namespace wakes the task.
    pub(super) fn spill(self, executable: Executable, kind: SpillKind) -> Option<Executable> {
        // A change of the namespace takes this lock before it releases the spill queues.
        let wait_list = self.shard.0.wait_list.lock();
        if wait_list.has_changed(&self.run, self.since) {
            return Some(executable);
        }
        self.shard.spill(kind, executable.spilled());
        None
    }

    fn enlist(
        self,
        executable: Executable,
        delay: Duration,
        how: Enlist,
        then: fn(Shard, RunKey, u64) -> TimerAction,
    ) -> Option<Executable> {
        let shard = &self.shard;
        let mut wait_list = shard.0.wait_list.lock();
        let ticket = match how(&mut wait_list, &self.run, self.since, executable) {
            Ok(ticket) => ticket,
            Err(executable) => return Some(executable),
        };
        drop(wait_list);
        match shard.is_lost() {
            true => shard.0.wait_list.lock().clear(),
            false => {
                let action = then(shard.clone(), self.run.clone(), ticket);
                (shard.0.dispatcher.timers).arm(shard.0.host.now().plus(delay), action);
            }
        }
        None
    }
}

impl Drop for Observed {
    fn drop(&mut self) {
        self.shard.0.wait_list.lock().end(&self.run);
    }
}

impl Shard {
    /// Wakes what waits for a change of the run.
    pub(crate) fn wake(&self, run: &RunKey) {
        let woken = self.0.wait_list.lock().wake(run);
        woken.into_iter().for_each(begin_anew);
    }

    /// Wakes what waits for a change of the namespaces for which this holds.
    pub(crate) fn wake_namespaces(&self, changed: impl Fn(&NamespaceId) -> bool) {
        let woken = self.0.wait_list.lock().wake_namespaces(&changed);
        woken.into_iter().for_each(begin_anew);
        self.release_spill(changed);
    }

    /// Releases one task because its time is up.
    pub(super) fn wait_is_over(&self, run: &RunKey, ticket: u64) {
        let released = self.0.wait_list.lock().release(run, ticket);
        if let Some(executable) = released {
            executable.dispatch();
        }
    }

    /// Spills a parked task, unless it has been woken.
    pub(super) fn spill_parked(&self, run: &RunKey, ticket: u64) {
        // A change of the namespace takes this lock before it releases the spill queues.
        let mut wait_list = self.0.wait_list.lock();
        if let Some(parked) = wait_list.release(run, ticket) {
            let unit = self.0.host.options.wait_delay;
            self.spill(SpillKind::parked(unit, unit), parked.spilled());
        }
    }
}

/// A change is a new beginning: pauses that grew before it do not count any more.
fn begin_anew(mut executable: Executable) {
    executable.attempts = Attempts::default();
    executable.dispatch();
}

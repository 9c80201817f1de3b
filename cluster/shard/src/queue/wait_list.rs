//! Tasks of a shard that wait for a change, and what wakes them.

use std::time::Duration;

use cluster_shard_state::{Attempts, Observation, QueuedTask, parking};
use proto_ids::{FormatLevel, NamespaceId, RunKey, Timestamp};

use crate::shard::{Executable, Shard, TimerAction};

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
        self.enlist(executable, |shard, run, ticket| {
            let over = TimerAction::WaitOver(shard.clone(), run, ticket);
            let at = shard.0.host.now().plus(delay);
            shard.0.dispatcher.timers.arm(at, over);
        })
    }

    /// Like [`Self::wait`], but without a delay.
    pub(super) fn park(self, executable: Executable) -> Option<Executable> {
        self.enlist(executable, |shard, run, ticket| {
            // Most tasks are woken soon, and their timers stay in the heap until they are due.
            shard.move_parked(run, ticket, shard.0.host.options.wait_delay);
        })
    }

    fn enlist(
        self,
        executable: Executable,
        arm: impl FnOnce(&Shard, RunKey, u64),
    ) -> Option<Executable> {
        let shard = &self.shard;
        let mut wait_list = shard.0.wait_list.lock();
        let ticket = match wait_list.wait(&self.run, self.since, executable) {
            Ok(ticket) => ticket,
            Err(executable) => return Some(executable),
        };
        drop(wait_list);
        match shard.is_lost() {
            true => shard.0.wait_list.lock().clear(),
            false => arm(shard, self.run.clone(), ticket),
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
        let woken = self.0.wait_list.lock().wake_namespaces(changed);
        woken.into_iter().for_each(begin_anew);
    }

    /// Releases one task because its time is up.
    pub(super) fn wait_is_over(&self, run: &RunKey, ticket: u64) {
        let released = self.0.wait_list.lock().release(run, ticket);
        if let Some(executable) = released {
            executable.dispatch();
        }
    }

    /// Moves a parked task to a later row if it blocks trimming, without executing it. Runs again
    /// within `within`, until the task is woken or its row lies beyond the timer window.
    pub(super) fn move_parked(&self, run: RunKey, ticket: u64, within: Duration) {
        let task = (self.0.wait_list.lock().get(&run, ticket)).map(|parked| parked.task.clone());
        let Some(task) = task else { return };
        let Some(blocks_from) = self.0.queues.state.lock().blocks_trimming_from(&task) else {
            return;
        };
        let (host, now) = (&self.0.host, self.0.host.now());
        let due = blocks_from.max(task.at.plus(host.options.reschedule_after));
        let mut delay = due.since(now);
        if due <= now {
            // A level 3 host does not read the slots when it acquires a shard.
            match host.deps.clusters.format_level() >= FormatLevel::V4 {
                true => self.reschedule_to(parking::slot_for(task.at, now), task),
                false => self.reschedule(task),
            }
            // The move may fail.
            delay = host.options.retry_max;
        }
        let again = TimerAction::MoveParked(self.clone(), run, ticket);
        let timers = &self.0.dispatcher.timers;
        timers.arm(now.plus(delay.min(within)), again);
    }

    /// Wakes a task whose row has entered the timer window, soon after the row is due.
    pub(super) fn recheck_at(&self, row: Timestamp, task: QueuedTask) {
        let delay = parking::recheck_delay(task.task_id, self.0.wait_list.lock().len());
        let recheck = TimerAction::Recheck(self.clone(), task.run);
        self.0.dispatcher.timers.arm(row.plus(delay), recheck);
    }
}

/// A change is a new beginning: pauses that grew before it do not count any more.
fn begin_anew(mut executable: Executable) {
    executable.attempts = Attempts::default();
    executable.dispatch();
}

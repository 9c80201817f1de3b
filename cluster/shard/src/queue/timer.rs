//! The timer queue: fires timers within the window, ends pauses between attempts and waits for a change, and has the
//! next window read. Only retention timers are rounded.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_core::TaskKind;
use cluster_runtime::CancellationToken;
use cluster_shard_state::DueItem;
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};

use crate::{
    dispatcher::{Dispatcher, TimerQueue},
    host::Host,
    shard::{Executable, Shard, TimerAction},
};

/// Longest sleep: bounds the harm of a wall clock that is set forward.
const LONGEST_SLEEP: Duration = Duration::from_secs(10);

/// Retention timers fire at multiples of this, so that the deletions share their transactions.
const RETENTION_STEP_NANOS: i64 = 500_000_000;

/// Timers whose time has come. Those that a panic keeps from happening are armed again.
struct Due<'a> {
    queue: &'a TimerQueue<TimerAction>,
    items: VecDeque<DueItem<TimerAction>>,
}

impl Drop for Due<'_> {
    fn drop(&mut self) {
        for item in self.items.drain(..) {
            self.queue.arm(item.at, item.value);
        }
    }
}

impl Executable {
    /// Dispatches a stored timer task no earlier than `at`.
    pub(crate) fn arm(mut self, at: Timestamp) {
        self.superseded = self.shard.0.timeouts.add(&self.task);
        let at = fire_time(&self.task.task.kind, at);
        let dispatcher = self.shard.0.dispatcher.clone();
        dispatcher.timers.arm(at, TimerAction::Fire(self));
    }
}

fn fire_time(kind: &TaskKind, due: Timestamp) -> Timestamp {
    if *kind != TaskKind::Retention {
        return due;
    }
    let delay = due.nanos().wrapping_neg().rem_euclid(RETENTION_STEP_NANOS);
    Timestamp::from_nanos(due.nanos().saturating_add(delay))
}

/// Fires timers until it is stopped.
pub(crate) async fn run(
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    stop: CancellationToken,
) {
    let timers = &dispatcher.timers;
    loop {
        let earlier = timers.earlier.notified();
        let now = match mutant::is(Mutant::TimerEarly) {
            true => host.now().plus(mutant::EARLY),
            false => host.now(),
        };
        let mut due = Due {
            queue: timers,
            items: timers.due(now).into(),
        };
        while let Some(item) = due.items.pop_front() {
            fire(item, &host, now);
        }
        drop(due);
        if mutant::is(Mutant::TimerEarly) {
            // A window that is loaded early sets the same timer again, which would stop a simulated clock.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let first = timers.first();
        let asleep = async {
            match first {
                Some(first) => {
                    let sleep = first.since(host.now());
                    tokio::time::sleep(sleep.min(LONGEST_SLEEP)).await;
                }
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = earlier => {}
            () = asleep => {}
        }
    }
}

/// Does what the timer stands for.
fn fire(due: DueItem<TimerAction>, host: &Host, now: Timestamp) {
    match due.value {
        TimerAction::Fire(executable) => {
            executable.shard.0.timeouts.remove(&executable.task);
            let late = now.since(due.at);
            host.meters.timer_lateness.observe(late.as_secs_f64());
            if !executable.is_obsolete() {
                executable.dispatch();
            }
        }
        TimerAction::Retry(executable) => {
            if !executable.is_obsolete() {
                executable.dispatch();
            }
        }
        TimerAction::LoadWindow(shard) => shard.advance_window(),
        TimerAction::WaitOver(shard, run, ticket) => shard.wait_is_over(&run, ticket),
        TimerAction::SpillParked(shard, run, ticket) => shard.spill_parked(&run, ticket),
        TimerAction::ReadSpill(shard, key) => shard.wake_spill(key, due.at),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_retention_timers_are_rounded_and_never_down() {
        let due = [1_000, 1_001, 1_499, 1_501];
        let fired = |kind| due.map(|ms| fire_time(&kind, Timestamp::from_millis(ms)).millis());
        assert_eq!(fired(TaskKind::Retention), [1_000, 1_500, 1_500, 2_000]);
        assert_eq!(fired(TaskKind::RunTimeout), due);
    }
}

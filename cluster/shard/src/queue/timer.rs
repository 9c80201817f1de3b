//! The timer queue: fires timers within the window, ends pauses between attempts and waits for a change, and has the
//! next window read. No rounding.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_runtime::CancellationToken;
use cluster_shard_state::DueItem;
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};

use crate::{
    dispatcher::{Dispatcher, TimerQueue},
    host::Host,
    shard::{Shard, TimerAction},
};

/// Longest sleep: bounds the harm of a wall clock that is set forward.
const LONGEST_SLEEP: Duration = Duration::from_secs(10);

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

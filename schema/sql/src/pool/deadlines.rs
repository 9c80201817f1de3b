//! Statement deadlines that grow for statements that keep missing them.
//!
//! A client cannot tell a dead connection from a slow statement. A short deadline recovers quickly
//! from the first, but alone it would make the second fail on every retry.

use std::{
    collections::BTreeMap,
    pin::{Pin, pin},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

/// A deadline does not grow beyond this.
const DEADLINE_MAX: Duration = Duration::from_secs(600);
/// How long timeouts are remembered after the statement was last slow.
const REMEMBER_FOR: Duration = Duration::from_secs(900);
/// How often an extended statement checks whether its connection was retired.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// The deadlines of one pool's statements.
pub(super) struct Deadlines {
    initial: Duration,
    /// By statement text. Read only after a statement has passed the initial deadline.
    slow: Mutex<BTreeMap<String, Slow>>,
}

struct Slow {
    timeouts: u32,
    last_timeout: Instant,
    last_slow: Instant,
}

/// Waits for `work` for as long as the server confirms, twice per `deadline`, that it `is_waiting`.
///
/// Otherwise returns the time from which the deadline counts: the start, or the last confirmation.
/// That deadline has at most just passed, so a server that has failed is not noticed any later.
pub(super) async fn while_waiting<F: Future, W: Future<Output = bool>>(
    deadline: Duration,
    mut work: Pin<&mut F>,
    is_waiting: impl Fn() -> W,
) -> Result<F::Output, Instant> {
    let begun = Instant::now();
    let mut since = begun;
    loop {
        if let Ok(output) = timeout_at(since + deadline / 2, &mut work).await {
            return Ok(output);
        }
        let confirmed = tokio::select! {
            biased;
            output = &mut work => return Ok(output),
            confirmed = timeout(deadline / 2, is_waiting()) => confirmed,
        };
        if confirmed != Ok(true) || begun.elapsed() >= DEADLINE_MAX {
            return Err(since);
        }
        since = Instant::now();
    }
}

impl Deadlines {
    pub(super) fn new(initial: Duration) -> Self {
        Self {
            initial,
            slow: Mutex::default(),
        }
    }

    /// Waits for a statement whose deadline counts from `begun`. Returns the time waited as the error if the deadline passes.
    ///
    /// An extension ends early once `is_retired`: the server has then failed another statement, so
    /// this one is not merely slow.
    pub(super) async fn run<F: Future>(
        &self,
        sql: &str,
        begun: Instant,
        work: F,
        is_retired: impl Fn() -> bool,
    ) -> Result<F::Output, Duration> {
        let mut work = pin!(work);
        if let Ok(output) = timeout_at(begun + self.initial, &mut work).await {
            return Ok(output);
        }
        let deadline = self.extended(sql, begun);
        while begun.elapsed() < deadline {
            if is_retired() {
                return Err(begun.elapsed());
            }
            let until = (Instant::now() + CHECK_EVERY).min(begun + deadline);
            if let Ok(output) = timeout_at(until, &mut work).await {
                return Ok(output);
            }
        }
        self.record_timeout(sql, begun);
        Err(deadline)
    }

    /// The first timeout changes nothing, since every failover causes one. Each further one doubles
    /// the deadline.
    fn extended(&self, sql: &str, begun: Instant) -> Duration {
        let mut slow = self.slow.lock();
        slow.retain(|_, slow| slow.last_slow.elapsed() < REMEMBER_FOR);
        let Some(slow) = slow.get_mut(sql) else {
            return self.initial;
        };
        slow.last_slow = Instant::now();
        // A timeout of a concurrent execution has the same cause as this one.
        let earlier = slow.timeouts - u32::from(begun < slow.last_timeout);
        let factor = 2u32.saturating_pow(earlier.saturating_sub(1));
        let doubled = self.initial.saturating_mul(factor);
        doubled.min(DEADLINE_MAX).max(self.initial)
    }

    /// Timeouts of concurrent executions count once.
    fn record_timeout(&self, sql: &str, begun: Instant) {
        let now = Instant::now();
        let mut slow = self.slow.lock();
        let slow = slow.entry(sql.to_owned()).or_insert(Slow {
            timeouts: 0,
            last_timeout: begun,
            last_slow: now,
        });
        slow.last_slow = now;
        if begun >= slow.last_timeout {
            slow.timeouts += 1;
            slow.last_timeout = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    async fn run(deadlines: &Deadlines, sql: &str, seconds: u64) -> Result<(), u64> {
        let ran = deadlines.run(
            sql,
            Instant::now(),
            sleep(Duration::from_secs(seconds)),
            || false,
        );
        ran.await.map_err(|deadline| deadline.as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_statement_gets_more_time_until_it_succeeds() {
        let deadlines = Deadlines::new(Duration::from_secs(4));
        for expected in [Err(4), Err(4), Err(8), Err(16), Ok(()), Ok(())] {
            assert_eq!(run(&deadlines, "slow", 20).await, expected);
            assert_eq!(run(&deadlines, "slow", 1).await, Ok(()));
        }
        assert_eq!(run(&deadlines, "other", 20).await, Err(4));
        sleep(REMEMBER_FOR).await;
        assert_eq!(run(&deadlines, "slow", 20).await, Err(4));
    }

    #[tokio::test(start_paused = true)]
    async fn an_extension_ends_when_the_connection_is_retired() {
        let deadlines = Deadlines::new(Duration::from_secs(4));
        for expected in [4, 4, 8, 16] {
            assert_eq!(run(&deadlines, "stalled", 1000).await, Err(expected));
        }
        let retired_at = Instant::now() + Duration::from_secs(6);
        let is_retired = || Instant::now() >= retired_at;
        let ran = deadlines.run("stalled", Instant::now(), sleep(DEADLINE_MAX), is_retired);
        assert_eq!(ran.await, Err(Duration::from_secs(6)));
    }

    #[tokio::test(start_paused = true)]
    async fn one_failover_does_not_slow_down_the_next() {
        let deadlines = Deadlines::new(Duration::from_secs(4));
        for _ in 0..2 {
            let all = [(); 3].map(|()| run(&deadlines, "silent", 1000));
            assert_eq!(futures::future::join_all(all).await, [Err(4); 3]);
        }
    }
}

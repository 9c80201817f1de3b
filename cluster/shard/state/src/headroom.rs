//! How much background work a host takes on: as much as its clients do not notice. It learns how long their transactions
//! usually take, and steers the rate so that hardly more of them are slow than usual. That needs no knowledge of what is scarce,
//! processors, disk or database; LEDBAT (RFC 6817) treats a network alike.
//!
//! The unit of work is one run that is sent to another cluster.

use std::time::{Duration, Instant};

/// Units a second that are granted whatever clients feel: a backfill comes to an end.
const RATE_MIN: f64 = 50.0;
/// The most while there are clients; from here a few bad periods lead down.
const RATE_MAX: f64 = 20_000.0;
/// The rate is adjusted this often.
const PERIOD: Duration = Duration::from_millis(100);
/// After so long without a transaction there are no clients, and without background work there is none.
const QUIET: Duration = Duration::from_secs(1);
/// The rate is kept over pauses of the work that are shorter.
const RATE_KEPT: Duration = Duration::from_secs(30);
/// The work of so long may be done at once.
const BURST: Duration = Duration::from_millis(5);
/// A transaction that is faster is never slow.
const SLOW_MIN: Duration = Duration::from_millis(2);
/// Each bucket of latencies ends this much later than the one before.
const BUCKET_RATIO: f64 = 1.15;
/// They reach two seconds.
const BUCKETS: usize = 50;
/// Transactions that tell what is usual: at least, and at most before older ones count half. Few, since the slowest ones of a
/// peak that is long over would excuse any harm.
const KNOWN: std::ops::Range<u32> = 200..4_000;
/// Usually, at most this part of the transactions counts as slow, and so many may be in any case: the promise is about the p99.
const SLOW_USUALLY: f64 = 0.01;
/// How many more may be. With the tails that latencies have, that moves the percentile by about a tenth.
const TOLERANCE: f64 = 1.25;
/// In a period the logarithm of the rate changes by so many times the part of the transactions for which there was room.
const GAIN: f64 = 5.0;

/// Transactions by their latency.
#[derive(Clone, Debug)]
struct Latencies([u32; BUCKETS]);

/// The budget of one host.
#[derive(Debug)]
pub struct Headroom {
    /// While background work was absent, or near its least.
    usual: Latencies,
    period: Latencies,
    period_began: Instant,
    last_transaction: Option<Instant>,
    last_work: Option<Instant>,
    /// Units a second.
    rate: f64,
    /// When the work that was granted is paid for.
    paid_at: Instant,
}

impl Latencies {
    const NONE: Self = Self([0; BUCKETS]);

    fn from(&self, bucket: usize) -> u32 {
        self.0[bucket..].iter().sum()
    }

    fn share_from(&self, bucket: usize) -> f64 {
        f64::from(self.from(bucket)) / f64::from(self.from(0))
    }
}

impl Headroom {
    /// One that has seen no client yet.
    pub fn new(now: Instant) -> Self {
        Self {
            usual: Latencies::NONE,
            period: Latencies::NONE,
            period_began: now,
            last_transaction: None,
            last_work: None,
            rate: RATE_MIN,
            paid_at: now,
        }
    }

    /// A client's transaction has ended.
    pub fn transaction(&mut self, took: Duration, now: Instant) {
        self.advance(now);
        let bucket = match took < SLOW_MIN {
            true => 0,
            false => 1 + took.div_duration_f64(SLOW_MIN).log(BUCKET_RATIO) as usize,
        };
        self.period.0[bucket.min(BUCKETS - 1)] += 1;
        self.last_transaction = Some(now);
    }

    /// Units a second that may be done; `None` is no limit.
    pub fn rate(&self, now: Instant) -> Option<f64> {
        is_within(QUIET, self.last_transaction, now).then_some(self.rate)
    }

    /// Grants pieces of work that cost `each`, at least one and at most `most`; or tells when to ask again.
    pub fn take(&mut self, each: f64, most: usize, now: Instant) -> Result<usize, Duration> {
        self.advance(now);
        self.last_work = Some(now);
        let Some(rate) = self.rate(now) else {
            return Ok(most);
        };
        if self.paid_at > now + BURST {
            return Err((self.paid_at - now).min(PERIOD));
        }
        let pieces = ((rate * BURST.as_secs_f64() / each) as usize)
            .min(most)
            .max(1);
        self.paid_at = self.paid_at.max(now) + Duration::from_secs_f64(pieces as f64 * each / rate);
        Ok(pieces)
    }

    /// Ends the period when it is over. Periods without a transaction have harmed nobody.
    fn advance(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.period_began);
        if passed < PERIOD {
            return;
        }
        let period = std::mem::replace(&mut self.period, Latencies::NONE);
        let is_working = is_within(QUIET, self.last_work, now);
        let factor = match (is_working, period.from(0)) {
            (true, 0) => 2.0,
            (true, _) => (GAIN * self.room_in(&period)).exp(),
            (false, _) => f64::from(is_within(RATE_KEPT, self.last_work, now)),
        };
        // By the rate that it had: the harm that brings the rate down must not become what is usual.
        if !is_working || self.rate <= 2.0 * RATE_MIN {
            self.learn(&period);
        }
        self.rate = (self.rate * factor).clamp(RATE_MIN, RATE_MAX);
        self.period_began = now;
    }

    /// The part of the transactions that may be slow, less the part that was. Nothing is risked before it is known what is usual.
    fn room_in(&self, period: &Latencies) -> f64 {
        if self.usual.from(0) < KNOWN.start {
            return -1.0;
        }
        let slow = (1..BUCKETS).find(|from| self.usual.share_from(*from) <= SLOW_USUALLY);
        let slow = slow.unwrap_or(BUCKETS);
        let allowed = (self.usual.share_from(slow) * TOLERANCE).max(SLOW_USUALLY);
        allowed - period.share_from(slow)
    }

    fn learn(&mut self, period: &Latencies) {
        let fades = u32::from(self.usual.from(0) > KNOWN.end);
        for (usual, new) in self.usual.0.iter_mut().zip(period.0) {
            *usual = (*usual >> fades) + new;
        }
    }
}

fn is_within(span: Duration, moment: Option<Instant>, now: Instant) -> bool {
    moment.is_some_and(|moment| now.saturating_duration_since(moment) < span)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host with a transaction each millisecond, from 3 to 12 ms long.
    struct Host {
        headroom: Headroom,
        now: Instant,
        /// Units a second lately.
        busy: f64,
    }

    impl Host {
        fn calm() -> Self {
            let now = Instant::now();
            let mut host = Self {
                headroom: Headroom::new(now),
                now,
                busy: 0.0,
            };
            host.run(5, false, |_| 1.0);
            host
        }

        /// Units a second that were done. `slower` tells what so many a second do to transactions.
        fn run(&mut self, seconds: u32, has_work: bool, mut slower: impl FnMut(f64) -> f64) -> f64 {
            let mut done = 0.0;
            for tick in 0..seconds * 1_000 {
                self.now += Duration::from_millis(1);
                let took = Duration::from_micros(u64::from(3_000 + tick * 37 % 100 * 90));
                self.headroom
                    .transaction(took.mul_f64(slower(self.busy)), self.now);
                let granted = has_work.then(|| self.headroom.take(1.0, 64, self.now).ok());
                let units = granted.flatten().unwrap_or(0) as f64;
                self.busy += (units * 1_000.0 - self.busy) / 100.0;
                done += units;
            }
            done / f64::from(seconds)
        }
    }

    #[test]
    fn work_that_harms_nobody_gets_ever_more() {
        let mut host = Host::calm();
        host.run(20, true, |_| 1.0);
        host.run(10, false, |_| 1.0);
        assert!(host.run(1, true, |_| 1.0) > 0.9 * RATE_MAX, "over a pause");
        host.run(40, false, |_| 1.0);
        assert!(host.run(1, true, |_| 1.0) < 2.0 * RATE_MIN, "anew");
    }

    #[test]
    fn the_rate_settles_where_clients_begin_to_notice() {
        let beyond_a_thousand = |busy: f64| (busy / 1_000.0).max(1.0);
        let mut host = Host::calm();
        host.run(20, true, beyond_a_thousand);
        let rate = host.run(20, true, beyond_a_thousand);
        assert!((800.0..1_100.0).contains(&rate), "{rate}");
    }

    #[test]
    fn harm_to_a_few_counts_although_a_peak_was_worse_a_while_ago() {
        let mut host = Host::calm();
        host.run(60, false, |_| 10.0);
        host.run(30, false, |_| 1.0);
        // At a thousand units a second, one in a hundred takes five times as long.
        let mut due = 0.0;
        let mut a_few = |busy: f64| {
            due += busy / 100_000.0;
            let is_hit = due >= 1.0;
            due -= f64::from(is_hit);
            if is_hit { 5.0 } else { 1.0 }
        };
        host.run(20, true, &mut a_few);
        let rate = host.run(20, true, &mut a_few);
        assert!((800.0..1_300.0).contains(&rate), "{rate}");
    }

    #[test]
    fn clients_that_are_slower_for_another_reason_become_what_is_usual() {
        let mut host = Host::calm();
        let least = host.run(2, true, |_| 3.0);
        assert!(least < 2.0 * RATE_MIN, "{least}");
        host.run(200, true, |_| 3.0);
        assert!(host.run(1, true, |_| 3.0) > 10.0 * RATE_MIN);
    }

    #[test]
    fn without_clients_there_is_no_limit() {
        let Host {
            mut headroom, now, ..
        } = Host::calm();
        assert_eq!(headroom.take(1.0, 64, now), Ok(1));
        assert!(headroom.take(1.0, 64, now).is_err());
        assert_eq!(
            [1, 2].map(|_| headroom.take(1.0, 64, now + QUIET)),
            [Ok(64); 2]
        );
    }
}

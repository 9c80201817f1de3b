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
/// The transactions in one generation of the usual latencies. There are few, because the slowest
/// ones of a peak that is long over would excuse any harm.
const GENERATION: std::ops::Range<u32> = 200..2_000;
/// Under a light load, a generation ends at this age once it has its minimum size.
const GENERATION_AGE: Duration = Duration::from_secs(15);
/// Granted work can cause load for this long, for example while a peer fetches a resent run.
const AFTERMATH: Duration = Duration::from_secs(10);
/// After this much fast work, the rate falls to its minimum until the usual latencies are measured
/// again. Ones from a disturbance would otherwise excuse harm for as long as the work lasts.
const MEASURE_EVERY: Duration = Duration::from_secs(120);
/// Usually, at most this part of the transactions counts as slow, and so many may be in any case: the promise is about the p99.
const SLOW_USUALLY: f64 = 0.01;
/// How many more may be. With the tails that latencies have, that moves the percentile by about a tenth.
const TOLERANCE: f64 = 1.25;
/// In a period the logarithm of the rate changes by so many times the part of the transactions for which there was room.
const GAIN: f64 = 5.0;

/// Transactions by their latency.
#[derive(Clone, Debug)]
struct Latencies([u32; BUCKETS]);

/// The latencies while background work was absent or at its minimum, in two generations.
#[derive(Debug)]
struct UsualLatencies {
    older: Latencies,
    newer: Latencies,
    newer_began: Instant,
    learned_at: Instant,
    /// The transactions since then.
    skipped: u32,
}

/// The budget of one host.
#[derive(Debug)]
pub struct Headroom {
    usual: UsualLatencies,
    period: Latencies,
    period_began: Instant,
    /// All that this host has seen.
    transactions: u64,
    last_transaction: Option<Instant>,
    last_work: Option<Instant>,
    /// When work last ran faster than the minimum rate.
    last_fast_work: Option<Instant>,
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
        f64::from(self.from(bucket)) / f64::from(self.from(0).max(1))
    }

    fn plus(&self, other: &Self) -> Self {
        Self(std::array::from_fn(|i| self.0[i] + other.0[i]))
    }
}

impl UsualLatencies {
    fn unknown(now: Instant) -> Self {
        Self {
            older: Latencies::NONE,
            newer: Latencies::NONE,
            newer_began: now,
            learned_at: now,
            skipped: 0,
        }
    }

    /// Returns `None` until there are enough transactions.
    fn known(&self) -> Option<Latencies> {
        Some(self.older.plus(&self.newer)).filter(|all| GENERATION.start <= all.from(0))
    }

    fn learn(&mut self, period: &Latencies, now: Instant) {
        self.newer = self.newer.plus(period);
        self.learned_at = now;
        self.skipped = 0;
        let is_old = GENERATION_AGE <= now.saturating_duration_since(self.newer_began);
        let size = self.newer.from(0);
        if GENERATION.end <= size || (is_old && GENERATION.start <= size) {
            self.older = std::mem::replace(&mut self.newer, Latencies::NONE);
            self.newer_began = now;
        }
    }

    /// Passes over a period that work may have slowed, and forgets latencies that are too old.
    fn skip(&mut self, period: &Latencies, now: Instant) {
        self.skipped += period.from(0);
        // With few clients a measurement takes long, so it must be rare.
        let is_affordable = GENERATION.end <= self.skipped;
        if is_affordable && MEASURE_EVERY <= now.saturating_duration_since(self.learned_at) {
            *self = Self::unknown(now);
        }
    }
}

impl Headroom {
    /// One that has seen no client yet.
    pub fn new(now: Instant) -> Self {
        Self {
            usual: UsualLatencies::unknown(now),
            period: Latencies::NONE,
            period_began: now,
            transactions: 0,
            last_transaction: None,
            last_work: None,
            last_fast_work: None,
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
        self.transactions += 1;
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

    /// Ends the period when it is over.
    fn advance(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.period_began);
        if passed < PERIOD {
            return;
        }
        let period = std::mem::replace(&mut self.period, Latencies::NONE);
        let is_working = is_within(QUIET, self.last_work, now);
        let factor = if is_working {
            self.growth_after(&period)
        } else {
            f64::from(is_within(RATE_KEPT, self.last_work, now))
        };
        if is_working && RATE_MIN * TOLERANCE < self.rate {
            self.last_fast_work = Some(now);
        }
        // The harm that brings the rate down must not become what is usual.
        if is_within(AFTERMATH, self.last_fast_work, now) {
            self.usual.skip(&period, now);
        } else {
            self.usual.learn(&period, now);
        }
        self.rate = (self.rate * factor).clamp(RATE_MIN, RATE_MAX);
        self.period_began = now;
    }

    /// Returns the factor by which the rate changes after a period of work.
    fn growth_after(&self, period: &Latencies) -> f64 {
        let Some(usual) = self.usual.known() else {
            // Nothing is risked until the usual latencies are known, unless clients are rare.
            let is_idle = period.from(0) == 0 && self.transactions < GENERATION.start.into();
            return if is_idle { 2.0 } else { 0.0 };
        };
        let slow = (1..BUCKETS).find(|from| usual.share_from(*from) <= SLOW_USUALLY);
        let slow = slow.unwrap_or(BUCKETS);
        let allowed = (usual.share_from(slow) * TOLERANCE).max(SLOW_USUALLY);
        // An empty period earns no more than a good one. Under a light load most periods are empty,
        // and would outweigh any harm in the others.
        (GAIN * (allowed - period.share_from(slow))).exp()
    }
}

fn is_within(span: Duration, moment: Option<Instant>, now: Instant) -> bool {
    moment.is_some_and(|moment| now.saturating_duration_since(moment) < span)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host whose transactions take from 3 to 12 ms.
    struct Host {
        /// The milliseconds between two transactions.
        every: u32,
        headroom: Headroom,
        now: Instant,
        /// Units a second lately.
        busy: f64,
    }

    impl Host {
        fn calm() -> Self {
            let now = Instant::now();
            let mut host = Self {
                every: 1,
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
                let factor = slower(self.busy);
                if tick % self.every == 0 {
                    let took = 3_000 + tick / self.every * 37 % 100 * 90;
                    let took = Duration::from_micros(u64::from(took));
                    self.headroom.transaction(took.mul_f64(factor), self.now);
                }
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

    fn beyond_300(busy: f64) -> f64 {
        (busy / 300.0).max(1.0)
    }

    #[test]
    fn a_light_load_is_protected_although_most_periods_have_no_transaction() {
        let mut host = Host::calm();
        host.every = 400;
        let rate = host.run(120, true, beyond_300);
        assert!((150.0..450.0).contains(&rate), "{rate}");
    }

    #[test]
    fn a_peak_is_forgotten_within_a_minute_of_light_load() {
        let mut host = Host::calm();
        host.run(10, false, |_| 10.0);
        host.every = 40;
        host.run(60, false, |_| 1.0);
        let rate = host.run(60, true, beyond_300);
        assert!((150.0..450.0).contains(&rate), "{rate}");
    }

    #[test]
    fn harm_that_comes_after_the_work_does_not_become_usual() {
        let mut host = Host::calm();
        let mut earlier = std::collections::VecDeque::from([0.0; 1_000]);
        let a_second_later = |busy: f64| {
            earlier.push_back(busy);
            beyond_300(earlier.pop_front().unwrap())
        };
        let rate = host.run(300, true, a_second_later);
        assert!((100.0..450.0).contains(&rate), "{rate}");
    }

    #[test]
    fn a_disturbance_does_not_excuse_harm_for_the_rest_of_the_work() {
        for every in [1, 40] {
            let mut host = Host::calm();
            host.every = every;
            host.run(40, true, |_| 100.0);
            let excused = host.run(130, true, beyond_300);
            assert!(1_000.0 < excused, "{excused}");
            host.run(20, true, beyond_300);
            let rate = host.run(300, true, beyond_300);
            assert!((100.0..450.0).contains(&rate), "{rate}");
        }
    }

    #[test]
    fn a_new_host_with_a_light_load_learns_what_is_usual() {
        let mut host = Host::calm();
        host.headroom = Headroom::new(host.now);
        host.every = 200;
        host.run(100, true, |_| 1.0);
        assert!(host.run(10, true, |_| 1.0) > 10.0 * RATE_MIN);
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

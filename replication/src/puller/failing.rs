//! When a task that keeps failing is given up. Only one whose own fault it is: while nothing else gets through either, the trouble is
//! this cluster's, and a dead letter would only make work for an operator. Pure, but for the jitter of its pauses.

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use cluster_runtime::retry;
use tokio::time::Instant;

const PAUSES: retry::Policy = retry::Policy {
    multiplier: 1.5,
    ..retry::Policy::exponential(Duration::from_millis(50), Duration::from_secs(5))
};

/// How long a task is tried, however slow its attempts are.
const TRIED_FOR: Duration = Duration::from_secs(600);

const QUARANTINE: Duration = Duration::from_secs(60);

/// Attempts that may overtake one which an outage catches on its way.
const OVERTAKING_MAX: u64 = 128;

/// How many times as long as a task may be in the way it is tried, when its attempts are spread over connections. Each begins with short
/// pauses, so that their number alone says little.
const OVERDUE_AFTER: u32 = 15;

/// Tasks whose failures a stream remembers.
const REMEMBERED_MAX: usize = 10_000;

/// Since when and how often tasks have failed, by their id, on whichever connection of a stream.
#[derive(Default)]
pub(super) struct Failures(BTreeMap<i64, (Instant, u32)>);

/// The failures of a workflow's tasks on one connection, since one of them was applied.
pub(super) struct Failing {
    pub attempts: u32,
    since: Instant,
    /// The number of the first attempt that failed, and of the last one that had begun by then.
    first: RangeInclusive<u64>,
    pauses: retry::Pauses,
    /// Known before the latest attempt began: one that was under way while an outage ended says nothing.
    others_get_through: bool,
    /// When one was given up last in a crowded stream.
    given_up: Option<Instant>,
}

/// How the stream stands when an attempt has failed.
#[derive(Clone, Copy)]
pub(super) struct Around {
    /// The highest number of an attempt that succeeded.
    pub succeeded: u64,
    /// So many tasks wait that the stream will soon not be read.
    pub is_crowded: bool,
    /// No other workflow has a task here.
    pub is_alone: bool,
    /// The task has had all its attempts, counting those on earlier connections.
    pub is_overdue: bool,
    pub attempts_max: u32,
    /// How long a task is tried in a crowded stream.
    pub in_the_way_max: Duration,
}

impl Failures {
    /// Notes a failure. Returns whether the task is overdue.
    pub fn note(&mut self, task: i64, now: Instant, around: Around) -> bool {
        if self.0.len() >= REMEMBERED_MAX {
            self.0.pop_first();
        }
        let (since, attempts) = self.0.entry(task).or_insert((now, 0));
        *attempts = attempts.saturating_add(1);
        *attempts >= around.attempts_max
            && now - *since >= around.in_the_way_max.saturating_mul(OVERDUE_AFTER)
    }

    /// The task is done.
    pub fn forget(&mut self, task: i64) {
        self.0.remove(&task);
    }
}

impl Failing {
    /// Attempts are numbered as they begin.
    pub fn new(now: Instant, first: RangeInclusive<u64>) -> Self {
        Self {
            attempts: 0,
            since: now,
            first,
            pauses: PAUSES.pauses(),
            others_get_through: false,
            given_up: None,
        }
    }

    /// Notes a failure. Returns the pause before the next attempt; none when the task is given up.
    pub fn failed(&mut self, now: Instant, around: Around) -> Option<Duration> {
        self.attempts = self.attempts.saturating_add(1);
        let tried_for = now - self.since;
        let is_exhausted =
            around.is_overdue || self.attempts >= around.attempts_max || tried_for >= TRIED_FOR;
        let is_in_the_way =
            around.is_crowded && (around.is_overdue || tried_for >= around.in_the_way_max);
        let gives_up = match self.others_get_through {
            true => is_exhausted || is_in_the_way,
            // Where one workflow fills the stream, no other can show that it would get through.
            false => is_exhausted && is_in_the_way && around.is_alone,
        };
        let overtaking = if around.is_alone { 0 } else { OVERTAKING_MAX };
        self.others_get_through =
            around.succeeded > (self.first.start() + overtaking).min(*self.first.end());
        let gives_up = gives_up || self.given_up.is_some();
        self.given_up = (gives_up && around.is_crowded).then_some(now);
        (!gives_up).then(|| self.pauses.next_pause())
    }

    /// Whether the workflow's tasks are set aside without an attempt, which may take long. Afterwards one gets a single attempt.
    pub fn is_quarantined(&self, now: Instant) -> bool {
        self.given_up.is_some_and(|at| now - at < QUARANTINE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_given_up_when_the_fault_is_its_own_and_sooner_when_it_is_in_the_way() {
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let given_up = |succeeded, is_crowded, is_alone| {
            let around = |second| Around {
                succeeded: if second >= succeeded { succeeded } else { 0 },
                is_crowded,
                is_alone,
                is_overdue: false,
                attempts_max: 80,
                in_the_way_max: Duration::from_secs(20),
            };
            let mut failing = Failing::new(at(1), 1..=5);
            (1..1_000).find(|second| failing.failed(at(*second), around(*second)).is_none())
        };
        assert_eq!(given_up(6, false, false), Some(80));
        assert_eq!(given_up(6, true, false), Some(21));
        assert_eq!(
            given_up(500, true, false),
            Some(501),
            "one more attempt after an outage"
        );
        assert_eq!(
            given_up(5, true, false),
            None,
            "overtaken as an outage began"
        );
        assert_eq!(given_up(5, true, true), Some(21));
        assert_eq!(given_up(0, false, true), None);
        assert_eq!(given_up(0, true, true), Some(80));
    }

    #[test]
    fn neither_quick_attempts_nor_a_long_absence_make_a_task_overdue() {
        let began = Instant::now();
        let around = Around {
            succeeded: 0,
            is_crowded: false,
            is_alone: false,
            is_overdue: false,
            attempts_max: 80,
            in_the_way_max: Duration::from_secs(20),
        };
        let overdue = |every: u64| {
            let mut failures = Failures::default();
            let at = |nth: u64| began + Duration::from_secs(every * (nth - 1));
            (1..1_000).find(|nth| failures.note(7, at(*nth), around))
        };
        assert_eq!([overdue(1), overdue(3_600)], [Some(301), Some(80)]);
    }
}

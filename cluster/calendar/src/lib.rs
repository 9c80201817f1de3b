//! The moments at which a schedule is due: calendars, intervals and cron strings in a time zone, less what they exclude.
//!
//! Pure: the same specification and the same moment give the same answer, wherever they are asked. The time-zone database
//! is part of the binary. What happens when a moment has come is left to the core.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod canonical;
mod fields;
mod text;

use jiff::{Timestamp as Instant, tz::TimeZone};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::schedule::v1::{IntervalSpec, ScheduleSpec},
    time::{duration_from_proto, from_proto},
};

pub use self::canonical::fill_defaults;
use self::fields::Fields;

const NANOS: i64 = 1_000_000_000;

/// The first second that no schedule reaches: the end of the year 2100.
const END: i64 = 4_133_980_800;

/// How many sources of moments are looked at until a search is given up.
const WORK_MAX: usize = 200_000;

/// Seconds from the beginning of the year 1, from which Go counts, to the Unix epoch.
const GO_EPOCH: i64 = 62_135_596_800;

/// A specification that was checked.
#[derive(Clone, Debug)]
pub struct Spec {
    canonical: ScheduleSpec,
    zone: TimeZone,
    calendars: Vec<Fields>,
    excluded: Vec<Fields>,
    intervals: Vec<Interval>,
    /// The first and the last second.
    range: (i64, i64),
}

/// Every so many seconds, counted from the epoch.
#[derive(Clone, Copy, Debug)]
struct Interval {
    every: i64,
    phase: i64,
}

/// A moment at which a schedule is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// The moment that the specification names.
    pub nominal: Timestamp,
    /// The same, later by the jitter.
    pub at: Timestamp,
}

/// So much is excluded that the search for the next moment was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyExclusions;

impl Spec {
    /// Checks a specification. The text of a refusal is Temporal's.
    pub fn new(spec: ScheduleSpec) -> Result<Self, String> {
        let canonical = canonical::canonical(spec)?;
        let zone = canonical::zone(&canonical)?;
        let second = |at: &prost_types::Timestamp| from_proto(at).nanos();
        let first = canonical.start_time.as_ref().map(second);
        let last = canonical.end_time.as_ref().map(second);
        let rounded_up = |nanos: i64| nanos.div_euclid(NANOS) + i64::from(nanos % NANOS != 0);
        Ok(Self {
            zone,
            calendars: canonical
                .structured_calendar
                .iter()
                .map(Fields::new)
                .collect(),
            excluded: canonical
                .exclude_structured_calendar
                .iter()
                .map(Fields::new)
                .collect(),
            intervals: canonical.interval.iter().map(Interval::new).collect(),
            range: (
                first.map_or(0, rounded_up),
                last.map_or(END, |nanos| nanos.div_euclid(NANOS)),
            ),
            canonical,
        })
    }

    /// The specification as descriptions show it: cron strings and calendars of text are structured calendars.
    pub fn canonical(&self) -> &ScheduleSpec {
        &self.canonical
    }

    /// The first moment after `after`; `None` when there is none any more. The seed spreads the jitter of schedules that are
    /// due together.
    pub fn next(&self, seed: &str, after: Timestamp) -> Result<Option<Due>, TooManyExclusions> {
        let mut after = after.nanos().div_euclid(NANOS).max(self.range.0 - 1);
        let sources = 1 + self.calendars.len() + self.excluded.len();
        for _ in 0..(WORK_MAX / sources).max(1_000) {
            let Some(nominal) = self.after(after).filter(|at| *at <= self.range.1) else {
                return Ok(None);
            };
            match self.excluded_until(nominal) {
                None => return Ok(Some(self.due(seed, nominal))),
                Some(until) => after = until - 1,
            }
        }
        Err(TooManyExclusions)
    }

    /// Up to `most` moments after `after`, with jitter. A search that is given up ends them.
    pub fn upcoming(&self, seed: &str, after: Timestamp, most: usize) -> Vec<Timestamp> {
        let next = |from: &Timestamp| self.next(seed, *from).ok().flatten().map(|due| due.at);
        std::iter::successors(next(&after), next)
            .take(most)
            .collect()
    }

    /// The first second after `after` that any source names.
    fn after(&self, after: i64) -> Option<i64> {
        let calendars = self.calendars.iter().filter_map(|c| self.in_zone(c, after));
        let intervals = self.intervals.iter().map(|i| i.after(after));
        calendars.chain(intervals).min().filter(|at| *at < END)
    }

    /// Returns the first second after `after` whose local time matches the calendar.
    ///
    /// A local time that a clock change skips never matches. For one that it repeats, see
    /// [`Self::skipped_before`].
    fn in_zone(&self, calendar: &Fields, after: i64) -> Option<i64> {
        let mut from = after + 1;
        while from < END {
            let (offset, until) = self.offset_at(from)?;
            let last = until - self.skipped_before(calendar, until, offset)?;
            if let Some(local) = calendar.first(from + offset, last + offset) {
                return Some(local - offset);
            }
            from = until;
        }
        None
    }

    /// Returns how many seconds before a clock change do not match, because their local times repeat.
    ///
    /// In UTC and east of it, Temporal fires only at the second occurrence of a repeated time. West
    /// of UTC it fires at both, and so does a calendar for every hour, to keep its cadence.
    fn skipped_before(&self, calendar: &Fields, change: i64, offset: i64) -> Option<i64> {
        let next_offset = self.zone.to_offset(Instant::from_second(change).ok()?);
        let next_offset = i64::from(next_offset.seconds());
        let fires_twice = next_offset < 0 || calendar.has_every_hour();
        Some(if fires_twice {
            0
        } else {
            (offset - next_offset).max(0)
        })
    }

    /// How far local time is ahead at a second, and when that changes.
    fn offset_at(&self, second: i64) -> Option<(i64, i64)> {
        let at = Instant::from_second(second).ok()?;
        let offset = self.zone.to_offset(at).seconds();
        let change = self.zone.following(at).next();
        let until = change.map_or(END, |change| change.timestamp().as_second());
        Some((offset.into(), until.max(second + 1)))
    }

    /// When the exclusions of a second may end, if there are any: all seconds before are excluded, too.
    fn excluded_until(&self, second: i64) -> Option<i64> {
        if self.excluded.is_empty() {
            return None;
        }
        let (offset, change) = self.offset_at(second)?;
        let local = second + offset;
        let fitting = self.excluded.iter().filter(|e| e.fits(local));
        let until = fitting.map(|e| e.run_after(local) - offset).max()?;
        Some(until.min(change))
    }

    fn due(&self, seed: &str, nominal: i64) -> Due {
        let jitter = duration_from_proto(self.canonical.jitter.as_ref()).as_millis();
        // It never reaches the moment that follows.
        let room = match jitter {
            0 => 0,
            _ => self
                .after(nominal)
                .map_or(u128::MAX, |next| (next - nominal) as u128 * 1_000),
        };
        let millis =
            u64::try_from(jitter.min(room)).map_or(u32::MAX.into(), |ms| ms.min(u32::MAX.into()));
        let shift = match millis {
            0 => 0,
            _ => (u64::from(hash(seed, nominal)) * millis) >> 32,
        };
        Due {
            nominal: Timestamp::from_nanos(nominal * NANOS),
            at: Timestamp::from_nanos(nominal * NANOS + shift as i64 * 1_000_000),
        }
    }
}

/// The hash behind the jitter. It is that of Temporal Server, so that a schedule that moves from there keeps its times.
fn hash(seed: &str, nominal: i64) -> u32 {
    // Go's binary form of a time in UTC.
    let mut bytes = vec![1];
    bytes.extend((nominal + GO_EPOCH).to_be_bytes());
    bytes.extend([0, 0, 0, 0, 0xff, 0xff]);
    bytes.extend(seed.as_bytes());
    farmhash::fingerprint32(&bytes)
}

impl Interval {
    fn new(spec: &IntervalSpec) -> Self {
        // The bound is far beyond `END`, and keeps the arithmetic below from overflowing.
        let seconds = |d| (canonical::total_nanos(d) / i128::from(NANOS)).min(1 << 60) as i64;
        Self {
            every: seconds(spec.interval.as_ref()).max(1),
            phase: seconds(spec.phase.as_ref()),
        }
    }

    fn after(self, after: i64) -> i64 {
        let passed = (after - self.phase).div_euclid(self.every);
        (passed + 1)
            .saturating_mul(self.every)
            .saturating_add(self.phase)
    }
}

#[cfg(test)]
mod tests;

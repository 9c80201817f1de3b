//! A calendar's fields against local time, which is counted in seconds as if it were UTC.

use jiff::{Timestamp as Instant, civil::Date, tz::Offset};
use proto_messages::temporal::api::schedule::v1::{Range, StructuredCalendarSpec};

pub(crate) const YEAR_MIN: i32 = 2000;
pub(crate) const YEAR_MAX: i32 = 2100;

const DAY: i64 = 86_400;

/// The values of each field that fit, as sets of bits.
#[derive(Clone, Debug)]
pub(crate) struct Fields {
    second: u128,
    minute: u128,
    hour: u128,
    day: u128,
    month: u128,
    /// From [`YEAR_MIN`] on.
    year: u128,
    weekday: u128,
}

impl Fields {
    /// Those of a calendar whose ranges were checked.
    pub(crate) fn new(spec: &StructuredCalendarSpec) -> Self {
        Self {
            second: bits(&spec.second, 0),
            minute: bits(&spec.minute, 0),
            hour: bits(&spec.hour, 0),
            day: bits(&spec.day_of_month, 0),
            month: bits(&spec.month, 0),
            year: match spec.year.is_empty() {
                true => u128::MAX,
                false => bits(&spec.year, YEAR_MIN),
            },
            weekday: bits(&spec.day_of_week, 0),
        }
    }

    /// The first fitting second in `from..until`.
    pub(crate) fn first(&self, from: i64, until: i64) -> Option<i64> {
        let (mut day, mut time) = (from.div_euclid(DAY), from.rem_euclid(DAY));
        while day * DAY < until {
            let date = date_of(day)?;
            let skipped = if !self.fits_year(date) {
                i64::from(date.days_in_year() - date.day_of_year()) + 1
            } else if !has(self.month, date.month().into()) {
                i64::from(date.days_in_month() - date.day()) + 1
            } else {
                if self.fits_day(day, date)
                    && let Some(found) = self.time_from(time)
                {
                    return Some(day * DAY + found).filter(|at| *at < until);
                }
                1
            };
            (day, time) = (day + skipped, 0);
        }
        None
    }

    /// Whether a second fits.
    pub(crate) fn fits(&self, local: i64) -> bool {
        let (day, time) = (local.div_euclid(DAY), local.rem_euclid(DAY));
        let is_day = date_of(day).is_some_and(|date| {
            self.fits_year(date) && has(self.month, date.month().into()) && self.fits_day(day, date)
        });
        is_day && self.time_from(time) == Some(time)
    }

    /// A second after one that fits, such that all between them fit as well. It need not be the last such.
    pub(crate) fn run_after(&self, local: i64) -> i64 {
        let (minute, hour) = (local.div_euclid(60), local.div_euclid(3_600));
        if !is_full(self.second, 60) {
            return (local + 1..(minute + 1) * 60)
                .find(|s| !has(self.second, s.rem_euclid(60)))
                .unwrap_or((minute + 1) * 60);
        }
        if !is_full(self.minute, 60) {
            let end = (minute + 1..(hour + 1) * 60).find(|m| !has(self.minute, m.rem_euclid(60)));
            return end.unwrap_or((hour + 1) * 60) * 60;
        }
        let day = local.div_euclid(DAY);
        let end = (hour + 1..(day + 1) * 24).find(|h| !has(self.hour, h.rem_euclid(24)));
        end.unwrap_or((day + 1) * 24) * 3_600
    }

    /// Returns true if the calendar matches all 24 hours of a day.
    pub(crate) fn has_every_hour(&self) -> bool {
        is_full(self.hour, 24)
    }

    /// A calendar without years also matches those before [`YEAR_MIN`].
    fn fits_year(&self, date: Date) -> bool {
        self.year == u128::MAX || has(self.year, i64::from(date.year()) - i64::from(YEAR_MIN))
    }

    fn fits_day(&self, day: i64, date: Date) -> bool {
        // The epoch began on a Thursday.
        has(self.day, date.day().into()) && has(self.weekday, (day + 4).rem_euclid(7))
    }

    /// The first fitting time of day from `time` on.
    fn time_from(&self, time: i64) -> Option<i64> {
        let (hour, minute, second) = (time / 3_600, time / 60 % 60, time % 60);
        let first = |hour: i64, minute: i64, second: i64| hour * 3_600 + minute * 60 + second;
        if has(self.hour, hour) {
            if has(self.minute, minute)
                && let Some(second) = next(self.second, second)
            {
                return Some(first(hour, minute, second));
            }
            if let Some(minute) = next(self.minute, minute + 1) {
                return Some(first(hour, minute, next(self.second, 0)?));
            }
        }
        let hour = next(self.hour, hour + 1)?;
        Some(first(hour, next(self.minute, 0)?, next(self.second, 0)?))
    }
}

fn date_of(day: i64) -> Option<Date> {
    let midnight = Instant::from_second(day * DAY).ok()?;
    Some(Offset::UTC.to_datetime(midnight).date())
}

fn bits(ranges: &[Range], low: i32) -> u128 {
    let mut bits = 0;
    for range in ranges {
        let last = range.end.max(range.start);
        for value in (range.start..=last).step_by(range.step.max(1) as usize) {
            bits |= 1 << (value - low);
        }
    }
    bits
}

fn has(bits: u128, value: i64) -> bool {
    (0..128).contains(&value) && bits >> value & 1 == 1
}

fn next(bits: u128, from: i64) -> Option<i64> {
    let rest = bits >> from;
    (rest != 0).then(|| from + i64::from(rest.trailing_zeros()))
}

fn is_full(bits: u128, count: u32) -> bool {
    bits.count_ones() >= count
}

//! The value of a Datetime search attribute.

use std::fmt;

use proto_ids::Timestamp;

use crate::time;

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// 0001-01-01T00:00:00Z, in microseconds since the Unix epoch.
const MICROS_MIN: i128 = -62_135_596_800_000_000;

/// 9999-12-31T23:59:59.999999Z, in microseconds since the Unix epoch.
const MICROS_MAX: i128 = 253_402_300_799_999_999;

/// A time in the years 1 to 9999, with nanosecond precision. [`Timestamp`] ends in 2262.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DatetimeValue {
    nanos: i128,
}

impl DatetimeValue {
    /// Parses RFC 3339. A time outside the years 1 to 9999 in UTC is clamped, because SDKs cannot
    /// decode it.
    pub fn parse(text: &str) -> Option<Self> {
        let nanos = time::rfc3339_nanos(text)?.clamp(MICROS_MIN * 1_000, MICROS_MAX * 1_000 + 999);
        Some(Self { nanos })
    }

    /// Returns the integer that stores index and filters compare. Keys have the order of their times.
    ///
    /// In the years 1680 to 2253 the key is Unix nanoseconds, which release 0.2.0 stores for every
    /// time. Both ends of the `i64` range count microseconds instead, to reach the years 1 and 9999.
    pub fn key(self) -> i64 {
        let micros = self.nanos.div_euclid(1_000);
        let early = i128::from(i64::MIN) + (micros - MICROS_MIN);
        let late = i128::from(i64::MAX) - (MICROS_MAX - micros);
        self.nanos.clamp(early, late) as i64
    }

    /// Returns the earliest time that has this [key](Self::key).
    pub fn from_key(key: i64) -> Self {
        let key = i128::from(key);
        let early = (MICROS_MIN + (key - i128::from(i64::MIN))) * 1_000;
        let late = (MICROS_MAX - (i128::from(i64::MAX) - key)) * 1_000;
        Self {
            nanos: key.clamp(late, early),
        }
    }

    /// Returns true if the [key](Self::key) is Unix nanoseconds.
    pub fn has_nanosecond_key(self) -> bool {
        i128::from(self.key()) == self.nanos
    }
}

impl From<Timestamp> for DatetimeValue {
    fn from(at: Timestamp) -> Self {
        Self {
            nanos: at.nanos().into(),
        }
    }
}

/// RFC 3339, in UTC.
impl fmt::Display for DatetimeValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = prost_types::Timestamp {
            seconds: self.nanos.div_euclid(NANOS_PER_SECOND) as i64,
            nanos: self.nanos.rem_euclid(NANOS_PER_SECOND) as i32,
        };
        fmt::Display::fmt(&at, formatter)
    }
}

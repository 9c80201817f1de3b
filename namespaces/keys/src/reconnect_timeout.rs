//! How long workers have to call a cluster that has taken over.

use std::{fmt, ops::RangeInclusive, time::Duration};

use crate::Data;

/// The key of a [`ReconnectSetting`]. Only cluster admins may set it.
pub const RECONNECT_TIMEOUT_KEY: &str = "meridian.workerReconnectTimeout";

const RANGE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3_600);

/// A namespace's worker reconnect timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconnectSetting {
    /// `off`, or no value.
    Off,
    /// The time that workers have.
    After(Duration),
}

/// The value is no duration, or is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the worker reconnect timeout ({RECONNECT_TIMEOUT_KEY}) must be off, or a duration from 1s to 1h"
)]
pub struct InvalidTimeout;

impl ReconnectSetting {
    /// Reads it from a namespace's data.
    pub fn read(data: &Data) -> Result<Self, InvalidTimeout> {
        match data.get(RECONNECT_TIMEOUT_KEY).map(String::as_str) {
            None | Some("off") => Ok(Self::Off),
            Some(text) => proto_ids::parse_duration(text)
                .filter(|duration| RANGE.contains(duration))
                .map(Self::After)
                .ok_or(InvalidTimeout),
        }
    }

    /// Returns the timeout that applies. A value that this release would refuse counts as off.
    pub fn timeout(data: &Data) -> Option<Duration> {
        match Self::read(data) {
            Ok(Self::After(duration)) => Some(duration),
            Ok(Self::Off) | Err(InvalidTimeout) => None,
        }
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(self) -> Data {
        [(RECONNECT_TIMEOUT_KEY.to_owned(), self.to_string())].into()
    }
}

/// The stored form: `off`, or seconds as in `30s`.
impl fmt::Display for ReconnectSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::After(duration) => write!(f, "{}s", duration.as_secs_f64()),
        }
    }
}

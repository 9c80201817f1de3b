//! How many attempts of one fairness key a task queue may have started.

use std::{fmt, num::NonZeroU32, str::FromStr};

use crate::Data;

/// A task queue's name follows this in the key of its [`KeyLimitSetting`].
pub const KEY_LIMIT_PREFIX: &str = "meridian.concurrencyPerKey/";

/// A task queue's concurrency limit for each fairness key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyLimitSetting {
    /// `off`, or no value.
    Off,
    /// The most started attempts of one key.
    Attempts(NonZeroU32),
}

/// The value is neither `off` nor a positive number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the concurrency limit per fairness key must be off, or a whole number from 1")]
pub struct InvalidKeyLimit;

impl KeyLimitSetting {
    /// Returns the task queue that a key of the data is about, if it is such a setting.
    pub fn task_queue_of(data_key: &str) -> Option<&str> {
        data_key.strip_prefix(KEY_LIMIT_PREFIX)
    }

    /// Returns the limit that applies. A value that this release would refuse counts as off.
    pub fn limit(data: &Data, task_queue: &str) -> Option<NonZeroU32> {
        match data.get(&Self::data_key(task_queue))?.parse() {
            Ok(Self::Attempts(limit)) => Some(limit),
            Ok(Self::Off) | Err(InvalidKeyLimit) => None,
        }
    }

    /// Whether this entry of an update deletes its key. A stored `off` for every task queue that
    /// ever had a limit would use up the size of the namespace's settings.
    pub fn is_removal(data_key: &str, value: &str) -> bool {
        Self::task_queue_of(data_key).is_some() && value.parse() == Ok(Self::Off)
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(self, task_queue: &str) -> Data {
        [(Self::data_key(task_queue), self.to_string())].into()
    }

    fn data_key(task_queue: &str) -> String {
        format!("{KEY_LIMIT_PREFIX}{task_queue}")
    }
}

impl FromStr for KeyLimitSetting {
    type Err = InvalidKeyLimit;

    fn from_str(text: &str) -> Result<Self, InvalidKeyLimit> {
        match text {
            "off" => Ok(Self::Off),
            _ => text.parse().map(Self::Attempts).or(Err(InvalidKeyLimit)),
        }
    }
}

impl fmt::Display for KeyLimitSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::Attempts(limit) => limit.fmt(f),
        }
    }
}

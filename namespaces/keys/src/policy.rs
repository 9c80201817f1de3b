//! An operator's choice of automatic failover for one namespace.

use std::{fmt, str::FromStr, time::Duration};

use crate::Data;

/// The key of the namespace's data whose value is a [`Setting`].
pub const AUTOMATIC_FAILOVER_KEY: &str = "meridian.automaticFailover";

/// The value of [`AUTOMATIC_FAILOVER_KEY`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Setting {
    /// `off`, or no value.
    #[default]
    Off,
    /// `override`: turned off without the witness, so the other cluster may still act by itself.
    Overridden,
    /// `on` or `observe`, followed by `,wait`, `,interval=SECONDS` and `,from=UNIX_SECONDS`.
    On(Policy),
}

/// How the clusters act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// They only record what they would do.
    pub observes: bool,
    /// Writes wait for a standby that is down, instead of continuing without it.
    pub waits: bool,
    /// The minimum time from a forced failover to an automatic one.
    pub interval: Duration,
    /// They do nothing before this time, in seconds since the epoch.
    pub from: i64,
}

/// The text is not a [`Setting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{AUTOMATIC_FAILOVER_KEY} must be off, override, on or observe. The last two can be followed \
     by ,wait ,interval=SECONDS and ,from=UNIX_SECONDS"
)]
pub struct InvalidSetting;

impl Setting {
    /// Reads it from a namespace's data.
    pub fn read(data: &Data) -> Result<Self, InvalidSetting> {
        data.get(AUTOMATIC_FAILOVER_KEY)
            .map_or(Ok(Self::Off), |text| text.parse())
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(self) -> Data {
        [(AUTOMATIC_FAILOVER_KEY.to_owned(), self.to_string())].into()
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            observes: false,
            waits: false,
            interval: Duration::from_secs(300),
            from: 0,
        }
    }
}

impl FromStr for Setting {
    type Err = InvalidSetting;

    fn from_str(text: &str) -> Result<Self, InvalidSetting> {
        let (mut parts, mut policy) = (text.split(','), Policy::default());
        match (text, parts.next()) {
            ("off", _) => return Ok(Self::Off),
            ("override", _) => return Ok(Self::Overridden),
            (_, Some("on")) => {}
            (_, Some("observe")) => policy.observes = true,
            _ => return Err(InvalidSetting),
        }
        for part in parts {
            let seconds = |value: &str| value.parse::<u32>().map_err(|_| InvalidSetting);
            match part.split_once('=') {
                None if part == "wait" => policy.waits = true,
                Some(("interval", value)) => {
                    policy.interval = Duration::from_secs(seconds(value)?.into());
                }
                Some(("from", value)) => policy.from = seconds(value)?.into(),
                _ => return Err(InvalidSetting),
            }
        }
        Ok(Self::On(policy))
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let policy = match self {
            Self::Off => return f.write_str("off"),
            Self::Overridden => return f.write_str("override"),
            Self::On(policy) => policy,
        };
        let mode = if policy.observes { "observe" } else { "on" };
        let wait = if policy.waits { ",wait" } else { "" };
        write!(f, "{mode}{wait},interval={}", policy.interval.as_secs())?;
        match policy.from {
            0 => Ok(()),
            from => write!(f, ",from={from}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_reads_back_as_it_was_written() {
        for text in [
            "off",
            "override",
            "on,interval=0",
            "observe,wait,interval=60,from=1800000000",
        ] {
            assert_eq!(text.parse::<Setting>().unwrap().to_string(), text);
        }
        assert_eq!("on".parse(), Ok(Setting::On(Policy::default())));
    }

    #[test]
    fn anything_else_is_rejected() {
        for text in ["", "ON", "off,wait", "on,", "on,from=-1", "on,interval=1m"] {
            assert!(text.parse::<Setting>().is_err(), "{text}");
        }
    }
}

//! An operator's choice for one namespace, and its form in the namespace's data.

use std::{fmt, str::FromStr, time::Duration};

/// The key of the namespace's data whose value is a [`Setting`].
pub const POLICY_KEY: &str = "meridian.automaticFailover";

/// The value of [`POLICY_KEY`].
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
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "{POLICY_KEY} must be off, override, on or observe. The last two can be followed \
                 by ,wait ,interval=SECONDS and ,from=UNIX_SECONDS"
            )
        };
        let (mut parts, mut policy) = (text.split(','), Policy::default());
        match (text, parts.next()) {
            ("off", _) => return Ok(Self::Off),
            ("override", _) => return Ok(Self::Overridden),
            (_, Some("on")) => {}
            (_, Some("observe")) => policy.observes = true,
            _ => return Err(invalid()),
        }
        for part in parts {
            let seconds = |value: &str| value.parse::<u32>().map_err(|_| invalid());
            match part.split_once('=') {
                None if part == "wait" => policy.waits = true,
                Some(("interval", value)) => {
                    policy.interval = Duration::from_secs(seconds(value)?.into());
                }
                Some(("from", value)) => policy.from = seconds(value)?.into(),
                _ => return Err(invalid()),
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

//! Parses `--since`, `--until` and `--at`.

use std::{str::FromStr, time::Duration};

use jiff::{Span, SpanRelativeTo, Timestamp, civil::DateTime, tz::Offset};

/// One end of a time range.
#[derive(Clone, Copy, Debug)]
pub enum TimeBound {
    /// The flag is absent or empty.
    Unbounded,
    /// A point in time.
    At(Timestamp),
    /// This long before the command runs.
    Ago(Duration),
}

impl TimeBound {
    pub(crate) fn resolve(self, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Unbounded => None,
            Self::At(at) => Some(at),
            Self::Ago(duration) => Some(now.checked_sub(duration).unwrap_or(Timestamp::MIN)),
        }
    }
}

impl FromStr for TimeBound {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(Self::Unbounded);
        }
        if text == "0" {
            return Ok(Self::At(Timestamp::UNIX_EPOCH));
        }
        if let Some(duration) = ago(text) {
            return Ok(Self::Ago(duration));
        }
        let at = (text.parse().ok())
            .or_else(|| utc(text))
            .or_else(|| printed(text));
        at.map(Self::At).ok_or(
            "expected a time such as 2026-12-21, \"2026-12-21 08:00\" or 2026-12-21T08:00+02:00, \
             or a duration such as 24h",
        )
    }
}

/// Parses `now`, or a duration with or without a leading `-` or a final `ago`.
fn ago(text: &str) -> Option<Duration> {
    if text == "now" {
        return Some(Duration::ZERO);
    }
    let length = text.strip_suffix(" ago").or(text.strip_prefix('-'));
    let length = length.unwrap_or(text).trim();
    if !length.starts_with(|c: char| c.is_ascii_digit() || c == '.' || c == '+')
        || !length.ends_with(char::is_alphabetic)
    {
        return None;
    }
    proto_ids::parse_duration(length).or_else(|| {
        let span: Span = length.parse().ok()?;
        let signed = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        signed.try_into().ok()
    })
}

/// Parses a time as other tools print it. Of the names of zones, only UTC is unambiguous.
fn printed(text: &str) -> Option<Timestamp> {
    // Ten digits cover the years 2001 to 2286.
    if text.len() == 10 && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Timestamp::from_second(text.parse().ok()?).ok();
    }
    let words = Vec::from_iter(text.split_whitespace());
    let is_offset = |word: &str| word.starts_with(['+', '-']);
    match words[..] {
        // Git's default.
        [_, _, _, _, _, offset] if is_offset(offset) => {
            Timestamp::strptime("%a %b %e %H:%M:%S %Y %z", words.join(" ")).ok()
        }
        // Temporal's Web UI, and logs.
        [day, "UTC", time] | [day, time, "UTC"] => utc(&format!("{day}T{time}")),
        // Git, and Go with the zone's name and the monotonic clock.
        [day, time, offset] | [day, time, offset, _] | [day, time, offset, _, _]
            if is_offset(offset) =>
        {
            format!("{day}T{time}{offset}").parse().ok()
        }
        // `date -u`.
        _ => {
            let forms = ["%a %b %e %H:%M:%S UTC %Y", "%a %b %e %I:%M:%S %p UTC %Y"];
            let parse = |form| DateTime::strptime(form, words.join(" ")).ok();
            Offset::UTC
                .to_timestamp(forms.into_iter().find_map(parse)?)
                .ok()
        }
    }
}

/// Parses a time without an offset. A year or a month stands for its first day.
fn utc(text: &str) -> Option<Timestamp> {
    // The parser would accept and ignore a time zone such as `[Europe/Paris]`.
    if text.contains('[') {
        return None;
    }
    let end_of_day = ["T24", "T24:00", "T24:00:00", "T24:00:00Z"];
    if let Some(day) = end_of_day.iter().find_map(|end| text.strip_suffix(end)) {
        return utc(day)?.checked_add(Duration::from_secs(24 * 3_600)).ok();
    }
    let rest = match text.len() {
        4 => "-01-01",
        7 => "-01",
        _ => "",
    };
    let time: DateTime = format!("{text}{rest}").parse().ok()?;
    Offset::UTC.to_timestamp(time).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_durations_are_parsed() {
        let now = "2026-12-26T18:00:00Z".parse().unwrap();
        let resolve = |text: &str| text.parse::<TimeBound>().unwrap().resolve(now);
        for (text, expected) in [
            ("24h", "2026-12-25T18:00:00Z"),
            ("1d30m", "2026-12-25T17:30:00Z"),
            ("now", "2026-12-26T18:00:00Z"),
            ("-1s", "2026-12-26T17:59:59Z"),
            ("10min", "2026-12-26T17:50:00Z"),
            ("10 minutes ago", "2026-12-26T17:50:00Z"),
            ("1w", "2026-12-19T18:00:00Z"),
            ("2026-12-21 UTC 16:47:50.00", "2026-12-21T16:47:50Z"),
            ("2026-12-21 16:47:50 UTC", "2026-12-21T16:47:50Z"),
            ("2026-12-21 16:47:50.000 +0000 UTC", "2026-12-21T16:47:50Z"),
            ("2026-12-21 18:47:50 +0200", "2026-12-21T16:47:50Z"),
            ("Mon Dec  7 16:47:50 UTC 2026", "2026-12-07T16:47:50Z"),
            ("Mon Dec 21 04:47:50 PM UTC 2026", "2026-12-21T16:47:50Z"),
            ("Mon Dec 7 18:47:50 2026 +0200", "2026-12-07T16:47:50Z"),
            (
                "2026-12-21 16:47:50 +0000 UTC m=+0.01",
                "2026-12-21T16:47:50Z",
            ),
            ("1797871670", "2026-12-21T16:47:50Z"),
            ("0", "1970-01-01T00:00:00Z"),
            ("2026-12-21T24:00", "2026-12-22T00:00:00Z"),
            ("2026", "2026-01-01T00:00:00Z"),
            ("2026-12", "2026-12-01T00:00:00Z"),
            ("2026-12-21", "2026-12-21T00:00:00Z"),
            ("2026-12-21T08", "2026-12-21T08:00:00Z"),
            ("2026-12-26 23:59", "2026-12-26T23:59:00Z"),
            ("2026-12-26T18:00:00+02:00", "2026-12-26T16:00:00Z"),
            ("2026-12-26T18:00:00.25Z", "2026-12-26T18:00:00.25Z"),
        ] {
            assert_eq!(resolve(text).unwrap().to_string(), expected, "{text}");
        }
        assert_eq!(resolve(""), None);
    }

    #[test]
    fn other_text_is_rejected() {
        for text in [
            "yesterday",
            "2026-2-1",
            "2026-02-30",
            "24",
            "1 month",
            "-1h ago",
            "2026-12-21 08:00:00 CET",
            "Mon Dec 21 08:00:00 CET 2026",
            "08:00",
            "2026-12-21T08:00[Europe/Paris]",
        ] {
            assert!(text.parse::<TimeBound>().is_err(), "{text}");
        }
    }
}

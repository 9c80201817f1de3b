//! Conversions between the wire's timestamps and durations and [`proto_ids::Timestamp`].

use std::time::Duration;

use jiff::civil::DateTime;
use proto_ids::Timestamp;

/// Where nanoseconds are counted from.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// The wire form of a timestamp.
pub fn to_proto(at: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: at.nanos().div_euclid(1_000_000_000),
        nanos: at.nanos().rem_euclid(1_000_000_000) as i32,
    }
}

/// The timestamp of a wire value; saturates far outside the range a 64-bit nanosecond count can hold.
pub fn from_proto(at: &prost_types::Timestamp) -> Timestamp {
    Timestamp::from_nanos(
        at.seconds
            .saturating_mul(1_000_000_000)
            .saturating_add(i64::from(at.nanos)),
    )
}

/// Reads an RFC 3339 timestamp; saturates like [`from_proto`].
pub fn from_rfc3339(text: &str) -> Option<Timestamp> {
    let nanos = rfc3339_nanos(text)?.clamp(i64::MIN.into(), i64::MAX.into());
    Some(Timestamp::from_nanos(nanos as i64))
}

/// Parses an RFC 3339 timestamp into nanoseconds since the Unix epoch.
pub(crate) fn rfc3339_nanos(text: &str) -> Option<i128> {
    let (local, rest) = text.split_at_checked(19)?;
    // Of what the calendar's reader takes beside, a leap second and the short form are no RFC 3339 that Go would read.
    let is_whole = local.as_bytes()[4] == b'-' && !local.ends_with(":60");
    let local: DateTime = local.parse().ok().filter(|_| is_whole)?;
    let (nanos, zone) = match rest.strip_prefix('.') {
        Some(fraction) => {
            let digits = fraction.find(|c: char| !c.is_ascii_digit())?;
            let (digits, zone) = fraction.split_at(digits);
            // What is finer than a nanosecond is cut off.
            let nine = digits.bytes().chain(std::iter::repeat(b'0')).take(9);
            let nanos = nine.fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
            (Some(nanos).filter(|_| !digits.is_empty())?, zone)
        }
        None => (0, rest),
    };
    let whole = local.duration_since(EPOCH).as_secs() - offset(zone)?;
    Some(i128::from(whole) * 1_000_000_000 + i128::from(nanos))
}

/// Seconds of `Z` or `+hh:mm`.
fn offset(text: &str) -> Option<i64> {
    if matches!(text, "Z" | "z") {
        return Some(0);
    }
    let (hours, minutes) = text.get(1..)?.split_once(':')?;
    let number = |two: &str| match two.len() == 2 && two.bytes().all(|b| b.is_ascii_digit()) {
        true => two.parse::<i64>().ok(),
        false => None,
    };
    let seconds = number(hours)? * 3600 + number(minutes)? * 60;
    match text.as_bytes()[0] {
        b'+' => Some(seconds),
        b'-' => Some(-seconds),
        _ => None,
    }
}

/// The wire form of a duration.
pub fn duration_to_proto(d: Duration) -> prost_types::Duration {
    prost_types::Duration {
        seconds: d.as_secs().min(i64::MAX as u64) as i64,
        nanos: d.subsec_nanos() as i32,
    }
}

/// The longest duration that is kept, in seconds: a hundred years. Moments counted from it stay within what 64 bits
/// of nanoseconds can tell, and JSON can show it.
pub const DURATION_SECONDS_MAX: i64 = 100 * 365 * 86_400;

/// Cuts a duration that is about to be stored to [`DURATION_SECONDS_MAX`], and brings its nanoseconds below a
/// second, without which JSON cannot show it. Negative ones are left for their caller to refuse.
pub fn cap_duration(d: Option<&mut prost_types::Duration>) {
    let Some(d) = d.filter(|d| d.seconds >= 0 && d.nanos >= 0) else {
        return;
    };
    d.seconds = d.seconds.saturating_add(i64::from(d.nanos / 1_000_000_000));
    d.nanos %= 1_000_000_000;
    if d.seconds >= DURATION_SECONDS_MAX {
        (d.seconds, d.nanos) = (DURATION_SECONDS_MAX, 0);
    }
}

/// The duration of a wire value; absent and negative ones are zero.
pub fn duration_from_proto(d: Option<&prost_types::Duration>) -> Duration {
    match d {
        Some(d) if d.seconds >= 0 && d.nanos >= 0 => {
            Duration::new(d.seconds as u64, d.nanos as u32)
        }
        _ => Duration::ZERO,
    }
}

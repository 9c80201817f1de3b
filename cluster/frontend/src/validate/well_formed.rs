//! The rules that protobuf sets for `Duration` and `Timestamp` messages. Decoding does not enforce them.

use prost_types::{Duration, Timestamp};

use super::{Checked, refuse};

/// Rejects a duration over 10,000 years, or one whose `nanos` are out of range or differ in sign.
pub(super) fn duration(field: &str, duration: Option<&Duration>) -> Checked {
    let Some(&Duration { seconds, nanos }) = duration else {
        return Ok(());
    };
    let fault = if seconds.unsigned_abs() > 315_576_000_000 {
        "it exceeds 10,000 years"
    } else if nanos.unsigned_abs() > 999_999_999 {
        "nanos must be less than a second"
    } else if seconds.signum() * i64::from(nanos.signum()) < 0 {
        "seconds and nanos have different signs"
    } else {
        return Ok(());
    };
    refuse(format!(
        "{field} is not a valid duration (seconds: {seconds}, nanos: {nanos}): {fault}"
    ))
}

/// Rejects a timestamp outside the years 1 to 9999, or one whose `nanos` are out of range.
pub(crate) fn timestamp(field: &str, timestamp: Option<&Timestamp>) -> Checked {
    let Some(&Timestamp { seconds, nanos }) = timestamp else {
        return Ok(());
    };
    let fault = if !(-62_135_596_800..253_402_300_800).contains(&seconds) {
        "it is outside the years 1 to 9999"
    } else if !(0..=999_999_999).contains(&nanos) {
        "nanos must be between 0 and 999999999"
    } else {
        return Ok(());
    };
    refuse(format!(
        "{field} is not a valid timestamp (seconds: {seconds}, nanos: {nanos}): {fault}"
    ))
}

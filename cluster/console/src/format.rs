//! Numbers, durations and times as the pages show them. All times are in UTC.

use std::time::Duration;

use proto_ids::Timestamp;
use proto_messages::time;

pub(crate) fn span(duration: Duration) -> String {
    let ms = duration.as_millis();
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..10_000 => format!("{:.1} s", duration.as_secs_f64()),
        10_000..60_000 => format!("{} s", ms / 1_000),
        60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms / 1_000 % 60),
        _ => format!("{} h {} min", ms / 3_600_000, ms / 60_000 % 60),
    }
}

pub(crate) fn wire_span(duration: Option<&prost_types::Duration>) -> String {
    span(time::duration_from_proto(duration))
}

/// Groups the digits in threes.
pub(crate) fn number(count: impl ToString) -> String {
    let mut digits = count.to_string();
    let mut end = digits.len();
    while 3 + usize::from(digits.starts_with('-')) < end {
        end -= 3;
        digits.insert(end, ',');
    }
    digits
}

/// The count and the noun, with a plural `s` unless the count is 1.
pub(crate) fn counted(count: impl ToString, noun: &str) -> String {
    cluster_runtime::terminal::counted(number(count), noun)
}

pub(crate) fn clock(at: Timestamp) -> String {
    strftime(at, "%H:%M:%S")
}

pub(crate) fn moment(at: Option<&prost_types::Timestamp>) -> String {
    at.map_or_else(String::new, |at| {
        strftime(time::from_proto(at), "%Y-%m-%d %H:%M:%S")
    })
}

pub(crate) fn strftime(at: Timestamp, pattern: &str) -> String {
    let at = jiff::Timestamp::from_millisecond(at.millis());
    at.map_or_else(|_| String::new(), |at| at.strftime(pattern).to_string())
}

/// Turns the name of an enum value into words: `EVENT_TYPE_TIMER_FIRED` into "Timer fired".
pub(crate) fn words(name: &str, prefix: &str) -> String {
    capitalized(
        &name
            .trim_start_matches(prefix)
            .replace('_', " ")
            .to_lowercase(),
    )
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped() {
        let grouped = [0, 999, 1_000, -100, -1_234_567].map(number);
        assert_eq!(grouped, ["0", "999", "1,000", "-100", "-1,234,567"]);
    }
}

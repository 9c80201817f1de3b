//! Literals in a column's unit: statuses by name or number, times as RFC 3339 or nanoseconds, durations as
//! nanoseconds, Go text or hh:mm:ss.

use proto_ids::{Timestamp, parse_go_duration_or_days};
use proto_messages::{attributes::DatetimeValue, time};

use super::{Column, Kind, Value, fraction::Bounds, key_of_double};

/// The smallest quoted number that is taken for Unix nanoseconds, a time in 1973. A smaller one is
/// more likely a date such as '20300101', and would match every run.
const QUOTED_NANOS_MIN: i64 = 100_000_000_000_000_000;

/// A literal as written.
#[derive(Clone, Copy)]
pub(super) enum Literal<'a> {
    /// Quoted.
    Text(&'a str),
    /// A bare number.
    Number(&'a str),
    /// A bare word.
    Word(&'a str),
}

/// Execution statuses: number, public name.
pub(super) const STATUSES: [(i64, &str); 9] = [
    (0, "Unspecified"),
    (1, "Running"),
    (2, "Completed"),
    (3, "Failed"),
    (4, "Canceled"),
    (5, "Terminated"),
    (6, "ContinuedAsNew"),
    (7, "TimedOut"),
    (8, "Paused"),
];

/// Returns the values of the column that are nearest to the literal. Errors are those of [`value`].
pub(super) fn bounds(column: Column, literal: Literal<'_>) -> Result<Bounds, &'static str> {
    match (value(column, literal), column.kind(), literal) {
        (Err(_), Kind::Int, Literal::Number(number)) => double(number).map(Bounds::of_number),
        (value, ..) => value.map(Bounds::exact),
    }
}

/// The literal as a value of the column; the error continues "invalid value ... 'shown'".
fn value(column: Column, literal: Literal<'_>) -> Result<Value, &'static str> {
    match (column.kind(), literal) {
        (Kind::Keyword | Kind::KeywordList | Kind::Text, Literal::Text(text)) => {
            Ok(Value::Text(text.to_owned()))
        }
        (Kind::Keyword | Kind::KeywordList | Kind::Text, _) => Err(": expected quoted text"),
        (Kind::Bool, Literal::Word(word)) => truth(word),
        (Kind::Bool, _) => Err(": expected true or false"),
        (_, Literal::Word(_)) => Err(": expected a number or quoted text"),
        (Kind::Int, Literal::Number(number) | Literal::Text(number)) => {
            integer(number).map(Value::Int)
        }
        (Kind::Double, Literal::Number(number) | Literal::Text(number)) => {
            double(number).map(|number| Value::Int(key_of_double(number)))
        }
        (Kind::Status, Literal::Text(text)) => status(text).map(Value::Int),
        (Kind::Status, Literal::Number(number)) => {
            let number = integer(number)?;
            let known = STATUSES.iter().any(|(status, _)| *status == number);
            if known {
                Ok(Value::Int(number))
            } else {
                Err(": not a status")
            }
        }
        (Kind::Duration, Literal::Number(number)) => integer(number).map(Value::Int),
        (Kind::Datetime, Literal::Number(number)) => {
            integer(number).map(|nanos| Value::Int(time_of_nanos(column, nanos)))
        }
        (Kind::Datetime, Literal::Text(text)) => time_of_text(column, text)
            .map(Value::Int)
            .ok_or(": expected an RFC 3339 time or Unix nanoseconds"),
        (Kind::Duration, Literal::Text(text)) => {
            let nanos = text
                .parse()
                .ok()
                .or_else(|| parse_go_duration_or_days(text))
                .or_else(|| clock_duration(text));
            nanos
                .map(Value::Int)
                .ok_or(": expected nanoseconds, a duration such as 1h30m, or hh:mm:ss")
        }
    }
}

fn time_of_nanos(column: Column, nanos: i64) -> i64 {
    match column {
        Column::Attribute(..) => DatetimeValue::from(Timestamp::from_nanos(nanos)).key(),
        _ => nanos,
    }
}

fn time_of_text(column: Column, text: &str) -> Option<i64> {
    match (text.parse(), column) {
        (Ok(nanos @ (0 | QUOTED_NANOS_MIN..)), _) => Some(time_of_nanos(column, nanos)),
        (_, Column::Attribute(..)) => DatetimeValue::parse(text).map(DatetimeValue::key),
        _ => time::from_rfc3339(text).map(Timestamp::nanos),
    }
}

fn double(number: &str) -> Result<f64, &'static str> {
    let number = number.parse().ok().filter(|n: &f64| n.is_finite());
    number.ok_or(": expected a number")
}

fn truth(word: &str) -> Result<Value, &'static str> {
    match word.to_ascii_lowercase().as_str() {
        "true" => Ok(Value::Int(1)),
        "false" => Ok(Value::Int(0)),
        _ => Err(": expected true or false"),
    }
}

fn integer(number: &str) -> Result<i64, &'static str> {
    number
        .strip_prefix('+')
        .unwrap_or(number)
        .parse()
        .map_err(|_| ": expected an integer")
}

/// A status by its short name, its long name, or its number in quotes.
fn status(text: &str) -> Result<i64, &'static str> {
    let long = |name: &str| {
        let mut long = String::from("WORKFLOW_EXECUTION_STATUS");
        for c in name.chars() {
            if c.is_ascii_uppercase() {
                long.push('_');
            }
            long.push(c.to_ascii_uppercase());
        }
        long == text
    };
    let found = STATUSES
        .iter()
        .find(|(number, name)| *name == text || long(name) || number.to_string() == text);
    found.map(|(number, _)| *number).ok_or(": not a status")
}

/// `hh:mm:ss`.
fn clock_duration(text: &str) -> Option<i64> {
    let parts: Vec<&str> = text.split(':').collect();
    let [hours, minutes, seconds] = parts.as_slice() else {
        return None;
    };
    let hours: u32 = hours.parse().ok()?;
    let minutes: u32 = minutes.parse().ok().filter(|m| *m < 60)?;
    let seconds: u32 = seconds.parse().ok().filter(|s| *s < 60)?;
    let total = i64::from(hours) * 3600 + i64::from(minutes) * 60 + i64::from(seconds);
    total.checked_mul(1_000_000_000)
}

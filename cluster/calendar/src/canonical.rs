//! The canonical form of a specification, and its faults. The texts of refusals are Temporal's.

use jiff::tz::TimeZone;
use proto_messages::temporal::api::schedule::v1::{
    IntervalSpec, Range, ScheduleSpec, StructuredCalendarSpec,
};

use crate::{
    NANOS,
    fields::{YEAR_MAX, YEAR_MIN},
    text::{self, Cron},
};

/// Longest comment of a calendar.
const COMMENT_MAX: usize = 200;

const CONFLICT: &str = "conflicting timezone names";

#[expect(deprecated, reason = "older clients still exclude by it")]
pub(crate) fn canonical(mut spec: ScheduleSpec) -> Result<ScheduleSpec, String> {
    for calendar in std::mem::take(&mut spec.calendar) {
        spec.structured_calendar.push(text::calendar(&calendar)?);
    }
    for calendar in std::mem::take(&mut spec.exclude_calendar) {
        let excluded = text::calendar(&calendar)?;
        spec.exclude_structured_calendar.push(excluded);
    }
    let mut named: Option<String> = None;
    for cron in std::mem::take(&mut spec.cron_string) {
        let zone = match text::cron(&cron)? {
            Cron::Calendar(calendar, zone) => {
                spec.structured_calendar.push(calendar);
                zone
            }
            Cron::Interval(interval) => {
                spec.interval.push(interval);
                String::new()
            }
        };
        // All agree on the zone, or on having none.
        if named.as_ref().is_some_and(|named| *named != zone) {
            return Err(CONFLICT.to_owned());
        }
        named = Some(zone);
    }
    if let Some(zone) = named.filter(|zone| !zone.is_empty()) {
        let is_other = !spec.timezone_name.is_empty() && spec.timezone_name != zone;
        if is_other || !spec.timezone_data.is_empty() {
            return Err(CONFLICT.to_owned());
        }
        spec.timezone_name = zone;
    }
    if spec.timezone_name == "Local" && spec.timezone_data.is_empty() {
        // Every host and cluster must compute the same times, whatever its own zone.
        spec.timezone_name = "UTC".to_owned();
    }
    let calendars = spec.structured_calendar.iter();
    for calendar in calendars.chain(&spec.exclude_structured_calendar) {
        check_calendar(calendar)?;
    }
    spec.interval.iter().try_for_each(check_interval)?;
    if let Some(jitter) = &spec.jitter
        && (jitter.seconds < 0 || jitter.nanos < 0)
    {
        return Err("jitter is negative".to_owned());
    }
    Ok(spec)
}

/// The time zone that calendars are in.
pub(crate) fn zone(spec: &ScheduleSpec) -> Result<TimeZone, String> {
    let name = &spec.timezone_name;
    if !spec.timezone_data.is_empty() {
        return TimeZone::tzif(name, &spec.timezone_data)
            .map_err(|_| "malformed time zone information".to_owned());
    }
    match name.as_str() {
        "" | "UTC" => Ok(TimeZone::UTC),
        name => TimeZone::get(name).map_err(|_| format!("unknown time zone {name}")),
    }
}

/// Writes out what ranges leave to defaults, as descriptions show them.
pub fn fill_defaults(spec: &mut ScheduleSpec) {
    let calendars = spec.structured_calendar.iter_mut();
    for calendar in calendars.chain(&mut spec.exclude_structured_calendar) {
        for (_, ranges, _, _) in fields_mut(calendar) {
            for range in ranges {
                range.end = range.end.max(range.start);
                range.step = range.step.max(1);
            }
        }
    }
}

type Field<R> = (&'static str, R, i32, i32);

fn fields_mut(spec: &mut StructuredCalendarSpec) -> [Field<&mut Vec<Range>>; 7] {
    [
        ("Second", &mut spec.second, 0, 59),
        ("Minute", &mut spec.minute, 0, 59),
        ("Hour", &mut spec.hour, 0, 23),
        ("DayOfMonth", &mut spec.day_of_month, 1, 31),
        ("Month", &mut spec.month, 1, 12),
        ("Year", &mut spec.year, YEAR_MIN, YEAR_MAX),
        ("DayOfWeek", &mut spec.day_of_week, 0, 6),
    ]
}

fn check_calendar(spec: &StructuredCalendarSpec) -> Result<(), String> {
    let mut faults = Vec::new();
    for (name, ranges, low, high) in fields_mut(&mut spec.clone()) {
        for range in ranges {
            if !(low..=high).contains(&range.start) {
                faults.push(format!("{name} Start is not in range [{low}-{high}]"));
            }
            if range.end != 0 && !(range.start..=high).contains(&range.end) {
                let text = "End is before Start or not in range";
                faults.push(format!("{name} {text} [{low}-{high}]"));
            }
            if range.step < 0 {
                faults.push(format!("{name} has invalid Step"));
            }
        }
    }
    if spec.comment.len() > COMMENT_MAX {
        faults.push("comment is too long".to_owned());
    }
    match faults.is_empty() {
        true => Ok(()),
        false => Err(format!("invalid calendar spec: {}", faults.join(", "))),
    }
}

/// Returns the length of a duration. Earlier releases stored durations whose fields differ in sign.
pub(crate) fn total_nanos(duration: Option<&prost_types::Duration>) -> i128 {
    duration.map_or(0, |d| {
        i128::from(d.seconds) * i128::from(NANOS) + i128::from(d.nanos)
    })
}

fn check_interval(spec: &IntervalSpec) -> Result<(), String> {
    let (every, phase) = (
        total_nanos(spec.interval.as_ref()),
        total_nanos(spec.phase.as_ref()),
    );
    let fault = if every < i128::from(NANOS) {
        "interval is too small"
    } else if phase < 0 {
        "phase is negative"
    } else if phase >= every {
        "phase cannot be greater than Interval"
    } else {
        return Ok(());
    };
    Err(fault.to_owned())
}

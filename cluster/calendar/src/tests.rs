//! The behaviours that clients see, and the one law: the next moment is the first that fits.

use proptest::prelude::*;
use proto_messages::temporal::api::schedule::v1::{CalendarSpec, Range, StructuredCalendarSpec};

use super::*;

fn at(text: &str) -> Timestamp {
    proto_messages::time::from_rfc3339(text).expect("a moment")
}

fn cron(text: &str) -> ScheduleSpec {
    ScheduleSpec {
        cron_string: vec![text.to_owned()],
        ..Default::default()
    }
}

fn seconds(seconds: i64) -> Option<prost_types::Duration> {
    Some(prost_types::Duration { seconds, nanos: 0 })
}

fn every(interval: i64, phase: i64) -> ScheduleSpec {
    let interval = IntervalSpec {
        interval: seconds(interval),
        phase: seconds(phase),
    };
    ScheduleSpec {
        interval: vec![interval],
        ..Default::default()
    }
}

#[track_caller]
fn check(spec: ScheduleSpec, after: &str, expected: &[&str]) {
    let spec = Spec::new(spec).expect("is valid");
    let found = spec.upcoming("", at(after), expected.len().max(1));
    let expected: Vec<_> = expected.iter().map(|text| at(text)).collect();
    assert_eq!(found, expected, "{:?}", spec.canonical);
}

#[test]
fn cron_strings_name_seconds_to_years() {
    let after = "2024-02-28T10:15:30Z";
    check(
        cron("*/20 * * * *"),
        after,
        &[
            "2024-02-28T10:20:00Z",
            "2024-02-28T10:40:00Z",
            "2024-02-28T11:00:00Z",
        ],
    );
    check(
        cron("30 9 29 feb *"),
        after,
        &["2024-02-29T09:30:00Z", "2028-02-29T09:30:00Z"],
    );
    // Both the day and the weekday have to fit.
    check(cron("0 0 1 * MON"), after, &["2024-04-01T00:00:00Z"]);
    check(
        cron("0 0 * * 5-7"),
        after,
        &[
            "2024-03-01T00:00:00Z",
            "2024-03-02T00:00:00Z",
            "2024-03-03T00:00:00Z",
            "2024-03-08T00:00:00Z",
        ],
    );
    check(cron("0 12 31 12 * 2040"), after, &["2040-12-31T12:00:00Z"]);
    check(
        cron("15 0 0 1 1 * 2030/35 # far"),
        after,
        &[
            "2030-01-01T00:00:15Z",
            "2065-01-01T00:00:15Z",
            "2100-01-01T00:00:15Z",
        ],
    );
    check(
        cron("@every 1h/19m"),
        after,
        &["2024-02-28T10:19:00Z", "2024-02-28T11:19:00Z"],
    );
    check(cron("0 0 30 2 *"), after, &[]);
    check(ScheduleSpec::default(), after, &[]);
}

#[test]
fn intervals_count_from_the_epoch() {
    let after = "2022-02-16T00:00:00Z";
    check(every(28 * 86_400, 0), after, &["2022-02-17T00:00:00Z"]);
    check(
        every(28 * 86_400, 3 * 86_400 + 5 * 3_600 + 23 * 60),
        after,
        &["2022-02-20T05:23:00Z"],
    );
    let mut both = every(3_600, 0);
    both.cron_string = vec!["30 * * * *".to_owned()];
    both.start_time = Some(proto_messages::time::to_proto(at("2022-02-17T10:30:00Z")));
    both.end_time = Some(proto_messages::time::to_proto(at("2022-02-17T11:00:00Z")));
    let spec = Spec::new(both).expect("is valid");
    let all = spec.upcoming("", at(after), 9);
    assert_eq!(
        all,
        [at("2022-02-17T10:30:00Z"), at("2022-02-17T11:00:00Z")]
    );
}

#[test]
fn clocks_that_change_skip_and_repeat() {
    check(
        cron("CRON_TZ=Europe/Berlin 30 2 * * *"),
        "2024-03-30T00:00:00Z",
        &["2024-03-30T01:30:00Z", "2024-04-01T00:30:00Z"],
    );
    check(
        cron("TZ=America/New_York 30 1 * * *"),
        "2024-11-03T00:00:00Z",
        &[
            "2024-11-03T05:30:00Z",
            "2024-11-03T06:30:00Z",
            "2024-11-04T06:30:00Z",
        ],
    );
    // Half an hour is repeated on Lord Howe Island.
    check(
        cron("TZ=Australia/Lord_Howe */15 1 * * *"),
        "2024-04-06T14:40:00Z",
        &[
            "2024-04-06T15:00:00Z",
            "2024-04-06T15:15:00Z",
            "2024-04-07T14:30:00Z",
        ],
    );
}

#[test]
fn a_repeated_time_fires_once_east_of_utc() {
    for (text, after, expected) in [
        (
            "TZ=Europe/Berlin 30 2 * * *",
            "2024-10-26T12:00:00Z",
            ["2024-10-27T01:30:00Z", "2024-10-28T01:30:00Z"],
        ),
        (
            "TZ=Europe/London 0 1 * * *",
            "2024-10-26T12:00:00Z",
            ["2024-10-27T01:00:00Z", "2024-10-28T01:00:00Z"],
        ),
        (
            "TZ=Australia/Sydney 30 2 * * *",
            "2024-04-06T00:00:00Z",
            ["2024-04-06T16:30:00Z", "2024-04-07T16:30:00Z"],
        ),
        // An hourly calendar keeps its cadence.
        (
            "TZ=Europe/Berlin 30 * * * *",
            "2024-10-27T00:00:00Z",
            ["2024-10-27T00:30:00Z", "2024-10-27T01:30:00Z"],
        ),
    ] {
        check(cron(text), after, &expected);
    }
}

#[test]
fn the_zone_local_is_utc() {
    let spec = cron("CRON_TZ=Local 0 9 * * *");
    assert_eq!(
        Spec::new(spec.clone()).unwrap().canonical().timezone_name,
        "UTC"
    );
    check(spec, "2024-07-01T00:00:00Z", &["2024-07-01T09:00:00Z"]);
}

#[test]
fn calendars_without_years_match_before_2000() {
    check(
        cron("@yearly"),
        "1998-06-01T00:00:00Z",
        &["1999-01-01T00:00:00Z", "2000-01-01T00:00:00Z"],
    );
}

#[test]
fn what_is_excluded_is_passed_over() {
    let weekend = CalendarSpec {
        second: "*".into(),
        minute: "*".into(),
        hour: "*".into(),
        day_of_week: "sat,sun".into(),
        ..Default::default()
    };
    let mut spec = every(1, 0);
    #[expect(deprecated, reason = "older clients still exclude by it")]
    spec.exclude_calendar.push(weekend);
    check(
        spec,
        "2024-03-01T23:59:58Z",
        &["2024-03-01T23:59:59Z", "2024-03-04T00:00:00Z"],
    );
}

#[test]
fn a_search_among_exclusions_ends() {
    let hour = StructuredCalendarSpec {
        second: vec![Range::default()],
        minute: vec![Range::default()],
        hour: vec![Range {
            start: 0,
            end: 23,
            step: 0,
        }],
        day_of_month: vec![Range {
            start: 1,
            end: 31,
            step: 0,
        }],
        month: vec![Range {
            start: 1,
            end: 12,
            step: 0,
        }],
        day_of_week: vec![Range {
            start: 0,
            end: 6,
            step: 0,
        }],
        ..Default::default()
    };
    let spec = ScheduleSpec {
        structured_calendar: vec![hour.clone(); 50],
        exclude_structured_calendar: vec![hour],
        ..Default::default()
    };
    let spec = Spec::new(spec).expect("is valid");
    assert_eq!(
        spec.next("", at("2024-03-01T00:00:00Z")),
        Err(TooManyExclusions)
    );
}

#[test]
fn jitter_stays_before_the_next_moment() {
    let mut spec = every(60, 0);
    spec.jitter = seconds(3_600);
    let spec = Spec::new(spec).expect("is valid");
    let mut after = at("2024-03-01T00:00:00Z");
    let mut shifts = std::collections::BTreeSet::new();
    for minute in 1..50 {
        let due = spec.next("namespace-id", after).unwrap().expect("is due");
        assert_eq!(
            due.nominal,
            at("2024-03-01T00:00:00Z").plus(std::time::Duration::from_secs(60 * minute))
        );
        let shift = due.at.since(due.nominal);
        assert!(shift.as_secs() < 60);
        shifts.insert(shift);
        after = due.at;
    }
    assert!(shifts.len() > 40, "{shifts:?}");
}

#[test]
fn answers_have_the_canonical_form() {
    let spec = Spec::new(cron("CRON_TZ=Europe/Paris 5-9/2 7 * * 1-7/2 # early")).expect("is valid");
    let mut canonical = spec.canonical().clone();
    assert_eq!(canonical.timezone_name, "Europe/Paris");
    assert!(canonical.cron_string.is_empty());
    let range = |start, end, step| Range { start, end, step };
    let calendar = &canonical.structured_calendar[0];
    assert_eq!(calendar.minute, [range(5, 9, 2)]);
    assert_eq!(calendar.hour, [range(7, 0, 0)]);
    assert_eq!(calendar.day_of_week, [range(0, 0, 0), range(1, 6, 2)]);
    assert_eq!(
        (calendar.year.len(), calendar.comment.as_str()),
        (0, "early")
    );
    fill_defaults(&mut canonical);
    assert_eq!(canonical.structured_calendar[0].hour, [range(7, 7, 1)]);
}

#[test]
fn refusals_say_what_is_wrong() {
    let refused = |spec| Spec::new(spec).expect_err("is refused");
    for (text, fault) in [
        ("* * *", "CronString does not have 5-7 fields"),
        ("TZ=UTC", "CronString has time zone but missing fields"),
        ("60 * * * *", "Minute is not in range [0-59]"),
        (
            "* 5-3 * * *",
            "Hour End is before Start or not in range [0-23]",
        ),
        ("* * 0-3 * *", "DayOfMonth Start is not in range [1-31]"),
        ("*/0 * * * *", "Minute has invalid Step"),
        ("1/2/3 * * * *", "Minute has too many slashes"),
        ("1-2-3 * * * *", "Minute has too many dashes"),
        (
            "TZ=Nowhere/None * * * * *",
            "unknown time zone Nowhere/None",
        ),
        ("@every", "CronString does not have interval after @every"),
        ("@every 10ms", "interval is too small"),
    ] {
        assert_eq!(refused(cron(text)), fault, "{text}");
    }
    assert_eq!(
        refused(every(10, 10)),
        "phase cannot be greater than Interval"
    );
    let mut conflict = cron("TZ=UTC * * * * *");
    conflict.cron_string.push("* * * * *".to_owned());
    assert_eq!(refused(conflict), "conflicting timezone names");
    let endless = Range {
        start: 0,
        end: i32::MAX,
        step: -1,
    };
    let calendar = StructuredCalendarSpec {
        second: vec![endless],
        ..Default::default()
    };
    let spec = ScheduleSpec {
        exclude_structured_calendar: vec![calendar],
        ..Default::default()
    };
    assert!(refused(spec).starts_with("invalid calendar spec: Second End is before Start"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn the_next_moment_is_the_first_that_fits(
        second in prop::sample::select(vec!["0", "*/7", "30-40", "*"]),
        minute in prop::sample::select(vec!["*", "*/15", "30", "0,59"]),
        hour in prop::sample::select(vec!["*", "0-3", "2", "1/2", "23"]),
        zone in prop::sample::select(vec!["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kathmandu"]),
        // Around the changes of clocks of 2024, and anywhere.
        from in prop::sample::select(vec![1_711_842_000_i64, 1_710_050_400, 1_729_987_200, 1_730_606_400, 1_712_412_000, 1_700_000_000]),
        shift in 0_i64..7_200,
    ) {
        let spec = ScheduleSpec {
            calendar: vec![CalendarSpec {
                second: second.into(),
                minute: minute.into(),
                hour: hour.into(),
                ..Default::default()
            }],
            timezone_name: zone.into(),
            ..Default::default()
        };
        let spec = Spec::new(spec).expect("is valid");
        let after = from + shift;
        let fits = |second: i64| {
            let clock = Instant::from_second(second).unwrap().to_zoned_datetime(spec.zone.clone());
            let has = |ranges: &[Range], value: i8| ranges.iter().any(|r| {
                let (value, end) = (i32::from(value), r.end.max(r.start));
                (r.start..=end).contains(&value) && (value - r.start) % r.step.max(1) == 0
            });
            let calendar = &spec.canonical.structured_calendar[0];
            let later = spec.zone.to_ambiguous_timestamp(clock.datetime()).later().unwrap();
            let fires_twice = hour == "*" || zone == "America/New_York";
            (fires_twice || later.as_second() == second)
                && has(&calendar.second, clock.second())
                && has(&calendar.minute, clock.minute())
                && has(&calendar.hour, clock.hour())
        };
        let window = after + 1..after + 4 * 3_600;
        let first = window.clone().find(|second| fits(*second));
        let found = spec.next("", Timestamp::from_nanos(after * NANOS)).unwrap().expect("is due");
        let found = found.nominal.nanos() / NANOS;
        prop_assert_eq!(Some(found).filter(|at| window.contains(at)), first);
    }
}

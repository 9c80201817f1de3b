//! Durations and times in requests.

use proto_ids::Timestamp;
use proto_messages::time::{DURATION_SECONDS_MAX, cap_duration, from_rfc3339};

#[test]
fn durations_are_kept_up_to_a_hundred_years() {
    let capped = |seconds, nanos| {
        let mut d = prost_types::Duration { seconds, nanos };
        cap_duration(Some(&mut d));
        (d.seconds, d.nanos)
    };
    let most = DURATION_SECONDS_MAX;
    assert_eq!(capped(most - 1, 999_999_999), (most - 1, 999_999_999));
    assert_eq!(capped(most, 1), (most, 0));
    assert_eq!(capped(most - 1, 1_000_000_000), (most, 0));
    assert_eq!(capped(315_576_000_000, 0), (most, 0));
    assert_eq!(capped(i64::MAX, i32::MAX), (most, 0));
    assert_eq!(capped(1, 2_000_000_001), (3, 1));
    assert_eq!(capped(-1, 0), (-1, 0));
    cap_duration(None);
}

#[test]
fn times_are_read_to_the_nanosecond_or_not_at_all() {
    for (text, nanos) in [
        ("1970-01-01T00:00:00Z", 0),
        ("2020-09-13T12:26:40Z", 1_600_000_000_000_000_000),
        ("2020-09-13t14:26:40.5+02:00", 1_600_000_000_500_000_000),
        (
            "2020-09-13 07:56:40.000000001-04:30",
            1_600_000_000_000_000_001,
        ),
        ("2020-02-29T00:00:00.1234567891Z", 1_582_934_400_123_456_789),
        ("1969-12-31T23:59:59.25Z", -750_000_000),
        ("0001-01-01T00:00:00Z", i64::MIN),
        ("9999-12-31T23:59:59Z", i64::MAX),
    ] {
        assert_eq!(
            from_rfc3339(text),
            Some(Timestamp::from_nanos(nanos)),
            "{text}"
        );
    }
    for text in [
        "",
        "2020-09-13",
        "2020-09-13T12:26:40",
        "2020-09-13T12:26:40.Z",
        "2020-09-13T12:26:40.5",
        "2020-09-13T12:26Z",
        "2020-09-13T12:26:60Z",
        "2020-13-01T00:00:00Z",
        "2021-02-29T00:00:00Z",
        "2020-09-13T24:00:00Z",
        "2020-09-13T12:26:40+0200",
        "2020-09-13T12:26:40+2:00",
        "2020-09-13T12:26:40Z[UTC]",
        "20200913T122640.123Z",
        "2020-09-13T12:26:4\u{e9}Z",
    ] {
        assert_eq!(from_rfc3339(text), None, "{text}");
    }
}

//! Datetime search attributes and their sort keys.

use proto_messages::attributes::DatetimeValue;

fn parse(text: &str) -> DatetimeValue {
    DatetimeValue::parse(text).expect(text)
}

#[test]
fn datetimes_keep_their_value_and_order() {
    let ordered = [
        ("0001-01-01T00:00:00Z", false),
        ("0001-01-01T00:00:00.000001Z", false),
        ("1677-09-22T00:00:00Z", false),
        ("1680-01-01T00:00:00.000000001Z", true),
        ("1970-01-01T00:00:00Z", true),
        ("2253-12-31T23:59:59.999999999Z", true),
        ("2262-01-01T00:00:00Z", false),
        ("3000-01-01T00:00:00Z", false),
        ("9999-12-31T23:59:59Z", false),
        ("9999-12-31T23:59:59.999999Z", false),
    ];
    for (text, has_nanosecond_key) in ordered {
        let at = parse(text);
        assert_eq!(at.to_string(), text);
        assert_eq!(DatetimeValue::from_key(at.key()), at, "{text}");
        assert_eq!(at.has_nanosecond_key(), has_nanosecond_key, "{text}");
    }
    let keys = ordered.map(|(text, _)| parse(text).key());
    assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
}

/// Page tokens hold the key of a value that was read from its key.
#[test]
fn every_key_belongs_to_a_time() {
    for key in (i64::MIN..i64::MAX).step_by(1 << 50).chain([i64::MAX]) {
        assert_eq!(DatetimeValue::from_key(key).key(), key);
    }
}

#[test]
fn offsets_cannot_leave_the_years_1_to_9999() {
    let listed = |text| parse(text).to_string();
    assert_eq!(listed("0001-01-01T00:00:00+02:00"), "0001-01-01T00:00:00Z");
    assert_eq!(
        listed("9999-12-31T23:59:59-05:00"),
        "9999-12-31T23:59:59.999999999Z"
    );
}

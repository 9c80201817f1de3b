//! Filters on phrases, distant times and fractions, and filters at the size limits.

use proto_messages::attributes::{DatetimeValue, SearchAttributeValue as V};

use super::visibility::{record, runs, write};
use schema_store::{Store, visibility::VisibilityRecord};

pub(super) const AREA: crate::Area = crate::Area::Visibility;

/// Writes one run for each value, named `a`, `b` and so on in list order, and a last run `z`
/// without the attribute. Checks that every value is read back unchanged.
async fn write_values(store: &Store, field: &str, values: impl IntoIterator<Item = V>) {
    let mut records = vec![record("z", 1, 0)];
    for (value, run) in values.into_iter().zip('a'..) {
        records.push(VisibilityRecord {
            search_attributes: [(field.to_owned(), value)].into(),
            ..record(&run.to_string(), 2, 0)
        });
    }
    write(store, &records).await;
    for record in records {
        let read = (store.visibility).visibility_get(&record.namespace_id, &record.run_id);
        assert_eq!(read.await.expect("get").as_ref(), Some(&record));
    }
}

async fn check(store: &Store, cases: &[(&str, &str)]) {
    for (query, wanted) in cases {
        assert_eq!(runs(store, query).await, *wanted, "{query:.200}");
    }
}

pub(super) async fn text_terms_match_as_phrases(store: Store) {
    let texts = [
        "0b9c1f3e-52aa-4d10-9c77-6f1e2d3c4b5a",
        "7e41d0c2-52aa-4fe3-8a01-90ab12cd34ef",
        "com.shop.Order",
        "Order of com, shop",
        "José Müller",
        "Jose\u{301}phine 100% it's \"мой\"",
        " - ",
    ];
    write_values(&store, "Text03", texts.map(|text| V::Text(text.into()))).await;
    let cases = [
        ("Note = '0B9C1F3E-52AA-4D10-9C77-6F1E2D3C4B5A'", "a"),
        ("Note != '0b9c1f3e-52aa-4d10-9c77-6f1e2d3c4b5a'", "bcdefgz"),
        ("Note = '52aa'", "ab"),
        ("Note = 'com.other.Thing'", ""),
        ("Note = 'com.shop.Order'", "c"),
        ("Note != 'com.shop.Order'", "abdefgz"),
        ("Note = 'com/shop'", "cd"),
        ("Note = 'shop.com'", ""),
        ("Note = 'com.sho'", ""),
        ("Note = 'shop.order - 52aa-4fe3 nothing'", "bc"),
        ("Note = 'jose'", "e"),
        ("Note = 'JOSÉ'", "e"),
        ("Note = 'muller'", "e"),
        ("Note = 'Joséphine'", "f"),
        ("Note = 'it''s'", "f"),
        ("Note = '10%'", ""),
        ("Note = 'МОЙ'", "f"),
        ("Note = 'мои'", ""),
        ("Note IS NULL", "z"),
    ];
    check(&store, &cases).await;
}

pub(super) async fn datetimes_span_the_years_1_to_9999(store: Store) {
    let times = [
        "0001-01-01T00:00:00Z",
        "1500-06-01T00:00:00Z",
        "2030-01-01T00:00:00.000000001Z",
        "2262-01-01T00:00:00Z",
        "9999-12-31T23:59:59Z",
        "9999-12-31T23:59:59.9999999Z",
    ];
    let values = times.map(|text| V::Datetime(DatetimeValue::parse(text).expect(text)));
    write_values(&store, "Datetime03", values).await;
    let cases = [
        ("Due > '3000-01-01T00:00:00Z'", "ef"),
        ("Due = '9999-12-31T23:59:59Z'", "e"),
        ("Due = '3000-01-01T00:00:00Z'", ""),
        ("Due < '1000-01-01T00:00:00Z'", "a"),
        ("Due > '0001-01-01T00:00:00Z'", "bcdef"),
        ("Due <= '2030-01-01T00:00:00Z'", "ab"),
        ("Due = 9214646400000000000", "d"),
        (
            "Due BETWEEN '1400-01-01T00:00:00Z' AND '2500-01-01T00:00:00Z'",
            "bcd",
        ),
        ("ORDER BY Due DESC", "fedcbaz"),
        ("StartTime < '9999-12-31T23:59:59Z'", "abcdefz"),
        ("StartTime < '0001-01-01T00:00:00Z'", ""),
    ];
    check(&store, &cases).await;
}

pub(super) async fn integers_compare_with_fractions(store: Store) {
    write_values(&store, "Int02", [i64::MIN, -5, 4, 5, i64::MAX].map(V::Int)).await;
    let cases = [
        ("Amount > 4.5", "de"),
        ("Amount >= 4.5", "de"),
        ("Amount < 4.5", "abc"),
        ("Amount <= -4.5", "ab"),
        ("Amount > 4.0", "de"),
        ("Amount = 0.5e+1", "d"),
        ("Amount = 4.5", ""),
        ("Amount != 4.5", "abcde"),
        ("NOT Amount = 4.5", "abcde"),
        ("Amount < 1e+21", "abcde"),
        ("Amount >= 9223372036854775808", ""),
        ("Amount > -1e300", "abcde"),
        ("Amount <= -1e+21", ""),
        ("Amount IN (4.5, 5.0)", "d"),
        ("Amount NOT IN (4.5)", "abcde"),
        ("Amount BETWEEN -4.5 AND 4.5", "c"),
        ("Amount NOT BETWEEN 1e21 AND 1e22", "abcde"),
        ("ExecutionStatus != 0", "abcdez"),
        ("ExecutionStatus = 'Unspecified'", ""),
    ];
    check(&store, &cases).await;
}

/// Values come from JSON and from filters, and both parsers must return the same double.
pub(super) async fn doubles_are_found_by_their_text(store: Store) {
    let texts = ["449.49106478873813", "1e-05", "1.0E-4", "1e+21"];
    let value = |text: &str| {
        let mut payload = V::Double(0.0).to_payload();
        payload.data = text.to_owned().into();
        let kind = proto_messages::attributes::type_of("Double01").expect("a field");
        let value = V::from_payload(kind, &payload).expect(text);
        value.expect(text)
    };
    write_values(&store, "Double01", texts.map(value)).await;
    for (text, run) in texts.into_iter().zip(["a", "b", "c", "d"]) {
        check(&store, &[(&format!("Price = {text}"), run)]).await;
    }
}

pub(super) async fn filters_at_the_size_limits_are_answered(store: Store) {
    let texts = ["wanted", "é7"].map(|text| V::Text(text.into()));
    write_values(&store, "Text03", texts).await;
    let join = |count: usize, separator: &str, item: &dyn Fn(usize) -> String| {
        (0..count).map(item).collect::<Vec<_>>().join(separator)
    };
    let any = join(1_023, " OR ", &|n| format!("WorkflowId = 'w{n}'"));
    let all = join(1_023, " AND ", &|n| format!("Tags != 't{n}'"));
    let ids = join(9_999, ", ", &|n| format!("'{n:036}'"));
    let terms = join(1_024, " ", &|n| format!("É{n}"));
    // Each level of parentheses adds eight levels to the tree.
    let mut deep = "Note = 'wanted'".to_owned();
    for _ in 0..63 {
        let (all, any) = (" AND RunId != 'x'".repeat(8), " OR RunId = 'x'".repeat(8));
        deep = format!("({deep}){all}{any}");
    }
    let cases = [
        (format!("{any} OR RunId = 'b'"), "b"),
        (format!("{all} AND RunId = 'b'"), "b"),
        (format!("WorkflowId IN ({ids}, 'workflow-a')"), "a"),
        (format!("Tags NOT IN ({ids}) AND RunId = 'z'"), "z"),
        (format!("Note = '{terms}'"), "b"),
        (deep, "a"),
    ];
    for (query, wanted) in cases {
        check(&store, &[(&query, wanted)]).await;
    }
}

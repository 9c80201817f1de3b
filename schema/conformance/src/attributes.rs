//! Search attributes in visibility: every operator on every type, and the runs of namespace divisions.

use proto_messages::attributes::{SearchAttributeValue, TypedSearchAttributes};

use super::{
    at,
    visibility::{parse, record, runs, write},
};
use schema_store::{
    Store,
    visibility::{VisibilityRecord, query::Value},
};

pub(super) const AREA: crate::Area = crate::Area::Visibility;

/// The custom attributes of the namespace.
pub(super) const CUSTOM: [(&str, &str); 7] = [
    ("Bool02", "Urgent"),
    ("Datetime03", "Due"),
    ("Double01", "Price"),
    ("Int02", "Amount"),
    ("Keyword10", "Region"),
    ("KeywordList01", "Tags"),
    ("Text03", "Note"),
];

pub(super) async fn search_attributes(store: Store) {
    use SearchAttributeValue as V;
    let attributes = |of: &[(&str, V)]| {
        let owned = of
            .iter()
            .map(|(name, value)| ((*name).into(), value.clone()));
        owned.collect::<TypedSearchAttributes>()
    };
    let texts = |list: &[&str]| V::KeywordList(list.iter().map(|text| (*text).into()).collect());
    let one_of_each_type = [
        ("TemporalSchedulePaused", V::Bool(true)),
        ("TemporalScheduledStartTime", V::Datetime(at(10).into())),
        ("Price", V::Double(0.1)),
        ("TemporalExternalPayloadCount", V::Int(i64::MAX)),
        ("BatcherUser", V::Keyword("it's \"ann\" \\ é\u{1}".into())),
        ("TemporalChangeVersion", texts(&["tax-1", "fee-2"])),
        ("Note", V::Text("two words".into())),
    ];
    let a = VisibilityRecord {
        search_attributes: attributes(&one_of_each_type),
        ..record("a", 3, 0)
    };
    let b = VisibilityRecord {
        search_attributes: attributes(&[
            ("TemporalSchedulePaused", V::Bool(false)),
            ("TemporalScheduledStartTime", V::Datetime(at(9).into())),
            ("TemporalExternalPayloadCount", V::Int(-5)),
            ("BatcherUser", V::Keyword("Bob".into())),
            ("TemporalChangeVersion", texts(&["tax-1"])),
        ]),
        ..record("b", 2, 0)
    };
    write(&store, &[a.clone(), b, record("c", 1, 0)]).await;
    let (namespace_id, run_id) = ("ns".into(), "a".into());
    let read = store.visibility.visibility_get(&namespace_id, &run_id);
    assert_eq!(read.await.expect("get"), Some(a.clone()));
    for (query, wanted) in [
        ("TemporalSchedulePaused = true", "a"),
        ("TemporalSchedulePaused != true", "b"),
        ("TemporalSchedulePaused IS NULL", "c"),
        (
            "TemporalScheduledStartTime > '1970-01-01T00:00:00.009Z'",
            "a",
        ),
        ("TemporalScheduledStartTime BETWEEN 0 AND 9000000", "b"),
        ("TemporalExternalPayloadCount < 10", "b"),
        (
            "TemporalExternalPayloadCount IN (9223372036854775807, 1)",
            "a",
        ),
        ("BatcherUser = 'it''s \"ann\" \\\\ é\u{1}'", "a"),
        ("BatcherUser != 'Bob'", "a"),
        ("BatcherUser NOT IN ('Bob')", "a"),
        ("BatcherUser > 'Z'", "a"),
        ("BatcherUser STARTS_WITH 'Bo' OR RunId = 'c'", "bc"),
        ("TemporalChangeVersion = 'fee-2'", "a"),
        ("TemporalChangeVersion != 'fee-2'", "bc"),
        ("NOT TemporalChangeVersion = 'fee-2'", "bc"),
        ("TemporalChangeVersion IN ('fee-2', 'tax-1')", "ab"),
        ("TemporalChangeVersion NOT IN ('fee-2', 'x')", "bc"),
        ("TemporalChangeVersion IS NULL", "c"),
        ("ORDER BY StartTime", "cba"),
        ("ORDER BY RunId DESC", "cba"),
        ("ORDER BY BatcherUser ASC", "bac"),
        ("ORDER BY BatcherUser DESC", "abc"),
        ("ORDER BY TemporalSchedulePaused", "bac"),
        (
            "ORDER BY CloseTime, ExecutionStatus DESC, TemporalExternalPayloadCount",
            "bac",
        ),
        ("RunId != 'b' ORDER BY WorkflowType", "ac"),
        ("TemporalChangeVersion IS NOT NULL", "ab"),
        ("TemporalNamespaceDivision IS NULL", "abc"),
        ("TemporalNamespaceDivision = 'x'", ""),
    ] {
        assert_eq!(runs(&store, query).await, wanted, "{query}");
    }
    let bare = VisibilityRecord {
        version: 2,
        search_attributes: Default::default(),
        ..a
    };
    write(&store, &[bare]).await;
    assert_eq!(runs(&store, "BatcherUser IS NULL").await, "ac");
}

pub(super) async fn custom_attributes(store: Store) {
    use SearchAttributeValue as V;
    let with = |run: &str, start: i64, values: [Option<V>; 7]| {
        let fields = CUSTOM.map(|(field, _)| field.to_owned()).into_iter();
        let values = fields
            .zip(values)
            .filter_map(|(field, value)| Some((field, value?)));
        VisibilityRecord {
            search_attributes: values.collect(),
            ..record(run, start, 0)
        }
    };
    let tags = |list: &[&str]| {
        Some(V::KeywordList(
            list.iter().map(|tag| (*tag).into()).collect(),
        ))
    };
    let a = with(
        "a",
        4,
        [
            Some(V::Bool(true)),
            Some(V::Datetime(at(10).into())),
            Some(V::Double(-0.5)),
            Some(V::Int(-7)),
            Some(V::Keyword("eu-west".into())),
            tags(&["new", "it's \"b\" \\"]),
            Some(V::Text("Two words, and MORE".into())),
        ],
    );
    let b = with(
        "b",
        3,
        [
            Some(V::Bool(false)),
            Some(V::Datetime(at(20).into())),
            Some(V::Double(1e3)),
            Some(V::Int(7)),
            Some(V::Keyword("us".into())),
            tags(&["new"]),
            Some(V::Text("more".into())),
        ],
    );
    write(&store, &[a.clone(), b, record("c", 2, 0)]).await;
    let (namespace_id, run_id) = ("ns".into(), "a".into());
    let read = store.visibility.visibility_get(&namespace_id, &run_id);
    assert_eq!(read.await.expect("get"), Some(a));
    for (query, wanted) in [
        ("Urgent = true", "a"),
        ("Urgent != true", "b"),
        ("Urgent IN (true, false)", "ab"),
        ("Due = '1970-01-01T00:00:00.01Z'", "a"),
        ("Due > '1970-01-01T00:00:00.01Z'", "b"),
        ("Due NOT BETWEEN 0 AND 10000000", "b"),
        ("Price = -0.5", "a"),
        ("Price <= -0.5", "a"),
        ("Price > -0.5 AND Price < 1000.5", "b"),
        ("Price BETWEEN -1 AND 1000", "ab"),
        ("Price NOT IN (1000, 1)", "a"),
        ("Amount = 7", "b"),
        ("Amount != 7", "a"),
        ("Amount < 7", "a"),
        ("Amount >= -7", "ab"),
        ("Amount IN (7, 8)", "b"),
        ("Amount BETWEEN -8 AND 0", "a"),
        ("Region = 'eu-west'", "a"),
        ("Region != 'eu-west'", "b"),
        ("Region > 'eu' AND Region <= 'us'", "ab"),
        ("Region IN ('us', 'eu')", "b"),
        ("Region NOT IN ('us')", "a"),
        ("Region BETWEEN 'e' AND 'f'", "a"),
        ("Region STARTS_WITH 'eu'", "a"),
        ("Region NOT STARTS_WITH 'eu'", "b"),
        ("Region = 'EU-WEST'", ""),
        ("Tags = 'new'", "ab"),
        ("Tags = 'it''s \"b\" \\\\'", "a"),
        ("Tags != 'it''s \"b\" \\\\'", "bc"),
        ("Tags IN ('old', 'new')", "ab"),
        ("Tags NOT IN ('old', 'new')", "c"),
        ("Tags = 'ne'", ""),
        ("Note = 'words'", "a"),
        ("Note = 'more two'", "ab"),
        ("Note != 'Two'", "bc"),
        ("Note = 'wor'", ""),
        ("Tags = 'new' AND NOT (Amount = 7 OR Note = 'none')", "a"),
    ] {
        assert_eq!(runs(&store, query).await, wanted, "{query}");
    }
    for (_, name) in CUSTOM {
        assert_eq!(
            runs(&store, &format!("{name} IS NULL")).await,
            "c",
            "{name}"
        );
        assert_eq!(
            runs(&store, &format!("{name} IS NOT NULL")).await,
            "ab",
            "{name}"
        );
    }
}

pub(super) async fn divisions(store: Store) {
    let of = |run: &str, close: i64, division: &str| {
        let division = SearchAttributeValue::Keyword(division.to_owned());
        VisibilityRecord {
            search_attributes: [("TemporalNamespaceDivision".to_owned(), division)].into(),
            ..record(run, 1, close)
        }
    };
    let all = [
        record("a", 2, 0),
        record("d", 1, 3),
        of("b", 0, "Scheduler"),
        of("c", 2, "Batcher"),
    ];
    write(&store, &all).await;
    for (query, wanted) in [
        ("", "ad"),
        ("WorkflowType = 'Order'", "ad"),
        ("TemporalNamespaceDivision = 'Scheduler'", "b"),
        ("NamespaceDivision IS NOT NULL", "bc"),
        ("NamespaceDivision IS NULL AND CloseTime IS NULL", "a"),
        (
            "NamespaceDivision IS NULL OR NamespaceDivision IS NOT NULL",
            "abdc",
        ),
    ] {
        assert_eq!(runs(&store, query).await, wanted, "{query}");
    }
    let groups = async |query: &str| {
        let (namespace_id, parsed) = ("ns".into(), parse(query));
        let counted = store.visibility.visibility_count(&namespace_id, &parsed);
        let counted = counted.await.expect(query);
        assert_eq!(
            counted.total,
            counted.groups.values().sum::<i64>(),
            "{query}"
        );
        counted.groups.into_iter().collect::<Vec<_>>()
    };
    let by_status = groups("GROUP BY ExecutionStatus").await;
    assert_eq!(by_status, [(Value::Int(1), 1), (Value::Int(2), 1)]);
    let of_scheduler = "NamespaceDivision = 'Scheduler' GROUP BY ExecutionStatus";
    assert_eq!(groups(of_scheduler).await, [(Value::Int(1), 1)]);
    let text = |name: &str| Value::Text(name.to_owned());
    assert_eq!(
        groups("GROUP BY TemporalNamespaceDivision").await,
        [(text(""), 2), (text("Batcher"), 1), (text("Scheduler"), 1)]
    );
    assert_eq!(
        groups("CloseTime IS NULL GROUP BY TemporalNamespaceDivision").await,
        [(text(""), 1), (text("Scheduler"), 1)]
    );
}

//! Random filters return the same pages and counts as on SQLite.

use cluster_runtime::Env;
use proto_ids::Timestamp;
use proto_messages::attributes::{self, SearchAttributeValue};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use schema_store::visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite, query::Query};

use crate::index::Index;

/// Values are both JSON and filter literals. Some keywords are syntax in the query DSL.
const KEYWORDS: &[&str] = &[
    r#""""#,
    r#""a""#,
    r#""A""#,
    r#""a ""#,
    r#""ab""#,
    r#""a*""#,
    r#""é""#,
    r#""😀""#,
    r#""\"}}""#,
    r#""x OR y:z""#,
];
const TEXTS: &[&str] = &[
    r#""José ordered""#,
    r#""jose""#,
    r#""order-42""#,
    r#""42 order""#,
    r#""foo_bar.baz""#,
    r#""bar""#,
];
const INTEGERS: &[&str] = &["-1", "0", "2", "9007199254740992", "9007199254740993"];
const TIMES: &[&str] = &[
    r#""1970-01-01T00:00:01Z""#,
    r#""1970-01-01T00:00:02Z""#,
    r#""1970-01-01T00:00:02.000000001Z""#,
    r#""1900-01-01T00:00:00Z""#,
];

const ORDERED: &[&str] = &[
    "=",
    "!=",
    "<",
    "<=",
    ">",
    ">=",
    "IN",
    "NOT IN",
    "BETWEEN",
    "NOT BETWEEN",
];
const PREFIXED: &[&str] = &[
    "=",
    "!=",
    "<",
    ">=",
    "IN",
    "NOT IN",
    "STARTS_WITH",
    "NOT STARTS_WITH",
];
const LISTED: &[&str] = &["=", "!=", "IN", "NOT IN"];
const EQUAL: &[&str] = &["=", "!="];

/// Name, operators and values. The first seven are custom, and the first two cannot be sorted.
const COLUMNS: [(&str, &[&str], &[&str]); 13] = [
    ("Text01", EQUAL, TEXTS),
    ("KeywordList01", LISTED, KEYWORDS),
    ("Keyword42", PREFIXED, KEYWORDS),
    ("Int01", ORDERED, INTEGERS),
    ("Double01", ORDERED, &["-1.5", "0.0", "0.00001", "2.0"]),
    ("Bool01", EQUAL, &["true", "false"]),
    ("Datetime01", ORDERED, TIMES),
    ("WorkflowType", PREFIXED, KEYWORDS),
    ("ParentWorkflowId", PREFIXED, KEYWORDS),
    ("StartTime", ORDERED, TIMES),
    ("CloseTime", ORDERED, TIMES),
    ("HistoryLength", ORDERED, INTEGERS),
    ("ExecutionStatus", LISTED, &["'Running'", "'Completed'"]),
];

fn pick<T: Copy>(random: &mut StdRng, items: &[T]) -> T {
    *items.choose(random).unwrap()
}

fn row(random: &mut StdRng, number: usize) -> VisibilityWrite {
    let status = random.random_range(1..4);
    let mut record = VisibilityRecord {
        namespace_id: "ns".into(),
        run_id: number.to_string().into(),
        workflow_type: serde_json::from_str(pick(random, KEYWORDS)).unwrap(),
        parent_workflow_id: serde_json::from_str(pick(random, KEYWORDS)).unwrap(),
        status,
        start_time: Timestamp::from_millis(1000 * random.random_range(1..3)),
        close_time: Timestamp::from_millis(2000 * i64::from(status - 1)),
        history_length: i64::from(status - 1),
        ..Default::default()
    };
    for (field, _, values) in &COLUMNS[..7] {
        let count = if *field == "KeywordList01" { 2 } else { 1 };
        let list = (0..count)
            .map(|_| pick(random, values).parse::<serde_json::Value>().unwrap())
            .collect();
        let value = SearchAttributeValue::from_json(attributes::type_of(field).unwrap(), list);
        if random.random_bool(0.7) {
            record
                .search_attributes
                .insert(field.to_string(), value.unwrap());
        }
    }
    VisibilityWrite::Put(record.into())
}

fn filter(random: &mut StdRng, depth: usize) -> String {
    let (name, operators, values) = pick(random, &COLUMNS);
    let (operator, a, b) = (
        pick(random, operators),
        pick(random, values),
        pick(random, values),
    );
    match random.random_range(if depth < 3 { 0..12 } else { 6..12 }) {
        0..4 => format!(
            "({} {} {})",
            filter(random, depth + 1),
            pick(random, &["AND", "OR"]),
            filter(random, depth + 1)
        ),
        4..6 => format!("NOT ({})", filter(random, depth + 1)),
        6 => format!("{name} IS {}NULL", pick(random, &["", "NOT "])),
        _ if operator.ends_with("IN") => format!("{name} {operator} ({a}, {b})"),
        _ if operator.ends_with("BETWEEN") => format!("{name} {operator} {a} AND {b}"),
        _ => format!("{name} {operator} {a}"),
    }
}

async fn result(store: &dyn VisibilityStore, query: &Query) -> (Vec<String>, i64) {
    let (id, mut runs, mut after) = ("ns".into(), Vec::new(), None);
    loop {
        let page = store.visibility_list(&id, query, 17, after).await.unwrap();
        runs.extend(page.records.iter().map(|row| row.run_id.to_string()));
        after = page.next;
        if after.is_none() {
            return (
                runs,
                store.visibility_count(&id, query).await.unwrap().total,
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn random_filters_match_sqlite() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let random = &mut StdRng::seed_from_u64(seed);
    let folder = tempfile::tempdir().unwrap();
    let sqlite = schema_sql::open(schema_sql::Options::sqlite(folder.path().join("db")))
        .await
        .unwrap();
    let index = Index::create(&Env::system()).await;
    for first in [0, 30] {
        let rows: Vec<_> = (first..first + 30)
            .map(|number| row(random, number))
            .collect();
        sqlite
            .visibility
            .visibility_write(rows.clone())
            .await
            .unwrap();
        index.visibility_write(rows).await.unwrap();
    }
    let aliases = COLUMNS[..7]
        .iter()
        .map(|(field, ..)| (field.to_string(), field.to_string()))
        .collect();
    let mut selective = 0;
    for _ in 0..400 {
        let mut text = filter(random, 0);
        if random.random() {
            text += &format!(
                " ORDER BY {} {}",
                pick(random, &COLUMNS[2..]).0,
                pick(random, &["ASC", "DESC"])
            );
        }
        let query = Query::parse_ordered(&text, &aliases).expect(&text);
        let expected = result(&*sqlite.visibility, &query).await;
        assert_eq!(result(&index, &query).await, expected, "{text}");
        selective += usize::from((1..60).contains(&expected.1));
    }
    assert!(250 < selective, "only {selective} filters were selective");
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn extreme_integers_sort_before_missing_values() {
    let values = [
        None,
        Some(i64::MIN),
        Some(0),
        Some(i64::MAX - 1),
        Some(i64::MAX),
    ];
    let random = &mut StdRng::seed_from_u64(1);
    let rows = Vec::from_iter((0..150).map(|number| {
        let mut record = VisibilityRecord {
            namespace_id: "ns".into(),
            run_id: number.to_string().into(),
            status: 1,
            ..Default::default()
        };
        for field in ["Int01", "Int02"] {
            let kind = attributes::type_of(field).unwrap();
            let value = values.choose(random).unwrap();
            let value = value.map(|n| SearchAttributeValue::from_json(kind, n.into()).unwrap());
            (record.search_attributes).extend(value.map(|value| (field.to_owned(), value)));
        }
        VisibilityWrite::Put(record.into())
    }));
    let folder = tempfile::tempdir().unwrap();
    let sqlite = schema_sql::open(schema_sql::Options::sqlite(folder.path().join("db")));
    let sqlite = sqlite.await.unwrap().visibility;
    let index = Index::create(&Env::system()).await;
    sqlite.visibility_write(rows.clone()).await.unwrap();
    index.visibility_write(rows).await.unwrap();
    let aliases = ["Int01", "Int02"].map(|field| (field.to_owned(), field.to_owned()));
    let aliases = aliases.into_iter().collect();
    for order in [
        "Int01",
        "Int01 DESC",
        "Int01, Int02",
        "Int01 DESC, Int02",
        "StartTime, Int02 DESC",
    ] {
        let query = Query::parse_ordered(&format!("ORDER BY {order}"), &aliases).unwrap();
        assert_eq!(
            result(&index, &query).await,
            result(&*sqlite, &query).await,
            "{order}"
        );
    }
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn a_long_word_matches_only_as_a_whole() {
    let index = Index::create(&Env::system()).await;
    let limit = "x".repeat(255);
    let texts = [format!("{limit}tail"), format!("{limit} tail")];
    let rows = texts.iter().enumerate().map(|(number, text)| {
        let value = SearchAttributeValue::from_json(
            attributes::type_of("Text01").unwrap(),
            text.as_str().into(),
        );
        let record = VisibilityRecord {
            namespace_id: "ns".into(),
            run_id: number.to_string().into(),
            search_attributes: [("Text01".to_owned(), value.unwrap())].into(),
            ..Default::default()
        };
        VisibilityWrite::Put(record.into())
    });
    index.visibility_write(rows.collect()).await.unwrap();
    let aliases = [("Text01".to_owned(), "Text01".to_owned())];
    let aliases = aliases.into_iter().collect();
    for (word, run) in [
        ("tail", "1"),
        (limit.as_str(), "1"),
        (texts[0].as_str(), "0"),
    ] {
        let query = Query::parse(&format!("Text01 = '{word}'"), &aliases).unwrap();
        assert_eq!(
            result(&index, &query).await,
            (vec![run.to_owned()], 1),
            "{word}"
        );
    }
}

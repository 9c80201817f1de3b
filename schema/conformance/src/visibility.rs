//! Visibility: versions, order, pages, every operator on every kind of column.

use proto_ids::ShardId;

use super::{SHARD, at, attributes::CUSTOM, blob};
use schema_store::{
    Store,
    error::StoreError,
    visibility::{
        VisibilityRecord, VisibilityWrite,
        query::{Query, Value},
    },
};

pub(super) const AREA: crate::Area = crate::Area::Visibility;

/// A run that started at `start` and, unless that is 0, closed at `close` (in milliseconds).
pub(super) fn record(run: &str, start: i64, close: i64) -> VisibilityRecord {
    VisibilityRecord {
        namespace_id: "ns".into(),
        workflow_id: format!("workflow-{run}").into(),
        run_id: run.into(),
        version: 1,
        workflow_type: "Order".to_owned(),
        task_queue: "queue".to_owned(),
        status: if close == 0 { 1 } else { 2 },
        start_time: at(start),
        execution_time: at(start),
        close_time: at(close),
        history_length: if close == 0 { 0 } else { 11 },
        history_size: if close == 0 { 0 } else { 1200 },
        state_transition_count: if close == 0 { 0 } else { 5 },
        parent_workflow_id: String::new(),
        parent_run_id: String::new(),
        root_workflow_id: format!("workflow-{run}"),
        root_run_id: run.to_owned(),
        memo: blob("memo"),
        search_attributes: Default::default(),
    }
}

pub(super) async fn write(store: &Store, records: &[VisibilityRecord]) {
    let writes = records
        .iter()
        .map(|record| VisibilityWrite::Put(Box::new(record.clone())));
    store
        .visibility
        .visibility_write(writes.collect())
        .await
        .expect("write");
}

pub(super) fn parse(query: &str) -> Query {
    let aliases = CUSTOM.map(|(field, name)| (field.to_owned(), name.to_owned()));
    Query::parse_ordered(query, &aliases.into_iter().collect()).expect(query)
}

pub(super) async fn runs(store: &Store, query: &str) -> String {
    let parsed = parse(query);
    let page = store
        .visibility
        .visibility_list(&"ns".into(), &parsed, 100, None)
        .await
        .expect(query);
    assert!(page.next.is_none(), "{query}");
    let runs: Vec<&str> = page
        .records
        .iter()
        .map(|record| record.run_id.as_str())
        .collect();
    let (namespace_id, mut after) = ("ns".into(), None);
    for record in &page.records {
        let single = store
            .visibility
            .visibility_list(&namespace_id, &parsed, 1, after);
        let single = single.await.expect(query);
        assert_eq!(single.records, std::slice::from_ref(record), "{query}");
        after = single.next;
    }
    assert!(after.is_none(), "{query}");
    let count = store
        .visibility
        .visibility_count(&"ns".into(), &parsed)
        .await
        .expect(query);
    assert_eq!(count.total, runs.len() as i64, "{query}");
    runs.join("")
}

pub(super) async fn newer_versions_win(store: Store) {
    let open = record("a", 10, 0);
    let mut closed = record("a", 10, 20);
    closed.version = 3;
    closed.parent_workflow_id = "parent".to_owned();
    write(&store, std::slice::from_ref(&closed)).await;
    write(&store, &[open]).await;
    let get = async || {
        store
            .visibility
            .visibility_get(&"ns".into(), &"a".into())
            .await
            .expect("get")
    };
    assert_eq!(
        get().await,
        Some(closed.clone()),
        "an older write changes nothing"
    );
    let mut same = closed.clone();
    same.status = 5;
    write(&store, std::slice::from_ref(&same)).await;
    assert_eq!(get().await, Some(closed));
    same.version = 4;
    write(&store, &[same.clone(), record("b", 1, 0)]).await;
    assert_eq!(get().await, Some(same));
    let other = store
        .visibility
        .visibility_get(&"other".into(), &"a".into())
        .await
        .expect("get");
    assert_eq!(other, None);
    let delete = VisibilityWrite::Delete {
        namespace_id: "ns".into(),
        run_id: "a".into(),
        version: 5,
    };
    let put = VisibilityWrite::Put(Box::new(record("c", 1, 0)));
    store
        .visibility
        .visibility_write(vec![delete, put])
        .await
        .expect("write");
    assert_eq!(get().await, None);
    assert_eq!(runs(&store, "").await, "bc");
}

pub(super) async fn removals_have_versions(store: Store) {
    let put = |version| {
        let record = VisibilityRecord {
            version,
            ..record("a", 1, 0)
        };
        VisibilityWrite::Put(Box::new(record))
    };
    let delete = |version| VisibilityWrite::Delete {
        namespace_id: "ns".into(),
        run_id: "a".into(),
        version,
    };
    let purge = |version| VisibilityWrite::Purge {
        namespace_id: "ns".into(),
        run_id: "a".into(),
        version,
    };
    let steps = [
        (delete(2), "", "removed before it comes"),
        (put(1), "", "too late"),
        (put(5), "a", "newer than the removal"),
        (delete(4), "a", "a removal that is too late"),
        (delete(5), "", "a removal wins over its own version"),
        (put(5), "", "delivered again"),
        (delete(3), "", "delivered again"),
        (put(5), "", "an older removal changes nothing"),
        (put(6), "a", "the run came back"),
        (purge(5), "a", "a purge that is too late"),
        (purge(6), "", "a purge wins over its own version"),
        (delete(8), "", "removed again"),
        (purge(9), "", "purged again"),
        (put(7), "", "a purge keeps an existing tombstone"),
    ];
    for (write, wanted, why) in steps {
        let written = store.visibility.visibility_write(vec![write]).await;
        written.expect("write");
        assert_eq!(runs(&store, "").await, wanted, "{why}");
        let row = store
            .visibility
            .visibility_get(&"ns".into(), &"a".into())
            .await;
        assert_eq!(row.expect("get").is_some(), wanted == "a", "{why}");
    }
}

pub(super) async fn pages_follow_the_order(store: Store) {
    let mut all = vec![
        record("d", 10, 50),
        record("a", 30, 0),
        record("f", 10, 40),
        record("c", 20, 0),
        record("b", 30, 0),
        record("e", 9, 50),
        record("g", 10, 40),
    ];
    write(&store, &all).await;
    let mut elsewhere = record("z", 1, 0);
    elsewhere.namespace_id = "other".into();
    write(&store, &[elsewhere]).await;
    all.sort_by(|a, b| a.run_id.cmp(&b.run_id));
    for page_size in [1, 2, 3, 7, 8] {
        let mut seen = Vec::new();
        let mut next = None;
        loop {
            let page = store
                .visibility
                .visibility_list(&"ns".into(), &Query::default(), page_size, next)
                .await;
            let page = page.expect("list");
            assert!(page.records.len() <= page_size);
            seen.extend(page.records);
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        assert_eq!(seen, all, "pages of {page_size}");
    }
    for token in [
        &b""[..],
        b"x",
        b"\x01short",
        b"\x02aaaaaaaabbbbbbbbrun",
        b"\x01aaaaaaaabbbbbbbb\xff\xfe",
    ] {
        let token = Some(bytes::Bytes::from_static(token));
        let outcome = store
            .visibility
            .visibility_list(&"ns".into(), &Query::default(), 2, token)
            .await;
        assert!(
            matches!(outcome, Err(StoreError::Invalid(_))),
            "{outcome:?}"
        );
    }
}

pub(super) async fn every_operator(store: Store) {
    let mut child = record("c", 30, 40);
    child.parent_workflow_id = "workflow-a".to_owned();
    child.parent_run_id = "a".to_owned();
    child.root_workflow_id = "workflow-a".to_owned();
    child.workflow_type = "order%_\\".to_owned();
    child.status = 3;
    child.history_length = 20;
    // The order of lists: a (open), then c (closed later), then b.
    write(&store, &[record("a", 10, 0), record("b", 20, 30), child]).await;
    let cases = [
        ("", "acb"),
        ("WorkflowId = 'workflow-a'", "a"),
        ("WorkflowId != 'workflow-a'", "cb"),
        ("WorkflowId < 'workflow-b'", "a"),
        ("WorkflowId <= 'workflow-b'", "ab"),
        ("WorkflowId > 'workflow-b'", "c"),
        ("WorkflowId >= 'workflow-b'", "cb"),
        ("WorkflowId IN ('workflow-a', 'workflow-c', 'x')", "ac"),
        ("WorkflowId NOT IN ('workflow-a', 'x')", "cb"),
        ("WorkflowId BETWEEN 'workflow-a' AND 'workflow-b'", "ab"),
        ("WorkflowId STARTS_WITH 'workflow-'", "acb"),
        ("WorkflowId NOT STARTS_WITH 'workflow-a'", "cb"),
        ("WorkflowType STARTS_WITH 'order%_'", "c"),
        ("WorkflowType STARTS_WITH 'Order'", "ab"),
        ("WorkflowType STARTS_WITH '%'", ""),
        ("RunId = 'b' AND TaskQueue = 'queue'", "b"),
        ("ExecutionStatus = 'Running'", "a"),
        ("ExecutionStatus != 'Running'", "cb"),
        ("ExecutionStatus IN ('Completed', 3)", "cb"),
        ("StartTime = 10000000", "a"),
        ("StartTime > '1970-01-01T00:00:00.01Z'", "cb"),
        (
            "StartTime BETWEEN '1970-01-01T00:00:00.01Z' AND '1970-01-01T00:00:00.02Z'",
            "ab",
        ),
        ("ExecutionTime <= 20000000", "ab"),
        ("CloseTime IS NULL", "a"),
        ("CloseTime IS NOT NULL", "cb"),
        ("CloseTime > 0", "cb"),
        ("NOT CloseTime > 30000000", "b"),
        ("CloseTime != 30000000", "c"),
        ("ExecutionDuration = '10ms'", "cb"),
        ("ExecutionDuration > 10000000", ""),
        ("ExecutionDuration IS NULL", "a"),
        ("HistoryLength >= 11", "cb"),
        ("HistoryLength NOT BETWEEN 11 AND 12", "c"),
        ("HistorySizeBytes = 1200 AND StateTransitionCount < 6", "cb"),
        ("StateTransitionCount IS NULL", "a"),
        ("ParentWorkflowId = 'workflow-a' AND ParentRunId = 'a'", "c"),
        ("ParentWorkflowId IS NULL", "ab"),
        ("ParentWorkflowId != 'x'", "c"),
        ("ParentWorkflowId NOT IN ('x')", "c"),
        ("RootWorkflowId = 'workflow-a'", "ac"),
        ("RootRunId = 'c'", "c"),
        (
            "WorkflowId = 'workflow-a' OR WorkflowId = 'workflow-b' AND RunId = 'x'",
            "a",
        ),
        (
            "(WorkflowId = 'workflow-a' OR WorkflowId = 'workflow-b') AND RunId = 'b'",
            "b",
        ),
        ("NOT (RunId = 'a' OR RunId = 'b')", "c"),
        ("ParentWorkflowId = 'x' OR RunId = 'a'", "a"),
    ];
    let many = (0..255)
        .map(|n| format!("WorkflowId = 'x{n}'"))
        .collect::<Vec<_>>()
        .join(" OR ");
    assert_eq!(
        runs(&store, &format!("{many} OR RunId = 'b'")).await,
        "b",
        "as many conditions as may be"
    );
    let deep = format!("{}RunId = 'b'{}", "NOT (".repeat(30), ")".repeat(30));
    assert_eq!(runs(&store, &deep).await, "b", "deep nesting");
    let values = (0..4000)
        .map(|n| format!("'x{n}'"))
        .collect::<Vec<_>>()
        .join(", ");
    assert_eq!(
        runs(&store, &format!("RunId NOT IN ({values})")).await,
        "acb",
        "many values"
    );
    for (query, wanted) in cases {
        assert_eq!(runs(&store, query).await, wanted, "{query}");
    }
}

pub(super) async fn begins_incomplete(store: Store) {
    let is_complete = async |shard| {
        let complete = store.visibility.visibility_is_complete(shard).await;
        complete.expect("ask")
    };
    assert!(!is_complete(SHARD).await);
    for _ in 0..2 {
        let noted = store.visibility.visibility_set_complete(SHARD).await;
        noted.expect("note");
    }
    assert!(is_complete(SHARD).await);
    assert!(!is_complete(ShardId::new(2)).await);
}

pub(super) async fn a_cleared_store_forgets_rows_versions_and_marks(store: Store) {
    let rows = &store.visibility;
    let later = |run| VisibilityRecord {
        version: 9,
        ..record(run, 1, 2)
    };
    write(&store, &[later("a"), later("b"), later("c")]).await;
    let deletion = VisibilityWrite::Delete {
        namespace_id: "ns".into(),
        run_id: "b".into(),
        version: 9,
    };
    rows.visibility_write(vec![deletion]).await.expect("delete");
    rows.visibility_set_complete(SHARD).await.expect("note");

    rows.visibility_clear().await.expect("clear");
    assert!(!rows.visibility_is_complete(SHARD).await.expect("ask"));
    write(&store, &[record("a", 1, 0), record("b", 1, 0)]).await;
    let (namespace, all) = ("ns".into(), Query::default());
    let page = rows.visibility_list(&namespace, &all, 9, None).await;
    let versions = page
        .expect("list")
        .records
        .into_iter()
        .map(|row| row.version);
    assert_eq!(Vec::from_iter(versions), [1, 1]);
}

pub(super) async fn counts(store: Store) {
    let mut failed = record("d", 1, 2);
    failed.status = 3;
    write(
        &store,
        &[
            record("a", 1, 0),
            record("b", 1, 2),
            record("c", 1, 3),
            failed,
        ],
    )
    .await;
    let count = async |query: &str| {
        let parsed = parse(query);
        store
            .visibility
            .visibility_count(&"ns".into(), &parsed)
            .await
            .expect(query)
    };
    let all = count("").await;
    assert_eq!((all.total, all.groups.len()), (4, 0));
    let grouped = count("GROUP BY ExecutionStatus").await;
    assert_eq!(grouped.total, 4);
    assert_eq!(
        grouped.groups.into_iter().collect::<Vec<_>>(),
        vec![(Value::Int(1), 1), (Value::Int(2), 2), (Value::Int(3), 1)]
    );
    let some = count("ExecutionStatus != 'Completed' GROUP BY ExecutionStatus").await;
    assert_eq!(
        some.groups.into_iter().collect::<Vec<_>>(),
        vec![(Value::Int(1), 1), (Value::Int(3), 1)]
    );
    let groups = parse("GROUP BY ExecutionStatus");
    let listed = store
        .visibility
        .visibility_list(&"ns".into(), &groups, 10, None)
        .await;
    assert!(
        matches!(listed, Err(StoreError::Invalid(_))),
        "a list has no groups"
    );
    let none = store
        .visibility
        .visibility_count(&"other".into(), &Query::default())
        .await
        .expect("count");
    assert_eq!(none.total, 0);
}

/// Stores narrow their search by what a start tells of the close.
pub(super) async fn starts_are_found_however_long_runs_took(store: Store) {
    const MINUTE: i64 = 60_000;
    const T: i64 = 1_000 * MINUTE;
    let all = [
        record("a", T + 1, 0),
        record("b", T, 0),
        record("c", T, T + 500 * MINUTE),
        record("d", T + 2 * MINUTE, T + 3 * MINUTE),
        record("e", T, T + MINUTE + 1),
        record("f", T, T + MINUTE),
        record("g", T, T),
        record("h", T - 5 * MINUTE, T - 1),
        // The clock was set back meanwhile.
        record("i", T, T - 9 * MINUTE),
        record("j", T - 20 * MINUTE, T - 20 * MINUTE + 1),
    ];
    write(&store, &all).await;
    let t = at(T).nanos();
    for (filter, wanted) in [
        (format!("StartTime = {t}"), "bcefgi"),
        (format!("StartTime <= {t}"), "bcefghij"),
        (format!("StartTime < {t}"), "hj"),
        (format!("StartTime >= {t}"), "abcdefgi"),
        (format!("StartTime > {t}"), "ad"),
        (format!("StartTime = {t} AND CloseTime > {t}"), "cef"),
        (format!("StartTime >= {t} AND CloseTime <= {t}"), "gi"),
        (format!("StartTime > {t} AND StartTime < {t}"), ""),
        (format!("StartTime < {t} OR RunId = 'a'"), "ahj"),
        (format!("StartTime <= {t} ORDER BY StartTime"), "jhbcefgi"),
        (
            format!("StartTime BETWEEN 0 AND {}", i64::MAX),
            "abcdefghij",
        ),
    ] {
        assert_eq!(runs(&store, &filter).await, wanted, "{filter}");
    }
}

/// Stores may search in one way for what few runs have, and in another for what many have.
pub(super) async fn prefixes_are_found_however_many_have_them(store: Store) {
    let named = |run: &str, close, id: &str| VisibilityRecord {
        workflow_id: id.into(),
        ..record(run, 1, close)
    };
    let many = (0..5_001).map(|n| named(&format!("m{n}"), 10 + n, &format!("many-{n}")));
    write(&store, &many.collect::<Vec<_>>()).await;
    let few = [
        named("a", 5, "few\u{d7ff}"),
        named("b", 4, "few\u{e000}"),
        named("c", 3, "few\u{10ffff}x"),
        named("d", 2, "fex"),
    ];
    write(&store, &few).await;
    for (prefix, wanted) in [
        ("few", "abc"),
        ("few\u{d7ff}", "a"),
        ("few\u{10ffff}", "c"),
        ("\u{10ffff}", ""),
    ] {
        let filter = format!("WorkflowId STARTS_WITH '{prefix}'");
        assert_eq!(runs(&store, &filter).await, wanted, "{filter}");
    }
    let filter = format!(
        "WorkflowId STARTS_WITH 'many' AND CloseTime < {}",
        at(12).nanos()
    );
    assert_eq!(runs(&store, &filter).await, "m1m0");
}

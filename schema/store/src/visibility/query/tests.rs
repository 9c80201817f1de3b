use bytes::Bytes;
use proto_ids::Timestamp;
use proto_messages::attributes::{Aliases, SearchAttributeValue};

use super::*;
use crate::visibility::VisibilityRecord;

fn parse(text: &str) -> Result<Query, QueryError> {
    Query::parse(text, &Aliases::default())
}

fn record() -> VisibilityRecord {
    VisibilityRecord {
        namespace_id: "ns".into(),
        workflow_id: "order-7".into(),
        run_id: "r".into(),
        workflow_type: "Order".to_owned(),
        task_queue: "it's".to_owned(),
        status: 2,
        start_time: Timestamp::from_millis(1_600_000_000_000),
        execution_time: Timestamp::from_millis(1_600_000_000_000),
        close_time: Timestamp::from_millis(1_600_000_090_000),
        history_length: 11,
        root_workflow_id: "order-7".to_owned(),
        memo: Bytes::new(),
        ..VisibilityRecord::default()
    }
}

#[test]
fn conditions_hold_or_not() {
    let yes = [
        "",
        "WorkflowId = 'order-7'",
        "WorkflowId = \"order-7\" and `WorkflowType` != 'Other'",
        "TaskQueue = 'it''s' AND TaskQueue = 'it\\'s'",
        "ExecutionStatus = 'Completed' AND ExecutionStatus = 2 AND ExecutionStatus = '2'",
        "ExecutionStatus IN ('Running', 'WORKFLOW_EXECUTION_STATUS_COMPLETED')",
        "StartTime = '2020-09-13T12:26:40Z' AND StartTime < '2020-09-13T14:26:40.000000001+02:00'",
        "StartTime BETWEEN 1600000000000000000 AND '1600000000000000000'",
        "CloseTime > '2020-09-13T12:26:40Z'",
        "ExecutionDuration = '90s' AND ExecutionDuration = '1m30s' AND ExecutionDuration = '00:01:30'",
        "ExecutionDuration = 90000000000 AND ExecutionDuration <= '1.5m'",
        "WorkflowId STARTS_WITH 'order-' AND WorkflowId NOT STARTS_WITH 'Order'",
        "ParentWorkflowId IS NULL AND CloseTime IS NOT NULL AND TemporalNamespaceDivision IS NULL",
        "NOT (WorkflowId = 'x' OR HistoryLength NOT BETWEEN 11 AND 12)",
        "WorkflowId = 'x' AND WorkflowId = 'y' OR WorkflowId = 'order-7'",
        "TemporalWorkflowId = 'order-7' AND ScheduleId != 'order-7'",
        "WorkflowId = 'order-7' GROUP BY ExecutionStatus",
        "HistoryLength <> 12 and HistoryLength > -1",
        "HistoryLength > \"5\" AND HistoryLength BETWEEN '5' AND '50';",
        "ExecutionDuration >= \"1ms\" AND ExecutionDuration < '01:00:00'",
        "`HistoryLength` = 11 AND BuildIds IS NULL AND TemporalChangeVersion IS NULL ;",
        ";",
    ];
    let no = [
        "WorkflowId NOT IN ('order-7', 'x')",
        "ParentWorkflowId != 'x'",
        "NOT ParentWorkflowId = 'x'",
        "WorkflowId < 'order-7'",
        "WorkflowId = 'ORDER-7'",
        "ExecutionStatus = 'Paused'",
    ];
    for (texts, wanted) in [(&yes[..], true), (&no[..], false)] {
        for text in texts {
            let query = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(query.matches(&record()), wanted, "{text}");
        }
    }
}

#[test]
fn errors_tell_what_and_where() {
    let cases = [
        (
            "WorkflowId = 'a' AND Color = 'b'",
            "invalid query: invalid search attribute: Color (position 22)",
        ),
        (
            "WorkflowId = ",
            "invalid query: malformed SQL query: syntax error at position 14",
        ),
        (
            "WorkflowId = 'a",
            "invalid query: malformed SQL query: syntax error at position 14 near ''a'",
        ),
        (
            "WorkflowId == 'a'",
            "invalid query: malformed SQL query: syntax error at position 13 near '='",
        ),
        (
            "CloseTime > StartTime",
            "invalid query: malformed SQL query: syntax error at position 13 near 'StartTime'",
        ),
        (
            "ExecutionStatus = 'Done'",
            "invalid query: invalid value for search attribute ExecutionStatus of type Keyword: 'Done': not a status \
             (position 19)",
        ),
        (
            "StartTime > '2020-13-01T00:00:00Z'",
            "invalid query: invalid value for search attribute StartTime of type Datetime: '2020-13-01T00:00:00Z': \
             expected an RFC 3339 time or Unix nanoseconds (position 13)",
        ),
        (
            "HistoryLength STARTS_WITH 'x'",
            "invalid query: operation is not supported: operator 'STARTS_WITH' not supported for Int type search \
             attribute 'HistoryLength'",
        ),
        (
            "ORDER BY StartTime",
            "invalid query: operation is not supported: 'ORDER BY' clause",
        ),
        (
            "GROUP BY WorkflowType",
            "invalid query: operation is not supported: 'GROUP BY' clause is not supported for search attribute \
             WorkflowType",
        ),
        (
            "WorkflowId = 'a')",
            "invalid query: malformed SQL query: syntax error at position 17 near ')'",
        ),
        (
            "WorkflowId = 'a'; WorkflowId = 'b'",
            "invalid query: malformed SQL query: syntax error at position 19 near 'WorkflowId'",
        ),
        (
            "WorkflowId = 'a\0'",
            "invalid query: query contains a NUL character (position 16)",
        ),
        (
            "BuildIds > 'a'",
            "invalid query: operation is not supported: operator '>' not supported for KeywordList type search \
             attribute 'BuildIds'",
        ),
        (
            "BuildIds BETWEEN 'a' AND 'b'",
            "invalid query: invalid expression: cannot do range condition on search attribute 'BuildIds' of type \
             KeywordList",
        ),
        (
            "TemporalSchedulePaused = 7",
            "invalid query: invalid value for search attribute TemporalSchedulePaused of type Bool: '7': expected true \
             or false (position 26)",
        ),
    ];
    for (text, wanted) in cases {
        assert_eq!(parse(text).expect_err(text).to_string(), wanted, "{text}");
    }
}

#[test]
fn a_custom_attribute_hides_one_that_is_not_spelled_in_full() {
    let aliases = [
        ("Keyword03", "ScheduleId"),
        ("Int01", "SchedulePaused"),
        ("Text01", "Note"),
    ];
    let aliases = aliases.map(|(field, name)| (field.to_owned(), name.to_owned()));
    let aliases = aliases.into_iter().collect();
    let named = |name| Column::named(name, &aliases);
    assert_eq!(
        named("ScheduleId"),
        Some(Column::Attribute("Keyword03", Kind::Keyword))
    );
    assert_eq!(named("TemporalScheduleId"), Some(Column::WorkflowId));
    assert_eq!(
        named("SchedulePaused"),
        Some(Column::Attribute("Int01", Kind::Int))
    );
    let full = Column::Attribute("TemporalSchedulePaused", Kind::Bool);
    assert_eq!(named("TemporalSchedulePaused"), Some(full));
    assert_eq!(named("Keyword03"), None, "fields are no names");
    for (text, wanted) in [
        (
            "Note IN ('a')",
            "invalid query: operation is not supported: operator 'IN' not supported for Text type search attribute \
             'Note'",
        ),
        (
            "Note = ' - '",
            "invalid query: invalid expression: unexpected value for Text type search attribute (no tokens found)",
        ),
    ] {
        let refused = Query::parse(text, &aliases).expect_err(text);
        assert_eq!(refused.to_string(), wanted);
    }
}

#[test]
fn runs_of_a_division_are_there_for_those_who_name_it() {
    let mut scheduler = record();
    let division = SearchAttributeValue::Keyword("TemporalScheduler".to_owned());
    let name = "TemporalNamespaceDivision".to_owned();
    scheduler.search_attributes.insert(name, division);
    for (text, workflow, division) in [
        ("", true, false),
        ("WorkflowId = 'order-7'", true, false),
        (
            "TemporalNamespaceDivision = 'TemporalScheduler'",
            false,
            true,
        ),
        (
            "TemporalNamespaceDivision IS NULL OR NamespaceDivision IS NOT NULL",
            true,
            true,
        ),
        ("GROUP BY TemporalNamespaceDivision", true, true),
    ] {
        let query = parse(text).expect(text);
        assert_eq!(
            (query.matches(&record()), query.matches(&scheduler)),
            (workflow, division),
            "{text}"
        );
    }
}

#[test]
fn fractions_keep_their_order_as_whole_numbers() {
    let ordered = [f64::MIN, -1.5, -1e-300, 0.0, 1e-300, 0.1, 1.5, f64::MAX];
    assert!(ordered.map(key_of_double).is_sorted());
    assert_eq!(ordered.map(key_of_double).map(double_of_key), ordered);
    assert_eq!(key_of_double(-0.0), key_of_double(0.0));
}

#[test]
fn size_is_limited() {
    let deep = format!("{}WorkflowId = 'a'{}", "(".repeat(70), ")".repeat(70));
    assert!(parse(&deep).is_err());
    let condition = "WorkflowId = 'a'";
    assert!(parse(&vec![condition; 1_024].join(" OR ")).is_ok());
    let error = |text: String| parse(&text).expect_err("too large").to_string();
    assert_eq!(
        error(vec![condition; 1_025].join(" OR ")),
        "invalid query: query has more than 1024 conditions"
    );
    let list = |count| format!("HistoryLength IN ({})", vec!["1"; count].join(","));
    assert!(parse(&list(10_000)).is_ok());
    assert_eq!(
        error(list(10_001)),
        "invalid query: query has more than 10000 values"
    );
    assert!(error(list(500_000)).contains("more than 200000 words"));
    assert!(parse(&" ".repeat(1 << 20)).is_ok());
    assert_eq!(
        error(" ".repeat((1 << 20) + 1)),
        "invalid query: query is longer than 1048576 bytes"
    );
}

#[test]
fn operators_and_comments_of_mysql_are_accepted() {
    let aliases = [("Keyword01".to_owned(), "@owner@shop".to_owned())];
    let aliases = aliases.into_iter().collect();
    let parse = |text| Query::parse(text, &aliases).expect(text);
    let plain = parse("RunId = '#--' OR HistoryLength = 1 AND `@owner@shop` = '/*'");
    for text in [
        "RunId='#--'||HistoryLength=1&&@owner@shop='/*'",
        "/* it's */ RunId = '#--' # or\n OR HistoryLength = 1-- and\n AND @owner@shop = '/*' // end",
    ] {
        assert_eq!(parse(text), plain, "{text}");
    }
}

#[test]
fn mistakes_do_not_match_every_workflow() {
    for text in [
        "StartTime > '20300101'",
        "TemporalScheduledStartTime > '1893456000'",
        "-- WorkflowId = 'a'",
        "/* WorkflowId = 'a' */;",
        "RunId != '' /* AND WorkflowId = 'a'",
        "RunId != '' | WorkflowId = 'a'",
        "HistoryLength < 1e999",
        "HistoryLength < 1e+",
    ] {
        assert!(parse(text).is_err(), "{text}");
    }
}

/// Filters come from outside: whatever they are, the answer is a query or an error.
#[test]
fn broken_text_never_panics() {
    let whole = "NOT (WorkflowId = 'it''s \\' é' OR `StartTime` BETWEEN '2020-09-13T12:26:40.5+02:00' AND -1.5e3) \
                 AND ExecutionDuration NOT IN ('1h2µs', \"00:01:30\", 9) GROUP BY ExecutionStatus";
    let boundaries: Vec<usize> = whole.char_indices().map(|(at, _)| at).collect();
    for from in &boundaries {
        for until in boundaries.iter().filter(|until| *until >= from) {
            let _ = parse(&whole[*from..*until]);
            let _ = parse(&format!("{}{}", &whole[..*from], &whole[*until..]));
        }
    }
}

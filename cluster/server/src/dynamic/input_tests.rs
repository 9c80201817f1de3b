//! Settings files as Temporal's users write them.

use std::time::Duration;

use super::*;

#[test]
fn entries_that_temporal_accepts_load_with_a_warning() {
    let text = "
frontend.rps:
  - { value: 1, constraints: { shardID: 7 } }
  - { value: 2, constraints: { destination: billing } }
  - { value: 3, constraints: { namespaceID: abc } }
  - { value: , constraints: { namespace: a } }
  - { value: 5, owner: payments team }
  - { value: 6, constraints: { namespace: 007 } }
history.rps:
";
    let found = parse(text).expect("valid");
    assert_eq!(
        found.values["frontend.rps"],
        [Scoped::everywhere(5), Scoped::in_namespace("007", 6)]
    );
    let notes = notes(&found);
    let expected = [
        "shardID",
        "destination",
        "namespaceID",
        "no value",
        "owner",
        "is global",
    ];
    assert_eq!(notes.len(), expected.len(), "{notes:?}");
    for (line, (note, expected)) in (3..).zip(notes.iter().zip(expected)) {
        let place = format!("line {line}: frontend.rps: ");
        assert!(
            note.starts_with(&place) && note.contains(expected),
            "{note}"
        );
    }
}

#[test]
fn a_misplaced_constraint_does_not_apply_the_value_everywhere() {
    for (field, expected) in [
        (
            "constraint: { namespace: a }",
            "did you mean `constraints`?",
        ),
        ("constraints: { namespace:a }", "write `key: value`"),
        ("constraints: { namespace:\u{a0}a }", "no-break space"),
        ("namespace: a", "must be indented under `constraints`"),
    ] {
        let text = format!("frontend.rps:\n  - value: 1\n    {field}");
        let message = parse(&text).expect_err(field).to_string();
        assert!(message.starts_with("line 3: frontend.rps: "), "{message}");
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn text_becomes_a_duration_only_for_a_duration_setting() {
    let text = "
worker.protectedNamespaces: [{ value: [7d, '0'] }]
component.nexusoperations.callback.endpoint.template: [{ value: 1h }]
history.queryTimeout: [{ value: 1h }]
";
    let values = parse(text).expect("valid").values;
    let value = |name: &str| values[name][0].value.clone();
    let names = Value::List(vec!["7d".into(), "0".into()]);
    assert_eq!(value("worker.protectedNamespaces"), names);
    let template = value("component.nexusoperations.callback.endpoint.template");
    assert_eq!(template, "1h".into());
    let hour = Duration::from_secs(3_600);
    assert_eq!(value("history.queryTimeout"), hour.into());
}

#[test]
fn an_anchor_can_be_used_many_times_but_not_exponentially() {
    let entry = |n| format!("  - {{ value: *rate, constraints: {{ namespace: n{n} }} }}\n");
    let entries: String = (0..2_000).map(entry).collect();
    let found = parse(&format!("frontend.rps:\n  - value: &rate 9\n{entries}")).expect("valid");
    let last = &found.values["frontend.rps"][2_000];
    assert_eq!(*last, Scoped::in_namespace("n1999", 9));

    let level = |n: usize| format!("k{0}: &a{0} [*a{n}, *a{n}, *a{n}, *a{n}]\n", n + 1);
    let levels: String = (0..30).map(level).collect();
    let error = parse(&format!("k0: &a0 x\n{levels}")).expect_err("too large");
    assert!(error.to_string().contains("aliases expand"), "{error}");
}

#[test]
fn a_negative_limit_is_zero_only_where_temporal_treats_it_so() {
    let found = parse("limit.numPendingSignals.error: [{ value: -1 }]").expect("valid");
    let values = &found.values["limit.numPendingSignals.error"];
    assert_eq!(*values, [Scoped::everywhere(0)]);
    parse("limit.maxIDLength: [{ value: -1 }]").expect_err("out of range");
}

#[test]
fn an_entry_that_can_never_apply_loads_with_a_warning() {
    let text = "
frontend.automaticFailoverTimeout: [{ value: 60s, constraints: { namespace: orders } }]
limit.blobSize.error: [{ value: 9, constraints: { namespace: orders, taskQueueName: q } }]
system.witnessAddress: [{ value: 'a:1' }, { value: 'b:1' }]
SYSTEM.WITNESSADDRESS: [{ value: 'c:1' }]
frontend.namespaceRPS: [{ value: 9, constraints: { namespace: '' } }]
limit.historyCount.error: [{ value: 9 }, { value: 8, constraints: { namespace: orders } }]
matching.numTaskqueueReadPartitions: [{ value: 2, constraints: { taskQueueName: q } }]
";
    let notes = check_settings(text).expect("valid");
    let expected = ["is global", "task queue", "earlier", "earlier", "blank"];
    assert_eq!(notes.len(), expected.len(), "{notes:?}");
    for (line, (note, expected)) in (2..).zip(notes.iter().zip(expected)) {
        assert!(note.starts_with(&format!("line {line}: ")), "{note}");
        assert!(note.contains(expected), "{note}");
    }
}

#[test]
fn a_witness_address_with_a_scheme_loads_with_a_warning() {
    let notes = check_settings("system.witnessAddress: [{ value: 'a:1,https://b:1' }]");
    assert_eq!(
        notes.expect("valid"),
        ["line 1: system.witnessAddress: give host:port, without a scheme"]
    );
}

use std::collections::VecDeque;

use cluster_shard_state::{FailedBatch, RowBatch};

use crate::{check, list};

/// Writes batches until none is left, or until one was tried 30 times; rows that begin with `refused` are refused,
/// those with `broken` break the write. Before each failure `others` more rows were written.
fn write_all(rows: Vec<String>, others: u64, say: &mut Vec<String>) {
    let mut written = 0;
    let mut batches = VecDeque::from([RowBatch::new(rows)]);
    while let Some(batch) = batches.pop_front() {
        let has = |kind: &str| batch.rows.iter().any(|row| row.starts_with(kind));
        if !has("refused") && !has("broken") {
            written += batch.rows.len() as u64;
            say.push(format!("written: {}", list(&batch.rows)));
            continue;
        }
        let is_refused = has("refused");
        written += others;
        match batch.failed(is_refused, written) {
            FailedBatch::Split(halves) => {
                let [first, second] = halves.each_ref().map(|half| list(&half.rows));
                say.push(format!("split: {first} | {second}"));
                batches.extend(halves);
            }
            FailedBatch::AtFault(batch) => {
                let after = batch.attempts();
                say.push(format!("set aside after {after}: {}", list(&batch.rows)));
            }
            FailedBatch::Again(batch) if batch.attempts() == 30 => {
                say.push(format!("tried still: {}", list(&batch.rows)));
            }
            FailedBatch::Again(batch) => batches.push_back(batch),
        }
    }
}

#[test]
fn one_bad_row_stops_no_other() {
    check("row_batch", |command| match command.name {
        "write" => {
            let mut say = Vec::new();
            let rows = command.words().map(str::to_owned).collect();
            write_all(rows, command.number("others").unwrap_or(0), &mut say);
            say.join("\n")
        }
        _ => command.unknown(),
    });
}

#[test]
fn a_row_is_not_blamed_for_a_failure_just_after_an_outage() {
    let mut batch = RowBatch::new(vec!["row"]);
    for written in [0; 30].into_iter().chain([1, 2]) {
        match batch.failed(false, written) {
            FailedBatch::Again(again) => batch = again,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn batches_merge_only_while_no_row_is_written() {
    let failed = |row| match RowBatch::new(vec![row]).failed(false, 7) {
        FailedBatch::Again(batch) => batch,
        other => panic!("{other:?}"),
    };
    let mut first = failed("a");
    assert!(!first.merge(&mut RowBatch::new(vec!["new"]), 7, 2));
    assert!(!first.merge(&mut failed("b"), 8, 2));
    assert!(first.merge(&mut failed("b"), 7, 2));
    assert!(!first.merge(&mut failed("c"), 7, 2));
    assert_eq!(first.rows, ["a", "b"]);
}

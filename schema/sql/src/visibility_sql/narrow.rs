//! Where the rows of a filter can be. Every index ends in the order of lists, so a page is found quickly once the search
//! begins at the right close time, and ends at the right one.

use proto_messages::attributes::CUSTOM;
use schema_store::visibility::query::{Column, Expr, Op, Value};

/// The close key of a run that is open.
const OPEN: i64 = i64::MAX;
/// The condition of the index `visibility_long`, to the letter.
const LONG: &str =
    " AND close_key < 9223372036854775807 AND close_key / 2 - start_time / 2 > 30000000000";
/// Nanoseconds that no other run takes.
const BRIEF: i64 = 61_000_000_000;
/// The condition of the index `visibility_backward`.
const BACKWARD: &str = " AND close_key < start_time";

/// Conditions on close keys that exclude one another, and between them hold all rows of the filter up to a close key; at least
/// one. Numbers are written out: partial indexes and estimates know nothing of bound values.
pub(super) fn stretches(filter: Option<&Expr>, until: i64) -> Vec<String> {
    let (earliest, latest) = bounds(filter, Column::CloseTime);
    let within = |low: i64, high: i64| {
        let (low, high) = (low.max(earliest), high.min(latest).min(until));
        (low <= high).then_some((low, high))
    };
    let (first, last) = bounds(filter, Column::StartTime);
    let brief_until = last.saturating_add(BRIEF);
    let mut all = Vec::from_iter(within(first, brief_until).map(between));
    if brief_until < OPEN {
        all.extend(within(OPEN, OPEN).map(between));
        // The newest of them is found in the index alone; SQLite would fetch the row of each that it passes.
        all.extend(within(first.max(brief_until + 1), OPEN - 1).map(|(low, high)| {
            format!(
                " AND close_key BETWEEN {low} AND (SELECT max(close_key) FROM visibility WHERE namespace_id = $1 \
                 AND start_time <= {last} AND close_key BETWEEN {low} AND {high}{LONG}){LONG}"
            )
        }));
    }
    let before = first.checked_sub(1).and_then(|high| within(i64::MIN, high));
    all.extend(before.map(|keys| between(keys) + BACKWARD));
    if all.is_empty() {
        all.push(" AND 0 = 1".to_owned());
    }
    all
}

/// One condition that covers all [`stretches`], for a database without partial indexes.
pub(super) fn close_range(filter: Option<&Expr>, until: i64) -> String {
    let (earliest, latest) = bounds(filter, Column::CloseTime);
    between((earliest, latest.min(until)))
}

fn between((low, high): (i64, i64)) -> String {
    match (low, high) {
        (i64::MIN, i64::MAX) => String::new(),
        (i64::MIN, _) => format!(" AND close_key <= {high}"),
        _ if low == high => format!(" AND close_key = {low}"),
        _ => format!(" AND close_key BETWEEN {low} AND {high}"),
    }
}

/// The least and the greatest number that a filter allows a column, or more.
fn bounds(filter: Option<&Expr>, of: Column) -> (i64, i64) {
    let (mut least, mut greatest) = (i64::MIN, i64::MAX);
    for term in terms(filter) {
        let (low, high) = match term {
            Expr::Compare {
                column,
                op,
                value: Value::Int(n),
            } if *column == of => match op {
                Op::Lt | Op::Le => (i64::MIN, *n),
                Op::Gt | Op::Ge => (*n, i64::MAX),
                Op::Eq => (*n, *n),
                Op::Ne | Op::StartsWith => continue,
            },
            Expr::Between {
                column,
                low: Value::Int(low),
                high: Value::Int(high),
            } if *column == of => (*low, *high),
            _ => continue,
        };
        (least, greatest) = (least.max(low), greatest.min(high));
    }
    (least, greatest)
}

/// The conditions of a filter that all have to hold.
pub(super) fn terms(filter: Option<&Expr>) -> Vec<&Expr> {
    let (mut rest, mut terms) = (Vec::from_iter(filter), Vec::new());
    while let Some(expr) = rest.pop() {
        match expr {
            Expr::And(a, b) => rest.extend([&**b, &**a]),
            term => terms.push(term),
        }
    }
    terms
}

/// The conditions of a filter that keep a column with an index within a range. The index has their rows together, but not in
/// the order of lists.
pub(crate) struct Range<'a> {
    pub(super) column: Column,
    pub(super) index: String,
    pub(super) terms: Vec<&'a Expr>,
}

impl<'a> Range<'a> {
    /// The first that a filter has, unless it names a run or a workflow, whose own index is better.
    pub(crate) fn of(filter: Option<&'a Expr>) -> Option<Self> {
        let ranged = |term: &Expr| match term {
            Expr::Compare {
                op: Op::Eq | Op::Ne,
                ..
            } => None,
            Expr::Compare { column, .. } | Expr::Between { column, .. } => Some(*column),
            _ => None,
        };
        let mut terms = terms(filter);
        let is_named = |term: &&Expr| {
            matches!(
                term,
                Expr::Compare {
                    column: Column::RunId | Column::WorkflowId,
                    op: Op::Eq,
                    ..
                }
            )
        };
        if terms.iter().any(is_named) {
            return None;
        }
        let mut columns = terms.iter().filter_map(|term| ranged(term));
        let (column, index) = columns.find_map(|column| Some((column, index_of(column)?)))?;
        terms.retain(|term| ranged(term) == Some(column));
        Some(Self {
            column,
            index,
            terms,
        })
    }
}

fn index_of(column: Column) -> Option<String> {
    let by = match column {
        Column::WorkflowId => "workflow".to_owned(),
        Column::WorkflowType => "type".to_owned(),
        Column::Attribute(name, _) if !column.is_list() => {
            let (field, _) = CUSTOM.into_iter().find(|(field, _)| *field == name)?;
            field.to_lowercase()
        }
        _ => return None,
    };
    Some(format!("visibility_by_{by}"))
}

/// The least text that is greater than all with this prefix. Both databases compare UTF-8, whose order is that of characters.
pub(super) fn beyond(prefix: &str) -> Option<String> {
    let (at, next) = prefix
        .char_indices()
        .rev()
        .find_map(|(at, last)| Some((at, (last..=char::MAX).nth(1)?)))?;
    Some(format!("{}{next}", &prefix[..at]))
}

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

/// Close keys, both included, and what else is known of the rows that a filter can find there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stretch {
    pub(super) low: i64,
    pub(super) high: i64,
    pub(super) known: &'static str,
}

/// Stretches that do not overlap and hold all rows of the filter up to a close key; at least one.
pub(super) fn stretches(filter: Option<&Expr>, until: i64) -> Vec<Stretch> {
    let (low, high) = bounds(filter, Column::CloseTime);
    let high = high.min(until);
    let (first, last) = bounds(filter, Column::StartTime);
    let brief_until = last.saturating_add(BRIEF);
    let stretch = |from: i64, to: i64, known| Stretch {
        low: from.max(low),
        high: to.min(high),
        known,
    };
    let mut all = vec![stretch(first, brief_until, "")];
    if brief_until < OPEN {
        // Whatever closed before `first` is in the last stretch.
        let from = first.max(brief_until + 1);
        all.extend([stretch(OPEN, OPEN, ""), stretch(from, OPEN - 1, LONG)]);
    }
    if let Some(before) = first.checked_sub(1) {
        all.push(stretch(i64::MIN, before, BACKWARD));
    }
    let empty = all[0];
    all.retain(|stretch| stretch.low <= stretch.high);
    if all.is_empty() { vec![empty] } else { all }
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
fn terms(filter: Option<&Expr>) -> Vec<&Expr> {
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
    /// The first that a filter has.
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

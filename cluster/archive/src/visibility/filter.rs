//! Filters of archived lists: ordinary list filters, plus Temporal's `WorkflowTypeName` and
//! `SearchPrecision`.

use std::ops::RangeInclusive;

use proto_messages::attributes::Aliases;
use schema_store::visibility::{
    VisibilityRecord,
    query::{Column, Expr, Op, Query, Value},
};

use crate::error::{ArchiveError, Result};

const SECOND: i64 = 1_000_000_000;
/// The parser's limit, applied before the text is rewritten.
const LENGTH_MAX: usize = 1 << 20;

const NOT_ARCHIVED: [Column; 7] = [
    Column::TaskQueue,
    Column::HistorySizeBytes,
    Column::StateTransitionCount,
    Column::ParentWorkflowId,
    Column::ParentRunId,
    Column::RootWorkflowId,
    Column::RootRunId,
];

pub(super) struct Filter {
    query: Query,
    /// Conditions that every match meets.
    conjuncts: Vec<Expr>,
}

impl Filter {
    pub(super) fn parse(text: &str, aliases: &Aliases) -> Result<Self> {
        if LENGTH_MAX < text.len() {
            return Err(ArchiveError::Invalid(format!(
                "invalid query: query is longer than {LENGTH_MAX} bytes"
            )));
        }
        let (text, precision) = rewrite_extensions(text);
        let unit = match precision {
            None => 1,
            Some("Second") => SECOND,
            Some("Minute") => 60 * SECOND,
            Some("Hour") => 3_600 * SECOND,
            Some("Day") => 86_400 * SECOND,
            Some(_) => {
                return Err(ArchiveError::invalid(
                    "invalid query: SearchPrecision must be Day, Hour, Minute or Second",
                ));
            }
        };
        let mut query = Query::parse(&text, aliases).map_err(ArchiveError::invalid)?;
        query.check_list().map_err(ArchiveError::invalid)?;
        let mut conjuncts = Vec::new();
        if let Some(filter) = &mut query.filter {
            if let Some(column) = filter
                .columns()
                .iter()
                .find(|column| NOT_ARCHIVED.contains(column))
            {
                return Err(ArchiveError::Invalid(format!(
                    "invalid query: {column:?} is not archived"
                )));
            }
            widen_times(filter, unit);
            collect_conjuncts(filter, &mut conjuncts);
        }
        Ok(Self { query, conjuncts })
    }

    pub(super) fn matches(&self, record: &VisibilityRecord) -> bool {
        self.query.matches(record)
    }

    /// The value that every match has in this column.
    pub(super) fn required(&self, wanted: Column) -> Option<&str> {
        self.conjuncts.iter().find_map(|condition| match condition {
            Expr::Compare {
                column,
                op: Op::Eq,
                value: Value::Text(text),
            } if *column == wanted => Some(text.as_str()),
            _ => None,
        })
    }

    /// A range that contains this time column's value in every match, in nanoseconds.
    pub(super) fn range(&self, wanted: Column) -> RangeInclusive<i64> {
        let bounds = self
            .conjuncts
            .iter()
            .filter_map(|condition| match condition {
                Expr::Between {
                    column,
                    low: Value::Int(low),
                    high: Value::Int(high),
                } if *column == wanted => Some((*low, *high)),
                Expr::Compare {
                    column,
                    op,
                    value: Value::Int(at),
                } if *column == wanted => match op {
                    Op::Lt | Op::Le => Some((i64::MIN, *at)),
                    Op::Gt | Op::Ge => Some((*at, i64::MAX)),
                    _ => None,
                },
                _ => None,
            });
        bounds.fold(i64::MIN..=i64::MAX, |range, (low, high)| {
            low.max(*range.start())..=high.min(*range.end())
        })
    }
}

/// Returns an ordinary list filter, and the value of `SearchPrecision`. The parser's other limits
/// do not apply yet, so this must take linear time.
fn rewrite_extensions(mut rest: &str) -> (String, Option<&str>) {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let (mut text, mut precision) = (String::with_capacity(rest.len()), None);
    while let Some(first) = rest.chars().next() {
        let end = match first {
            '\'' | '"' => literal_length(rest.as_bytes()),
            _ if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let token;
        (token, rest) = rest.split_at(end);
        if token == "SearchPrecision"
            && let Some((unit, after)) = assigned_word(rest)
        {
            (precision, rest) = (Some(unit), after);
            text += "CloseTime IS NOT NULL";
        } else if token == "WorkflowTypeName" {
            text += "WorkflowType";
        } else {
            text += token;
        }
    }
    (text, precision)
}

/// The length of the string literal that starts `text`. An unclosed one takes the whole text.
fn literal_length(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = text.get(at) {
        if *byte == text[0] {
            return at + 1;
        }
        at += if *byte == b'\\' { 2 } else { 1 };
    }
    text.len()
}

/// Splits ` = 'Word' AND ...` into the word and the text after it.
fn assigned_word(text: &str) -> Option<(&str, &str)> {
    let value = text.trim_start().strip_prefix('=')?.trim_start();
    let value = value.strip_prefix(['\'', '"'])?;
    let (word, after) = value.split_at(value.find(|c: char| !c.is_ascii_alphabetic())?);
    Some((word, after.strip_prefix(['\'', '"'])?))
}

/// Makes an equality of a start or close time match the whole unit that contains the time.
fn widen_times(filter: &mut Expr, unit: i64) {
    match filter {
        Expr::And(left, right) | Expr::Or(left, right) => {
            widen_times(left, unit);
            widen_times(right, unit);
        }
        Expr::Not(inner) => widen_times(inner, unit),
        Expr::Compare {
            column: column @ (Column::StartTime | Column::CloseTime),
            op: Op::Eq,
            value: Value::Int(at),
        } => {
            let low = at.saturating_sub(at.rem_euclid(unit));
            *filter = Expr::Between {
                column: *column,
                low: Value::Int(low),
                high: Value::Int(low.saturating_add(unit - 1)),
            };
        }
        _ => {}
    }
}

fn collect_conjuncts(filter: &Expr, conjuncts: &mut Vec<Expr>) {
    match filter {
        Expr::And(left, right) => {
            collect_conjuncts(left, conjuncts);
            collect_conjuncts(right, conjuncts);
        }
        other => conjuncts.push(other.clone()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn extensions_are_rewritten_outside_literals() {
        let (text, precision) = rewrite_extensions(
            r#"WorkflowTypeName = 'é\'WorkflowTypeName' AND SearchPrecision="Day" AND MyWorkflowTypeName"#,
        );
        let expected = r"WorkflowType = 'é\'WorkflowTypeName' AND CloseTime IS NOT NULL AND MyWorkflowTypeName";
        assert_eq!((text.as_str(), precision), (expected, Some("Day")));
    }

    #[test]
    fn the_length_limit_applies_before_rewriting() {
        let parse = |length: usize| {
            let text = "WorkflowTypeName = 'a'";
            let text = text.to_owned() + &" ".repeat(length - text.len());
            Filter::parse(&text, &Aliases::default())
        };
        assert!(parse(LENGTH_MAX).is_ok() && parse(LENGTH_MAX + 1).is_err());
    }

    /// Quadratic work would take minutes.
    #[test]
    fn a_long_malformed_filter_is_refused_quickly() {
        for piece in [r#"\"'a'"#, r"'\", "é ", "SearchPrecision = 'a"] {
            for start in ["", "\""] {
                let text = start.to_owned() + &piece.repeat(800_000 / piece.len());
                let began = Instant::now();
                assert!(Filter::parse(&text, &Aliases::default()).is_err());
                assert!(began.elapsed() < Duration::from_secs(10), "{piece}");
            }
        }
    }
}

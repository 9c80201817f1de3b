//! Filters of archived lists: ordinary list filters, plus Temporal's `WorkflowTypeName` and
//! `SearchPrecision`.

use std::sync::LazyLock;

use proto_ids::Timestamp;
use proto_messages::attributes::Aliases;
use regex::{Captures, Regex};
use schema_store::visibility::{
    VisibilityRecord,
    query::{Column, Expr, Op, Query, Value},
};

use crate::error::{ArchiveError, Result};

const SECOND: i64 = 1_000_000_000;

const NOT_ARCHIVED: [Column; 7] = [
    Column::TaskQueue,
    Column::HistorySizeBytes,
    Column::StateTransitionCount,
    Column::ParentWorkflowId,
    Column::ParentRunId,
    Column::RootWorkflowId,
    Column::RootRunId,
];

/// Also matches string literals, so that their content is skipped.
static EXTENSIONS: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\bWorkflowTypeName\b|\bSearchPrecision\s*=\s*['"]([A-Za-z]*)['"]"#;
    Regex::new(pattern).expect("the pattern is valid")
});

pub(super) struct Filter {
    query: Query,
    /// Conditions that every match meets.
    conjuncts: Vec<Expr>,
}

impl Filter {
    pub(super) fn parse(text: &str, aliases: &Aliases) -> Result<Self> {
        let mut precision = None;
        let text = EXTENSIONS.replace_all(text, |found: &Captures<'_>| {
            match (&found[0], found.get(1)) {
                (_, Some(unit)) => {
                    precision = Some(unit.as_str().to_owned());
                    "CloseTime IS NOT NULL".to_owned()
                }
                ("WorkflowTypeName", _) => "WorkflowType".to_owned(),
                (literal, _) => literal.to_owned(),
            }
        });
        let unit = match precision.as_deref() {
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

    /// Whether a run that closed within a second after `at` can match.
    pub(super) fn admits_close_time(&self, at: Timestamp) -> bool {
        let (earliest, latest) = (
            Value::Int(at.nanos()),
            Value::Int(at.nanos().saturating_add(SECOND)),
        );
        self.conjuncts.iter().all(|condition| match condition {
            Expr::Between {
                column: Column::CloseTime,
                low,
                high,
            } => *low <= latest && earliest <= *high,
            Expr::Compare {
                column: Column::CloseTime,
                op,
                value,
            } => match op {
                Op::Lt | Op::Le => earliest <= *value,
                Op::Gt | Op::Ge => *value <= latest,
                _ => true,
            },
            _ => true,
        })
    }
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

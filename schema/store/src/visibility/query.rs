//! The list filter: text to AST. Grammar and error texts follow Temporal's SQL-like list filter.

use crate::error::StoreError;

mod column;
mod eval;
mod fraction;
mod lexer;
mod literal;
mod parse;
#[cfg(test)]
mod tests;

pub use column::{Kind, double_of_key, key_of_double};

/// Why a filter is refused. Its text begins "invalid query: ", for an InvalidArgument status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid query: {0}")]
pub struct QueryError(String);

impl QueryError {
    fn syntax(at: usize, near: &str) -> Self {
        let near: String = near.chars().take(40).collect();
        let near = if near.is_empty() {
            near
        } else {
            format!(" near '{near}'")
        };
        Self(format!(
            "malformed SQL query: syntax error at position {at}{near}"
        ))
    }
}

impl From<QueryError> for StoreError {
    fn from(error: QueryError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// A parsed filter.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Query {
    /// The condition; `None` matches all.
    pub filter: Option<Expr>,
    /// `GROUP BY`, for counts: told for each value of this column.
    pub group_by: Option<Column>,
    /// `ORDER BY`, for lists. Rows that it does not tell apart keep the usual order.
    pub order_by: Vec<Sort>,
    /// Whether runs of a namespace division stay away: those that schedules, batches and the server itself have for their own
    /// work. So it is with every filter that does not name `TemporalNamespaceDivision`; the default query has them all.
    pub without_divisions: bool,
}

/// One key of an order. Rows without a value come last in both directions, as with Temporal on Elasticsearch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sort {
    /// A column with a single value.
    pub column: Column,
    /// `DESC`.
    pub is_descending: bool,
}

/// A condition.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    /// Both.
    And(Box<Expr>, Box<Expr>),
    /// Either.
    Or(Box<Expr>, Box<Expr>),
    /// Not.
    Not(Box<Expr>),
    /// A column against a value.
    Compare {
        /// The column.
        column: Column,
        /// The operator.
        op: Op,
        /// The value.
        value: Value,
    },
    /// A column among values.
    In {
        /// The column.
        column: Column,
        /// The values.
        values: Vec<Value>,
    },
    /// A column between two values, both inclusive.
    Between {
        /// The column.
        column: Column,
        /// Low.
        low: Value,
        /// High.
        high: Value,
    },
    /// A Text column contains any of the terms.
    Contains {
        /// The column.
        column: Column,
        /// The terms as written. Each has at least one word, and matches as a
        /// [phrase](super::text::phrase).
        terms: Vec<String>,
    },
    /// A column is null.
    IsNull(Column),
}

/// An operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// `=`
    Eq,
    /// `!=`
    Ne,
    /// `<`
    Lt,
    /// `<=`
    Le,
    /// `>`
    Gt,
    /// `>=`
    Ge,
    /// `STARTS_WITH`
    StartsWith,
}

/// An attribute that can be filtered on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// WorkflowId
    WorkflowId,
    /// RunId
    RunId,
    /// WorkflowType
    WorkflowType,
    /// ExecutionStatus
    ExecutionStatus,
    /// StartTime
    StartTime,
    /// ExecutionTime
    ExecutionTime,
    /// CloseTime
    CloseTime,
    /// ExecutionDuration
    ExecutionDuration,
    /// TaskQueue
    TaskQueue,
    /// HistoryLength
    HistoryLength,
    /// HistorySizeBytes
    HistorySizeBytes,
    /// StateTransitionCount
    StateTransitionCount,
    /// ParentWorkflowId
    ParentWorkflowId,
    /// ParentRunId
    ParentRunId,
    /// RootWorkflowId
    RootWorkflowId,
    /// RootRunId
    RootRunId,
    /// One that stands among the row's search attributes: its name, or the field of a custom one, and kind.
    Attribute(&'static str, Kind),
}

/// A literal, already in the column's unit: status number, nanoseconds, 0 or 1, the key of a fraction, or text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// Keyword columns.
    Text(String),
    /// All other columns.
    Int(i64),
}

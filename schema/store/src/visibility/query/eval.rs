//! The condition against one row, with SQL's three values: a comparison with null is neither true nor false.

use std::cmp::Ordering;

use proto_messages::attributes::SearchAttributeValue;

use super::{Column, Expr, Op, Query, Value, key_of_double};
use crate::{
    error::StoreError,
    visibility::{VisibilityRecord, text::phrase},
};

impl Query {
    /// Refuses what a list cannot do.
    pub fn check_list(&self) -> Result<(), StoreError> {
        if self.group_by.is_some() {
            return Err(StoreError::Invalid(
                "GROUP BY clause is not supported".to_owned(),
            ));
        }
        Ok(())
    }

    /// Whether the row is wanted.
    pub fn matches(&self, record: &VisibilityRecord) -> bool {
        if self.without_divisions && Column::DIVISION.of(record).is_some() {
            return false;
        }
        self.filter
            .as_ref()
            .is_none_or(|filter| filter.holds(record) == Some(true))
    }

    /// The group in which the row is counted, if the query groups. Rows without a value are counted under the empty text.
    pub fn group_of(&self, record: &VisibilityRecord) -> Option<Value> {
        let value = self.group_by?.of(record);
        Some(value.unwrap_or_else(|| Value::Text(String::new())))
    }
}

impl Expr {
    /// The columns that it names, each as often as it does.
    pub fn columns(&self) -> Vec<Column> {
        match self {
            Self::And(a, b) | Self::Or(a, b) => [a.columns(), b.columns()].concat(),
            Self::Not(inner) => inner.columns(),
            Self::Compare { column, .. }
            | Self::In { column, .. }
            | Self::Between { column, .. }
            | Self::Contains { column, .. }
            | Self::IsNull(column) => vec![*column],
        }
    }

    /// Whether it holds for something that is no row, such as a worker or an activity. An empty text and 0 count as null; a
    /// column without a value matches nothing.
    pub fn holds_for(&self, value_of: &dyn Fn(Column) -> Option<Value>) -> bool {
        let is = |column: &Column, holds: &dyn Fn(&Value) -> bool| {
            value_of(*column).is_some_and(|value| holds(&value))
        };
        match self {
            Self::And(a, b) => a.holds_for(value_of) && b.holds_for(value_of),
            Self::Or(a, b) => a.holds_for(value_of) || b.holds_for(value_of),
            Self::Not(inner) => !inner.holds_for(value_of),
            Self::Compare { column, op, value } => is(column, &|own| op.holds(own, value)),
            Self::In { column, values } => is(column, &|own| values.contains(own)),
            Self::Between { column, low, high } => is(column, &|own| {
                Op::Ge.holds(own, low) && Op::Le.holds(own, high)
            }),
            Self::Contains { column, terms } => is(column, &|own| contains_any(own, terms)),
            Self::IsNull(column) => is(column, &|own| match own {
                Value::Text(text) => text.is_empty(),
                Value::Int(number) => *number == 0,
            }),
        }
    }

    /// Whether the condition holds for the row; `None` when a null decides.
    fn holds(&self, record: &VisibilityRecord) -> Option<bool> {
        let any = |column: Column, holds: &dyn Fn(&Value) -> bool| {
            let stored = column.values(record);
            (column.is_list() || !stored.is_empty()).then(|| stored.iter().any(holds))
        };
        match self {
            Self::And(a, b) => match (a.holds(record), b.holds(record)) {
                (Some(false), _) | (_, Some(false)) => Some(false),
                (Some(true), Some(true)) => Some(true),
                _ => None,
            },
            Self::Or(a, b) => match (a.holds(record), b.holds(record)) {
                (Some(true), _) | (_, Some(true)) => Some(true),
                (Some(false), Some(false)) => Some(false),
                _ => None,
            },
            Self::Not(inner) => inner.holds(record).map(|holds| !holds),
            // A list differs from a value when it does not hold it.
            Self::Compare {
                column,
                op: Op::Ne,
                value,
            } => any(*column, &|stored| Op::Eq.holds(stored, value)).map(|holds| !holds),
            Self::Compare { column, op, value } => any(*column, &|stored| op.holds(stored, value)),
            Self::In { column, values } => any(*column, &|stored| values.contains(stored)),
            Self::Between { column, low, high } => any(*column, &|stored| {
                Op::Ge.holds(stored, low) && Op::Le.holds(stored, high)
            }),
            Self::Contains { column, terms } => any(*column, &|stored| contains_any(stored, terms)),
            Self::IsNull(Column::Attribute(name, _)) => {
                Some(!record.search_attributes.contains_key(*name))
            }
            Self::IsNull(column) => Some(column.values(record).is_empty()),
        }
    }
}

impl Op {
    /// Whether a stored value compares so with the one in the filter.
    pub fn holds(self, stored: &Value, value: &Value) -> bool {
        let order = match (stored, value) {
            (Value::Text(a), Value::Text(b)) if self == Self::StartsWith => {
                return a.starts_with(b.as_str());
            }
            (Value::Text(a), Value::Text(b)) => a.cmp(b),
            (Value::Int(a), Value::Int(b)) => a.cmp(b),
            _ => return false,
        };
        match self {
            Self::Eq => order == Ordering::Equal,
            Self::Ne => order != Ordering::Equal,
            Self::Lt => order == Ordering::Less,
            Self::Le => order != Ordering::Greater,
            Self::Gt => order == Ordering::Greater,
            Self::Ge => order != Ordering::Less,
            Self::StartsWith => false,
        }
    }
}

impl Column {
    /// The values of a row; none is null.
    pub fn values(self, record: &VisibilityRecord) -> Vec<Value> {
        use SearchAttributeValue as V;
        let attribute = match self {
            Self::Attribute(name, _) => record.search_attributes.get(name),
            _ => None,
        };
        match attribute {
            Some(V::KeywordList(list)) => list.iter().cloned().map(Value::Text).collect(),
            Some(V::Text(text)) => vec![Value::Text(text.clone())],
            _ => self.of(record).into_iter().collect(),
        }
    }

    /// The single value of a row; `None` is null.
    pub(crate) fn of(self, record: &VisibilityRecord) -> Option<Value> {
        let text = |text: &str| Some(Value::Text(text.to_owned()));
        let unless_empty = |text: &str| (!text.is_empty()).then(|| Value::Text(text.to_owned()));
        let closed = !record.close_time.is_zero();
        let when_closed = |value: i64| closed.then_some(Value::Int(value));
        match self {
            Self::WorkflowId => text(record.workflow_id.as_str()),
            Self::RunId => text(record.run_id.as_str()),
            Self::WorkflowType => text(&record.workflow_type),
            Self::TaskQueue => text(&record.task_queue),
            Self::ExecutionStatus => Some(Value::Int(i64::from(record.status))),
            Self::StartTime => Some(Value::Int(record.start_time.nanos())),
            Self::ExecutionTime => Some(Value::Int(record.execution_time.nanos())),
            Self::CloseTime => when_closed(record.close_time.nanos()),
            Self::ExecutionDuration => when_closed(
                record
                    .close_time
                    .nanos()
                    .saturating_sub(record.execution_time.nanos()),
            ),
            Self::HistoryLength => when_closed(record.history_length),
            Self::HistorySizeBytes => when_closed(record.history_size),
            Self::StateTransitionCount => when_closed(record.state_transition_count),
            Self::ParentWorkflowId => unless_empty(&record.parent_workflow_id),
            Self::ParentRunId => unless_empty(&record.parent_run_id),
            Self::RootWorkflowId => unless_empty(&record.root_workflow_id),
            Self::RootRunId => unless_empty(&record.root_run_id),
            Self::Attribute(name, _) => single(record.search_attributes.get(name)?),
        }
    }
}

/// Returns true if any of the terms occurs in the text as a phrase.
fn contains_any(text: &Value, terms: &[String]) -> bool {
    let Value::Text(text) = text else {
        return false;
    };
    let text = phrase(text);
    terms.iter().any(|term| text.contains(&phrase(term)))
}

/// A value as filters compare it; `None` for those that are many.
fn single(value: &SearchAttributeValue) -> Option<Value> {
    use SearchAttributeValue as V;
    match value {
        V::Bool(truth) => Some(Value::Int(i64::from(*truth))),
        V::Datetime(at) => Some(Value::Int(at.key())),
        V::Int(number) => Some(Value::Int(*number)),
        V::Keyword(text) => Some(Value::Text(text.clone())),
        V::Double(number) => Some(Value::Int(key_of_double(*number))),
        V::KeywordList(_) | V::Text(_) => None,
    }
}

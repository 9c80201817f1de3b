//! The SQL expression of each column that a filter can name.

use std::borrow::Cow;

use schema_store::visibility::query::{Column, Kind};

use super::{Dialect, attribute_table};
use crate::search_attributes::WORDS;

/// Where the lists of a column's type stand.
pub(super) fn lists_of(column: Column) -> &'static str {
    match column.kind() {
        Kind::Text => WORDS,
        _ => column.type_name(),
    }
}

/// The column as an expression that is null where the attribute has no value. The indexes of attributes have the same ones.
pub(super) fn sql_of(dialect: Dialect, column: Column) -> Cow<'static, str> {
    let sql = match column {
        Column::DIVISION if dialect == Dialect::MySql => "division",
        Column::Attribute(..) if dialect == Dialect::MySql => {
            return attribute_table::value_of(column).into();
        }
        Column::Attribute(name, kind) => {
            let values = format!("search_attributes -> '{}'", lists_of(column));
            return Cow::Owned(match kind {
                Kind::Keyword if dialect == Dialect::Postgres => {
                    format!("(({values} ->> '{name}') COLLATE \"C\")")
                }
                Kind::Keyword => format!("({values} ->> '{name}')"),
                Kind::KeywordList | Kind::Text => format!("({values} -> '{name}')"),
                Kind::Bool => format!(
                    "(CASE CAST({values} -> '{name}' AS TEXT) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END)"
                ),
                Kind::Int | Kind::Double | Kind::Datetime | Kind::Duration | Kind::Status => {
                    format!("CAST({values} ->> '{name}' AS BIGINT)")
                }
            });
        }
        Column::WorkflowId => "workflow_id",
        Column::RunId => "run_id",
        Column::WorkflowType => "workflow_type",
        Column::TaskQueue => "task_queue",
        Column::ExecutionStatus => "status",
        Column::StartTime => "start_time",
        Column::ExecutionTime => "execution_time",
        Column::CloseTime => "NULLIF(close_key, 9223372036854775807)",
        Column::ExecutionDuration => "(NULLIF(close_key, 9223372036854775807) - execution_time)",
        Column::HistoryLength => {
            "(CASE WHEN close_key < 9223372036854775807 THEN history_length END)"
        }
        Column::HistorySizeBytes => {
            "(CASE WHEN close_key < 9223372036854775807 THEN history_size END)"
        }
        Column::StateTransitionCount => {
            "(CASE WHEN close_key < 9223372036854775807 THEN state_transition_count END)"
        }
        Column::ParentWorkflowId => "NULLIF(parent_workflow_id, '')",
        Column::ParentRunId => "NULLIF(parent_run_id, '')",
        Column::RootWorkflowId => "NULLIF(root_workflow_id, '')",
        Column::RootRunId => "NULLIF(root_run_id, '')",
    };
    Cow::Borrowed(sql)
}

//! A row of the visibility store as clients get it.

use proto_messages::{
    Wire,
    attributes::{self, Aliases},
    temporal::api::{
        common::v1::{Memo, WorkflowExecution, WorkflowType},
        workflow::v1::WorkflowExecutionInfo,
    },
    time,
};
use schema_store::visibility::VisibilityRecord;

/// Converts a row. A memo that cannot be decoded is left out rather than failing the page.
pub(super) fn info(mut row: VisibilityRecord, aliases: &Aliases) -> WorkflowExecutionInfo {
    for (name, _) in attributes::OF_SCHEDULES {
        row.search_attributes.remove(name);
    }
    let mut search_attributes = attributes::encode(&row.search_attributes);
    aliases.to_names(&mut search_attributes);
    let at = |t: proto_ids::Timestamp| (!t.is_zero()).then(|| time::to_proto(t));
    let run = |workflow_id: String, run_id: String| {
        (!workflow_id.is_empty()).then_some(WorkflowExecution {
            workflow_id,
            run_id,
        })
    };
    let duration = (!row.close_time.is_zero())
        .then(|| time::duration_to_proto(row.close_time.since(row.execution_time)));
    let parent_namespace_id = match row.parent_workflow_id.is_empty() {
        true => String::new(),
        false => row.namespace_id.to_string(),
    };
    WorkflowExecutionInfo {
        execution: run(row.workflow_id.to_string(), row.run_id.to_string()),
        r#type: Some(WorkflowType {
            name: row.workflow_type,
        }),
        start_time: at(row.start_time),
        execution_time: at(row.execution_time),
        close_time: at(row.close_time),
        status: row.status,
        history_length: row.history_length,
        history_size_bytes: row.history_size,
        state_transition_count: row.state_transition_count,
        execution_duration: duration,
        parent_namespace_id,
        parent_execution: run(row.parent_workflow_id, row.parent_run_id),
        root_execution: run(row.root_workflow_id, row.root_run_id),
        // Never unset: clients look into them without asking.
        memo: Some(Memo::from_wire(row.memo).unwrap_or_default()),
        search_attributes: Some(search_attributes),
        task_queue: row.task_queue,
        ..Default::default()
    }
}

//! Builds the visibility row of a run from its state.

use cluster_core::MutableState;
use proto_ids::RunKey;
use proto_messages::Wire;
use schema_store::visibility::VisibilityRecord;

use super::attribute_backfill::index_by_field;
use crate::{host::Host, limits::EXTERNAL_PAYLOADS};

/// Builds the row that the visibility lane would write for `run`, with version 0.
pub(crate) fn expected_row(host: &Host, run: &MutableState) -> VisibilityRecord {
    let mut record = record_of(run, 0);
    if let Some(namespace) = host.deps.registry.by_id(&run.key.namespace_id) {
        let aliases = &namespace.custom_search_attribute_aliases;
        index_by_field(run, aliases, &mut record.search_attributes);
    }
    hide_external_payloads(host, &run.key, &mut record);
    record
}

/// Takes the sums of external payloads out of a row, where its namespace does not tell them.
pub(super) fn hide_external_payloads(host: &Host, key: &RunKey, record: &mut VisibilityRecord) {
    const SUMS: [&str; 2] = [
        "TemporalExternalPayloadCount",
        "TemporalExternalPayloadSizeBytes",
    ];
    if record.search_attributes.contains_key(SUMS[0])
        && let Some(namespace) = host.deps.registry.by_id(&key.namespace_id)
        && !(host.deps.settings).get_for_namespace(&EXTERNAL_PAYLOADS, namespace.name.as_str())
    {
        for name in SUMS {
            record.search_attributes.remove(name);
        }
    }
}

/// A run's row.
pub(crate) fn record_of(ms: &MutableState, version: i64) -> VisibilityRecord {
    let (execution_info, start) = (&ms.execution_info, &ms.start);
    let closed = !ms.is_running();
    let when_closed = |n: i64| if closed { n } else { 0 };
    let parent = start.parent.as_ref().map(|p| &p.key);
    let root = start.root.as_ref();
    VisibilityRecord {
        namespace_id: ms.key.namespace_id.clone(),
        workflow_id: ms.key.workflow_id.clone(),
        run_id: ms.key.run_id.clone(),
        version,
        workflow_type: start.workflow_type.name.clone(),
        task_queue: start.task_queue.clone(),
        status: execution_info.status as i32,
        start_time: start.start_time,
        execution_time: start.execution_time,
        close_time: execution_info.close_time,
        history_length: when_closed(execution_info.next_event_id.get() - 1),
        history_size: when_closed(execution_info.history_size),
        state_transition_count: when_closed(execution_info.state_transition_count),
        parent_workflow_id: parent
            .map(|k| k.workflow_id.to_string())
            .unwrap_or_default(),
        parent_run_id: parent.map(|k| k.run_id.to_string()).unwrap_or_default(),
        root_workflow_id: root
            .map_or_else(|| ms.key.workflow_id.to_string(), |r| r.workflow_id.clone()),
        root_run_id: root.map_or_else(|| ms.key.run_id.to_string(), |r| r.run_id.clone()),
        memo: ms
            .listed_memo()
            .map(|memo| memo.to_wire())
            .unwrap_or_default(),
        search_attributes: ms.listed_attributes(),
    }
}

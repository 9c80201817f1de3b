//! The webhook's outbox of automatic decisions that change no active cluster, and so leave nothing in
//! the failover history.

use std::sync::Arc;

use proto_failover::meridian::failover::v1::{Operation, OperationKind};
use schema_store::record::RecordStore;

use crate::records::Records;

/// By operation id, which sorts by time.
pub(crate) fn outbox(store: Arc<dyn RecordStore>) -> Records<Operation> {
    Records::new(store, "failover-webhook-decisions")
}

pub(super) fn body(operation: &Operation, current_version: i64) -> serde_json::Value {
    let request = operation.request.clone().unwrap_or_default();
    let event = match (request.kind(), request.dry_run) {
        (OperationKind::ContinueAlone, false) => "continue_alone",
        (OperationKind::ContinueAlone, true) => "observed_continue_alone",
        _ => "observed_failover",
    };
    serde_json::json!({
        "id": format!("{}/{}", operation.namespace_id, operation.id),
        "event": event,
        "namespace": request.namespace,
        "active_cluster": operation.source_cluster,
        "failover_version": operation.source_version,
        "time": operation.start_time.unwrap_or_default().to_string(),
        "superseded": operation.source_version < current_version,
        "evidence": request.reason,
    })
}

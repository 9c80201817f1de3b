//! State of a run outside history, on the wire: request ids, the runs that resets put before and after it, which lost events it
//! was given, which callbacks were taken, and which calls for Nexus operations have failed.

use std::collections::BTreeMap;

use cluster_core::{
    BufferedEvents, MutableState, NonHistoryState, RemoteReceipts, VersionItem,
    component::{
        callback::{SettledCallback, SettledCallbacks},
        nexus::OperationAttempts,
        start::BaseRun,
    },
};
use proto_ids::{RunId, Timestamp};
use proto_replication::meridian::replication::v1::{self as wire, ReappliedEvents, RunState};

/// Limit on the deduplication keys that a peer sends for one run. A key stands for an event that the run
/// gained or lost, and a history has at most 51,200 events by default. Beyond the limit, request ids still
/// deduplicate signals.
const REAPPLIED_MAX: usize = 200_000;

/// Encodes the state; none when it is empty.
pub fn non_history_to_wire(run: &MutableState) -> Option<RunState> {
    let mut reapplied: BTreeMap<_, Vec<i64>> = BTreeMap::new();
    for (run_id, event_id, version) in &run.execution_info.reapplied {
        reapplied
            .entry((run_id.as_str(), *version))
            .or_default()
            .push(*event_id);
    }
    let receipts = &run.execution_info.receipts;
    let state = RunState {
        create_request_id: run.start.request_id.clone(),
        cancel_request_id: run
            .execution_info
            .cancel_request
            .clone()
            .unwrap_or_default(),
        reset_run_id: run.execution_info.reset_run_id.to_string(),
        base: run.start.base.as_ref().map(BaseRun::to_replica),
        reapplied: reapplied
            .into_iter()
            .map(|((run_id, version), event_ids)| ReappliedEvents {
                run_id: run_id.to_owned(),
                version,
                event_ids,
            })
            .collect(),
        callbacks: callbacks_to_wire(run.settled_callbacks()),
        operations: run
            .operation_attempts()
            .into_iter()
            .map(attempts_to_wire)
            .collect(),
        repair_time: run.execution_info.repair_time.nanos(),
        deletion_version: run.execution_info.deletion_version.get(),
        kept_version: run.execution_info.kept_version.get(),
        buffered: run.buffered_events().map(buffered_to_wire),
        receipts: receipts.clone(),
        receipts_version: receipts.first().map_or(0, |_| run.last_version().get()),
        checkpoints: Vec::new(),
    };
    (state != RunState::default()).then_some(state)
}

/// Decodes the state.
pub fn non_history_from_wire(state: &RunState) -> NonHistoryState {
    let keys = state.reapplied.iter().flat_map(|events| {
        let run_id = RunId::new(&events.run_id);
        let key = move |id: &i64| (run_id.clone(), *id, events.version);
        events.event_ids.iter().map(key)
    });
    let count: usize = state.reapplied.iter().map(|e| e.event_ids.len()).sum();
    if count > REAPPLIED_MAX {
        tracing::warn!(
            count,
            limit = REAPPLIED_MAX,
            "a peer sent too many deduplication keys for one run; ignoring the rest"
        );
    }
    NonHistoryState {
        create_request_id: state.create_request_id.clone(),
        cancel_request_id: state.cancel_request_id.clone(),
        reset_run_id: RunId::new(&state.reset_run_id),
        base: state.base.as_ref().map(BaseRun::from_replica),
        repair_time: Timestamp::from_nanos(state.repair_time),
        deletion_version: state.deletion_version.into(),
        kept_version: state.kept_version.into(),
        receipts: RemoteReceipts {
            receipts: state.receipts.clone(),
            last_version: state.receipts_version.into(),
        },
        buffered: state.buffered.as_ref().map(buffered_from_wire),
        buffer_layout: Default::default(),
        reapplied: keys.take(REAPPLIED_MAX).collect(),
        callbacks: state
            .callbacks
            .as_ref()
            .map(callbacks_from_wire)
            .unwrap_or_default(),
        operations: state
            .operations
            .iter()
            .cloned()
            .map(attempts_from_wire)
            .collect(),
    }
}

fn buffered_to_wire(buffered: BufferedEvents) -> wire::BufferedEvents {
    wire::BufferedEvents {
        last_event_id: buffered.last_event.event_id.get(),
        last_event_version: buffered.last_event.version.get(),
        omitted_count: u32::try_from(buffered.omitted).unwrap_or(u32::MAX),
        events: buffered.events,
    }
}

fn buffered_from_wire(buffered: &wire::BufferedEvents) -> BufferedEvents {
    BufferedEvents {
        last_event: VersionItem {
            event_id: buffered.last_event_id.into(),
            version: buffered.last_event_version.into(),
        },
        omitted: buffered.omitted_count as usize,
        events: buffered.events.clone(),
    }
}

fn attempts_to_wire(told: OperationAttempts) -> wire::OperationAttempts {
    wire::OperationAttempts {
        scheduled_event_id: told.scheduled_event_id.get(),
        request_id: told.request_id,
        start: Some(told.start.into()),
        cancel: Some(told.cancel.into()),
    }
}

fn attempts_from_wire(told: wire::OperationAttempts) -> OperationAttempts {
    OperationAttempts {
        scheduled_event_id: told.scheduled_event_id.into(),
        request_id: told.request_id,
        start: told.start.unwrap_or_default().into(),
        cancel: told.cancel.unwrap_or_default().into(),
    }
}

fn callbacks_to_wire(settled: SettledCallbacks) -> Option<wire::SettledCallbacks> {
    let callback = |callback: SettledCallback| wire::SettledCallback {
        id: callback.id,
        attempt: callback.attempt,
        last_attempt: callback.last_attempt.nanos(),
        last_failure: callback.last_failure,
    };
    (!settled.callbacks.is_empty()).then(|| wire::SettledCallbacks {
        event_id: settled.last_event.event_id.get(),
        version: settled.last_event.version.get(),
        callbacks: settled.callbacks.into_iter().map(callback).collect(),
    })
}

fn callbacks_from_wire(settled: &wire::SettledCallbacks) -> SettledCallbacks {
    let callback = |callback: &wire::SettledCallback| SettledCallback {
        id: callback.id.clone(),
        attempt: callback.attempt,
        last_attempt: Timestamp::from_nanos(callback.last_attempt),
        last_failure: callback.last_failure.clone(),
    };
    SettledCallbacks {
        last_event: VersionItem {
            event_id: settled.event_id.into(),
            version: settled.version.into(),
        },
        callbacks: settled.callbacks.iter().map(callback).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplication_keys_of_a_full_history_are_all_kept() {
        let state = RunState {
            reapplied: vec![ReappliedEvents {
                run_id: "lost".into(),
                version: 1,
                event_ids: (1..=51_200).collect(),
            }],
            ..Default::default()
        };
        assert_eq!(non_history_from_wire(&state).reapplied.len(), 51_200);
    }
}

//! Builds the request that creates the new run of a workflow. Pure.

use proto_messages::{
    Wire,
    temporal::api::history::v1::{History, history_event::Attributes},
};
use proto_replication::meridian::replication::v1::{RecreateRunRequest, RunRecord};

use super::run::Run;

/// A child names its parent's new run, so that only that run's parent-close policy can end it.
pub(super) fn request(run: &Run, cut: i64, parent_run_id: Option<String>) -> RecreateRunRequest {
    let kept = run.batches.iter().map(|batch| {
        let events = batch.events.iter().filter(|event| event.event_id < cut);
        History {
            events: events.cloned().collect(),
        }
    });
    let mut kept = Vec::from_iter(kept.filter(|batch| !batch.events.is_empty()));
    let first = kept.first_mut().and_then(|batch| batch.events.first_mut());
    if let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
        first.and_then(|event| event.attributes.as_mut())
    {
        // An empty id means the run's own, which is about to change.
        started.first_execution_run_id = run.first_run_id().to_owned();
        if started.original_execution_run_id.is_empty() {
            started
                .original_execution_run_id
                .clone_from(&run.record.run_id);
        }
        if let Some((parent, run_id)) = started
            .parent_workflow_execution
            .as_mut()
            .zip(parent_run_id)
        {
            parent.run_id = run_id;
        }
    }
    let buffered = run.record.state.iter().flat_map(|state| &state.buffered);
    let later = run.events().filter(|event| cut <= event.event_id);
    RecreateRunRequest {
        record: Some(RunRecord {
            first_event_id: 1,
            batches: kept.iter().map(Wire::to_wire).collect(),
            ..run.record.clone()
        }),
        new_run_id: run.new_run_id(),
        later_events: later
            .chain(buffered.flat_map(|it| &it.events))
            .cloned()
            .collect(),
        ..RecreateRunRequest::default()
    }
}

//! The events of an incoming task, decoded and validated. Tasks that carry events and tasks that
//! carry state both use these types.

use cluster_core::{EventBatch, NonHistoryState, VersionItem, component::start::BaseRun};
use proto_ids::{EventId, RunId};
use proto_messages::temporal::server::api::history::v1::VersionHistories;
use proto_replication::{
    meridian::replication::v1::RunState,
    temporal::server::api::replication::v1::{HistoryTaskAttributes, NewRunInfo},
};

use crate::wire::{
    EventCheck, Malformed, batch_from_blob, batches_from_blobs, items_from_wire,
    non_history_from_wire,
};

/// Events of one branch.
#[derive(Clone, Debug)]
pub struct IncomingHistory {
    /// The whole branch at its source; may reach past the events.
    pub items: Vec<VersionItem>,
    /// At least one batch; gapless.
    pub batches: Vec<EventBatch>,
    /// The run this one continues as, when the last batch closed it.
    pub new_run: Option<NewRun>,
    /// State of the run outside history.
    pub non_history: NonHistoryState,
    /// How the events are checked against the local copy.
    pub check: EventCheck,
}

/// First batch of a run that comes with the end of another one.
#[derive(Clone, Debug)]
pub struct NewRun {
    /// The run.
    pub run_id: RunId,
    /// Its first batch.
    pub batch: EventBatch,
    /// State of it outside history.
    pub non_history: NonHistoryState,
}

impl IncomingHistory {
    pub(super) fn read(a: &HistoryTaskAttributes) -> Result<Self, Malformed> {
        let batches = match &a.events {
            Some(events) if !events.data.is_empty() => vec![batch_from_blob(events)?],
            _ => at_least_one(batches_from_blobs(&a.events_batches)?)?,
        };
        if batches.iter().any(|b| b.version() != batches[0].version()) {
            return Err(Malformed(
                "a task contains events of two failover versions".to_owned(),
            ));
        }
        let new_run = match &a.new_run_events {
            Some(events) if !events.data.is_empty() => Some(NewRun {
                run_id: match a.new_run_id.as_str() {
                    "" => continued_as(&batches).ok_or_else(|| absent("id of the new run"))?,
                    id => RunId::new(id),
                },
                batch: batch_from_blob(events)?,
                non_history: non_history(a.new_run_state.as_ref()),
            }),
            _ => None,
        };
        let mut non_history = non_history(a.run_state.as_ref());
        if let Some(base) = &a.base_execution_info {
            non_history.base = Some(BaseRun::from_replica(base));
        }
        Ok(Self {
            items: items_from_wire(&a.version_history_items),
            batches,
            new_run,
            non_history,
            check: EventCheck::read(a.run_state.as_ref())?,
        })
    }

    /// First event.
    pub fn first(&self) -> EventId {
        self.batches[0].first_event_id()
    }
}

/// The run that a run's last event names as its continuation.
fn continued_as(batches: &[EventBatch]) -> Option<RunId> {
    use proto_messages::temporal::api::history::v1::history_event::Attributes as Event;
    let last = batches.last()?.events.last()?;
    let id = match last.attributes.as_ref()? {
        Event::WorkflowExecutionContinuedAsNewEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionCompletedEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionFailedEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionTimedOutEventAttributes(a) => &a.new_execution_run_id,
        _ => return None,
    };
    (!id.is_empty()).then(|| RunId::new(id))
}

pub(super) fn new_run(info: Option<&NewRunInfo>) -> Result<Option<NewRun>, Malformed> {
    match info {
        Some(NewRunInfo {
            run_id,
            event_batch: Some(events),
        }) if !events.data.is_empty() => Ok(Some(NewRun {
            run_id: RunId::new(run_id),
            batch: batch_from_blob(events)?,
            non_history: NonHistoryState::default(),
        })),
        _ => Ok(None),
    }
}

pub(super) fn non_history(sent_state: Option<&RunState>) -> NonHistoryState {
    sent_state.map(non_history_from_wire).unwrap_or_default()
}

/// Items of the current branch.
pub(super) fn current_items(histories: &VersionHistories) -> Result<Vec<VersionItem>, Malformed> {
    usize::try_from(histories.current_version_history_index)
        .ok()
        .and_then(|current| histories.histories.get(current))
        .map(|current| items_from_wire(&current.items))
        .ok_or_else(|| absent("current version history"))
}

pub(super) fn at_least_one(batches: Vec<EventBatch>) -> Result<Vec<EventBatch>, Malformed> {
    if batches.is_empty() {
        Err(absent("events"))
    } else {
        Ok(batches)
    }
}

pub(super) fn absent(what: &str) -> Malformed {
    Malformed(format!("the task has no {what}"))
}

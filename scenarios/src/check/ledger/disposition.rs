//! Checks the disposition of one ledger entry against the surviving histories.

use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry};
use proto_messages::temporal::api::{
    enums::v1::EventType,
    history::v1::{HistoryEvent, history_event::Attributes as A},
};

use crate::check::{CONFLICT_REASON, Histories};

/// The surviving runs of one workflow id.
struct Workflow<'a>(Vec<Run<'a>>);

#[derive(Clone, Copy)]
struct Run<'a> {
    id: &'a str,
    events: &'a [HistoryEvent],
}

/// Returns why the entry is wrong. A run that retention or a client has deleted contradicts nothing.
pub(super) fn contradiction(entry: &LedgerEntry, surviving: &Histories) -> Option<&'static str> {
    let workflow = Workflow::of(surviving, &entry.workflow_id);
    match entry.disposition() {
        Disposition::Unspecified | Disposition::Pending => Some("it has no final disposition"),
        Disposition::Kept => workflow.against_kept(entry),
        Disposition::Reapplied => workflow.against_reapplied(entry),
        Disposition::Superseded => workflow.against_superseded(entry),
        Disposition::Discarded => workflow.against_discarded(entry),
        Disposition::Unconfirmed => workflow.against_unconfirmed(entry),
    }
}

impl<'a> Workflow<'a> {
    fn of(surviving: &'a Histories, workflow_id: &str) -> Self {
        let from = (workflow_id.to_owned(), String::new());
        let runs = surviving.runs.range(from..);
        let runs = runs.take_while(|((id, _), _)| id == workflow_id);
        Self(runs.map(|((_, id), events)| Run { id, events }).collect())
    }

    fn against_kept(&self, entry: &LedgerEntry) -> Option<&'static str> {
        let run = self.run(&entry.run_id)?;
        if !run.has_event_of(entry) {
            return Some("kept, but not in the history");
        }
        self.has_lost(run)
            .then_some("kept, but its run lost a conflict")
    }

    fn against_reapplied(&self, entry: &LedgerEntry) -> Option<&'static str> {
        if entry.reapplied_event_id == 0 {
            self.run(&entry.run_id)?;
            return (!self.has_copy_of(entry)).then_some("reapplied, but no run has the request");
        }
        let run = self.run(&entry.reapplied_run_id)?;
        let mut copies = run.copies_of(entry);
        if !copies.any(|copy| copy.event_id == entry.reapplied_event_id) {
            return Some("reapplied, but not as the named event");
        }
        self.has_lost(run)
            .then_some("reapplied, but to a run that lost a conflict")
    }

    fn against_superseded(&self, entry: &LedgerEntry) -> Option<&'static str> {
        let run = self.run(&entry.run_id)?;
        if run.has_event_of(entry) {
            return (!self.may_be_displaced(run)).then_some("superseded, but in the history");
        }
        let is_always_needed = matches!(
            entry.event_type(),
            EventType::WorkflowExecutionSignaled
                | EventType::WorkflowExecutionUpdateAdmitted
                | EventType::WorkflowExecutionUpdateAccepted
                | EventType::WorkflowExecutionPaused
                | EventType::WorkflowExecutionUnpaused
        );
        is_always_needed.then_some("superseded, but the workflow cannot repeat a caller's request")
    }

    fn against_discarded(&self, entry: &LedgerEntry) -> Option<&'static str> {
        let run = self.run(&entry.run_id)?;
        if run.has_event_of(entry) && !self.may_be_displaced(run) {
            Some("discarded, but in the history")
        } else if self.has_copy_of(entry) {
            Some("discarded, but a run received the request")
        } else {
            is_progress(entry).then_some("discarded, but it is no request, and its run exists")
        }
    }

    fn against_unconfirmed(&self, entry: &LedgerEntry) -> Option<&'static str> {
        let run = self.run(&entry.run_id)?;
        (run.has_event_of(entry)).then_some("unconfirmed, but in the history")
    }

    fn run(&self, id: &str) -> Option<Run<'a>> {
        self.0.iter().find(|run| run.id == id).copied()
    }

    fn has_copy_of(&self, entry: &LedgerEntry) -> bool {
        let mut runs = self.0.iter().filter(|run| !self.has_lost(**run));
        runs.any(|run| run.copies_of(entry).next().is_some())
    }

    /// Whether a conflict ended the run, and no other run carries its history on.
    fn has_lost(&self, run: Run<'_>) -> bool {
        run.is_ended_by_conflict() && !self.0.iter().any(|other| other.follows(run))
    }

    /// Whether `run` did not finish, and a run of a later failover version may have its workflow
    /// id. A history does not show whether its run is a zombie.
    fn may_be_displaced(&self, run: Run<'_>) -> bool {
        let mut others = self.0.iter();
        run.is_ended_by_conflict()
            || (!run.is_closed() && others.any(|other| run.last_version() < other.last_version()))
    }
}

impl<'a> Run<'a> {
    fn has_event_of(self, entry: &LedgerEntry) -> bool {
        self.events.iter().any(|event| is_event_of(entry, event))
    }

    /// Returns the events that carry the entry's request, other than the entry's own event.
    fn copies_of(self, entry: &LedgerEntry) -> impl Iterator<Item = &'a HistoryEvent> {
        self.events.iter().filter(move |event| {
            let is_own = self.id == entry.run_id && is_event_of(entry, event);
            !is_own && has_request_of(entry, event)
        })
    }

    fn last_version(self) -> Option<i64> {
        self.events.last().map(|event| event.version)
    }

    fn is_closed(self) -> bool {
        use EventType as E;
        matches!(
            self.events.last().map(HistoryEvent::event_type),
            Some(
                E::WorkflowExecutionCompleted
                    | E::WorkflowExecutionFailed
                    | E::WorkflowExecutionCanceled
                    | E::WorkflowExecutionTerminated
                    | E::WorkflowExecutionTimedOut
                    | E::WorkflowExecutionContinuedAsNew
            )
        )
    }

    fn is_ended_by_conflict(self) -> bool {
        matches!(self.events.last().and_then(|event| event.attributes.as_ref()),
            Some(A::WorkflowExecutionTerminatedEventAttributes(a)) if a.reason == CONFLICT_REASON)
    }

    /// Whether this run continues `earlier`, or is a reset of it.
    fn follows(self, earlier: Run<'_>) -> bool {
        let names_earlier = |event: &HistoryEvent| match &event.attributes {
            Some(A::WorkflowExecutionStartedEventAttributes(a)) => {
                a.continued_execution_run_id == earlier.id
            }
            Some(A::WorkflowTaskFailedEventAttributes(a)) => a.base_run_id == earlier.id,
            _ => false,
        };
        self.events.iter().any(names_earlier)
    }
}

/// Whether the entry records a workflow's own progress, which no caller can resend.
fn is_progress(entry: &LedgerEntry) -> bool {
    use EventType as E;
    matches!(
        entry.event_type(),
        E::WorkflowTaskScheduled
            | E::WorkflowTaskStarted
            | E::WorkflowTaskCompleted
            | E::ActivityTaskScheduled
            | E::MarkerRecorded
            | E::SignalExternalWorkflowExecutionInitiated
            | E::StartChildWorkflowExecutionInitiated
            | E::NexusOperationScheduled
            | E::WorkflowExecutionUpdateCompleted
            | E::WorkflowExecutionCompleted
            | E::WorkflowExecutionFailed
            | E::WorkflowExecutionCanceled
    )
}

fn is_event_of(entry: &LedgerEntry, event: &HistoryEvent) -> bool {
    (event.event_id, event.version, event.event_type)
        == (entry.event_id, entry.version, entry.event_type)
}

fn has_request_of(entry: &LedgerEntry, event: &HistoryEvent) -> bool {
    let is_same_type = event.event_type == entry.event_type;
    let has_id = |request_id: &str| is_same_type && request_id == entry.request_id;
    let has_name = |name: &str| is_same_type && name == entry.name;
    let is_update = |id: &str| !id.is_empty() && id == entry.update_id;
    // A takeover writes a buffered event under its own version, with the time of its acceptance.
    let is_adopted =
        is_same_type && event.version != entry.version && event.event_time == entry.event_time;
    match &event.attributes {
        Some(A::WorkflowExecutionSignaledEventAttributes(a)) => {
            has_name(&a.signal_name) && has_id(&a.request_id)
        }
        Some(A::WorkflowExecutionCancelRequestedEventAttributes(a)) => has_name(&a.cause),
        Some(A::WorkflowExecutionTerminatedEventAttributes(a)) => has_name(&a.reason),
        Some(A::WorkflowExecutionUpdateAcceptedEventAttributes(a)) => {
            is_update(&a.protocol_instance_id)
        }
        Some(A::WorkflowExecutionUpdateAdmittedEventAttributes(a)) => {
            let meta = a.request.as_ref().and_then(|request| request.meta.as_ref());
            meta.is_some_and(|meta| is_update(&meta.update_id))
        }
        Some(A::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
            is_adopted || !a.attached_request_id.is_empty() && has_id(&a.attached_request_id)
        }
        Some(
            A::ActivityTaskCompletedEventAttributes(_)
            | A::ActivityTaskFailedEventAttributes(_)
            | A::ActivityTaskCanceledEventAttributes(_)
            | A::WorkflowExecutionPausedEventAttributes(_)
            | A::WorkflowExecutionUnpausedEventAttributes(_),
        ) => is_adopted,
        Some(A::NexusOperationStartedEventAttributes(a)) => has_id(&a.request_id),
        Some(A::NexusOperationCompletedEventAttributes(a)) => has_id(&a.request_id),
        Some(A::NexusOperationFailedEventAttributes(a)) => has_id(&a.request_id),
        Some(A::NexusOperationCanceledEventAttributes(a)) => has_id(&a.request_id),
        _ => false,
    }
}

//! Requests that were acknowledged, but that history does not record: buffered events, and a request
//! to delete the run. Their commit stores a task that sends them to the other clusters.
//!
//! A standby stores buffered events without applying them, because the active cluster sends them
//! again as history. It applies them only if it takes the run over before that history arrives.

use proto_ids::{
    FailoverVersion,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::{enums::v1::EventType, history::v1::HistoryEvent};

use crate::{
    DecisionContext, Delta, Limits, MutableState, Refusal, Task, TaskKind, VersionItem,
    apply::Scope,
    component::{
        buffer::{self, Buffer, BufferLayout},
        update,
    },
    decision::Decision,
    event::{Attributes, BUFFERED},
    task::BufferSpan,
    transition::Applied,
};

/// The buffered events of a run, as clusters exchange them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BufferedEvents {
    /// The last event of the branch that they follow.
    pub last_event: VersionItem,
    /// The number of events before `events`, which were sent earlier.
    pub omitted: usize,
    /// The events, in the order of their arrival.
    pub events: Vec<HistoryEvent>,
}

impl MutableState {
    /// Returns the events that this cluster or another one has buffered after the last event.
    pub fn unwritten_events(&self) -> &[HistoryEvent] {
        match self.buffered.is_empty() {
            true => &self.execution_info.remote_buffer,
            false => &self.buffered,
        }
    }

    /// Returns [`Self::unwritten_events`] for another cluster, if there are any.
    pub fn buffered_events(&self) -> Option<BufferedEvents> {
        let events = self.unwritten_events();
        events.first()?;
        Some(BufferedEvents {
            last_event: self.versions.current().last()?,
            omitted: 0,
            events: events.to_vec(),
        })
    }

    /// Whether this copy would store `remote`, but is missing events that come before it.
    pub fn has_gap_before(&self, remote: &BufferedEvents) -> bool {
        self.accepts(remote) && self.execution_info.remote_buffer.len() < remote.omitted
    }

    fn accepts(&self, remote: &BufferedEvents) -> bool {
        self.is_running()
            && self.buffered.is_empty()
            && self.versions.current().last() == Some(remote.last_event)
    }

    /// Stores another cluster's buffered events, and returns whether any was new. A buffer only
    /// grows until the next event, so its position identifies an event.
    pub(crate) fn take_buffered_events(
        &mut self,
        remote: BufferedEvents,
        layout: BufferLayout,
        delta: &mut Delta,
    ) -> bool {
        if !self.accepts(&remote) || self.has_gap_before(&remote) {
            return false;
        }
        let buffer = &mut self.execution_info.0.remote_buffer;
        let before = buffer.len();
        for event in remote.events.into_iter().skip(before - remote.omitted) {
            let row = buffer.push(event, layout);
            delta.items.extend(buffer::remote_item_key(row));
        }
        before < buffer.len()
    }

    /// Empties the remote buffer, and returns it.
    pub(crate) fn clear_remote_buffer(&mut self, delta: &mut Delta) -> Buffer {
        let cleared = std::mem::take(&mut self.execution_info.0.remote_buffer);
        let keys = cleared.rows().filter_map(buffer::remote_item_key);
        delta.items.extend(keys);
        cleared
    }

    /// Whether a client has asked to delete the run, and no cluster has continued it since.
    pub fn is_deletion_requested(&self) -> bool {
        let version = self.execution_info.deletion_version;
        version != FailoverVersion::default()
            && self.copy_version() <= version
            && (!self.is_running() || self.execution_info.zombie)
    }

    /// Like [`Self::is_deletion_requested`], but also where such requests are not replicated.
    pub fn awaits_removal(&self) -> bool {
        let info = &self.execution_info;
        let is_local = info.deletion_version == FailoverVersion::default();
        self.is_deletion_requested()
            || (is_local && info.deletion_time.is_some() && !self.is_running())
    }

    /// Records a client's request to delete this closed run, and returns the tasks to store with it.
    pub fn request_deletion(&mut self, ctx: &DecisionContext<'_>) -> Vec<Task> {
        let mut tasks = vec![Task {
            version: ctx.version,
            fire_at: None,
            kind: TaskKind::DeleteExecution,
        }];
        if !self.awaits_removal() {
            self.execution_info.0.deletion_time = Some(ctx.now);
        }
        if ctx.limits.replicates_unwritten_requests {
            self.execution_info.0.deletion_version = ctx.version;
            tasks.extend(self.sync_unwritten_requests(None));
        }
        tasks
    }

    pub(crate) fn sync_unwritten_requests(&self, added: Option<BufferSpan>) -> Option<Task> {
        let last = self.versions.current().last()?;
        (!mutant::is(Mutant::UnwrittenNotQueued)).then_some(Task {
            version: last.version,
            fire_at: None,
            kind: TaskKind::SyncUnwrittenRequests {
                last_event_id: last.event_id,
                added,
            },
        })
    }

    /// Whether the current branch has the request of `event`, which may come from another branch.
    pub fn has_request(&self, event: &HistoryEvent) -> bool {
        match &event.attributes {
            Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) => {
                !a.request_id.is_empty() && self.signal_request_ids.contains(&a.request_id)
            }
            Some(Attributes::WorkflowExecutionCancelRequestedEventAttributes(_)) => {
                self.execution_info.cancel_request.is_some()
            }
            Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
                a.workflow_update_options.is_empty() && self.has_attached(&a.attached_request_id)
            }
            Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(_)) => {
                update::is_taken(event) && update::admitted_again(self, event).is_none()
            }
            _ => false,
        }
    }

    /// Empties the remote buffer, and returns the events that this cluster can write.
    fn drain_remote_buffer(&mut self, limits: &Limits, delta: &mut Delta) -> Vec<HistoryEvent> {
        let mut events = self.clear_remote_buffer(delta).to_vec();
        // A run's change is confirmed before another run learns of it. So after a takeover without
        // loss every report is true, and it may be all that remains of a deleted child.
        if !limits.fenced_versions.contains(&self.last_version()) {
            events.retain(|event| !reports_other_run(event.event_type()));
        }
        if events.is_empty() {
            return events;
        }
        // They come from a peer, and one that does not fit must not block the run.
        let (mut trial, mut applied) = (self.clone(), Applied::default());
        let mut scope = Scope {
            limits,
            batch_first: self.execution_info.next_event_id,
            applied: &mut applied,
        };
        events.retain(|event| {
            event.event_id == BUFFERED.get() && trial.effect(event, &mut scope).is_ok()
        });
        events
    }
}

/// Whether the event reports a change of another run, which this cluster may not have received.
/// The tasks that lead to such an event are still pending here, and repeat it.
fn reports_other_run(event_type: EventType) -> bool {
    matches!(
        event_type,
        EventType::StartChildWorkflowExecutionFailed
            | EventType::ChildWorkflowExecutionStarted
            | EventType::ChildWorkflowExecutionCompleted
            | EventType::ChildWorkflowExecutionFailed
            | EventType::ChildWorkflowExecutionCanceled
            | EventType::ChildWorkflowExecutionTimedOut
            | EventType::ChildWorkflowExecutionTerminated
            | EventType::ExternalWorkflowExecutionSignaled
            | EventType::SignalExternalWorkflowExecutionFailed
            | EventType::ExternalWorkflowExecutionCancelRequested
            | EventType::RequestCancelExternalWorkflowExecutionFailed
    )
}

impl Decision<'_> {
    /// Gives a buffered signal a request id if it has none. Two clusters can write it to their
    /// branches, and only the id shows that both events are one signal.
    pub(crate) fn identify_buffered(&mut self, event: &mut HistoryEvent) {
        if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) = &mut event.attributes
            && a.request_id.is_empty()
            && self.ctx.limits.replicates_unwritten_requests
        {
            a.request_id = self.uuid();
        }
    }

    /// Moves the events that another cluster buffered to this cluster's buffer. They keep their
    /// times, by which the ledger recognizes them.
    pub(crate) fn adopt_remote_buffer(&mut self) -> Result<(), Refusal> {
        let mut removed = Delta::default();
        let events = self.ms.drain_remote_buffer(self.ctx.limits, &mut removed);
        for key in removed.items {
            self.touch(key);
        }
        for mut event in events {
            event.version = self.version().get();
            self.buffer_event(event)?;
        }
        Ok(())
    }
}

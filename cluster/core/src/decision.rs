//! A decision in progress. A request handler checks first and writes afterwards; each event it writes goes
//! through the applier at once, so that what follows sees the state the event made.

mod flush;

use std::time::Duration;

use proto_ids::{EventId, FailoverVersion, Timestamp};
use proto_messages::temporal::api::history::v1::HistoryEvent;

use crate::{
    BranchDigest, DecisionContext, MutableState,
    apply::Scope,
    component::buffer,
    event::{Attributes, BUFFERED, new_event},
    item::ItemKey,
    task::{BufferSpan, Task, TaskKind},
    transition::{Applied, Durability, EventBatch, NewRun, Refusal, Reply, Transition},
    transition_history::{Changes, TrackedState},
};

/// A decision that is being made.
pub struct Decision<'a> {
    pub(crate) ms: &'a mut MutableState,
    pub(crate) ctx: &'a DecisionContext<'a>,
    pub(crate) reply: Reply,
    pub(crate) durability: Durability,
    pub(crate) new_run: Option<Box<NewRun>>,
    version: FailoverVersion,
    before: TrackedState,
    /// The length of the buffer when the decision began.
    buffered_before: usize,
    batches: Vec<EventBatch>,
    /// The digest of the branch after each batch. Empty in a local namespace.
    digests: Vec<Option<BranchDigest>>,
    events: Vec<HistoryEvent>,
    applied: Applied,
    /// State changed without an event.
    changed: bool,
    /// State changed that is never stored.
    changed_in_memory: bool,
    /// The run had a speculative workflow task when the decision began, and it has no events yet.
    speculative: bool,
    ids: u32,
    /// Added to the context's time.
    elapsed: Duration,
}

impl<'a> Decision<'a> {
    pub(crate) fn new(ms: &'a mut MutableState, ctx: &'a DecisionContext<'a>) -> Self {
        let version = version_for(ms, ctx.version);
        let speculative = ms.has_speculative_workflow_task();
        Self {
            before: ms.tracked_state(),
            buffered_before: ms.buffered.len(),
            ms,
            ctx,
            reply: Reply::Nothing,
            durability: Durability::Durable,
            new_run: None,
            version,
            batches: Vec::new(),
            digests: Vec::new(),
            events: Vec::new(),
            applied: Applied::default(),
            changed: false,
            changed_in_memory: false,
            speculative,
            ids: 0,
            elapsed: Duration::ZERO,
        }
    }

    /// The time of the decision by the run's clock.
    pub(crate) fn now(&self) -> Timestamp {
        self.ms.own_time(self.ctx.now).plus(self.elapsed)
    }

    /// Gives the following events a later time than the ones written so far.
    pub(crate) fn tick(&mut self) {
        self.elapsed += Duration::from_nanos(1);
    }

    /// A new id.
    pub(crate) fn uuid(&mut self) -> String {
        self.ids += 1;
        self.ctx.seed.uuid(self.ids)
    }

    /// A random length of time, shorter than `most`.
    pub(crate) fn within(&mut self, most: Duration) -> Duration {
        self.ids += 1;
        self.ctx.seed.within(self.ids, most)
    }

    /// An event with these attributes, at the time of the decision.
    pub(crate) fn event(&self, attributes: Attributes) -> HistoryEvent {
        // Here and not when it is written, so that a buffered event never names the worker that flushes it.
        HistoryEvent {
            principal: self.ctx.principal.cloned(),
            ..new_event(attributes, self.now(), self.version)
        }
    }

    /// Writes an event.
    pub(crate) fn write(&mut self, attributes: Attributes) -> Result<EventId, Refusal> {
        self.write_event(self.event(attributes))
    }

    /// Writes an event that was prepared.
    pub(crate) fn write_event(&mut self, mut event: HistoryEvent) -> Result<EventId, Refusal> {
        self.convert_speculative()?;
        let id = self.ms.execution_info.next_event_id;
        event.event_id = id.get();
        event.task_id = self.ctx.clock;
        let mut scope = Scope {
            limits: self.ctx.limits,
            batch_first: self.events.first().map_or(id, |e| EventId::new(e.event_id)),
            applied: &mut self.applied,
        };
        self.ms
            .apply_event(&event, &mut scope)
            .map_err(Refusal::Corrupt)?;
        self.events.push(event);
        Ok(id)
    }

    /// Writes an event that came from outside the workflow's own commands: it waits in the buffer while a
    /// workflow task is in flight, since the worker has not seen it.
    pub(crate) fn record(&mut self, attributes: Attributes) -> Result<(), Refusal> {
        self.record_event(self.event(attributes))
    }

    /// [`Self::record`] for an event that was prepared.
    pub(crate) fn record_event(&mut self, event: HistoryEvent) -> Result<(), Refusal> {
        if !self.ms.has_started_workflow_task() {
            return self.write_event(event).map(|_| ());
        }
        self.buffer_event(event)
    }

    /// Buffers an event: it takes effect now and gets its event id when buffered events are flushed.
    pub(crate) fn buffer(&mut self, attributes: Attributes) -> Result<(), Refusal> {
        self.buffer_event(self.event(attributes))
    }

    /// [`Self::buffer`] for an event that was prepared.
    pub(crate) fn buffer_event(&mut self, mut event: HistoryEvent) -> Result<(), Refusal> {
        self.convert_speculative()?;
        self.identify_buffered(&mut event);
        event.event_id = BUFFERED.get();
        let mut scope = Scope {
            limits: self.ctx.limits,
            batch_first: self.ms.execution_info.next_event_id,
            applied: &mut self.applied,
        };
        self.ms
            .effect(&event, &mut scope)
            .map_err(Refusal::Corrupt)?;
        let row = self.ms.buffered.push(event, self.ctx.limits.buffer_layout);
        self.touch(buffer::item_key(row));
        Ok(())
    }

    /// Gives a speculative workflow task its events, since something else is to be stored.
    pub(crate) fn convert_speculative(&mut self) -> Result<(), Refusal> {
        if std::mem::take(&mut self.speculative) {
            self.write_speculative()?;
        }
        Ok(())
    }

    /// Returns the events that the decision has written so far.
    pub(crate) fn written_events(&self) -> impl Iterator<Item = &HistoryEvent> {
        self.batches
            .iter()
            .flat_map(|batch| &batch.events)
            .chain(&self.events)
    }

    /// Ends the current batch; the next event opens another one.
    pub(crate) fn end_batch(&mut self) {
        if !self.events.is_empty() {
            self.batches.push(EventBatch {
                events: std::mem::take(&mut self.events),
            });
            if self.ctx.limits.replicated {
                self.digests.push(self.ms.versions.current().digest);
            }
        }
    }

    /// Marks an item as changed without an event.
    pub(crate) fn touch(&mut self, item: ItemKey) {
        self.changed = true;
        self.applied.delta.items.insert(item);
    }

    /// Marks the execution info as changed without an event.
    pub(crate) fn change(&mut self) {
        self.changed = true;
    }

    /// Takes note that the speculative workflow task of the run is gone: it gets no events any more.
    pub(crate) fn forget_speculative(&mut self) {
        self.speculative = false;
        self.changed_in_memory = true;
    }

    /// Marks a change of state that is never stored.
    pub(crate) fn change_in_memory(&mut self) {
        self.changed_in_memory = true;
    }

    /// Adds a task that no event stands for.
    pub(crate) fn add_task(&mut self, fire_at: Option<Timestamp>, kind: TaskKind) {
        self.applied.tasks.push(Task {
            version: self.version,
            fire_at,
            kind,
        });
    }

    /// Sends the run's last events to other clusters once more, for what goes with them and no event tells.
    pub(crate) fn replicate_end(&mut self) {
        if !self.ctx.limits.replicated {
            return;
        }
        let info = &self.ms.execution_info;
        let first_event_id = match self.ms.is_running() {
            true => EventId::new(info.next_event_id.get() - 1),
            false => info.close_batch_first_event_id,
        };
        self.applied.tasks.push(Task {
            version: self.ms.last_version(),
            fire_at: None,
            kind: TaskKind::ReplicateHistory {
                first_event_id,
                next_event_id: info.next_event_id,
                new_run_id: None,
                digest: self.ms.versions.current().digest,
            },
        });
    }

    /// The version new events carry.
    pub(crate) fn version(&self) -> FailoverVersion {
        self.version
    }

    /// Whether anything happened so far.
    pub(crate) fn is_idle(&self) -> bool {
        !self.changed && self.events.is_empty() && self.batches.is_empty()
    }

    /// [`Self::convert_speculative`] when state changed without an event: it is about to be stored.
    pub(crate) fn convert_speculative_if_changed(&mut self) -> Result<(), Refusal> {
        if self.changed {
            self.convert_speculative()
        } else {
            Ok(())
        }
    }

    /// The decision.
    pub(crate) fn finish(mut self) -> Transition {
        self.end_batch();
        self.ms.set_wall_times(&mut self.applied.tasks);
        if self.is_idle() && self.changed_in_memory {
            let mut tasks = self.applied.tasks;
            self.ms.keep_pending(&mut tasks);
            return Transition {
                tasks,
                reply: self.reply,
                durability: Durability::Volatile,
                ..Default::default()
            };
        }
        if self.is_idle() && self.applied.tasks.is_empty() {
            let reply = self.reply;
            return Transition {
                reply,
                durability: Durability::None,
                ..Default::default()
            };
        }
        self.ms.execution_info.0.last_update_time = self.now();
        let mut tasks = self.applied.tasks;
        self.ms.keep_pending(&mut tasks);
        self.ms.end_transition(&Changes {
            version: self.version,
            before: self.before,
            items: &self.applied.delta.items,
            visibility: tasks.iter().any(|task| task.kind == TaskKind::Visibility),
            replicated: self.ctx.limits.replicated,
        });
        for (batch, digest) in self.batches.iter().zip(self.digests) {
            tasks.push(self.ms.replicate(batch, digest));
        }
        if self.ctx.limits.replicates_unwritten_requests
            && !self.ms.buffered.is_empty()
            && buffer::has_changed(&self.applied.delta)
        {
            // New history clears the copy of the buffer in other clusters.
            let only_adds = self.batches.is_empty();
            let added = BufferSpan::of(self.buffered_before..self.ms.buffered.len());
            let added = if only_adds { added } else { None };
            tasks.extend(self.ms.sync_unwritten_requests(added));
        }
        Transition {
            events: self.batches,
            delta: self.applied.delta,
            tasks,
            reply: self.reply,
            durability: self.durability,
            new_run: self.new_run,
        }
    }
}

/// A run that was local until now stays local until its workflow task in flight ends.
fn version_for(ms: &MutableState, version: FailoverVersion) -> FailoverVersion {
    let last = ms.last_version();
    if last == FailoverVersion::default() && ms.has_started_workflow_task() {
        last
    } else {
        version
    }
}

//! Decides what became of an event that arrived after a forced failover.
//!
//! The caller reads the runs. This module compares the event with what the winning side wrote. A
//! later conflict can change the winning side, and the entry is then revised by the same rules.

use cluster_core::VersionItem;
use proto_failover::meridian::failover::v1::{Disposition, LedgerEntry, SideEffect};
use proto_ids::RunId;
use proto_messages::temporal::api::history::v1::{
    ActivityTaskScheduledEventAttributes, HistoryEvent, history_event::Attributes as A,
};

use crate::reapply::is_reappliable;

mod kinds;
#[cfg(test)]
mod tests;

use kinds::{Kind, is_reopening};
pub use kinds::{REOPEN_REASON, is_write};

/// Longer names and identities are cut, so that an entry stays small.
const TEXT_BYTES_MAX: usize = 1_000;

/// Where an event is now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// On the current branch of a run that has its workflow id, or that finished.
    Surviving,
    /// On a losing branch.
    LosingBranch,
    /// On the current branch of a run that lost its workflow id to another run, and did not finish.
    DisplacedRun,
    /// Nowhere, because a client had deleted the run.
    DeletedRun,
    /// Nowhere, because the standby had not confirmed it when it took over.
    Unconfirmed,
}

/// How far the reapplication of a losing request is. If the request was reapplied and that event
/// lost too, this describes that event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// A run has marked it as reapplied.
    Marked,
    /// The current run will receive it.
    Outstanding,
    /// The current run is closed.
    RunClosed,
    /// The current run belongs to another chain.
    OtherChain,
    /// The rules do not reapply it, because the winning side already accounts for it.
    Unneeded,
}

/// The events that one run of the winning side got after the failover.
#[derive(Clone, Debug, Default)]
pub struct WinningRun {
    /// The run.
    pub run_id: RunId,
    /// Its events that the losing side may not have had.
    pub events: Vec<HistoryEvent>,
    /// The scheduled event of each activity that a worker has started since the failover.
    pub running_activities: Vec<i64>,
    /// The same for the activities that were started before it.
    pub awaited_activities: Vec<i64>,
    /// Whether it is another run for the same start request as the losing run.
    pub has_same_start: bool,
}

/// An event and its circumstances.
#[derive(Clone, Copy, Debug)]
pub struct LateEvent<'a> {
    /// The event.
    pub event: &'a HistoryEvent,
    /// Its run.
    pub run_id: &'a RunId,
    /// Where it is now.
    pub place: Place,
    /// Applies only if the event is reappliable and not [`Place::Surviving`].
    pub delivery: Delivery,
    /// The scheduled event of the activity that the event ends.
    pub scheduled: Option<&'a HistoryEvent>,
    /// The started event of the attempt that the event ends.
    pub started: Option<&'a HistoryEvent>,
    /// Whether the run's current branch has that scheduled event too.
    pub shares_scheduled: bool,
    /// Whether the winning side has dispatched or run the same activity or workflow task.
    pub ran_on_winner: bool,
    /// Whether another run may repeat the work of this surviving run: a later run of its workflow
    /// id, or the child that replaces it.
    pub may_be_repeated: bool,
    /// Whether the event schedules a workflow task that its cluster did not complete.
    pub is_unfinished_task: bool,
}

/// Returns the scheduled event of the activity that a worker's response ends.
pub fn ended_activity(event: &HistoryEvent) -> Option<i64> {
    match event.attributes.as_ref()? {
        A::ActivityTaskCompletedEventAttributes(a) => Some(a.scheduled_event_id),
        A::ActivityTaskFailedEventAttributes(a) => Some(a.scheduled_event_id),
        A::ActivityTaskCanceledEventAttributes(a) => Some(a.scheduled_event_id),
        _ => None,
    }
}

/// Returns the entry for events from `first` on that a deletion erased in the cluster that wrote them.
/// Their types are unknown, so they may have been requests and may have run activities.
pub fn erased_entry(run_id: &RunId, first: VersionItem) -> LedgerEntry {
    LedgerEntry {
        run_id: run_id.to_string(),
        event_id: first.event_id.get(),
        version: first.version.get(),
        name: format!("deleted events from {}", first.event_id),
        disposition: Disposition::Discarded.into(),
        detail: "the old cluster deleted the run before it sent these events".to_owned(),
        side_effect: SideEffect::ActivityMayRunTwice.into(),
        ..Default::default()
    }
}

/// Whether [`erased_entry`] made this entry.
pub fn is_for_erased_events(entry: &LedgerEntry) -> bool {
    entry.event_type == 0
}

/// Whether `other` carries the same request as `lost`. A request without an id is recognized only
/// under a later failover version, because a client may have sent an equal one before.
pub fn is_copy(lost: &HistoryEvent, other: &HistoryEvent) -> bool {
    match (update_id(lost), request_id(lost)) {
        ("", "") => lost.version < other.version && lost.attributes == other.attributes,
        ("", id) => lost.event_type == other.event_type && id == request_id(other),
        (id, _) => {
            let is_outcome = matches!(
                other.attributes,
                Some(A::WorkflowExecutionUpdateCompletedEventAttributes(_))
            );
            id == update_id(other) && !is_outcome
        }
    }
}

/// Whether both events are one buffered event, which two clusters wrote to their branches. Such an
/// event keeps the time at which it was accepted.
fn is_adopted(lost: &HistoryEvent, other: &HistoryEvent) -> bool {
    let is_change_of_run = matches!(
        lost.attributes,
        Some(
            A::WorkflowExecutionOptionsUpdatedEventAttributes(_)
                | A::WorkflowExecutionPausedEventAttributes(_)
                | A::WorkflowExecutionUnpausedEventAttributes(_)
        )
    );
    let is_same = match ended_activity(lost) {
        Some(activity) => ended_activity(other) == Some(activity),
        None => is_change_of_run && lost.attributes == other.attributes,
    };
    lost.version != other.version
        && (lost.event_type, lost.event_time) == (other.event_type, other.event_time)
        && is_same
}

impl WinningRun {
    /// Returns the events of later failover versions than `lost`.
    fn events_after(&self, lost: &HistoryEvent) -> impl Iterator<Item = &HistoryEvent> {
        self.events.iter().filter(|e| lost.version < e.version)
    }
}

impl<'a> LateEvent<'a> {
    /// An event that no run of this cluster has, so that nothing is known about its circumstances.
    pub fn without_run(event: &'a HistoryEvent, run_id: &'a RunId, place: Place) -> Self {
        Self {
            event,
            run_id,
            place,
            delivery: Delivery::Unneeded,
            scheduled: None,
            started: None,
            shares_scheduled: false,
            ran_on_winner: false,
            may_be_repeated: false,
            is_unfinished_task: false,
        }
    }
}

impl LateEvent<'_> {
    /// Returns the entry without its workflow id and recorder, or `None` if the event is neither an
    /// acknowledged write nor evidence of a side effect. `winners` has the newest run first.
    pub fn entry(&self, winners: &[WinningRun]) -> Option<LedgerEntry> {
        Some(self.settle(self.identify()?, winners))
    }

    /// Returns the next revision of the event's `stored` entry, if the histories contradict it.
    pub fn revise(&self, stored: &LedgerEntry, winners: &[WinningRun]) -> Option<LedgerEntry> {
        let mut copies = self.copies(winners);
        let is_named = |(run, copy): (&WinningRun, &HistoryEvent)| {
            run.run_id.as_str() == stored.reapplied_run_id
                && copy.event_id == stored.reapplied_event_id
        };
        if copies.any(is_named) {
            return None;
        }
        let blank = LedgerEntry {
            reapplied_run_id: String::new(),
            reapplied_event_id: 0,
            revision: stored.revision.saturating_add(1),
            ..stored.clone()
        };
        let mut revised = self.settle(blank, winners);
        if stored.side_effect() == SideEffect::ActivityRanTwice {
            revised.side_effect = stored.side_effect;
        }
        let is_contradicted = match (stored.disposition(), revised.disposition()) {
            (_, Disposition::Reapplied) if revised.reapplied_event_id != 0 => true,
            (Disposition::Reapplied, Disposition::Reapplied) => stored.reapplied_event_id != 0,
            // Nothing retries a dropped request, even if a later run would accept it.
            (
                Disposition::Discarded | Disposition::Superseded,
                Disposition::Pending | Disposition::Discarded | Disposition::Superseded,
            ) => false,
            (before, now) => before != now,
        };
        is_contradicted.then_some(revised)
    }

    /// Returns the events of `winners` that repeat this request. The oldest run is first, because a
    /// reset copies a reapplied event into a newer run.
    pub fn copies<'w>(
        &self,
        winners: &'w [WinningRun],
    ) -> impl Iterator<Item = (&'w WinningRun, &'w HistoryEvent)> {
        let runs = winners.iter().rev();
        let events = runs.flat_map(|run| run.events.iter().map(move |event| (run, event)));
        events.filter(|(run, event)| {
            let is_own_branch = run.run_id == *self.run_id
                && !matches!(self.place, Place::LosingBranch | Place::Unconfirmed);
            let is_same = match is_reappliable(self.event) {
                true => is_copy(self.event, event),
                false => run.run_id == *self.run_id && is_adopted(self.event, event),
            };
            !is_own_branch && is_same
        })
    }

    fn settle(&self, mut entry: LedgerEntry, winners: &[WinningRun]) -> LedgerEntry {
        let (disposition, detail) = match self.place {
            Place::Surviving if self.may_be_repeated && self.has_copy(winners) => {
                self.settle_request(winners, &mut entry)
            }
            Place::Surviving => (Disposition::Kept, ""),
            Place::DeletedRun => (Disposition::Discarded, "a client deleted the run"),
            Place::Unconfirmed if !self.has_copy(winners) => (
                Disposition::Unconfirmed,
                "its caller has repeated it, or has received an error",
            ),
            _ if is_reappliable(self.event) || self.has_copy(winners) => {
                self.settle_request(winners, &mut entry)
            }
            _ if self.needs_resending(winners) => {
                (Disposition::Discarded, "such a request is not reapplied")
            }
            _ if self.is_awaited(winners) => (
                Disposition::Discarded,
                "the workflow still waits for this result",
            ),
            Place::LosingBranch | Place::Unconfirmed => (
                Disposition::Superseded,
                "the run continued on another branch",
            ),
            Place::DisplacedRun => (Disposition::Superseded, "another run has the workflow id"),
        };
        entry.set_disposition(disposition);
        detail.clone_into(&mut entry.detail);
        if let Some(effect) = self.side_effect(winners) {
            entry.set_side_effect(effect);
        }
        entry
    }

    fn identify(&self) -> Option<LedgerEntry> {
        let (event, listing) = (self.event, kinds::listing(self.event)?);
        let schedules_task = matches!(
            event.attributes,
            Some(A::WorkflowTaskScheduledEventAttributes(_))
        );
        let is_listed = match (listing.kind, self.place) {
            _ if schedules_task && !self.is_unfinished_task => false,
            // No worker or other run has seen such an event.
            (Kind::Evidence(_), Place::Unconfirmed) => false,
            (Kind::Evidence(SideEffect::WorkerNeedsRestart), place) => place == Place::LosingBranch,
            (Kind::Evidence(_), Place::Surviving) => self.ran_on_winner || self.may_be_repeated,
            _ => true,
        };
        let name = match (
            self.scheduled.and_then(scheduled),
            event.attributes.as_ref()?,
        ) {
            (Some(activity), _) => cut(&activity.activity_id),
            // Its id is in a payload, which may be encrypted.
            (_, A::MarkerRecordedEventAttributes(_)) => {
                format!("local activity of event {}", event.event_id)
            }
            _ if schedules_task => format!("local activities of workflow task {}", event.event_id),
            _ => cut(listing.name),
        };
        is_listed.then(|| LedgerEntry {
            run_id: self.run_id.to_string(),
            event_id: event.event_id,
            version: event.version,
            event_time: event.event_time,
            event_type: event.event_type,
            name,
            identity: cut(listing.identity),
            request_id: request_id(event).to_owned(),
            update_id: update_id(event).to_owned(),
            started_event_id: match &event.attributes {
                Some(A::WorkflowTaskCompletedEventAttributes(a)) => a.started_event_id,
                _ => 0,
            },
            ..Default::default()
        })
    }

    fn has_copy(&self, winners: &[WinningRun]) -> bool {
        self.copies(winners).next().is_some()
    }

    fn kind(&self) -> Option<Kind> {
        Some(kinds::listing(self.event)?.kind)
    }

    /// Whether the caller has to send it again, if it lost and is not reapplied.
    fn needs_resending(&self, winners: &[WinningRun]) -> bool {
        let is_start = matches!(
            self.event.attributes,
            Some(A::WorkflowExecutionStartedEventAttributes(_))
        );
        self.kind() == Some(Kind::Request)
            && !(is_start && winners.iter().any(|run| run.has_same_start))
    }

    /// Whether the winning side still waits for the attempt that this event ends, as it does for an
    /// asynchronous completion.
    fn is_awaited(&self, winners: &[WinningRun]) -> bool {
        let own = winners.iter().find(|run| run.run_id == *self.run_id);
        let ended = ended_activity(self.event).filter(|_| self.shares_scheduled);
        own.zip(ended)
            .is_some_and(|(run, id)| run.awaited_activities.contains(&id))
    }

    fn settle_request(
        &self,
        winners: &[WinningRun],
        entry: &mut LedgerEntry,
    ) -> (Disposition, &'static str) {
        if let Some((run, again)) = self.copies(winners).next() {
            entry.reapplied_run_id = run.run_id.to_string();
            entry.reapplied_event_id = again.event_id;
            if run
                .events_after(self.event)
                .any(|e| e.event_id < again.event_id && is_reopening(e))
            {
                entry.set_side_effect(SideEffect::WorkflowReopened);
            }
            return (Disposition::Reapplied, "");
        }
        let is_always_repeated = !update_id(self.event).is_empty()
            || matches!(
                self.event.attributes,
                Some(A::WorkflowExecutionSignaledEventAttributes(_))
            );
        match self.delivery {
            Delivery::Marked if is_always_repeated => (Disposition::Reapplied, ""),
            Delivery::Unneeded if self.place == Place::DisplacedRun => (Disposition::Kept, ""),
            Delivery::Marked | Delivery::Unneeded => (
                Disposition::Superseded,
                "the current run no longer needed it",
            ),
            Delivery::Outstanding => (Disposition::Pending, "waiting for the active cluster"),
            Delivery::RunClosed => (Disposition::Discarded, "the current run is closed"),
            Delivery::OtherChain => (
                Disposition::Discarded,
                "the current run was started separately",
            ),
        }
    }

    fn side_effect(&self, winners: &[WinningRun]) -> Option<SideEffect> {
        let ends_activity = ended_activity(self.event).is_some();
        let is_kept = self.place == Place::Surviving;
        let mut others = (winners.iter()).filter(|run| !is_kept || run.run_id != *self.run_id);
        match (self.place, self.kind()?) {
            (Place::DeletedRun | Place::Unconfirmed, _) => None,
            _ if is_kept && !self.ran_on_winner && !self.may_be_repeated => None,
            (_, Kind::Evidence(effect)) => Some(effect),
            _ if ends_activity && is_kept && self.ran_on_winner => {
                Some(SideEffect::ActivityRanTwice)
            }
            _ if ends_activity && self.has_copy(winners) => None,
            _ if ends_activity && others.any(|run| self.was_started_in(run)) => {
                Some(SideEffect::ActivityRanTwice)
            }
            _ if ends_activity => Some(SideEffect::ActivityMayRunTwice),
            (Place::LosingBranch, _) if is_closed_by_worker(self.event) => {
                Some(SideEffect::WorkflowReopened)
            }
            _ => None,
        }
    }

    /// Whether a worker of this winning run started the activity that the event ends.
    fn was_started_in(&self, run: &WinningRun) -> bool {
        let Some((own_event, own)) = self
            .scheduled
            .and_then(|e| Some((e.event_id, scheduled(e)?)))
        else {
            return false;
        };
        let is_same = |event: &&HistoryEvent| {
            scheduled(event).is_some_and(|other| {
                // Most SDKs number their activities, so the id alone does not identify the work.
                (&other.activity_id, &other.activity_type, &other.input)
                    == (&own.activity_id, &own.activity_type, &own.input)
            })
        };
        let mut same: Vec<_> = run
            .events_after(self.event)
            .filter(is_same)
            .map(|e| e.event_id)
            .collect();
        same.extend((self.shares_scheduled && run.run_id == *self.run_id).then_some(own_event));
        // A started event is written when its attempt ends, so both sides can have one for one attempt.
        let is_own_attempt = |event: &HistoryEvent| {
            self.started
                .is_some_and(|own| own.event_time == event.event_time)
        };
        let started = run
            .events_after(self.event)
            .filter(|event| !is_own_attempt(event))
            .filter_map(|event| match &event.attributes {
                Some(A::ActivityTaskStartedEventAttributes(a)) => Some(a.scheduled_event_id),
                _ => None,
            });
        let running = run.running_activities.iter().copied();
        started.chain(running).any(|id| same.contains(&id))
    }
}

fn scheduled(event: &HistoryEvent) -> Option<&ActivityTaskScheduledEventAttributes> {
    match event.attributes.as_ref()? {
        A::ActivityTaskScheduledEventAttributes(a) => Some(a),
        _ => None,
    }
}

fn is_closed_by_worker(event: &HistoryEvent) -> bool {
    matches!(
        event.attributes,
        Some(
            A::WorkflowExecutionCompletedEventAttributes(_)
                | A::WorkflowExecutionFailedEventAttributes(_)
                | A::WorkflowExecutionCanceledEventAttributes(_)
        )
    )
}

fn request_id(event: &HistoryEvent) -> &str {
    match &event.attributes {
        Some(A::WorkflowExecutionSignaledEventAttributes(a)) => &a.request_id,
        Some(A::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => &a.attached_request_id,
        Some(A::WorkflowExecutionPausedEventAttributes(a)) => &a.request_id,
        Some(A::WorkflowExecutionUnpausedEventAttributes(a)) => &a.request_id,
        Some(A::NexusOperationStartedEventAttributes(a)) => &a.request_id,
        Some(A::NexusOperationCompletedEventAttributes(a)) => &a.request_id,
        Some(A::NexusOperationFailedEventAttributes(a)) => &a.request_id,
        Some(A::NexusOperationCanceledEventAttributes(a)) => &a.request_id,
        _ => "",
    }
}

fn update_id(event: &HistoryEvent) -> &str {
    let meta = match &event.attributes {
        Some(A::WorkflowExecutionUpdateAcceptedEventAttributes(a)) => {
            return &a.protocol_instance_id;
        }
        Some(A::WorkflowExecutionUpdateAdmittedEventAttributes(a)) => {
            a.request.as_ref().and_then(|request| request.meta.as_ref())
        }
        Some(A::WorkflowExecutionUpdateCompletedEventAttributes(a)) => a.meta.as_ref(),
        _ => None,
    };
    meta.map_or("", |meta| &meta.update_id)
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

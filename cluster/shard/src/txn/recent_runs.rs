//! Finds the run that has already taken a request, among the recent runs of a workflow id.
//!
//! A run deduplicates requests by their ids, but the next run starts with none of them. If a run
//! closes between two attempts of a request, only this search keeps its successor from taking it too.

use std::time::Duration;

use cluster_core::{
    MutableState,
    component::{signal::attached_key, update::UpdateStage},
};
use proto_ids::{EventId, RunId, RunKey, Timestamp};
use proto_messages::{
    Wire,
    temporal::api::{
        history::v1::{History, history_event::Attributes},
        update::v1::Request as UpdateRequest,
    },
};
use schema_store::history::{Direction, HistoryRange};

use super::Txn;
use crate::{
    error::ShardError,
    record,
    shard::Shard,
    taken::{IdKind, Taken},
};

/// How far this cluster's clock may be ahead of the cluster that closed a run.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);
/// Bounds the loads of one search. By default, a workflow continues as new at most once a second.
const RUNS_MAX: usize = 256;

/// The id by which a run recognizes a request.
#[derive(Clone, Copy, Debug)]
pub enum DedupId<'a> {
    /// The request id of a start or a signal-with-start.
    Start(&'a str),
    /// The request id of a signal.
    Signal(&'a str),
    /// The request id of a cancellation request.
    Cancel(&'a str),
    /// An update. Its id alone is not enough, because applications may use it again in the next run.
    Update(&'a UpdateRequest),
    /// The id that a gateway has given to a call. The run that took the call has its receipt.
    Call(u64),
}

/// Who repeats a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// A gateway, whose client can be told that the outcome is unknown.
    Gateway,
    /// The task of another run, which repeats the request until it has an outcome.
    Task,
}

/// The other attempts of a request.
#[derive(Clone, Copy, Debug)]
pub struct OtherAttempts {
    /// None is older than this.
    pub since: Timestamp,
    /// Who has made them.
    pub sender: Sender,
}

/// A request of which another attempt may have taken effect.
#[derive(Clone, Copy, Debug)]
pub struct PossibleDuplicate<'a> {
    /// The id that all attempts share.
    pub id: DedupId<'a>,
    /// The attempts that may have taken effect.
    pub attempts: OtherAttempts,
}

impl DedupId<'_> {
    fn is_known_to(self, run: &MutableState) -> bool {
        match self {
            Self::Start("") | Self::Signal("") | Self::Cancel("") => false,
            Self::Start(id) => {
                run.start.request_id == id
                    || run.has_attached(id)
                    || run.signal_request_ids.contains(id)
            }
            Self::Signal(id) => run.signal_request_ids.contains(id),
            Self::Cancel(id) => run.execution_info.cancel_request.as_deref() == Some(id),
            Self::Call(id) => run.first_response(id).is_some(),
            Self::Update(update) => !matches!(
                run.update_stage(update_id(update)),
                UpdateStage::Unknown | UpdateStage::Closed { .. }
            ),
        }
    }

    fn is_among(self, taken: &Taken) -> bool {
        let has = |kind: IdKind, id: &str| !id.is_empty() && taken.has(kind.fingerprint(id));
        match self {
            Self::Start(id) => {
                has(IdKind::Start, id)
                    || has(IdKind::Signal, id)
                    || has(IdKind::Signal, &attached_key(id))
            }
            Self::Signal(id) => has(IdKind::Signal, id),
            Self::Cancel(id) => has(IdKind::Cancel, id),
            Self::Update(update) => has(IdKind::Update, update_id(update)),
            Self::Call(id) => taken.has(id),
        }
    }
}

impl PossibleDuplicate<'_> {
    /// The earliest time, by this cluster's clock, at which a run can have taken the request.
    fn earliest(self) -> Timestamp {
        self.attempts.since.minus(CLOCK_SKEW_MAX)
    }
}

impl Shard {
    /// Returns the deleted run of `key`'s workflow id that has taken the request. Reads the store.
    pub async fn deleted_taker(
        &self,
        key: &RunKey,
        request: PossibleDuplicate<'_>,
    ) -> Result<Option<RunId>, ShardError> {
        let deleted = self.deleted_since(&key.namespace_id, &key.workflow_id, request.earliest());
        let mut deleted = deleted.await?.into_iter();
        let taker = deleted.find(|(_, taken)| request.id.is_among(taken));
        Ok(taker.map(|(run_id, _)| run_id))
    }
}

impl Txn {
    /// Returns the closed run before the current one that has taken the request. Returns `None` if
    /// there is no such run, or if the current run knows the request itself, as after a reset.
    ///
    /// # Errors
    ///
    /// Fails if too many runs have closed since a gateway's first attempt. The request's outcome is
    /// then unknown. A task's request counts as new instead, because the task could never end otherwise.
    pub async fn earlier_taker(
        &mut self,
        key: &RunKey,
        request: PossibleDuplicate<'_>,
    ) -> Result<Option<RunId>, ShardError> {
        let (current, shard) = (self.current_run().await?, self.shard().clone());
        // A deleted run interrupts the chain, and only its tombstone names the run before it.
        let deleted = shard.deleted_since(&key.namespace_id, &key.workflow_id, request.earliest());
        let before_deleted =
            (deleted.await?.into_iter()).map(|(_, taken)| RunId::new(taken.predecessor));
        let mut unread = Vec::from_iter(before_deleted.chain(current.clone()));
        let mut visited = Vec::new();
        while let Some(run_id) = unread.pop() {
            // After a conflict, two runs can each have taken the workflow id from the other.
            if run_id.is_empty() || visited.contains(&run_id) {
                continue;
            }
            if visited.len() == RUNS_MAX {
                if request.attempts.sender == Sender::Task {
                    return Ok(None);
                }
                return Err(ShardError::Unavailable(format!(
                    "cannot deduplicate the request: the workflow has had {RUNS_MAX} runs since \
                     the gateway received it; check the gateway's clock"
                )));
            }
            let Some(run) = self.peek(&run_id).await? else {
                continue;
            };
            if closed_before(run, request.earliest()) {
                continue;
            }
            unread.extend(run.start.predecessor().cloned());
            // A run that has lost a conflict does not count: its events are reapplied to the winner,
            // which deduplicates them.
            if !run.is_displaced() && request.id.is_known_to(run) {
                if current.as_ref() == Some(&run_id) {
                    return Ok(None);
                }
                if self.is_same_request(&run_id, request).await? {
                    return Ok(Some(run_id));
                }
            }
            visited.push(run_id);
        }
        Ok(None)
    }

    /// Whether a closed run that knows the request's id has taken this very request.
    async fn is_same_request(
        &mut self,
        run_id: &RunId,
        request: PossibleDuplicate<'_>,
    ) -> Result<bool, ShardError> {
        let DedupId::Update(update) = request.id else {
            return Ok(true);
        };
        let taken = self.stored_update(run_id, update_id(update)).await?;
        let Some((taken, run)) = taken.zip(self.peek(run_id).await?) else {
            return Ok(false);
        };
        // An SDK sends a waiting update again in a new call, which gets another request id. That
        // call began before the run closed, unlike one that uses the update id in the next run.
        let is_sent_again =
            taken.input == update.input && !closed_before(run, request.attempts.since);
        Ok(taken.request_id == update.request_id || is_sent_again)
    }

    /// Reads the request of an update from the event that admitted or accepted it.
    async fn stored_update(
        &mut self,
        run_id: &RunId,
        update_id: &str,
    ) -> Result<Option<UpdateRequest>, ShardError> {
        let shard = self.shard().clone();
        self.earlier_writes().await?;
        let run = self.peek(run_id).await?;
        let Some((run, update)) = run.and_then(|run| Some((run, run.updates.get(update_id)?)))
        else {
            return Ok(None);
        };
        let event_id = if update.admitted_event_id == EventId::default() {
            update.accepted_event_id
        } else {
            update.admitted_event_id
        };
        let range = HistoryRange {
            shard: shard.id(),
            branch: record::branch_record(shard.id(), &run.versions.current().branch),
            from: event_id.get(),
            until: event_id.next().get(),
            limit: 1,
            direction: Direction::Forward,
        };
        let store = &*shard.0.host.deps.store.history;
        let Some(node) = crate::compressed_rows::read_history_rows(store, range)
            .await?
            .pop()
        else {
            return Ok(None);
        };
        let history = History::from_wire(node.data).map_err(|error| {
            ShardError::Corrupt(format!("event {event_id} of run {run_id}: {error}"))
        })?;
        let event = history
            .events
            .into_iter()
            .find(|event| event.event_id == event_id.get());
        Ok(match event.and_then(|event| event.attributes) {
            Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a)) => a.request,
            Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a)) => {
                a.accepted_request
            }
            _ => None,
        })
    }
}

fn closed_before(run: &MutableState, time: Timestamp) -> bool {
    !run.is_running() && run.wall_time(run.execution_info.close_time) < time
}

fn update_id(update: &UpdateRequest) -> &str {
    update.meta.as_ref().map_or("", |meta| &meta.update_id)
}

//! Finds the run that has already taken a request, among the recent runs of a workflow id.
//!
//! A run deduplicates requests by their ids, but the next run starts with none of them. If a run
//! closes between two attempts of a request, only this search keeps its successor from taking it too.

use cluster_core::{MutableState, component::update::UpdateStage};
use proto_ids::{RunId, Timestamp};

use super::Txn;
use crate::error::ShardError;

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
    /// An update id.
    Update(&'a str),
}

/// A request of which another attempt may have taken effect.
#[derive(Clone, Copy, Debug)]
pub struct PossibleDuplicate<'a> {
    /// The id that all attempts share.
    pub id: DedupId<'a>,
    /// No attempt is older than this. A run that closed earlier may have used the same update id
    /// for another update.
    pub since: Timestamp,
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
            Self::Update(id) => !matches!(
                run.update_stage(id),
                UpdateStage::Unknown | UpdateStage::Closed { .. }
            ),
        }
    }
}

impl Txn {
    /// Returns the closed run before the current one that has taken the request. Returns `None` if
    /// there is no such run, or if the current run knows the request itself, as after a reset.
    ///
    /// # Errors
    ///
    /// Fails if too many runs have closed since the first attempt. The request's outcome is then unknown.
    pub async fn earlier_taker(
        &mut self,
        request: PossibleDuplicate<'_>,
    ) -> Result<Option<RunId>, ShardError> {
        let mut next = self.current_run().await?;
        let mut visited = Vec::new();
        // After a conflict, two runs can each have taken the workflow id from the other.
        while let Some(run_id) = next.filter(|run_id| !visited.contains(run_id)) {
            if visited.len() == RUNS_MAX {
                return Err(ShardError::Unavailable(format!(
                    "cannot deduplicate the request: the workflow has had {RUNS_MAX} runs since \
                     the gateway received it; check the gateway's clock"
                )));
            }
            let Some(run) = self.peek(&run_id).await? else {
                break;
            };
            if !run.is_running() && run.wall_time(run.execution_info.close_time) < request.since {
                break;
            }
            // A run that has lost a conflict does not count: its events are reapplied to the winner,
            // which deduplicates them.
            if !run.is_displaced() && request.id.is_known_to(run) {
                return Ok((!visited.is_empty()).then_some(run_id));
            }
            next = run.start.predecessor().cloned();
            visited.push(run_id);
        }
        Ok(None)
    }
}

//! Events of a schedule that reach the active cluster after a forced failover.
//!
//! A schedule acts as soon as its events are applied. The active cluster must therefore see what the
//! other cluster has already started, which later events record, before it acts on a trigger or a
//! backfill.

use cluster_core::{EventBatch, MutableState, VersionItem};
use cluster_shard::{ReadError, Shard};
use proto_ids::EventId;
use proto_messages::{schedule::ID_PREFIX, temporal::api::enums::v1::EventType};
use replication_ndc::{Missing, branch};
use tonic::{Code, Status};

use super::{
    absorb::Work,
    backfill::work_of,
    context::{Applier, ApplyTarget, Progress},
    status,
};

/// Bytes of events that are fetched ahead. A schedule continues as new well below this size.
const PREFETCH_BYTES_MAX: usize = 16 << 20;

impl Applier {
    /// Fetches the rest of a schedule's branch and applies it together with the task's events. Does
    /// nothing for other runs, on a standby, or if the task brings all that is missing.
    pub(super) async fn prefetch_schedule(
        &self,
        at: &ApplyTarget,
        work: &Work,
        progress: &mut Progress,
    ) -> Result<(), Status> {
        let is_schedule = work.key.workflow_id.as_str().starts_with(ID_PREFIX);
        if !is_schedule || !at.namespace.is_active_in(&self.here().name) {
            return Ok(());
        }
        let Some(missing) = missing_beyond(&at.shard, work).await? else {
            return Ok(());
        };
        let mut fetched: Option<Work> = None;
        let (mut token, mut bytes) = (bytes::Bytes::new(), 0);
        loop {
            let page = match self.pull(&at.source, &work.key, &missing, token).await {
                Ok(page) => page,
                // The source no longer has the branch. The task's own events still apply.
                Err(error) if matches!(error.code(), Code::NotFound | Code::InvalidArgument) => {
                    break;
                }
                Err(error) => return Err(error),
            };
            token = page.next_page_token.clone();
            bytes += page
                .history_batches
                .iter()
                .map(|b| b.data.len())
                .sum::<usize>();
            if let Some(mut later) = work_of(&work.key, page)? {
                if let Some(mut earlier) = fetched.take() {
                    earlier.batches.append(&mut later.batches);
                    later.batches = earlier.batches;
                }
                fetched = Some(later);
            }
            if token.is_empty() || bytes > PREFETCH_BYTES_MAX {
                break;
            }
        }
        let Some(mut fetched) = fetched else {
            return Ok(());
        };
        // The stream brings the closing batch, together with the run that continues this one.
        fetched.batches.pop_if(|batch| closes_schedule(batch));
        if fetched.batches.is_empty() {
            return Ok(());
        }
        self.absorb_pulled(at, fetched, progress).await
    }
}

/// The part of the task's branch that is not stored here, unless the task brings all of it.
pub(super) async fn missing_beyond(shard: &Shard, work: &Work) -> Result<Option<Missing>, Status> {
    let (Some(end), Some(first), Some(last)) =
        (work.items.last(), work.batches.first(), work.batches.last())
    else {
        return Ok(None);
    };
    let shared = |run: &MutableState| {
        let branches = run.versions.histories.iter();
        branches
            .filter_map(|local| branch::lowest_common_ancestor(&local.items, &work.items))
            .max_by_key(|item| item.event_id)
    };
    let after = match shard.read(&work.key, shared).await {
        Ok(shared) => shared,
        Err(ReadError::NotFound) => None,
        Err(error) => return Err(status::read(error)),
    };
    let next = after.map_or(EventId::new(1), |item| item.event_id.next());
    let before = VersionItem {
        event_id: end.event_id.next(),
        ..*end
    };
    let brings_all = first.first_event_id() <= next && before.event_id <= last.next_event_id();
    Ok((next < before.event_id && !brings_all).then_some(Missing { after, before }))
}

fn closes_schedule(batch: &EventBatch) -> bool {
    batch.events.last().is_some_and(|event| {
        matches!(
            event.event_type(),
            EventType::WorkflowExecutionContinuedAsNew
                | EventType::WorkflowExecutionCompleted
                | EventType::WorkflowExecutionTerminated
        )
    })
}

//! Missing events that reach the active cluster, for example because it lost a run.
//!
//! The active cluster acts on a run as soon as a transaction commits: timers fire, tasks are
//! dispatched and clients write. If it saw only a part of the sender's history, it would write
//! other events in place of the rest, and its copy would win. It therefore fetches all missing
//! events first, and applies them in one transaction.

use cluster_core::{EventBatch, VersionItem};
use proto_ids::RunKey;
use replication_ndc::Missing;
use replication_peer::wire::EventCheck;
use tonic::{Code, Status};

use super::{
    absorb::Work,
    backfill::{Pulled, work_of},
    context::{Applier, ApplyTarget, Progress},
    schedule::missing_beyond,
};

/// The most bytes of events that are fetched for one run, far above the history size limit.
const FETCH_BYTES_MAX: usize = 512 << 20;

impl Applier {
    /// Fetches a range and applies it in one transaction.
    pub(super) async fn refill(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        missing: &Missing,
        progress: &mut Progress,
    ) -> Result<Pulled, Status> {
        let Some(fetched) = self.fetch_range(at, key, missing).await? else {
            return Ok(Pulled::Gone);
        };
        self.absorb_pulled(at, fetched, progress).await?;
        Ok(Pulled::All)
    }

    /// Fills the gap before a task's events. The active cluster adds the missing events to `work`,
    /// so that they commit together with the task's.
    pub(super) async fn fill_gap(
        &self,
        at: &ApplyTarget,
        work: &mut Work,
        missing: Missing,
        progress: &mut Progress,
    ) -> Result<Pulled, Status> {
        if !at.namespace.is_active_in(&self.here().name) {
            return self.close(at, &work.key, missing, progress).await;
        }
        let Some(mut fetched) = self.fetch_range(at, &work.key, &missing).await? else {
            tracing::warn!(remote_cluster = %at.source, run = %work.key,
                "skipping replication task: the run no longer exists in the source cluster");
            return Ok(Pulled::Gone);
        };
        // The source ignores a bound of version 0, and then returns later events too.
        let first = missing.before.event_id;
        fetched.batches.retain(|b| b.first_event_id() < first);
        if fetched.batches.last().map(EventBatch::next_event_id) != Some(first) {
            // The task begins inside a fetched batch, so the two cannot be joined.
            return self.close(at, &work.key, missing, progress).await;
        }
        fetched.batches.append(&mut work.batches);
        work.batches = fetched.batches;
        add_checkpoints(&mut work.check, fetched.check);
        Ok(Pulled::All)
    }

    /// Fetches the whole rest of the task's branch, if the branch continues after the task with
    /// events that this cluster wrote and lost.
    pub(super) async fn refill_lost_tail(
        &self,
        at: &ApplyTarget,
        work: &Work,
        progress: &mut Progress,
    ) -> Result<(), Status> {
        let next = work.batches.last().map(EventBatch::next_event_id);
        let end = self.end_of_own_branch(at, &work.items);
        if end.is_none_or(|end| Some(end.event_id) <= next) {
            return Ok(());
        }
        let Some(missing) = missing_beyond(&at.shard, work).await? else {
            return Ok(());
        };
        match self.refill(at, &work.key, &missing, progress).await {
            // The source no longer has the branch. The task's own events still apply.
            Err(error) if error.code() == Code::InvalidArgument => Ok(()),
            result => result.map(drop),
        }
    }

    /// The exclusive end of a branch, if this cluster is active and wrote the branch's last event.
    pub(super) fn end_of_own_branch(
        &self,
        at: &ApplyTarget,
        items: &[VersionItem],
    ) -> Option<VersionItem> {
        let (here, last) = (self.here(), items.last()?);
        let is_own = at.namespace.is_active_in(&here.name) && here.wrote(last.version);
        is_own.then(|| VersionItem {
            event_id: last.event_id.next(),
            ..*last
        })
    }

    /// Fetches every page of a range. Returns `None` if the source no longer has the run.
    async fn fetch_range(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        missing: &Missing,
    ) -> Result<Option<Work>, Status> {
        let (source, end) = (&at.source, missing.before.event_id);
        let mut fetched: Option<Work> = None;
        let (mut token, mut bytes) = (bytes::Bytes::new(), 0);
        loop {
            let page = match self.pull(source, key, missing, token).await {
                Ok(page) => page,
                Err(error) if error.code() == Code::NotFound => return Ok(None),
                Err(error) => return Err(error),
            };
            token = page.next_page_token.clone();
            let sizes = page.history_batches.iter().map(|batch| batch.data.len());
            bytes += sizes.sum::<usize>();
            if bytes > FETCH_BYTES_MAX {
                return Err(Status::data_loss(format!(
                    "the history of {key} in cluster {source} exceeds {FETCH_BYTES_MAX} bytes"
                )));
            }
            if let Some(mut later) = work_of(key, page)? {
                if let Some(mut earlier) = fetched.take() {
                    earlier.batches.append(&mut later.batches);
                    later.batches = earlier.batches;
                    add_checkpoints(&mut later.check, earlier.check);
                }
                fetched = Some(later);
            }
            if token.is_empty() {
                break;
            }
        }
        match fetched {
            Some(work) if is_complete(&work.batches, missing) => Ok(Some(work)),
            _ => Err(Status::data_loss(format!(
                "cluster {source} does not have the missing events of {key} before event {end}"
            ))),
        }
    }
}

/// Whether the batches have no gap and reach the end of the range.
fn is_complete(batches: &[EventBatch], missing: &Missing) -> bool {
    let next = batches.last().map(EventBatch::next_event_id);
    let mut pairs = batches.windows(2);
    next >= Some(missing.before.event_id)
        && pairs.all(|pair| pair[0].next_event_id() == pair[1].first_event_id())
}

fn add_checkpoints(check: &mut EventCheck, other: EventCheck) {
    if let (EventCheck::Compare(checkpoints), EventCheck::Compare(others)) = (check, other) {
        for checkpoint in others {
            if !checkpoints.contains(&checkpoint) {
                checkpoints.push(checkpoint);
            }
        }
    }
}

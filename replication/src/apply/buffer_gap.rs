//! Fetches the buffered events that a task omits, if this cluster is missing them.
//!
//! The earlier task may be in a dead-letter queue, or a repair may have replaced the run. The task
//! is acknowledged only once its own events are stored, in the buffer or as history.

use cluster_core::VersionItem;
use proto_ids::EventId;
use replication_ndc::Missing;
use tonic::{Code, Status};

use super::{
    absorb::Work,
    backfill::{self, Pulled},
    context::{Applier, ApplyTarget, Progress},
};

impl Applier {
    /// Replaces the partial list of buffered events in `work`, which can then be applied again.
    pub(super) async fn fill_buffer_gap(
        &self,
        at: &ApplyTarget,
        work: &mut Work,
        progress: &mut Progress,
    ) -> Result<Pulled, Status> {
        let Some(partial) = work.non_history.buffered.take() else {
            return Ok(Pulled::All);
        };
        // A page has the run's state only beside a batch, so the range includes the last event.
        let last = partial.last_event;
        let to_end = Missing {
            after: Some(VersionItem {
                event_id: EventId::new(last.event_id.get() - 1),
                ..last
            }),
            before: VersionItem::default(),
        };
        let page = self.pull(&at.source, &work.key, &to_end, Default::default());
        let fetched = match page.await {
            Ok(page) => backfill::work_of(&work.key, page)?,
            Err(status) if status.code() == Code::NotFound => return Ok(Pulled::Gone),
            Err(status) => return Err(status),
        };
        let lost = || {
            Status::data_loss(format!(
                "cluster {} does not have the missing buffered events of {}",
                at.source, work.key
            ))
        };
        let fetched = fetched.ok_or_else(lost)?;
        if fetched.items.last() == Some(&last) {
            let needed = partial.omitted + partial.events.len();
            let whole = fetched.non_history.buffered;
            let whole = whole.filter(|it| it.omitted == 0 && needed <= it.events.len());
            work.non_history.buffered = Some(whole.ok_or_else(lost)?);
            return Ok(Pulled::All);
        }
        // The source has since written the events to its history, and later tasks carry that. Only
        // a standby needs it now, because its acknowledgement may confirm a synchronous write.
        if at.namespace.is_active_in(&self.here().name) {
            return Ok(Pulled::All);
        }
        self.backfill(at, &work.key, &to_end, progress).await
    }
}

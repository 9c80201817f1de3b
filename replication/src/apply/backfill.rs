//! Pulls events that are missing from the cluster that has them. Both ends are exclusive; batches come as
//! they were written, page by page, and each page is applied before the next is asked for, so that a long
//! history needs little memory. The active cluster applies all pages together; see `refill`.

use std::sync::Arc;

use cluster_core::{EventBatch, NonHistoryState, VersionItem};
use cluster_shard::{ReadError, Shard};
use namespaces::Namespace;
use proto_ids::{ClusterName, RunKey};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::temporal::server::api::adminservice::v1::{
    GetWorkflowExecutionRawHistoryV2Request, GetWorkflowExecutionRawHistoryV2Response,
};
use replication_ndc::{
    Missing,
    deletion::{Active, Peers},
};
use replication_peer::{
    remotes::request,
    wire::{self, EventCheck},
};
use tonic::{Code, Status};

use super::{
    absorb::Work,
    context::{Applier, ApplyTarget, Progress},
    deletion, status,
};

/// Batches in one page.
const PAGE: i32 = 100;

/// The result of a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pulled {
    /// The range is here.
    All,
    /// The source does not have the run any more.
    Gone,
}

impl Applier {
    /// Pulls a range and applies it.
    pub(super) async fn backfill(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        missing: &Missing,
        progress: &mut Progress,
    ) -> Result<Pulled, Status> {
        let source = &at.source;
        tracing::debug!(
            remote_cluster = %source,
            run = %key,
            after = missing.after.map_or(0, |item| item.event_id.get()),
            before = %missing.before.event_id,
            "events are missing and are pulled from their source"
        );
        if at.namespace.is_active_in(&self.here().name) {
            return Box::pin(self.refill(at, key, missing, progress)).await;
        }
        let mut token = bytes::Bytes::new();
        loop {
            let page = match self.pull(source, key, missing, token).await {
                Ok(page) => page,
                Err(status) if status.code() == Code::NotFound => return Ok(Pulled::Gone),
                Err(status) => return Err(status),
            };
            token = page.next_page_token.clone();
            if let Some(work) = work_of(key, page)? {
                self.absorb_pulled(at, work, progress).await?;
            }
            if token.is_empty() {
                return Ok(Pulled::All);
            }
        }
    }

    /// Applies a branch that an operator brings.
    pub(crate) async fn import(
        &self,
        shard: Shard,
        namespace: Arc<Namespace>,
        key: RunKey,
        items: Vec<VersionItem>,
        batches: Vec<EventBatch>,
    ) -> Result<(), Status> {
        let at = ApplyTarget {
            source: self.here().name,
            namespace,
            shard,
        };
        let version = items.last().map(|item| item.version).unwrap_or_default();
        if self.covering_deletion(&at, &key, version).await?.is_some() {
            return Err(Status::failed_precondition(format!(
                "the run was deleted, and only the active cluster can bring it back; import it \
                 into cluster {}",
                at.namespace.active_cluster
            )));
        }
        // The active cluster keeps a deleted run that an operator brings back.
        let view = deletion::view(&self.deps().clusters, &at.namespace, &at.source);
        let tombstone = at.shard.deleted_under(&key).await.map_err(status::shard)?;
        let mut non_history = NonHistoryState::default();
        if tombstone.is_some() && view.active == Active::Source && view.peers == Peers::Current {
            non_history.kept_version = view.version;
        }
        let work = Work {
            key,
            items,
            batches,
            new_run: None,
            is_pulled: true,
            non_history,
            check: EventCheck::default(),
        };
        self.absorb_pulled(&at, work, &mut Progress::default())
            .await
    }

    /// Whether a run that is not here is gone at its source, too: it was deleted, and what was set aside of it must not
    /// bring it back. A source that does not answer leaves the benefit of the doubt to the only copy.
    pub(super) async fn is_gone(&self, at: &ApplyTarget, key: &RunKey) -> bool {
        let here = at.shard.read(key, |_| ()).await;
        if !matches!(here, Err(ReadError::NotFound)) {
            return false;
        }
        let wanted = whole_history_request(key, 1);
        let Ok(mut admin) = self.deps().remotes.admin(&at.source) else {
            return false;
        };
        let asked = admin.get_workflow_execution_raw_history_v2(request(wanted));
        matches!(asked.await, Err(status) if status.code() == Code::NotFound)
    }

    pub(super) async fn pull(
        &self,
        source: &ClusterName,
        key: &RunKey,
        missing: &Missing,
        next_page_token: bytes::Bytes,
    ) -> Result<GetWorkflowExecutionRawHistoryV2Response, Status> {
        let wanted = GetWorkflowExecutionRawHistoryV2Request {
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
            }),
            start_event_id: missing.after.map_or(0, |item| item.event_id.get()),
            start_event_version: missing.after.map_or(0, |item| item.version.get()),
            end_event_id: missing.before.event_id.get(),
            end_event_version: missing.before.version.get(),
            maximum_page_size: PAGE,
            next_page_token,
            namespace_id: key.namespace_id.to_string(),
            with_checkpoints: true,
        };
        let mut admin = self.deps().remotes.admin(source)?;
        let page = admin
            .get_workflow_execution_raw_history_v2(request(wanted))
            .await?
            .into_inner();
        self.deps()
            .dropped_fields
            .report(key, &page.history_batches)
            .await?;
        Ok(page)
    }
}

/// The request for the first page of a run's current branch.
pub(super) fn whole_history_request(
    key: &RunKey,
    maximum_page_size: i32,
) -> GetWorkflowExecutionRawHistoryV2Request {
    GetWorkflowExecutionRawHistoryV2Request {
        namespace_id: key.namespace_id.to_string(),
        execution: Some(WorkflowExecution {
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
        }),
        // Temporal rejects a request without any bound. A bound without an event id is open.
        start_event_version: 1,
        maximum_page_size,
        ..Default::default()
    }
}

pub(super) fn work_of(
    key: &RunKey,
    page: GetWorkflowExecutionRawHistoryV2Response,
) -> Result<Option<Work>, Status> {
    let malformed = |error: wire::Malformed| Status::data_loss(error.to_string());
    let batches: Vec<EventBatch> =
        wire::batches_from_blobs(&page.history_batches).map_err(malformed)?;
    if batches.is_empty() {
        return Ok(None);
    }
    let history = page.version_history.unwrap_or_default();
    let items = wire::items_from_wire(&history.items);
    Ok(Some(Work {
        key: key.clone(),
        items,
        batches,
        new_run: None,
        is_pulled: true,
        check: EventCheck::read(page.run_state.as_ref()).map_err(malformed)?,
        non_history: page
            .run_state
            .as_ref()
            .map(wire::non_history_from_wire)
            .unwrap_or_default(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range::Bounds;

    #[test]
    fn a_request_for_the_whole_history_has_a_bound_that_excludes_nothing() {
        let request = whole_history_request(&RunKey::new("n", "w", "r"), 1);
        let start = (request.start_event_id, request.start_event_version);
        let end = (request.end_event_id, request.end_event_version);
        assert_ne!((start, end), ((0, 0), (0, 0)), "Temporal rejects this");
        assert_eq!(Bounds::new(start, end), Bounds::default());
    }
}

//! Keeps the copies that a repair replaces, and reads them back.

use cluster_core::{BranchDigest, VersionItem};
use cluster_rpc::status::{failed_precondition, not_found};
use proto_ids::{RunKey, Timestamp};
use proto_messages::temporal::api::history::v1::{History, HistoryEvent};
use proto_replication::meridian::replication::v1::{ReplacedCopy, ReplacedHistory};
use replication_ndc::divergence::BranchCopy;
use replication_peer::{
    dlq::unavailable,
    wire::{self, Checkpoint},
};
use tonic::Status;

use super::{
    local_copy::{LocalCopy, flatten},
    remote_copy::RemoteCopy,
};
use crate::apply::context::{Applier, ApplyTarget};

/// The longest reason that is stored, in characters.
const REASON_MAX: usize = 500;

impl Applier {
    /// Stores everything that is readable of `copy`. Returns its id, unless the run is missing.
    pub(super) async fn keep(
        &self,
        at: &ApplyTarget,
        copy: &LocalCopy,
        reason: &str,
    ) -> Result<Option<String>, Status> {
        if copy.state.is_none() && !copy.is_damaged && copy.branches.is_empty() {
            return Ok(None);
        }
        let (state, events) = (copy.own_state(), flatten(&copy.batches));
        let history = |events: &[HistoryEvent]| History {
            events: events.to_vec(),
        };
        let end = events.last().map(|last| Checkpoint {
            event_id: last.event_id.into(),
            digest: BranchDigest::EMPTY.extend_all(&events),
        });
        let others = copy.branches.iter().filter(|other| other.events != events);
        let stored = ReplacedHistory {
            batches: copy.batches.iter().map(|b| history(&b.events)).collect(),
            other_branches: others.map(|other| history(&other.events)).collect(),
            buffered_events: copy.buffered(),
            run_state: Checkpoint::attach(end, state.and_then(wire::non_history_to_wire)),
        };
        let branch_id = state.map(|state| state.versions.current().branch.branch_id.clone());
        let header = ReplacedCopy {
            from_cluster: at.source.to_string(),
            reason: reason.chars().take(REASON_MAX).collect(),
            event_count: events.len() as i64,
            is_damaged: copy.is_damaged || state.is_none(),
            branch_id: branch_id.unwrap_or_default(),
            ..ReplacedCopy::default()
        };
        let now = Timestamp::from_nanos(self.deps().clock.now_nanos());
        let id = self.deps().replaced.add(&copy.key, now, header, &stored);
        id.await.map(Some).map_err(unavailable)
    }

    /// Deletes the copies of a repair that certainly did not commit.
    pub(super) async fn discard_kept(&self, at: &ApplyTarget, ids: &[String]) {
        for id in ids {
            if let Err(error) = self.deps().replaced.delete(&at.namespace.id, id).await {
                tracing::info!(id, %error, "cannot delete an unused copy; it will expire");
            }
        }
    }

    /// Reads a replaced copy of the run in order to restore it.
    pub(super) async fn read_kept(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        id: &str,
    ) -> Result<RemoteCopy, Status> {
        let is_of_run = |header: &ReplacedCopy| {
            header.execution.as_ref().is_some_and(|run| {
                run.workflow_id == key.workflow_id.as_str() && run.run_id == key.run_id.as_str()
            })
        };
        let header = self.deps().replaced.get(&at.namespace, id).await;
        let header = header.map_err(unavailable)?.filter(is_of_run);
        let header = header.ok_or_else(|| not_found(format!("{key} has no replaced copy {id}")))?;
        self.read_intact(at, &header).await?.ok_or_else(|| {
            failed_precondition(format!(
                "cannot restore copy {id}: it is damaged or incomplete"
            ))
        })
    }

    /// The current branches of the run's intact replaced copies.
    pub(super) async fn replaced_histories(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
    ) -> Result<Vec<BranchCopy>, Status> {
        let (store, mut histories) = (&self.deps().replaced, Vec::new());
        let headers = store.list(&at.namespace, key.run_id.as_str(), "").await;
        for header in headers.map_err(unavailable)? {
            histories.extend(self.read_intact(at, &header).await?.map(|copy| copy.branch));
        }
        Ok(histories)
    }

    async fn read_intact(
        &self,
        at: &ApplyTarget,
        header: &ReplacedCopy,
    ) -> Result<Option<RemoteCopy>, Status> {
        if header.is_damaged {
            return Ok(None);
        }
        let stored = self.deps().replaced.history(&at.namespace.id, header).await;
        Ok(stored.map_err(unavailable)?.and_then(verified))
    }
}

/// Returns the current branch, if it still matches the digest that was stored with it.
fn verified(stored: ReplacedHistory) -> Option<RemoteCopy> {
    let batches = stored.batches.into_iter();
    let batches: Option<Vec<_>> = batches.map(|b| wire::batch(b.events).ok()).collect();
    let (batches, state) = (batches?, stored.run_state?);
    let events = flatten(&batches);
    let end = Checkpoint::read(Some(&state)).ok()?.pop()?;
    if end.digest != BranchDigest::EMPTY.extend_all(&events) {
        return None;
    }
    let versions = events.chunk_by(|a, b| a.version == b.version);
    let items = versions.filter_map(<[_]>::last).map(|last| VersionItem {
        event_id: last.event_id.into(),
        version: last.version.into(),
    });
    Some(RemoteCopy {
        items: items.collect(),
        batches,
        branch: BranchCopy {
            events,
            is_verified: true,
        },
        non_history: wire::non_history_from_wire(&state),
    })
}

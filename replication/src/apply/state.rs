//! A task that tells a state: first the events that led to it, which came along or are pulled, then what they do not tell.

use cluster_core::{Durability, Transition};
use cluster_shard::Txn;
use proto_ids::RunKey;
use proto_replication::meridian::replication::v1::Outcome;
use replication_ndc::{Missing, branch};
use replication_peer::wire::IncomingState;
use tonic::Status;

use super::{
    absorb,
    backfill::Pulled,
    base,
    context::{Applier, ApplyTarget, Progress},
    fence, status,
};

impl Applier {
    pub(super) async fn state(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        state: IncomingState,
        progress: &mut Progress,
    ) -> Result<Outcome, Status> {
        if let Some(history) = state.events
            && self.history(at, key, history, progress).await? == Outcome::Skipped
        {
            return Ok(Outcome::Skipped);
        }
        let base = state.non_history.base.as_ref();
        base::share(at, key, base, &state.items, &self.here()).await?;
        if self.reach(at, key, &state.items, progress).await? == Outcome::Skipped {
            return Ok(Outcome::Skipped);
        }
        let take = async |txn: &mut Txn| {
            fence::check_unchanged(txn, at)?;
            let context = txn.decision_context();
            let Some(run) = txn.run(&key.run_id).await? else {
                return Ok(());
            };
            let (ids, limits) = (state.signal_request_ids, context.borrowed().limits);
            if let Some(delta) = run.sync_signal_request_ids(&state.items, ids, limits) {
                txn.put(
                    &key.run_id,
                    Transition {
                        delta,
                        durability: Durability::Durable,
                        ..Transition::default()
                    },
                )?;
            }
            absorb::take_non_history(txn, &key.run_id, state.non_history).await
        };
        let taken = at
            .shard
            .replicate(&key.namespace_id, &key.workflow_id, take);
        taken.await.map_err(|error| status::txn(error, key))?;
        let mut is_new = progress.events > 0;
        if !is_new {
            Box::pin(self.fill_vacancy(at, key)).await?;
        }
        for attributes in &state.activities {
            is_new |= self.activity(at, key, attributes, progress).await? == Outcome::Applied;
        }
        Ok(if is_new {
            Outcome::Applied
        } else {
            Outcome::Duplicate
        })
    }

    /// Has the events of a branch up to its end.
    async fn reach(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        items: &[cluster_core::VersionItem],
        progress: &mut Progress,
    ) -> Result<Outcome, Status> {
        branch::check(items).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let Some(last) = items.last().copied() else {
            return Ok(Outcome::Skipped);
        };
        let before = cluster_core::VersionItem {
            event_id: last.event_id.next(),
            ..last
        };
        let shared = at
            .shard
            .read(key, |run| {
                let branches = run.versions.histories.iter();
                branches
                    .filter_map(|local| branch::lowest_common_ancestor(&local.items, items))
                    .max_by_key(|item| item.event_id)
            })
            .await;
        let after = match shared {
            Ok(shared) => shared,
            Err(cluster_shard::ReadError::NotFound) => None,
            Err(error) => return Err(status::read(error)),
        };
        if after == Some(last) {
            return Ok(Outcome::Duplicate);
        }
        match self
            .close(at, key, Missing { after, before }, progress)
            .await?
        {
            Pulled::All => Ok(Outcome::Applied),
            Pulled::Gone => Ok(Outcome::Skipped),
        }
    }
}

//! Both sides of the comparison of runs between two clusters. One cluster lists a summary of each
//! run, and the other reports the runs that it is missing or has a different copy of.

use cluster_shard::Shard;
use futures::future::join_all;
use proto_ids::{ClusterName, NamespaceId, RunKey};
use proto_replication::meridian::replication::v1::{
    ListChangedRunsRequest, ListChangedRunsResponse, ListShardRunsRequest, ListShardRunsResponse,
    RunStanding,
};
use tokio::time::Instant;
use tonic::Status;

use super::ReplicationHost;
use crate::apply::status;

mod difference;
mod events;
mod flush;
mod keys;
mod listing;
mod outgoing;
mod state;

use keys::{CONCURRENCY, PAGE_MAX, execution, keys};

/// A summary lists every pending activity, so a full page of large runs would take tens of megabytes.
const PAGE_ACTIVITIES_MAX: usize = 8_000;

impl ReplicationHost {
    /// A page of the namespace's runs, or the runs that are asked for.
    pub(super) async fn shard_runs(
        &self,
        request: ListShardRunsRequest,
    ) -> Result<ListShardRunsResponse, Status> {
        let shard = self.shard(request.shard_id).await?;
        let namespace_id = NamespaceId::new(&request.namespace_id);
        let (scrub, is_background) = (request.scrub, request.is_background);
        if !request.executions.is_empty() {
            let keys = keys(&request.namespace_id, &request.executions)?;
            let runs = match scrub {
                true => self.scrubbed_standings(&shard, keys, is_background).await?,
                false => self.standings(&shard, keys, is_background).await?,
            };
            return Ok(ListShardRunsResponse {
                runs,
                ..Default::default()
            });
        }
        let after = request.after.map(|run| {
            RunKey::new(
                request.after_namespace_id.as_str(),
                run.workflow_id,
                run.run_id,
            )
        });
        let limit = usize::try_from(request.page_size)
            .unwrap_or(0)
            .clamp(1, PAGE_MAX);
        let keys = shard.runs(after, limit).await.map_err(status::shard)?;
        let mut next = keys.last().filter(|_| keys.len() == limit).cloned();
        let wanted = Vec::from_iter(keys.into_iter().filter(|k| k.namespace_id == namespace_id));
        let runs = match scrub {
            true => (self.scrubbed_standings(&shard, wanted.clone(), is_background)).await?,
            false => self.light_page(&shard, &wanted, is_background).await?,
        };
        if runs.len() < wanted.len() {
            next = wanted[..runs.len()].last().cloned();
        }
        Ok(ListShardRunsResponse {
            runs: runs.into_iter().filter(|run| !run.gone).collect(),
            next_namespace_id: next
                .as_ref()
                .map(|k| k.namespace_id.to_string())
                .unwrap_or_default(),
            next: next.as_ref().map(execution),
        })
    }

    /// Serves the request, and the requests of its batch whose shards this host serves.
    pub(super) async fn changed_runs_with_batch(
        &self,
        mut request: ListChangedRunsRequest,
    ) -> Result<ListChangedRunsResponse, Status> {
        let mut batch = std::mem::take(&mut request.batch);
        let mut response = self.changed_runs(request).await?;
        batch.retain(|other| self.deps.shards.serving(other.shard_id.into()).is_some());
        let others = batch.into_iter().map(|other| async move {
            Some((other.shard_id, self.changed_runs(other).await.ok()?))
        });
        response.batch = join_all(others).await.into_iter().flatten().collect();
        Ok(response)
    }

    /// The runs that changed since the caller looked last.
    async fn changed_runs(
        &self,
        request: ListChangedRunsRequest,
    ) -> Result<ListChangedRunsResponse, Status> {
        let shard = self.shard(request.shard_id).await?;
        let namespace_id = NamespaceId::new(&request.namespace_id);
        let Ok(after) = u64::try_from(request.after) else {
            let began = shard.changed_runs_end(&request.watch);
            if let Some(began) = began.filter(|_| !request.complete_in.is_empty()) {
                let cluster = ClusterName::new(&request.complete_in);
                self.note_complete(&shard, &namespace_id, &cluster, began);
            }
            return Ok(ListChangedRunsResponse::default());
        };
        if let Some(resumed) = self.resume_watch(&shard, &request).await {
            return Ok(resumed);
        }
        let changed = shard.changed_runs(&namespace_id, &request.watch, after, PAGE_MAX);
        Ok(ListChangedRunsResponse {
            began: changed.began,
            through: i64::try_from(changed.through).unwrap_or(i64::MAX),
            runs: self.standings(&shard, changed.runs, false).await?,
            more: changed.more,
            resumed: None,
            sent_again_per_second: self.sent_again.per_second(shard.id(), &namespace_id),
            unchanged_shard_ids: self.unchanged_shards(&namespace_id, &request),
            batch: Default::default(),
        })
    }

    /// Returns the request's other shards that this host serves, and that have no changes.
    fn unchanged_shards(&self, id: &NamespaceId, request: &ListChangedRunsRequest) -> Vec<i32> {
        let unchanged = request.other_shards.iter().filter(|position| {
            let shard = self.deps.shards.serving(position.shard_id.into());
            let watched = shard.zip(u64::try_from(position.after).ok());
            watched.is_some_and(|(shard, after)| shard.is_unchanged(id, &request.watch, after))
        });
        unchanged.map(|position| position.shard_id).collect()
    }

    /// A cluster lacks nothing of a namespace. Once that is so of all that both share, it counts no longer as one
    /// that came back empty.
    fn note_complete(
        &self,
        shard: &Shard,
        namespace_id: &NamespaceId,
        cluster: &ClusterName,
        since: Instant,
    ) {
        let here = self.deps.clusters.current_name();
        let all = self.deps.registry.all().into_iter();
        let needed = all.filter(|n| {
            n.is_replicated() && !n.is_deleted() && n.lives_in(&here) && n.lives_in(cluster)
        });
        let needed: Vec<_> = needed.map(|n| n.id.clone()).collect();
        shard.replication_complete(cluster, namespace_id, &needed, since);
    }

    /// Summarizes the first of these runs, until they have [`PAGE_ACTIVITIES_MAX`] pending activities.
    async fn light_page(
        &self,
        shard: &Shard,
        keys: &[RunKey],
        is_background: bool,
    ) -> Result<Vec<RunStanding>, Status> {
        let mut runs: Vec<RunStanding> = Vec::with_capacity(keys.len());
        for keys in keys.chunks(CONCURRENCY) {
            runs.extend(self.standings(shard, keys.to_vec(), is_background).await?);
            if PAGE_ACTIVITIES_MAX <= runs.iter().map(|run| run.activities.len()).sum() {
                break;
            }
        }
        Ok(runs)
    }
}

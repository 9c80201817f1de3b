//! Serves the shards' change logs and run keys to the standing verification and to backups.

use cluster_shard::{LogPage, LogPosition, LogRead, Shard, backup_reader};
use namespaces::ClusterInfo;
use proto_ids::{ClusterName, NamespaceId, RunKey};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, ListChangedRunsRequest, ListChangedRunsResponse, ListShardRunKeysRequest,
    ListShardRunKeysResponse, PollShardChangesRequest, PollShardChangesResponse, RunCountChange,
    ShardChanges, ShardProgress, ShardRunKey,
};
use tonic::Status;

use super::ReplicationHost;
use crate::apply::status;

/// The entries that the logs of all shards of a cluster keep.
const CLUSTER_CAPACITY: usize = 1_000_000;
/// The least that one shard keeps.
const SHARD_CAPACITY_MIN: usize = 2_000;
/// The most keys in one page.
const KEYS_MAX: usize = 1_000;

impl ReplicationHost {
    /// Reads the change logs of all shards that this host owns. Does not call the store.
    pub(super) fn poll_changes(
        &self,
        request: &PollShardChangesRequest,
    ) -> Result<PollShardChangesResponse, Status> {
        let (name, remote) = match request.namespace_ids.as_slice() {
            [id] if request.for_backup => (backup_reader(&NamespaceId::new(id)), None),
            _ => {
                let name = ClusterName::new(&request.remote_cluster);
                let remote = self.deps.clusters.get(&name).ok_or_else(|| {
                    Status::failed_precondition(format!("cluster {name} is unknown to this host"))
                })?;
                (name, Some(remote))
            }
        };
        let shard_count = self.deps.clusters.current().shard_count.max(1) as usize;
        let mut read = LogRead {
            cluster: name,
            namespaces: request.namespace_ids.iter().map(NamespaceId::new).collect(),
            limit: request.limit as usize,
            capacity: (CLUSTER_CAPACITY / shard_count).max(SHARD_CAPACITY_MIN),
            recheck_received: request.recheck_received,
            ..LogRead::default()
        };
        let mut response = PollShardChangesResponse::default();
        let shards = self.deps.shards.owned().into_iter();
        for shard in shards.filter(|shard| !shard.is_closed()) {
            let mut changes = ShardChanges::default();
            if !request.progress_only {
                let index = (shard.id().get() - 1) as usize;
                read.after = log_position(request.positions.get(index));
                read.stored = log_position(request.stored_positions.get(index));
                let Some(mut page) = shard.read_change_log(&read) else {
                    continue;
                };
                if !request.for_backup {
                    page.deleted.clear();
                }
                changes = page_to_wire(page);
            }
            changes.progress = Some(match &remote {
                Some(remote) => progress(&shard, remote),
                None => ShardProgress {
                    shard_id: shard.id().get(),
                    ..ShardProgress::default()
                },
            });
            response.shards.push(changes);
        }
        Ok(response)
    }

    /// Returns a page of the keys of all runs of a shard.
    pub(super) async fn run_keys(
        &self,
        request: ListShardRunKeysRequest,
    ) -> Result<ListShardRunKeysResponse, Status> {
        let shard = self.shard(request.shard_id).await?;
        let after = request.after;
        let after = after.map(|key| RunKey::new(key.namespace_id, key.workflow_id, key.run_id));
        let limit = (request.page_size as usize).clamp(1, KEYS_MAX);
        let keys = shard.runs(after, limit).await.map_err(status::shard)?;
        Ok(ListShardRunKeysResponse {
            more: keys.len() == limit,
            runs: keys.iter().map(key_to_wire).collect(),
        })
    }

    /// Starts the request's watch from a position in a change log. Returns `None` if the request
    /// names no position, or if the log does not reach back to it.
    pub(super) async fn resume_watch(
        &self,
        shard: &Shard,
        request: &ListChangedRunsRequest,
    ) -> Option<ListChangedRunsResponse> {
        let after = log_position(Some(request.resume_after.as_ref()?));
        let id = NamespaceId::new(&request.namespace_id);
        let (changed, count) = shard
            .watch_from_change_log(&id, &request.watch, after)
            .await?;
        Some(ListChangedRunsResponse {
            began: true,
            through: after.position.cast_signed(),
            more: changed > 0,
            sent_again_per_second: self.sent_again.per_second(shard.id(), &id),
            resumed: Some(RunCountChange {
                namespace_id: request.namespace_id.clone(),
                runs: count.runs,
                closed_runs: count.closed_runs,
            }),
            ..Default::default()
        })
    }
}

/// The instance id is 0 while the shard loads its change log.
fn progress(shard: &Shard, remote: &ClusterInfo) -> ShardProgress {
    let readers = shard.replication_readers_of(&remote.name, remote.shard_count);
    let acked = readers.iter().map(|(_, reader)| reader.acked).min();
    let (instance, earlier) = shard.instances().unwrap_or_default();
    ShardProgress {
        shard_id: shard.id().get(),
        instance_id: instance.log_id,
        position: instance.position,
        earlier_instances: earlier.into_iter().map(position_to_wire).collect(),
        earlier_instance_ids: Vec::new(),
        end_task_id: shard.replication_watermark().borrow().get(),
        acked_task_id: acked.unwrap_or_default().get(),
        needs_resync: readers.iter().any(|(_, reader)| reader.needs_resync),
    }
}

fn log_position(wire: Option<&ChangeLogPosition>) -> LogPosition {
    wire.map_or_else(LogPosition::default, |wire| LogPosition {
        log_id: wire.log_id,
        position: wire.position,
    })
}

fn position_to_wire(at: LogPosition) -> ChangeLogPosition {
    ChangeLogPosition {
        log_id: at.log_id,
        position: at.position,
    }
}

fn page_to_wire(page: LogPage) -> ShardChanges {
    let counts = page.counts.iter().map(|(id, count)| RunCountChange {
        namespace_id: id.to_string(),
        runs: count.runs,
        closed_runs: count.closed_runs,
    });
    ShardChanges {
        progress: None,
        position: Some(position_to_wire(page.through)),
        is_lost: page.is_lost,
        more: page.more,
        unread_age: Some(time::duration_to_proto(page.unread_age)),
        runs: page.runs.iter().map(key_to_wire).collect(),
        counts: counts.collect(),
        deleted_runs: page.deleted.iter().map(key_to_wire).collect(),
    }
}

fn key_to_wire(key: &RunKey) -> ShardRunKey {
    ShardRunKey {
        namespace_id: key.namespace_id.to_string(),
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
    }
}

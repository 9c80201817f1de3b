//! The admin RPCs that inspect or operate a history host and its shards. The other shard-bound
//! admin RPCs belong to replication.

use cluster_rpc::status as statuses;
use cluster_runtime::Settings;
use cluster_shard::{Removal, Shard, ShardError, Shards};
use namespaces::{Clusters, Registry};
use proto_ids::{RunKey, ShardId, TaskId, Timestamp};
use proto_messages::{
    temporal::server::api::{health::v1::ServiceHealthDetail, namespace::v1::NamespaceCacheInfo},
    time,
};
use proto_replication::temporal::server::api::adminservice::v1::*;
use proto_services::temporal::server::api::adminservice::v1::admin_service_server::AdminService;
use tonic::{Request, Response, Status};

use crate::error::{self, HistoryError};

mod health;

/// Temporal's numbers of the task categories.
const TRANSFER: i32 = 1;
const TIMER: i32 = 2;
const REPLICATION: i32 = 3;
const VISIBILITY: i32 = 4;

/// Serves `CloseShard`, `DescribeHistoryHost`, `DeepHealthCheck` and `RemoveTask`.
pub struct HostAdmin {
    /// The shards of this process.
    pub shards: Shards,
    /// Namespaces.
    pub registry: Registry,
    /// The cluster directory.
    pub clusters: Clusters,
    /// Live settings.
    pub settings: Settings,
    /// The address of this host, as admin tools display it.
    pub address: String,
}

impl HostAdmin {
    async fn shard(&self, id: i32) -> Result<Shard, Status> {
        let count = self.clusters.current().shard_count;
        if !(1..=count).contains(&id) {
            return Err(statuses::invalid_argument(format!(
                "shard {id} does not exist; shards are numbered from 1 to {count}"
            )));
        }
        let found = self.shards.shard(ShardId::new(id)).await;
        found.map_err(shard_status)
    }
}

#[proto_async_impl::async_impl]
impl AdminService for HostAdmin {
    async fn close_shard(
        &self,
        request: Request<CloseShardRequest>,
    ) -> Result<Response<CloseShardResponse>, Status> {
        let shard = self.shard(request.into_inner().shard_id).await?;
        self.shards.close(shard).await;
        Ok(Response::new(CloseShardResponse {}))
    }

    async fn describe_history_host(
        &self,
        request: Request<DescribeHistoryHostRequest>,
    ) -> Result<Response<DescribeHistoryHostResponse>, Status> {
        let shard_id = request.into_inner().shard_id;
        if shard_id != 0 {
            // Who does not own it sends the caller on.
            self.shard(shard_id).await?;
        }
        let owned = self.shards.owned();
        let namespaces = self.registry.count() as i64;
        Ok(Response::new(DescribeHistoryHostResponse {
            shards_number: owned.len() as i32,
            shard_ids: owned.iter().map(|shard| shard.id().get()).collect(),
            namespace_cache: Some(NamespaceCacheInfo {
                items_in_cache_by_id_count: namespaces,
                items_in_cache_by_name_count: namespaces,
            }),
            address: self.address.clone(),
        }))
    }

    async fn deep_health_check(
        &self,
        _: Request<DeepHealthCheckRequest>,
    ) -> Result<Response<DeepHealthCheckResponse>, Status> {
        let host = self.health().await;
        Ok(Response::new(DeepHealthCheckResponse {
            state: host.state,
            services: vec![ServiceHealthDetail {
                hosts: vec![host],
                ..ServiceHealthDetail::default()
            }],
        }))
    }

    async fn remove_task(
        &self,
        request: Request<RemoveTaskRequest>,
    ) -> Result<Response<RemoveTaskResponse>, Status> {
        let request = request.into_inner();
        let due = request.visibility_time.as_ref();
        let due = due.map_or(Timestamp::ZERO, time::from_proto);
        if request.task_id < 0 || due < Timestamp::ZERO {
            return Err(statuses::invalid_argument(
                "Invalid task key: the task ID and time must not be negative",
            ));
        }
        let (shard, id) = (
            self.shard(request.shard_id).await?,
            TaskId::new(request.task_id),
        );
        let removal = match request.category {
            TRANSFER => shard.remove_transfer_task(id),
            TIMER if due.is_zero() => {
                return Err(statuses::invalid_argument(
                    "Invalid task key: a timer requires a task ID and a visibility time",
                ));
            }
            TIMER => shard.remove_timer_task(id, due),
            REPLICATION | VISIBILITY => {
                return Err(statuses::unimplemented(
                    "replication and visibility tasks cannot be removed; tasks that keep failing move to the \
                     DLQ automatically",
                ));
            }
            other => {
                let text = format!("Invalid task category ID: {other}");
                return Err(statuses::invalid_argument(text));
            }
        };
        match removal.map_err(shard_status)? {
            Removal::Gone => Ok(Response::new(RemoveTaskResponse {})),
            Removal::NotNear => Err(statuses::failed_precondition(
                "a timer can be removed only when it is nearly due, or overdue",
            )),
        }
    }
}

fn shard_status(error: ShardError) -> Status {
    match error {
        // Operators get the full text, and no run is involved.
        ShardError::Rejected(_) => statuses::invalid_argument(error.to_string()),
        ShardError::Corrupt(_) => Status::data_loss(error.to_string()),
        other => error::status(HistoryError::Shard(other), &RunKey::default()),
    }
}

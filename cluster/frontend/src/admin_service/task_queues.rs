//! Single partitions and stored tasks of task queues, for Temporal's debugging tool.

use cluster_rpc::status;
use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::{
        api::{
            enums::v1::{TaskQueueKind, TaskQueueType},
            taskqueue::v1::TaskQueue,
            workflowservice::v1 as api,
        },
        server::api::taskqueue::v1::*,
    },
};
use proto_replication::temporal::server::api::adminservice::v1::*;
use tonic::Status;

use crate::{
    edge::ServeHere, frontend::Host, operator_service::search_attributes::stored, validate,
};

/// Tasks in one answer.
const PAGE_MAX: u32 = 1_000;

/// The queue that a partition belongs to, or that it is when it is sticky.
fn queue_of(
    host: &Host,
    namespace: &str,
    partition: &TaskQueuePartition,
) -> Result<Option<TaskQueue>, Status> {
    let name = partition.task_queue.clone();
    let mut queue = match partition.sticky_name.is_empty() {
        true => TaskQueue {
            name,
            ..Default::default()
        },
        false => TaskQueue {
            name: partition.sticky_name.clone(),
            kind: TaskQueueKind::Sticky.into(),
            normal_name: name,
        },
    };
    validate::task_queue(Some(&mut queue), host.limits(namespace))?;
    Ok(Some(queue))
}

/// An unset type means workflow tasks, as in the public API.
fn kind(named: TaskQueueType) -> i32 {
    named.max(TaskQueueType::Workflow).into()
}

impl ServeHere for DescribeTaskQueuePartitionRequest {
    async fn serve(self, host: &Host) -> Result<DescribeTaskQueuePartitionResponse, Status> {
        let partition = self.task_queue_partition.unwrap_or_default();
        let request = matching::DescribeTaskQueueRequest {
            unversioned_only: false,
            version: None,
            namespace_id: stored(host, &self.namespace).await?.id.to_string(),
            partition: Some(partition.normal_partition_id),
            request: Some(api::DescribeTaskQueueRequest {
                task_queue: queue_of(host, &self.namespace, &partition)?,
                task_queue_type: kind(partition.task_queue_type()),
                report_stats: true,
                ..Default::default()
            }),
        };
        let described = host.matching.describe_task_queue(request).await?;
        let unversioned = TaskQueueVersionInfoInternal {
            physical_task_queue_info: Some(PhysicalTaskQueueInfo {
                pollers: described.pollers,
                task_queue_stats: described.stats,
                task_queue_stats_by_priority_key: described.stats_by_priority_key,
            }),
        };
        Ok(DescribeTaskQueuePartitionResponse {
            versions_info_internal: [(String::new(), unversioned)].into(),
        })
    }
}

impl ServeHere for ForceUnloadTaskQueuePartitionRequest {
    async fn serve(self, host: &Host) -> Result<ForceUnloadTaskQueuePartitionResponse, Status> {
        let partition = self.task_queue_partition.unwrap_or_default();
        let request = matching::UnloadPartitionRequest {
            namespace_id: stored(host, &self.namespace).await?.id.to_string(),
            task_queue: queue_of(host, &self.namespace, &partition)?,
            task_queue_type: kind(partition.task_queue_type()),
            partition: partition.normal_partition_id,
        };
        let was_loaded = host.matching.unload_partition(request).await?.was_loaded;
        Ok(ForceUnloadTaskQueuePartitionResponse { was_loaded })
    }
}

impl ServeHere for GetTaskQueueTasksRequest {
    async fn serve(self, host: &Host) -> Result<GetTaskQueueTasksResponse, Status> {
        let root = TaskQueuePartition {
            task_queue: self.task_queue.clone(),
            ..Default::default()
        };
        let after = read_token(&self.next_page_token)
            .ok_or_else(|| status::invalid_argument("Invalid NextPageToken."))?;
        let limit = match u32::try_from(self.batch_size) {
            Ok(0) | Err(_) => PAGE_MAX,
            Ok(asked) => asked.min(PAGE_MAX),
        };
        let request = matching::ReadBacklogRequest {
            namespace_id: stored(host, &self.namespace).await?.id.to_string(),
            task_queue: queue_of(host, &self.namespace, &root)?,
            task_queue_type: kind(self.task_queue_type()),
            after_priority: Some(after.priority),
            after_turn: after.turn,
            after_task_id: after.task_id,
            limit,
        };
        let mut tasks = host.matching.read_backlog(request).await?.tasks;
        let token = tasks.get(limit as usize - 1).map(token_after);
        // Tasks come in dispatch order, so any page can have ids outside the range.
        tasks.retain(|task| {
            self.min_task_id <= task.task_id
                && (self.max_task_id == 0 || task.task_id < self.max_task_id)
        });
        Ok(GetTaskQueueTasksResponse {
            next_page_token: token.unwrap_or_default().into(),
            tasks: tasks.into_iter().map(allocated).collect(),
        })
    }
}

fn token_after(task: &matching::BacklogTask) -> Vec<u8> {
    let fields = [task.priority.into(), task.turn, task.task_id];
    fields.map(i64::to_be_bytes).concat()
}

/// Returns the position of the last task of the previous page.
fn read_token(token: &[u8]) -> Option<matching::BacklogTask> {
    let [priority, turn, task_id] = match token.as_chunks() {
        ([], []) => [0; 3],
        // The token of releases before 0.6.0.
        ([task_id], []) => [0, 0, i64::from_be_bytes(*task_id)],
        (&[priority, turn, task_id], []) => [priority, turn, task_id].map(i64::from_be_bytes),
        _ => return None,
    };
    Some(matching::BacklogTask {
        priority: priority.try_into().ok()?,
        turn,
        task_id,
        task: None,
    })
}

fn allocated(stored: matching::BacklogTask) -> AllocatedTaskInfo {
    let data = stored.task.map(|task| {
        let execution = task.execution.unwrap_or_default();
        TaskInfo {
            namespace_id: task.namespace_id,
            workflow_id: execution.workflow_id,
            run_id: execution.run_id,
            scheduled_event_id: task.scheduled_event_id,
            create_time: task.created_time,
            stamp: task.stamp,
            priority: task.priority,
        }
    });
    AllocatedTaskInfo {
        data,
        task_id: stored.task_id,
    }
}

/// It is part of the namespace, so all partitions have the same.
impl ServeHere for GetTaskQueueUserDataRequest {
    async fn serve(self, host: &Host) -> Result<GetTaskQueueUserDataResponse, Status> {
        let namespace = stored(host, &self.namespace).await?;
        let kind = kind(self.task_queue_type());
        let kept = namespace.worker_versioning.get(&self.task_queue);
        let data = TaskQueueTypeUserData {
            config: namespace.task_queue_config(&self.task_queue, kind).cloned(),
            ..kept
                .and_then(|kept| kept.per_type.get(&kind).cloned())
                .unwrap_or_default()
        };
        if data == TaskQueueTypeUserData::default() {
            return Ok(Default::default());
        }
        Ok(GetTaskQueueUserDataResponse {
            user_data: Some(data),
            version: namespace.config_version,
        })
    }
}

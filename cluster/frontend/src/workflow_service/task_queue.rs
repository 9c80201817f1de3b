//! DescribeTaskQueue, UpdateTaskQueueConfig and ListTaskQueuePartitions.

use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::api::{
        enums::v1::TaskQueueType,
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            DescribeTaskQueueRequest, DescribeTaskQueueResponse, ListTaskQueuePartitionsRequest,
            ListTaskQueuePartitionsResponse, UpdateTaskQueueConfigRequest,
            UpdateTaskQueueConfigResponse,
        },
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits, refusal, validate,
};

impl Serve for DescribeTaskQueueRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<DescribeTaskQueueResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::task_queue(self.task_queue.as_mut(), limits)?;
        if self.task_queue_type == TaskQueueType::Unspecified as i32 {
            self.task_queue_type = TaskQueueType::Workflow as i32;
        }
        let request = matching::DescribeTaskQueueRequest {
            unversioned_only: false,
            version: None,
            partition: None,
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.matching
            .describe_task_queue(call.onward(request))
            .await
    }
}

impl Serve for UpdateTaskQueueConfigRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<UpdateTaskQueueConfigResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let mut queue = TaskQueue {
            name: self.task_queue.clone(),
            ..Default::default()
        };
        validate::task_queue(Some(&mut queue), limits)?;
        if self.task_queue_type == TaskQueueType::Unspecified as i32 {
            self.task_queue_type = TaskQueueType::Workflow as i32;
        }
        validate::task_queue_config(&self, limits)?;
        let most = limits.get(&limits::FAIRNESS_WEIGHTS);
        let manager = host.manager_for(&call.headers);
        let actor = call.actor.as_deref().cloned().unwrap_or_default();
        let entry = host.audit_begin(actor, &self).await?;
        let changed = manager.configure_task_queue(&self, most).await;
        let changed = changed.map_err(refusal::of_change);
        host.audit_end(entry, changed.as_ref().err(), None).await;
        let changed = changed?;
        let config = changed.task_queue_config(&self.task_queue, self.task_queue_type);
        Ok(UpdateTaskQueueConfigResponse {
            config: Some(config.cloned().unwrap_or_default()),
        })
    }
}

impl Serve for ListTaskQueuePartitionsRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<ListTaskQueuePartitionsResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::task_queue(self.task_queue.as_mut(), limits)?;
        let request = matching::ListTaskQueuePartitionsRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.matching
            .list_task_queue_partitions(call.onward(request))
            .await
    }
}

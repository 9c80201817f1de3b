//! DescribeTaskQueue for one kind of queue: its pollers, backlog and limits.

use proto_messages::temporal::api::{
    enums::v1::DescribeTaskQueueMode,
    taskqueue::v1::{TaskIdBlock, TaskQueueStatus},
    workflowservice::v1::{self as api, describe_task_queue_response::EffectiveRateLimit},
};
use tonic::Status;

use super::{DescribeTaskQueueRequest, MatchingService, WORKFLOW, no_queue};
use crate::{
    partition,
    queue::{Queue, total},
};

impl MatchingService {
    #[expect(deprecated, reason = "clients of the older mode still ask for it")]
    pub(super) async fn describe(
        &self,
        request: DescribeTaskQueueRequest,
    ) -> Result<api::DescribeTaskQueueResponse, Status> {
        let api_request = request.request.as_ref().ok_or_else(no_queue)?;
        if api_request.api_mode() == DescribeTaskQueueMode::Enhanced {
            return self
                .describe_versions(&request.namespace_id, api_request)
                .await;
        }
        let kind = api_request.task_queue_type.max(WORKFLOW);
        let queue = self
            .queue(
                &request.namespace_id,
                api_request.task_queue.as_ref(),
                kind,
                request.partition.unwrap_or(0),
                request.version.clone(),
            )
            .await?;
        let is_whole = request.version.is_none() && !request.unversioned_only;
        if api_request.report_stats && is_whole {
            self.engine.load_backlogs(queue.base()).await?;
        }
        let members = match is_whole {
            true => self.engine.family(queue.base()),
            false => vec![queue.clone()],
        };
        let mut parts = Vec::new();
        if api_request.report_stats {
            for member in &members {
                self.engine.count_backlog(member).await?;
                parts.extend(member.stats_by_priority());
            }
            // The versions share the limits, so one that uses them up limits all the others.
            let family = self.engine.family(queue.base());
            let is_limited = family.iter().any(|member| member.is_rate_limited());
            for (_, stats) in &mut parts {
                stats.rate_limiting_active |= is_limited;
            }
        }
        if api_request.report_stats && request.partition.is_none() && self.may_have_children(&queue)
        {
            let children = 1..self.partition_count(&partition::READ, queue.base());
            let children = children.map(|nth| {
                // Each partition's owner responds: loading it here would take it from that host.
                self.engine
                    .matching
                    .describe_task_queue(DescribeTaskQueueRequest {
                        partition: Some(nth),
                        ..request.clone()
                    })
            });
            for child in futures::future::try_join_all(children).await? {
                parts.extend(child.stats_by_priority_key);
            }
        }
        let mut by_priority = std::collections::HashMap::default();
        for (priority, stats) in parts {
            let sum = by_priority.entry(priority).or_default();
            *sum = total([&*sum, &stats]);
        }
        let ttl = self.engine.setting(&crate::polls::POLLER_TTL, queue.base());
        let polled = members.iter().find(|member| member.has_worker());
        let (limit, source) = polled.unwrap_or(&queue).effective_limit();
        Ok(api::DescribeTaskQueueResponse {
            pollers: members
                .iter()
                .flat_map(|member| member.pollers(ttl))
                .collect(),
            versioning_info: self.engine.route(queue.base()).map(|route| route.info()),
            config: match api_request.report_config {
                true => self.engine.config_of(&queue),
                false => None,
            },
            effective_rate_limit: Some(EffectiveRateLimit {
                requests_per_second: limit as f32,
                rate_limit_source: source.into(),
            }),
            stats: api_request
                .report_stats
                .then(|| total(by_priority.values())),
            stats_by_priority_key: by_priority,
            task_queue_status: api_request
                .include_task_queue_status
                .then(|| status_of(&queue, limit)),
            ..Default::default()
        })
    }
}

fn status_of(queue: &Queue, rate_limit: f64) -> TaskQueueStatus {
    let (ack, read) = queue.ids();
    TaskQueueStatus {
        backlog_count_hint: queue.backlog_hint(),
        read_level: read.get(),
        ack_level: ack.get(),
        rate_per_second: rate_limit,
        task_id_block: Some(TaskIdBlock {
            start_id: ack.get() + 1,
            end_id: read.get(),
        }),
    }
}

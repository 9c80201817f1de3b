//! DescribeTaskQueue in both of its modes: one kind of queue with what is asked about it, or, in the older
//! enhanced mode, several kinds by version. That mode reports all Worker Deployment Versions as one unversioned queue.

use proto_messages::temporal::api::{
    enums::v1::{BuildIdTaskReachability, DescribeTaskQueueMode, TaskQueueKind},
    taskqueue::v1::{TaskIdBlock, TaskQueueStatus, TaskQueueTypeInfo, TaskQueueVersionInfo},
    workflowservice::v1::{self as api, describe_task_queue_response::EffectiveRateLimit},
};
use tonic::Status;

use cluster_deployments::Version;
use cluster_rpc::status;

use super::{ACTIVITY, DescribeTaskQueueRequest, MatchingService, WORKFLOW};
use crate::{
    partition,
    queue::{Queue, total},
};

/// Under this name the unversioned queue stands among the versions.
const UNVERSIONED: &str = "";

impl MatchingService {
    #[expect(deprecated, reason = "clients of the older mode still ask for it")]
    pub(super) async fn describe(
        &self,
        namespace_id: &str,
        api_request: api::DescribeTaskQueueRequest,
        partition: Option<i32>,
        version: Option<Version>,
    ) -> Result<api::DescribeTaskQueueResponse, Status> {
        if api_request.api_mode() == DescribeTaskQueueMode::Enhanced {
            return self.describe_versions(namespace_id, api_request).await;
        }
        let kind = api_request.task_queue_type.max(WORKFLOW);
        let queue = self
            .queue(
                namespace_id,
                api_request.task_queue.as_ref(),
                kind,
                partition.unwrap_or(0),
                version.clone(),
            )
            .await?;
        if api_request.report_stats && version.is_none() {
            self.engine.load_backlogs(queue.base()).await?;
        }
        let members = match version {
            Some(_) => vec![queue.clone()],
            None => self.engine.family(queue.base()),
        };
        let mut parts = Vec::new();
        if api_request.report_stats {
            for member in &members {
                parts.extend(member.stats_by_priority(self.engine.unread(member).await?));
            }
        }
        if api_request.report_stats && partition.is_none() && self.may_have_children(&queue) {
            let children = 1..self.partition_count(&partition::READ, queue.base());
            let children = children.map(|nth| {
                self.described_by_owner(
                    namespace_id,
                    api_request.clone(),
                    Some(nth),
                    version.clone(),
                )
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
        let polled = members.iter().find(|member| member.has_worker());
        let (limit, source) = polled.unwrap_or(&queue).effective_limit();
        Ok(api::DescribeTaskQueueResponse {
            pollers: members.iter().flat_map(|member| member.pollers()).collect(),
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
                .then(|| status_of(&queue)),
            ..Default::default()
        })
    }

    /// Asks the host that has the part in question: to load it here would take it from that one.
    async fn described_by_owner(
        &self,
        namespace_id: &str,
        request: api::DescribeTaskQueueRequest,
        partition: Option<i32>,
        version: Option<Version>,
    ) -> Result<api::DescribeTaskQueueResponse, Status> {
        let request = DescribeTaskQueueRequest {
            version,
            namespace_id: namespace_id.to_owned(),
            request: Some(request),
            partition,
        };
        self.engine.matching.describe_task_queue(request).await
    }

    #[expect(
        deprecated,
        reason = "the whole mode is deprecated, and the CLI still asks in it"
    )]
    async fn describe_versions(
        &self,
        namespace_id: &str,
        api_request: api::DescribeTaskQueueRequest,
    ) -> Result<api::DescribeTaskQueueResponse, Status> {
        let queue = api_request.task_queue.as_ref();
        if queue.is_some_and(|q| q.kind == TaskQueueKind::Sticky as i32) {
            return Err(status::invalid_argument(
                "Enhanced DescribeTaskQueue is not valid for a sticky queue, use api mode UNSPECIFIED \
                 or the normal queue name.",
            ));
        }
        let builds = api_request
            .versions
            .as_ref()
            .map_or(&[][..], |v| v.build_ids.as_slice());
        let is_named = |build: &&String| build.as_str() != UNVERSIONED;
        if api_request.report_task_reachability && builds.iter().any(|build| is_named(&build)) {
            return Err(status::unimplemented(
                "task reachability of build IDs is not supported by this server",
            ));
        }
        let kinds = match api_request.task_queue_types.as_slice() {
            [] => vec![WORKFLOW, ACTIVITY],
            kinds => kinds.to_vec(),
        };
        let mut unversioned = TaskQueueVersionInfo::default();
        if api_request.report_task_reachability {
            // New runs of a queue without versions go there.
            unversioned.task_reachability = BuildIdTaskReachability::Reachable as i32;
        }
        for kind in kinds {
            let of_kind = api::DescribeTaskQueueRequest {
                task_queue: queue.cloned(),
                task_queue_type: kind,
                report_stats: api_request.report_stats,
                ..Default::default()
            };
            let described = self
                .described_by_owner(namespace_id, of_kind, None, None)
                .await?;
            let info = TaskQueueTypeInfo {
                pollers: match api_request.report_pollers {
                    true => described.pollers,
                    false => Vec::new(),
                },
                stats: described.stats,
            };
            unversioned.types_info.insert(kind, info);
        }
        let mut versions: std::collections::HashMap<_, _> = builds
            .iter()
            .filter(is_named)
            .map(|build| (build.clone(), TaskQueueVersionInfo::default()))
            .collect();
        let wants_unversioned = api_request
            .versions
            .as_ref()
            .is_none_or(|v| v.unversioned || v.all_active || versions.len() < v.build_ids.len());
        if wants_unversioned || builds.is_empty() {
            versions.insert(UNVERSIONED.to_owned(), unversioned);
        }
        Ok(api::DescribeTaskQueueResponse {
            versions_info: versions,
            ..Default::default()
        })
    }
}

fn status_of(queue: &Queue) -> TaskQueueStatus {
    let (ack, read) = queue.ids();
    TaskQueueStatus {
        backlog_count_hint: queue.backlog_count(),
        read_level: read.get(),
        ack_level: ack.get(),
        rate_per_second: 100_000.0,
        task_id_block: Some(TaskIdBlock {
            start_id: ack.get() + 1,
            end_id: read.get(),
        }),
    }
}

//! DescribeTaskQueue in the enhanced mode, which reports several kinds of queue by version. The mode
//! names a Worker Deployment Version `deployment:build`.

#![expect(
    deprecated,
    reason = "the whole mode is deprecated, and the CLI still uses it"
)]

use std::collections::BTreeMap;

use cluster_deployments::{Version, version};
use cluster_rpc::status;
use proto_messages::temporal::api::{
    enums::v1::{BuildIdTaskReachability, TaskQueueKind},
    taskqueue::v1::{TaskQueueTypeInfo, TaskQueueVersionInfo},
    workflowservice::v1 as api,
};
use tonic::Status;

use super::{ACTIVITY, DescribeTaskQueueRequest, MatchingService, WORKFLOW, key_of};

/// The name of the unversioned queue among the versions.
const UNVERSIONED: &str = "";

impl MatchingService {
    pub(super) async fn describe_versions(
        &self,
        namespace_id: &str,
        request: &api::DescribeTaskQueueRequest,
    ) -> Result<api::DescribeTaskQueueResponse, Status> {
        check(request)?;
        let selection = request.versions.clone().unwrap_or_default();
        let builds = &selection.build_ids;
        let mut response = api::DescribeTaskQueueResponse::default();
        let all = &mut response.versions_info;
        if selection.unversioned
            || selection.all_active
            || builds.is_empty()
            || builds.iter().any(String::is_empty)
        {
            let (mut info, _) = self.describe_version(namespace_id, request, None).await?;
            if request.report_task_reachability {
                // New runs of a queue without versions go there.
                info.task_reachability = BuildIdTaskReachability::Reachable as i32;
            }
            all.insert(UNVERSIONED.to_owned(), info);
        }
        let known = self.known_versions(namespace_id, request);
        for build in builds.iter().filter(|build| !build.is_empty()) {
            if !known.values().any(|version| is_named(version, build)) {
                all.insert(build.clone(), TaskQueueVersionInfo::default());
            }
        }
        for (id, version) in known {
            let is_selected = builds.iter().any(|build| is_named(&version, build));
            if is_selected || selection.all_active {
                let described = self.describe_version(namespace_id, request, Some(version));
                let (info, is_active) = described.await?;
                if is_selected || is_active {
                    all.insert(id, info);
                }
            }
        }
        Ok(response)
    }

    /// Returns the versions that have polled the task queue, by id. Only these are described, so
    /// that a request cannot create queues for arbitrary names.
    fn known_versions(
        &self,
        namespace_id: &str,
        request: &api::DescribeTaskQueueRequest,
    ) -> BTreeMap<String, Version> {
        let key = |kind: &i32| key_of(namespace_id, request.task_queue.as_ref(), *kind, 0);
        let routes = kinds(request)
            .iter()
            .filter_map(|kind| self.engine.route(&key(kind)));
        let versions = routes.flat_map(|route| route.versions.clone());
        versions.map(|own| (version::id(&own), own)).collect()
    }

    /// Describes a version, or the unversioned queue. Also returns whether it has pollers or tasks.
    async fn describe_version(
        &self,
        namespace_id: &str,
        request: &api::DescribeTaskQueueRequest,
        version: Option<Version>,
    ) -> Result<(TaskQueueVersionInfo, bool), Status> {
        let (mut info, mut is_active) = (TaskQueueVersionInfo::default(), false);
        for &kind in kinds(request) {
            let of_kind = DescribeTaskQueueRequest {
                namespace_id: namespace_id.to_owned(),
                request: Some(api::DescribeTaskQueueRequest {
                    task_queue: request.task_queue.clone(),
                    task_queue_type: kind,
                    report_stats: request.report_stats || version.is_some(),
                    ..Default::default()
                }),
                partition: None,
                version: version.clone(),
                unversioned_only: version.is_none(),
            };
            // Each kind of queue may have another owner.
            let described = self.engine.matching.describe_task_queue(of_kind).await?;
            let backlog = described
                .stats
                .as_ref()
                .map_or(0, |stats| stats.approximate_backlog_count);
            is_active |= 0 < backlog || !described.pollers.is_empty();
            let shown = TaskQueueTypeInfo {
                pollers: match request.report_pollers {
                    true => described.pollers,
                    false => Vec::new(),
                },
                stats: described.stats.filter(|_| request.report_stats),
            };
            info.types_info.insert(kind, shown);
        }
        Ok((info, is_active))
    }
}

fn check(request: &api::DescribeTaskQueueRequest) -> Result<(), Status> {
    let queue = request.task_queue.as_ref();
    if queue.is_some_and(|queue| queue.kind() == TaskQueueKind::Sticky) {
        return Err(status::invalid_argument(
            "Enhanced DescribeTaskQueue is not valid for a sticky queue, use api mode UNSPECIFIED \
             or the normal queue name.",
        ));
    }
    let mut builds = request
        .versions
        .iter()
        .flat_map(|selection| &selection.build_ids);
    if request.report_task_reachability && builds.any(|build| !build.is_empty()) {
        return Err(status::unimplemented(
            "task reachability of build IDs is not supported by this server",
        ));
    }
    Ok(())
}

fn kinds(request: &api::DescribeTaskQueueRequest) -> &[i32] {
    match request.task_queue_types.as_slice() {
        [] => &[WORKFLOW, ACTIVITY],
        kinds => kinds,
    }
}

/// Whether `name` is the version's id in either form, or its build id.
fn is_named(own: &Version, name: &str) -> bool {
    own.build_id == name || version::parse(name).as_ref() == Some(own)
}

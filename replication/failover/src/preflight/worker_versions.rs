//! Checks that the target cluster has workers for every version that is current, is ramping, or has
//! open pinned workflows. Such a version needs a worker for each of its task queues and task types.
//!
//! The target counts its own replicas of the workflows, so the check works with the active cluster down.

use std::{sync::Arc, time::Duration};

use cluster_deployments::{DeploymentView, Version, VersionView, version};
use cluster_runtime::Settings;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{Severity, TaskQueueFacts};
use schema_store::{
    StoreError,
    visibility::{VisibilityStore, query::Query},
};

use super::{finding::Finding, polled_queues::PolledQueues};
use crate::{context::TargetCheck, settings::WORKERS_FOLLOW};

const TIMEOUT: Duration = Duration::from_secs(1);
/// Versions per count. Most are drained, so one count clears a whole group.
const GROUP: usize = 32;

/// Returns the `worker-versions` check. It applies to namespaces with Worker Deployments, unless
/// their workers follow the active cluster.
pub fn worker_versions_check(
    polled: PolledQueues,
    visibility: Arc<dyn VisibilityStore>,
    settings: Settings,
) -> TargetCheck {
    Box::new(move |namespace, _| {
        let (polled, visibility) = (polled.clone(), visibility.clone());
        let workers_follow = settings.get_for_namespace(&WORKERS_FOLLOW, namespace.name.as_str());
        Box::pin(async move {
            if workers_follow {
                return None;
            }
            namespace.deployments.iter().next()?;
            let checked = tokio::time::timeout(TIMEOUT, check(&namespace, &polled, &*visibility));
            let remedy = "check the target's database and visibility store";
            let finding = match checked.await {
                Ok(Ok(finding)) => finding,
                Ok(Err(error)) => {
                    Finding::unknown(format!("cannot count pinned workflows: {error}"), remedy)
                }
                Err(_) => Finding::unknown("counting pinned workflows timed out", remedy),
            };
            Some(finding.into_result("worker-versions", Severity::Warning))
        })
    })
}

async fn check(
    namespace: &Namespace,
    polled: &PolledQueues,
    visibility: &dyn VisibilityStore,
) -> Result<Finding, StoreError> {
    let polled = polled.list(&namespace.id).await?;
    let unserved: Vec<_> = (namespace.deployments.iter())
        .flat_map(DeploymentView::versions)
        .filter(|view| !is_served(*view, &polled))
        .map(VersionView::version)
        .collect();
    let (mut stranded, mut total) = (Vec::new(), 0);
    for group in unserved.chunks(GROUP) {
        if count_pinned(namespace, visibility, group).await? == 0 {
            continue;
        }
        for one in group {
            let count = count_pinned(namespace, visibility, std::slice::from_ref(one)).await?;
            if 0 < count {
                stranded.push(format!("{} ({count})", version::id(one)));
                total += count;
            }
        }
    }
    let routed = namespace
        .deployments
        .iter()
        .flat_map(|d| [d.current(), d.ramping()])
        .flatten();
    let idle: Vec<_> = routed
        .filter(|v| unserved.contains(v))
        .map(|v| version::id(&v))
        .collect();
    let problems = [
        ("pinned workflows", stranded),
        ("current or ramping versions", idle),
    ];
    let problems: Vec<_> = (problems.iter())
        .filter(|(_, versions)| !versions.is_empty())
        .map(|(what, versions)| {
            format!(
                "{what} have no worker on the target: {}",
                versions.join(", ")
            )
        })
        .collect();
    let finding = match problems.is_empty() {
        true => Finding::pass("every version in use has a worker on the target"),
        false => Finding::fail(
            problems.join("; "),
            "start workers of these versions against the target",
        ),
    };
    Ok(finding.with("workflows_without_worker", total))
}

fn is_served(view: VersionView<'_>, polled: &[TaskQueueFacts]) -> bool {
    let wanted = view.version();
    let is_own = |queue: &&TaskQueueFacts| {
        queue.deployment_name == wanted.deployment_name && queue.build_id == wanted.build_id
    };
    let own = Vec::from_iter(polled.iter().filter(is_own));
    let is_polled = |(name, kind)| own.iter().any(|q| q.name == name && q.r#type() == kind);
    !own.is_empty() && view.task_queues().all(is_polled)
}

async fn count_pinned(
    namespace: &Namespace,
    visibility: &dyn VisibilityStore,
    versions: &[Version],
) -> Result<i64, StoreError> {
    let text = version::pinned_workflows_query(versions);
    let query = Query::parse(&text, &namespace.custom_search_attribute_aliases)
        .map_err(|error| StoreError::Invalid(error.to_string()))?;
    Ok(visibility
        .visibility_count(&namespace.id, &query)
        .await?
        .total)
}

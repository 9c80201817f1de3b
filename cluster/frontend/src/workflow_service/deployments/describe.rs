//! Describes and lists deployments and versions.

use cluster_deployments::DeploymentView;
use cluster_rpc::status;
use proto_messages::temporal::api::workflowservice::v1::{
    describe_worker_deployment_version_response::VersionTaskQueue, *,
};
use tonic::Status;

use super::{drainage, store, task_queues};
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits, validate,
};

impl Serve for DescribeWorkerDeploymentRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::deployment_name(&self.deployment_name, limits)?;
        let refreshed = drainage::refresh_or_read(host, call, &self.deployment_name).await?;
        let deployment = refreshed
            .deployments
            .get(&self.deployment_name)
            .map_err(store::to_status)?;
        let mut info = deployment.info();
        for summary in &mut info.version_summaries {
            if let Some(version) = &summary.deployment_version {
                refreshed.set_checked_time(version, summary.drainage_info.as_mut());
            }
        }
        Ok(DescribeWorkerDeploymentResponse {
            conflict_token: deployment.conflict_token().into(),
            worker_deployment_info: Some(info),
        })
    }
}

impl Serve for DescribeWorkerDeploymentVersionRequest {
    #[expect(deprecated, reason = "older clients send the string field")]
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let version =
            validate::requested_version(self.deployment_version.as_ref(), &self.version, limits)?;
        let refreshed = drainage::refresh_or_read(host, call, &version.deployment_name).await?;
        let found = refreshed
            .deployments
            .version(&version)
            .map_err(|_| status::not_found("Worker Deployment Version not found"))?;
        let queues: Vec<_> = found.task_queues().collect();
        let described = match self.report_task_queue_stats {
            true => task_queues::describe(host, call, &version, queues.clone()).await?,
            false => vec![Default::default(); queues.len()],
        };
        let queues = queues
            .into_iter()
            .zip(described)
            .map(|((name, kind), described)| VersionTaskQueue {
                name: name.to_owned(),
                r#type: kind.into(),
                stats: described.stats,
                stats_by_priority_key: described.stats_by_priority_key,
            });
        let mut info = found.info();
        refreshed.set_checked_time(&version, info.drainage_info.as_mut());
        Ok(DescribeWorkerDeploymentVersionResponse {
            worker_deployment_version_info: Some(info),
            version_task_queues: queues.collect(),
        })
    }
}

impl Serve for ListWorkerDeploymentsRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let most = limits.get(&limits::VISIBILITY_PAGE).max(1);
        let size = match usize::try_from(self.page_size) {
            Ok(0) | Err(_) => most,
            Ok(requested) => requested.min(most),
        };
        let all = store::read(host, call).await?;
        // The token is the first name of the page.
        let mut rest = all
            .iter()
            .skip_while(|deployment| deployment.name.as_bytes() < &self.next_page_token[..]);
        let worker_deployments = rest
            .by_ref()
            .take(size)
            .map(DeploymentView::summary)
            .collect();
        let next = rest.next().map_or("", |deployment| deployment.name);
        Ok(ListWorkerDeploymentsResponse {
            worker_deployments,
            next_page_token: next.to_owned().into(),
        })
    }
}

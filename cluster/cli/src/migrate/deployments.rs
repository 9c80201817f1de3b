//! Carries the routing, manager and version metadata of Worker Deployments across a handover.
//! Replication brings only the routing to Meridian, and nothing back to Temporal.

use proto_messages::temporal::api::{
    deployment::v1::{WorkerDeploymentInfo, WorkerDeploymentVersion, WorkerDeploymentVersionInfo},
    workflowservice::v1::{
        DescribeWorkerDeploymentRequest, DescribeWorkerDeploymentVersionRequest,
        ListWorkerDeploymentsRequest, SetWorkerDeploymentCurrentVersionRequest,
        SetWorkerDeploymentManagerRequest, SetWorkerDeploymentRampingVersionRequest,
        UpdateWorkerDeploymentVersionMetadataRequest,
        set_worker_deployment_manager_request::NewManagerIdentity,
    },
};
use tonic::Code;

use super::{
    job::Job,
    journal::{Journal, Record, SavedDeployment},
    site::Site,
};

pub(super) async fn names(job: &Job<'_>, site: &Site) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    let mut request = ListWorkerDeploymentsRequest {
        namespace: job.namespace.clone(),
        ..Default::default()
    };
    loop {
        let page = site.call_if_enabled("list deployments", request.clone());
        let page = page.await?.unwrap_or_default();
        names.extend(page.worker_deployments.into_iter().map(|d| d.name));
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.next_page_token = page.next_page_token;
    }
}

pub(super) async fn save(journal: &Journal<'_>) -> anyhow::Result<()> {
    let mut all = journal.job.inventory_deployments.borrow().clone();
    all.extend(names(journal.job, journal.site).await?);
    for name in all {
        let Some(info) = describe(journal, &name).await? else {
            continue;
        };
        let mut versions = Vec::new();
        for summary in &info.version_summaries {
            let version = summary.deployment_version.clone();
            versions.extend(describe_version(journal, version).await?);
        }
        let saved = SavedDeployment { info, versions };
        if journal.contents.borrow().deployments.get(&name) != Some(&saved) {
            let record = Record {
                deployment: Some(saved),
                ..Default::default()
            };
            journal.append(record).await?;
            journal.job.progress(format!("saved deployment {name}"));
        }
    }
    Ok(())
}

pub(super) async fn restore(journal: &Journal<'_>) -> anyhow::Result<()> {
    let all = journal.contents.borrow().deployments.clone();
    for (name, saved) in all {
        restore_routing(journal, &saved.info).await?;
        for version in saved.versions {
            restore_metadata(journal, version).await?;
        }
        restore_manager(journal, &saved.info).await?;
        let record = Record {
            restored_deployment: Some(name.clone()),
            ..Default::default()
        };
        journal.append(record).await?;
        journal.job.progress(format!("restored deployment {name}"));
    }
    Ok(())
}

/// The current build ID, and the ramping build ID with its percentage.
fn routing(info: &WorkerDeploymentInfo) -> (String, (String, f32)) {
    let config = info.routing_config.clone().unwrap_or_default();
    let build = |version: Option<WorkerDeploymentVersion>| version.unwrap_or_default().build_id;
    let ramping = build(config.ramping_deployment_version);
    let current = build(config.current_deployment_version);
    (current, (ramping, config.ramping_version_percentage))
}

/// The workers of a version may not have polled this cluster yet, so the checks for them are off.
async fn restore_routing(
    journal: &Journal<'_>,
    saved: &WorkerDeploymentInfo,
) -> anyhow::Result<()> {
    let (job, site, name) = (journal.job, journal.site, &saved.name);
    let action = format!("restore the routing of deployment {name}");
    let (current, ramp) = routing(saved);
    let mut found = describe(journal, name).await?.unwrap_or_default();
    // Only the manager may change the routing.
    let identity = match found.manager_identity.as_str() {
        "" => job.identity.clone(),
        manager => manager.to_owned(),
    };
    if routing(&found).0 != current {
        let request = SetWorkerDeploymentCurrentVersionRequest {
            namespace: job.namespace.clone(),
            deployment_name: name.clone(),
            build_id: current,
            identity: identity.clone(),
            ignore_missing_task_queues: true,
            allow_no_pollers: true,
            ..Default::default()
        };
        site.call(&action, request).await?;
        job.progress(format!("set the current version of deployment {name}"));
        found = describe(journal, name).await?.unwrap_or_default();
    }
    if routing(&found).1 != ramp {
        let request = SetWorkerDeploymentRampingVersionRequest {
            namespace: job.namespace.clone(),
            deployment_name: name.clone(),
            build_id: ramp.0,
            percentage: ramp.1,
            identity,
            ignore_missing_task_queues: true,
            allow_no_pollers: true,
            ..Default::default()
        };
        site.call(&action, request).await?;
        job.progress(format!("set the ramping version of deployment {name}"));
    }
    Ok(())
}

async fn restore_metadata(
    journal: &Journal<'_>,
    saved: WorkerDeploymentVersionInfo,
) -> anyhow::Result<()> {
    let (job, site) = (journal.job, journal.site);
    let version = saved.deployment_version.unwrap_or_default();
    let name = format!("{}:{}", version.deployment_name, version.build_id);
    let entries = saved.metadata.unwrap_or_default().entries;
    let Some(found) = describe_version(journal, Some(version.clone())).await? else {
        if !entries.is_empty() {
            job.warn(format!(
                "version {name} is unknown in {}. Start its workers, then set its metadata again",
                site.name
            ));
        }
        return Ok(());
    };
    let found = found.metadata.unwrap_or_default().entries;
    if found == entries {
        return Ok(());
    }
    let removed = found.into_keys().filter(|key| !entries.contains_key(key));
    let request = UpdateWorkerDeploymentVersionMetadataRequest {
        namespace: job.namespace.clone(),
        deployment_version: Some(version),
        remove_entries: removed.collect(),
        upsert_entries: entries,
        identity: job.identity.clone(),
        ..Default::default()
    };
    let action = format!("restore the metadata of version {name}");
    site.call(&action, request).await.map(drop)
}

async fn restore_manager(
    journal: &Journal<'_>,
    saved: &WorkerDeploymentInfo,
) -> anyhow::Result<()> {
    let (job, site, name) = (journal.job, journal.site, &saved.name);
    let Some(found) = describe(journal, name).await? else {
        job.warn(format!(
            "deployment {name} is unknown in {} until its workers poll",
            site.name
        ));
        return Ok(());
    };
    if found.manager_identity == saved.manager_identity {
        return Ok(());
    }
    let manager = NewManagerIdentity::ManagerIdentity(saved.manager_identity.clone());
    let request = SetWorkerDeploymentManagerRequest {
        namespace: job.namespace.clone(),
        deployment_name: name.clone(),
        identity: job.identity.clone(),
        new_manager_identity: Some(manager),
        ..Default::default()
    };
    let action = format!("restore the manager of deployment {name}");
    site.call(&action, request).await.map(drop)
}

async fn describe(
    journal: &Journal<'_>,
    name: &str,
) -> anyhow::Result<Option<WorkerDeploymentInfo>> {
    let request = DescribeWorkerDeploymentRequest {
        namespace: journal.job.namespace.clone(),
        deployment_name: name.to_owned(),
    };
    let action = format!("describe deployment {name}");
    let described = journal.site.call_unless(Code::NotFound, &action, request);
    Ok(described.await?.and_then(|d| d.worker_deployment_info))
}

async fn describe_version(
    journal: &Journal<'_>,
    deployment_version: Option<WorkerDeploymentVersion>,
) -> anyhow::Result<Option<WorkerDeploymentVersionInfo>> {
    let request = DescribeWorkerDeploymentVersionRequest {
        namespace: journal.job.namespace.clone(),
        deployment_version,
        ..Default::default()
    };
    let action = "describe a deployment version";
    let described = journal.site.call_unless(Code::NotFound, action, request);
    let described = described.await?;
    Ok(described.and_then(|d| d.worker_deployment_version_info))
}

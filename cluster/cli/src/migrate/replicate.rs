//! Makes Meridian a replica of a namespace that is active in Temporal, and copies the runs that
//! Temporal lists. The inventory finds the others.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use proto_messages::{
    schedule, standalone,
    temporal::api::{
        enums::v1::WorkflowExecutionStatus,
        operatorservice::v1::AddOrUpdateRemoteClusterRequest,
        replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
        workflowservice::v1::UpdateNamespaceRequest,
    },
};
use proto_replication::{
    meridian::replication::v1::{CompareRunsRequest, CompareRunsResponse},
    temporal::server::api::adminservice::v1::{
        GetNamespaceRequest, get_namespace_request::Attributes,
    },
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{
    definitions,
    job::{Job, OWN, POLL_INTERVAL, REPORT_INTERVAL},
    probe,
    site::{CALL_TIMEOUT, Site},
    system_workflow::SystemWorkflow,
};
use crate::{clusters, output};

/// Temporal counts verified runs by the page, which takes less than this at the default rate.
const STALL_AFTER: Duration = Duration::from_secs(120);

/// The namespace divisions that the backfill skips. It copies all others, including users' own.
const SKIPPED_DIVISIONS: [&str; 5] = [
    // Deployments and both implementations of schedules move through the journal.
    "TemporalWorkerDeployment",
    schedule::DIVISION,
    "403648407",
    // Standalone Nexus operations cannot move, so a running one blocks the handover.
    "131748067",
    OWN,
];

pub(super) async fn run(job: &Job<'_>) -> anyhow::Result<()> {
    connect(job, job.temporal, job.meridian).await?;
    connect(job, job.meridian, job.temporal).await?;
    add_replica(job).await?;
    definitions::copy(job).await?;
    if compare(job, "").await?.is_partial {
        backfill(job).await?;
        check_dead_letters(job).await?;
        // A cluster's own name stands for its operator.
        compare(job, &job.meridian.name).await?;
        job.wait("Meridian to mark its replica complete", async || {
            Ok((!compare(job, "").await?.is_partial).then_some(()))
        })
        .await?;
        job.progress("verified that Meridian has the runs that Temporal lists");
    }
    check_dead_letters(job).await
}

/// Registers `peer` with `site`. An existing entry stays, because it may have another address.
async fn connect(job: &Job<'_>, site: &Site, peer: &Site) -> anyhow::Result<()> {
    let known = clusters::all(&site.server).await?;
    if known.iter().any(|c| c.cluster_name == peer.name) {
        return Ok(());
    }
    let address = peer.server.address();
    let request = AddOrUpdateRemoteClusterRequest {
        frontend_address: address.to_owned(),
        enable_remote_cluster_connection: true,
        enable_replication: true,
        ..Default::default()
    };
    let action = format!("connect cluster {} to {address}", site.name);
    site.call(&action, request).await?;
    job.progress(format!("connected {} to {}", site.name, peer.name));
    Ok(())
}

async fn add_replica(job: &Job<'_>) -> anyhow::Result<()> {
    let replica = &job.meridian.name;
    let has_replica = |all: &[ClusterReplicationConfig]| {
        all.iter().any(|cluster| cluster.cluster_name == *replica)
    };
    let mut clusters = replicas(job, job.temporal).await?;
    if !has_replica(&clusters) {
        clusters.push(ClusterReplicationConfig {
            cluster_name: replica.clone(),
            ..Default::default()
        });
        let request = UpdateNamespaceRequest {
            namespace: job.namespace.clone(),
            promote_namespace: true,
            replication_config: Some(NamespaceReplicationConfig {
                clusters,
                ..Default::default()
            }),
            ..Default::default()
        };
        let cannot = || job.temporal.server.cannot("add Meridian to the namespace");
        job.wait(
            "Temporal to reload its list of clusters",
            async || match job.temporal.try_call(request.clone()).await {
                Err(status) if status.message().starts_with("Invalid cluster name") => Ok(None),
                result => result.map(Some).with_context(cannot),
            },
        )
        .await?;
        job.progress(format!("added cluster {replica} to the namespace"));
    }
    job.wait("the namespace to reach Meridian", async || {
        Ok(has_replica(&replicas(job, job.meridian).await?).then_some(()))
    })
    .await
}

async fn replicas(job: &Job<'_>, site: &Site) -> anyhow::Result<Vec<ClusterReplicationConfig>> {
    let described = site.namespace(&job.namespace).await?;
    let config = described.and_then(|described| described.replication_config);
    Ok(config.unwrap_or_default().clusters)
}

/// Has Temporal send every listed run, and verify that it arrived.
async fn backfill(job: &Job<'_>) -> anyhow::Result<()> {
    use WorkflowExecutionStatus::{Completed, Running};
    let request = GetNamespaceRequest {
        attributes: Some(Attributes::Id(job.namespace_id.clone())),
    };
    let namespace = job.temporal.call("read the namespace", request).await?;
    // An earlier backfill is valid only for the same database and the same list of clusters.
    let (database, version) = (&job.meridian.info.cluster_id, namespace.config_version);
    let key = format!("{}:{database}:{version}", job.namespace_id);
    let workflow = SystemWorkflow::new(job, "force-replication", &key);
    if !matches!(workflow.status().await?, Some(Running | Completed)) {
        probe::wait_for_streams(job).await?;
        let division = standalone::DIVISION_ATTRIBUTE;
        let skipped = SKIPPED_DIVISIONS.join("', '");
        let input = json!({
            "Namespace": job.namespace,
            "Query": format!("{division} IS NULL OR {division} NOT IN ('{skipped}')"),
            "OverallRps": job.args.rate,
            "GetParentInfoRPS": job.args.rate,
            "ConcurrentActivityCount": 4,
            "EnableVerification": true,
            "VerifyIntervalInSeconds": 1,
            "TargetClusterName": job.meridian.name,
        });
        workflow.start(&input).await?;
        job.progress("started the backfill");
    }
    wait_for_backfill(job, &workflow).await
}

async fn wait_for_backfill(job: &Job<'_>, workflow: &SystemWorkflow<'_>) -> anyhow::Result<()> {
    let mut reported = Instant::now();
    let mut last_progress = String::new();
    let mut next_advice = Instant::now() + STALL_AFTER;
    loop {
        match workflow.has_completed().await? {
            Some(true) => break,
            Some(false) => bail!(workflow.failure().await?),
            None => sleep(2 * POLL_INTERVAL).await,
        }
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            check_dead_letters(job).await?;
            let progress = match workflow.query("force-replication-status").await {
                Some(status) => backfill_progress(&status),
                None => "backfilling: Temporal reports no progress".to_owned(),
            };
            job.progress(&progress);
            if progress != last_progress {
                last_progress = progress;
                next_advice = reported + STALL_AFTER;
            } else if next_advice <= reported {
                next_advice = reported + STALL_AFTER;
                job.progress(format!(
                    "the backfill has not advanced for {}. Unless a low --rate explains that, check \
                     Temporal's worker service, and both clusters' logs for replication errors. To \
                     send the runs again, run `{}`, then repeat this command",
                    output::span(STALL_AFTER),
                    workflow.terminate_command()
                ));
            }
        }
    }
    job.progress("finished the backfill");
    Ok(())
}

fn backfill_progress(status: &serde_json::Value) -> String {
    let count = |name: &str| status[name].as_u64().unwrap_or_default();
    let verified = count("ReplicatedWorkflowCount");
    // Temporal counts once, and then also lists runs that start or close during the backfill.
    let total = count("TotalWorkflowCount");
    if verified < total {
        format!("backfilling: {verified} of about {total} runs verified")
    } else {
        format!("backfilling: {verified} runs verified")
    }
}

pub(super) async fn check_dead_letters(job: &Job<'_>) -> anyhow::Result<()> {
    let dead_letters = compare(job, "").await?.dead_letters;
    ensure!(
        dead_letters == 0,
        "Meridian could not apply {dead_letters} replication tasks of the namespace. Run \
         `meridian dlq read --source-cluster {}` there",
        job.temporal.name
    );
    Ok(())
}

/// Returns the state of Meridian's replica. A `filled_by` that is not empty marks it complete.
async fn compare(job: &Job<'_>, filled_by: &str) -> anyhow::Result<CompareRunsResponse> {
    let request = CompareRunsRequest {
        namespace_id: job.namespace_id.clone(),
        dead_letters_of: job.temporal.name.clone(),
        filled_by: filled_by.to_owned(),
        ..Default::default()
    };
    let server = &job.meridian.server;
    let mut client = server.replication();
    let compared = server.within(CALL_TIMEOUT, client.compare_runs(request));
    let compared = compared.await.context(server.cannot("check the replica"))?;
    Ok(compared.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_omits_a_total_that_the_backfill_has_passed() {
        let status = json!({ "ReplicatedWorkflowCount": 118, "TotalWorkflowCount": 100 });
        assert_eq!(backfill_progress(&status), "backfilling: 118 runs verified");
    }
}

//! Finds the missing settings and whatever cannot move. It only reads.

use proto_failover::meridian::failover::v1::GetClusterFactsRequest;
use proto_messages::temporal::api::{
    enums::v1::ArchivalState,
    workflow::v1::WorkflowExecutionInfo,
    workflowservice::v1::{
        CountNexusOperationExecutionsRequest, CountWorkflowExecutionsRequest,
        ListWorkflowExecutionsRequest,
    },
};
use proto_messages::temporal_release;
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterResponse;
use tonic::Code;

use super::{
    definitions, deployments, handover,
    job::Job,
    report::{MigrationFinding, MigrationReport, NamespaceContents},
    schedules,
    site::{CALL_TIMEOUT, Site},
};
use crate::clusters;

const RUNNING: &str = "ExecutionStatus = 'Running'";
/// Each schedule adds two signals to the journal, and Temporal accepts 10,000 for a run.
const SCHEDULES_MAX: usize = 4_000;

pub(super) async fn clusters(
    temporal: &Site,
    meridian: &Site,
    report: &mut MigrationReport,
) -> anyhow::Result<()> {
    let mut blockers = conflicts(&temporal.info, &meridian.info);
    for (site, peer) in [(temporal, meridian), (meridian, temporal)] {
        let known = clusters::all(&site.server).await?;
        let entry = known.iter().find(|c| c.cluster_name == peer.name);
        let is_off = entry.is_some_and(|c| !c.is_connection_enabled || !c.is_replication_enabled);
        if is_off && site.name != peer.name {
            blockers.push(format!(
                "cluster {} has replication from {} turned off. Turn it on with `meridian cluster upsert`",
                site.name, peer.name
            ));
        }
    }
    if !temporal.info.is_global_namespace_enabled {
        blockers.push(
            "Temporal has replication turned off. Add this to its configuration, then restart its \
             processes one at a time:"
                .to_owned(),
        );
        report.missing_settings = Some(settings(temporal, meridian));
    }
    let version = &temporal.info.server_version;
    let warning = match temporal_release::parse(version) {
        Some((1, ..31)) => Some("is older than 1.31, the oldest tested release"),
        Some((1, 31)) => Some(
            "replicates deletions only with the dynamic setting history.enableDeleteWorkflowExecutionReplication",
        ),
        _ => None,
    };
    let warning = warning.map(|text| format!("Temporal {version} {text}"));
    let warning = warning.or_else(|| temporal_release::warning_if_newer(version));
    let findings = &mut report.findings;
    findings.extend(warning.map(MigrationFinding::warning));
    findings.extend(blockers.into_iter().map(MigrationFinding::blocker));
    Ok(())
}

/// Settings of the Meridian cluster that prevent replication with this Temporal cluster.
fn conflicts(
    temporal: &DescribeClusterResponse,
    meridian: &DescribeClusterResponse,
) -> Vec<String> {
    let shards = [temporal.history_shard_count, meridian.history_shard_count];
    let divides = |a: i32, b: i32| a.checked_rem(b) == Some(0);
    let increment = temporal.failover_version_increment;
    let initial = temporal.initial_failover_version;
    let checks = [
        (
            meridian.is_global_namespace_enabled,
            "clusterMetadata.enableGlobalNamespace: true".to_owned(),
        ),
        (
            temporal.cluster_name != meridian.cluster_name,
            format!("a cluster name other than {}", temporal.cluster_name),
        ),
        (
            increment == meridian.failover_version_increment,
            format!("Temporal's failoverVersionIncrement, {increment}"),
        ),
        (
            initial != meridian.initial_failover_version,
            format!("an initialFailoverVersion other than Temporal's, {initial}"),
        ),
        (
            divides(shards[0], shards[1]) || divides(shards[1], shards[0]),
            format!(
                "a numHistoryShards that is a multiple or a divisor of {}",
                shards[0]
            ),
        ),
    ];
    let failed = checks.into_iter().filter(|(passes, _)| !passes);
    let text = |(_, needs)| format!("Meridian needs {needs}. Set that, with a new database");
    failed.map(text).collect()
}

fn settings(temporal: &Site, meridian: &Site) -> String {
    let (name, info) = (&temporal.name, &temporal.info);
    let http_address = match info.http_address.as_str() {
        "" => String::new(),
        address => format!(", httpAddress: {address:?}"),
    };
    let increment = match info.failover_version_increment {
        0 => meridian.info.failover_version_increment,
        increment => increment,
    };
    format!(
        "clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: {increment}
  masterClusterName: {name:?}
  currentClusterName: {name:?}
  clusterInformation:
    {name:?}: {{ enabled: true, initialFailoverVersion: {}, rpcAddress: {:?}{http_address} }}
dcRedirectionPolicy: {{ policy: all-apis-forwarding }}
",
        info.initial_failover_version,
        temporal.server.address(),
    )
}

/// Counts what the namespace has in its `active` cluster, and notes the findings in `job`.
pub(super) async fn namespace(job: &Job<'_>, active: &Site) -> anyhow::Result<NamespaceContents> {
    let endpoints = definitions::endpoints(active).await?;
    let contents = NamespaceContents {
        runs: count(job, active, String::new()).await?,
        schedules: schedules::count(job, active).await?,
        search_attributes: definitions::search_attributes(job, active).await?.len(),
        nexus_endpoints: endpoints.len(),
        deployments: deployments::names(job, active).await?.len(),
    };
    for site in [job.temporal, job.meridian] {
        if !endpoints.is_empty() && site.info.http_address.is_empty() {
            job.warn(format!(
                "Nexus operations cannot complete across the clusters: set \
                 clusterMetadata.clusterInformation.{}.httpAddress before they connect",
                site.name
            ));
        }
    }
    if contents.schedules > 0 {
        job.warn(
            "schedules move without their counters, recent actions, last completion results and \
             unfinished backfills"
                .to_owned(),
        );
    }
    for text in immovable(job, active, contents.schedules).await? {
        let blocks = job.wants_handover();
        job.note(MigrationFinding { blocks, text });
    }
    if !job.args.back {
        warn_of_temporal_features(job).await?;
    } else if job.args.dry_run
        && let Some(reason) = handover::switchover_refusal(job).await?
    {
        job.note(MigrationFinding::blocker(reason));
    }
    Ok(contents)
}

/// Warns if Meridian has received events of the namespace with fields that it cannot store.
pub(super) async fn dropped_fields(job: &Job<'_>) {
    let request = GetClusterFactsRequest {
        namespace: job.namespace.clone(),
        is_target: true,
        ..Default::default()
    };
    let server = &job.meridian.server;
    let mut client = server.failover();
    match server
        .within(CALL_TIMEOUT, client.get_cluster_facts(request))
        .await
    {
        Ok(facts) => {
            let checks = facts.into_inner().checks;
            if let Some(check) = checks.iter().find(|check| check.name == "event-fields") {
                job.warn(format!(
                    "{}: {}. {}",
                    check.name, check.detail, check.remedy
                ));
            }
        }
        // Meridian does not have the namespace before the first copy.
        Err(status) if status.code() == Code::NotFound => {}
        Err(status) => job.warn(format!(
            "cannot check for dropped event fields: {}",
            status.message()
        )),
    }
}

/// What a handover would leave behind.
async fn immovable(job: &Job<'_>, active: &Site, schedules: usize) -> anyhow::Result<Vec<String>> {
    let division = proto_messages::batch::DIVISION;
    let batches = format!("{RUNNING} AND TemporalNamespaceDivision = '{division}'");
    let request = CountNexusOperationExecutionsRequest {
        namespace: job.namespace.clone(),
        query: RUNNING.to_owned(),
    };
    let operations = active.call_if_enabled("count Nexus operations", request);
    let running = [
        ("batch jobs", count(job, active, batches).await?),
        (
            "standalone Nexus operations",
            operations.await?.map_or(0, |counted| counted.count),
        ),
    ];
    let running = running.into_iter().filter(|(_, count)| *count > 0);
    let text = |(kind, count)| format!("running {kind} cannot move ({count}). Let them finish");
    let mut found: Vec<String> = running.map(text).collect();
    if schedules > SCHEDULES_MAX {
        found.push(format!(
            "at most {SCHEDULES_MAX} schedules can move with a namespace, and it has {schedules}"
        ));
    }
    Ok(found)
}

async fn warn_of_temporal_features(job: &Job<'_>) -> anyhow::Result<()> {
    let described = job.temporal.namespace(&job.namespace).await?;
    let config = described.and_then(|d| d.config).unwrap_or_default();
    let archival = [
        config.history_archival_state(),
        config.visibility_archival_state(),
    ];
    if archival.contains(&ArchivalState::Enabled) {
        job.warn("archives stay in place. Configure archival on Meridian to use them".to_owned());
    }
    // No list filter matches a prefix of a build ID, so this reads a sample.
    let request = ListWorkflowExecutionsRequest {
        namespace: job.namespace.clone(),
        page_size: 1_000,
        query: RUNNING.to_owned(),
        ..Default::default()
    };
    let sample = job.temporal.call("list workflows", request).await?;
    if let Some(run) = sample.executions.into_iter().find(uses_build_ids) {
        job.warn(format!(
            "workflow {} uses build ID versioning, which Meridian does not support. Move to Worker \
             Deployments first",
            run.execution.unwrap_or_default().workflow_id
        ));
    }
    Ok(())
}

fn uses_build_ids(run: &WorkflowExecutionInfo) -> bool {
    let attribute = |name| run.search_attributes.as_ref()?.indexed_fields.get(name);
    let builds = attribute("BuildIds").map(|builds| String::from_utf8_lossy(&builds.data));
    attribute("TemporalWorkerDeployment").is_none()
        && builds.is_some_and(|b| b.contains("\"versioned:") || b.contains("\"assigned:"))
}

async fn count(job: &Job<'_>, site: &Site, query: String) -> anyhow::Result<i64> {
    let namespace = job.namespace.clone();
    let request = CountWorkflowExecutionsRequest { namespace, query };
    Ok(site.call("count workflows", request).await?.count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(name: &str, initial: i64, increment: i64, shards: i32) -> DescribeClusterResponse {
        DescribeClusterResponse {
            cluster_name: name.to_owned(),
            initial_failover_version: initial,
            failover_version_increment: increment,
            history_shard_count: shards,
            is_global_namespace_enabled: true,
            ..Default::default()
        }
    }

    #[test]
    fn each_conflicting_setting_is_reported() {
        let temporal = cluster("active", 1, 10, 512);
        for (meridian, expected) in [
            (cluster("meridian", 2, 10, 16), None),
            (cluster("meridian", 2, 10, 1024), None),
            (cluster("active", 2, 10, 16), Some("cluster name")),
            (cluster("meridian", 1, 10, 16), Some("initialFailover")),
            (cluster("meridian", 2, 100, 16), Some("Increment, 10")),
            (cluster("meridian", 2, 10, 12), Some("divisor of 512")),
        ] {
            let found = conflicts(&temporal, &meridian);
            assert_eq!(found.len(), usize::from(expected.is_some()), "{found:?}");
            assert!(expected.is_none_or(|e| found[0].contains(e)), "{found:?}");
        }
    }
}

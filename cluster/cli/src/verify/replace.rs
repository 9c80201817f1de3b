//! `meridian verify --repair`: replaces one run in the addressed cluster with another cluster's copy.

use std::{process::ExitCode, time::Duration};

use anyhow::{Context, ensure};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, workflowservice::v1::GetClusterInfoRequest,
};
use proto_replication::meridian::replication::v1::RepairRunRequest;
use serde::Serialize;

use super::{VerifyArgs, failure};
use crate::{REFUSED, connect::Server, namespaces, output, verification::ReadError};

/// The server fetches and rewrites the whole history, which can have tens of megabytes.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Serialize)]
struct Replacement {
    namespace: String,
    workflow_id: String,
    run_id: String,
    /// The cluster whose copy is replaced.
    cluster: String,
    from: String,
    /// Whether the namespace is active in `cluster`.
    active: bool,
    /// False without `--yes`.
    replaced: bool,
    /// Signals and updates that only the replaced copy had.
    reapplied_events: Option<i32>,
}

pub(super) async fn run(server: &Server, args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let (mut plan, namespace_id) = plan(server, args).await?;
    if !args.yes {
        args.global.output.print(&plan, consequences)?;
        tell!("nothing was changed; add --yes to replace the run");
        return Ok(ExitCode::from(REFUSED));
    }
    let request = RepairRunRequest {
        namespace_id,
        execution: Some(WorkflowExecution {
            workflow_id: plan.workflow_id.clone(),
            run_id: plan.run_id.clone(),
        }),
        from_cluster: plan.from.clone(),
        reason: args.global.connect.reason.clone(),
        // The server refuses if the cluster became active after the plan was made.
        replace_active: plan.active,
        ..Default::default()
    };
    let reapplied = send(server, request).await?;
    (plan.replaced, plan.reapplied_events) = (true, Some(reapplied));
    args.global.output.print(&plan, |plan| {
        let done = format!("DONE  the run was replaced; {reapplied} events were reapplied");
        [consequences(plan), vec![done]].concat()
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Sends the request, and returns the number of reapplied events.
pub(crate) async fn send(server: &Server, request: RepairRunRequest) -> anyhow::Result<i32> {
    let mut client = server.replication();
    let response = tokio::time::timeout(REPLACE_TIMEOUT, client.repair_run(request)).await;
    let response = response.map_err(|_| {
        let waited = output::span(REPLACE_TIMEOUT);
        anyhow::Error::new(tonic::Status::unavailable(format!(
            "no response within {waited}; the run may have been replaced, see `meridian audit list`"
        )))
    })?;
    let response = response.map_err(|s| failure(server, "replace the run", ReadError::of(s)))?;
    Ok(response.into_inner().reapplied_events)
}

/// Checks the arguments against the namespace. Also returns the namespace's id.
async fn plan(server: &Server, args: &VerifyArgs) -> anyhow::Result<(Replacement, String)> {
    // clap requires these arguments with --repair.
    let required = |value: &Option<String>| value.clone().unwrap_or_default();
    let (namespace, from) = (required(&args.namespace), required(&args.from));
    let described = namespaces::described(server, &namespace).await?;
    let mut client = server.workflow();
    let info = client.get_cluster_info(GetClusterInfoRequest {}).await;
    let info = info.context(server.cannot("read the cluster's name"))?;
    let cluster = info.into_inner().cluster_name;
    let replication = described.replication_config.unwrap_or_default();
    let clusters = replication.clusters.into_iter().map(|c| c.cluster_name);
    let clusters: Vec<_> = clusters.collect();
    ensure!(
        from != cluster,
        "--address is a frontend of {from}, which is also --from; point --address at the cluster \
         whose copy is damaged"
    );
    for name in [&cluster, &from] {
        ensure!(
            clusters.contains(name),
            "namespace {namespace} is not replicated to {name}; its clusters are {}",
            clusters.join(", ")
        );
    }
    let plan = Replacement {
        namespace,
        workflow_id: required(&args.workflow_id),
        run_id: required(&args.run_id),
        active: replication.active_cluster_name == cluster,
        cluster,
        from,
        replaced: false,
        reapplied_events: None,
    };
    Ok((plan, described.namespace_info.unwrap_or_default().id))
}

fn consequences(plan: &Replacement) -> Vec<String> {
    let Replacement { cluster, from, .. } = plan;
    let role = if plan.active { "active" } else { "standby" };
    let mut lines = vec![
        format!(
            "{} ({}) in namespace {}: the copy in {from} replaces the copy in {cluster} ({role})",
            plan.workflow_id, plan.run_id, plan.namespace
        ),
        format!(
            "  Signals and updates that only {cluster} has are reapplied if they are readable."
        ),
        format!("  All other changes that {from} has not received are lost."),
    ];
    if plan.active {
        lines.push("  Activities whose results are lost run again.".to_owned());
    }
    lines.push("  From 0.4.0, the cluster keeps its old copy; see `meridian replaced`.".to_owned());
    lines
}

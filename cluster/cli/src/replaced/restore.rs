//! `meridian replaced restore`: makes a replaced copy the run's history again in one cluster.

use std::process::ExitCode;

use anyhow::{Context, ensure};
use cluster_runtime::terminal::shell_option;
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, workflowservice::v1::GetClusterInfoRequest,
};
use proto_replication::meridian::replication::v1::RepairRunRequest;
use serde::Serialize;

use super::read::{self, CopyHeader};
use crate::{GlobalArgs, REFUSED, namespaces, verify::replace};

#[derive(Debug, Serialize)]
struct CopyRestore {
    copy: CopyHeader,
    /// The cluster whose copy is replaced.
    cluster: String,
    active_cluster: String,
    /// False without `--yes`.
    restored: bool,
    /// Signals and updates that the restored copy was missing.
    reapplied_events: Option<i32>,
}

pub(super) async fn run(
    global: &GlobalArgs,
    namespace: &str,
    id: &str,
    is_confirmed: bool,
) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    let (copy, _) = read::part(&server, namespace, id, 0).await?;
    ensure!(
        !copy.damaged,
        "cannot restore copy {id}: it is damaged; `meridian replaced show` prints its readable events"
    );
    let described = namespaces::described(&server, namespace).await?;
    let info = server
        .workflow()
        .get_cluster_info(GetClusterInfoRequest {})
        .await;
    let info = info.context(server.cannot("read the cluster's name"))?;
    let replication = described.replication_config.unwrap_or_default();
    let mut plan = CopyRestore {
        copy,
        cluster: info.into_inner().cluster_name,
        active_cluster: replication.active_cluster_name,
        restored: false,
        reapplied_events: None,
    };
    if !is_confirmed {
        global.output.print(&plan, |plan| text(plan, namespace))?;
        tell!("nothing was changed; add --yes to restore the copy");
        return Ok(ExitCode::from(REFUSED));
    }
    let request = RepairRunRequest {
        namespace_id: described.namespace_info.unwrap_or_default().id,
        execution: Some(WorkflowExecution {
            workflow_id: plan.copy.workflow_id.clone(),
            run_id: plan.copy.run_id.clone(),
        }),
        copy_id: id.to_owned(),
        reason: global.connect.reason.clone(),
        replace_active: plan.cluster == plan.active_cluster,
        ..Default::default()
    };
    plan.reapplied_events = Some(replace::send(&server, request).await?);
    plan.restored = true;
    global.output.print(&plan, |plan| text(plan, namespace))?;
    Ok(ExitCode::SUCCESS)
}

fn text(plan: &CopyRestore, namespace: &str) -> Vec<String> {
    let CopyRestore { copy, cluster, .. } = plan;
    let mut lines = vec![
        format!(
            "{} ({}): the kept copy ({}) replaces the current copy in {cluster}",
            copy.workflow_id,
            copy.run_id,
            copy.summary()
        ),
        "  The current copy, if there is one, is kept too.".to_owned(),
        "  Activities that the restored copy has not finished can run again.".to_owned(),
    ];
    let Some(reapplied) = plan.reapplied_events else {
        return lines;
    };
    let target = match *cluster == plan.active_cluster {
        true => "each standby",
        false => &plan.active_cluster,
    };
    lines.push(format!(
        "DONE  the copy was restored; {reapplied} events were reapplied"
    ));
    lines.push(format!(
        "next: run `meridian verify --repair {} {} {} {}` with --address set to {target}",
        shell_option("--namespace", namespace),
        shell_option("--workflow-id", &copy.workflow_id),
        shell_option("--run-id", &copy.run_id),
        shell_option("--from", cluster),
    ));
    lines
}

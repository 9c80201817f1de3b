//! `meridian replication repair`: sends again what a cluster lacks of a namespace, or runs that are named.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, workflowservice::v1::ListWorkflowExecutionsRequest,
};
use proto_replication::{
    meridian::replication::v1::GetVerificationRequest,
    temporal::server::api::adminservice::v1::GenerateLastHistoryReplicationTasksRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

use crate::{GlobalArgs, completeness, connect::Server, output};

const WARNING_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends again what is lacking.
#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true))]
pub struct RepairArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Cluster that is missing runs.
    #[arg(long, group = "what")]
    pub to: Option<String>,
    /// Cluster to send the runs from. Defaults to the active cluster.
    #[arg(long, requires = "to", conflicts_with_all = ["workflow_id", "query"])]
    pub from: Option<String>,
    /// Resend this workflow to all other clusters, without comparing.
    #[arg(long, short, group = "what")]
    pub workflow_id: Option<String>,
    /// Run of --workflow-id to resend. Defaults to the current run.
    #[arg(long, short, requires = "workflow_id")]
    pub run_id: Option<String>,
    /// Resend every run that matches this visibility query to all other clusters, without
    /// comparing.
    #[arg(long, short, group = "what")]
    pub query: Option<String>,
    /// Where and how. With `--to` any cluster of the namespace can be asked.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Serialize)]
struct Sent {
    sent_again: u64,
}

pub(super) async fn run(mut args: RepairArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let code = match &args.to {
        Some(to) => send_lacking(&server, &args, to).await?,
        None => send_named(&server, &args).await?,
    };
    warn_of_pause(&server, &args.namespace).await;
    Ok(code)
}

/// A replication pause also holds resent runs. The repair does not depend on this call.
async fn warn_of_pause(server: &Server, namespace: &str) {
    let request = GetVerificationRequest {
        namespace: namespace.to_owned(),
        local_only: true,
    };
    let mut client = server.replication();
    let response = tokio::time::timeout(WARNING_TIMEOUT, client.get_verification(request));
    if let Ok(Ok(response)) = response.await {
        for warning in output::warnings(&response) {
            tell!("warning: {warning}");
        }
    }
}

async fn send_named(server: &Server, args: &RepairArgs) -> anyhow::Result<ExitCode> {
    let sent_again = match &args.query {
        Some(query) => send_found(server, &args.namespace, query).await?,
        None => {
            let run = WorkflowExecution {
                workflow_id: args.workflow_id.clone().unwrap_or_default(),
                run_id: args.run_id.clone().unwrap_or_default(),
            };
            send(server, &args.namespace, Some(run))
                .await
                .context(server.cannot("resend the run"))?;
            1
        }
    };
    args.global.output.print(&Sent { sent_again }, |sent| {
        vec![format!("runs queued for resending: {}", sent.sent_again)]
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn send_found(server: &Server, namespace: &str, query: &str) -> anyhow::Result<u64> {
    let mut request = ListWorkflowExecutionsRequest {
        namespace: namespace.to_owned(),
        query: query.to_owned(),
        ..Default::default()
    };
    let mut sent = 0;
    loop {
        let page = server
            .workflow()
            .list_workflow_executions(request.clone())
            .await;
        let page = page
            .context(server.cannot("list the runs that match --query"))?
            .into_inner();
        for run in page.executions {
            match send(server, namespace, run.execution).await {
                Ok(()) => sent += 1,
                // Deleted since it was listed.
                Err(status) if status.code() == Code::NotFound => {}
                Err(status) => {
                    let action = format!("resend a run, after queueing {sent} others");
                    return Err(status).context(server.cannot(&action));
                }
            }
        }
        if page.next_page_token.is_empty() {
            return Ok(sent);
        }
        tell!("{sent} runs queued so far");
        request.next_page_token = page.next_page_token;
    }
}

async fn send(
    server: &Server,
    namespace: &str,
    execution: Option<WorkflowExecution>,
) -> Result<(), Status> {
    let request = GenerateLastHistoryReplicationTasksRequest {
        namespace: namespace.to_owned(),
        execution,
        ..Default::default()
    };
    server
        .admin()
        .generate_last_history_replication_tasks(request)
        .await
        .map(drop)
}

async fn send_lacking(server: &Server, args: &RepairArgs, to: &str) -> anyhow::Result<ExitCode> {
    let mut question = completeness::question(&args.namespace, args.from.as_deref(), to);
    question.send_again = true;
    let found = completeness::ask(server, question, None).await;
    args.global.output.print(&found, |found| {
        let mut lines = vec![format!(
            "{} in {}: {}",
            args.namespace,
            to,
            found.brief()
        )];
        lines.extend(found.lines().into_iter().map(|line| format!("  {line}")));
        if found.old_copy {
            lines.push(found.reason.clone());
        }
        if found.reason.contains("PermissionDenied") {
            let text = "a cluster may not ask its peer to resend; run this as an administrator against the cluster that has the runs";
            lines.push(text.to_owned());
        }
        if found.sent_again > 0 {
            lines.push(format!(
                "{} runs are being resent; run `meridian replication status` to see when they have arrived",
                found.sent_again
            ));
        }
        if found.dead_letters > 0 {
            let text = "to replay dead letters, run `meridian dlq replay` on the cluster that has them";
            lines.push(text.to_owned());
        }
        lines
    })?;
    Ok(match found.known {
        true => ExitCode::SUCCESS,
        false if found.old_copy => ExitCode::from(crate::REFUSED),
        false => ExitCode::from(crate::UNKNOWN),
    })
}

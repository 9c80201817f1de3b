//! `meridian replication repair`: sends again what a cluster lacks of a namespace, or runs that are named.

use std::process::ExitCode;

use anyhow::Context;
use proto_messages::temporal::{
    api::{common::v1::WorkflowExecution, workflowservice::v1::ListWorkflowExecutionsRequest},
    server::api::adminservice::v1::GenerateLastHistoryReplicationTasksRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

use crate::{GlobalArgs, completeness, connect::Server};

/// Sends again what is lacking.
#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true))]
pub struct RepairArgs {
    /// The namespace.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = "default")]
    pub namespace: String,
    /// The cluster that lacks something.
    #[arg(long, group = "what")]
    pub to: Option<String>,
    /// The cluster that has it; by default the active one.
    #[arg(long, requires = "to", conflicts_with_all = ["workflow_id", "query"])]
    pub from: Option<String>,
    /// Instead, send this workflow as the asked cluster has it to all others, without comparing.
    #[arg(long, short, group = "what")]
    pub workflow_id: Option<String>,
    /// Which of its runs; by default the current one.
    #[arg(long, short, requires = "workflow_id")]
    pub run_id: Option<String>,
    /// The same with all runs that this list filter finds.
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

pub(super) async fn run(args: RepairArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    let sent_again = match (&args.to, &args.query) {
        (Some(to), _) => return send_lacking(&server, &args, to).await,
        (_, Some(query)) => send_found(&server, &args.namespace, query).await?,
        _ => {
            let run = WorkflowExecution {
                workflow_id: args.workflow_id.unwrap_or_default(),
                run_id: args.run_id.unwrap_or_default(),
            };
            send(&server, &args.namespace, Some(run))
                .await
                .context("send the run again")?;
            1
        }
    };
    args.global.output.print(&Sent { sent_again }, |sent| {
        format!("runs that are sent again: {}", sent.sent_again)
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
        let page = page.context("list the runs")?.into_inner();
        for run in page.executions {
            match send(server, namespace, run.execution).await {
                Ok(()) => sent += 1,
                // Deleted since it was listed.
                Err(status) if status.code() == Code::NotFound => {}
                Err(status) => {
                    return Err(status).context(format!("send a run again, after {sent} others"));
                }
            }
        }
        if page.next_page_token.is_empty() {
            return Ok(sent);
        }
        eprintln!("{sent} runs so far");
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
        if found.sent_again > 0 {
            lines.push(format!(
                "{} runs are sent again; `meridian replication status` tells when they have arrived",
                found.sent_again
            ));
        }
        if found.dead_letters > 0 {
            let text = "dead letters are replayed in the cluster that has them with `meridian dlq replay`";
            lines.push(text.to_owned());
        }
        lines.join("\n")
    })?;
    Ok(match found.known {
        true => ExitCode::SUCCESS,
        false if found.old_copy => ExitCode::from(crate::REFUSED),
        false => ExitCode::from(crate::UNKNOWN),
    })
}

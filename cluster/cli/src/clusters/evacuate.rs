//! `meridian cluster evacuate`: selects the namespaces that are active in one cluster, and switches
//! them over in one wave.

use std::{collections::BTreeMap, process::ExitCode, time::Duration};

use anyhow::{Context, ensure};
use clap::Args;
use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::{OperationKind, StartOperationRequest};
use proto_messages::{temporal::api::workflowservice::v1::ListNamespacesRequest, time};
use serde::Serialize;
use tokio::time::Instant;

use crate::{
    GlobalArgs,
    connect::Server,
    output,
    wave::{self, Step, StepOutcome, StepResult},
};

/// Each cluster has its own, which never moves.
const SYSTEM_NAMESPACE: &str = "temporal-system";

/// An evacuation.
#[derive(Clone, Debug, Args)]
pub struct EvacuateArgs {
    /// Cluster to make active.
    #[arg(long, value_name = "CLUSTER")]
    pub to: String,
    /// Cluster to evacuate. Defaults to the cluster at --address.
    #[arg(long, value_name = "CLUSTER")]
    pub from: Option<String>,
    /// Maximum write pause of each namespace.
    #[arg(long, default_value = "5s", value_parser = proto_ids::duration_argument)]
    pub max_pause: Duration,
    /// Number of switchovers that run concurrently.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
    /// Run each namespace's checks, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Refuse a namespace if its preflight checks have warnings.
    #[arg(long)]
    pub strict: bool,
    /// Switch over even if the target cannot be verified, as `namespace switchover` does.
    #[arg(long)]
    pub accept_unknown: bool,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Evacuation {
    from: String,
    to: String,
    dry_run: bool,
    elapsed_ms: u128,
    namespaces: Vec<StepResult>,
    /// The namespaces that stay in `from`, because they are not replicated to `to`.
    not_replicated: Vec<String>,
}

pub(super) async fn run(args: EvacuateArgs) -> anyhow::Result<ExitCode> {
    let (server, started) = (args.global.connect.connect().await?, Instant::now());
    let from = source(&server, &args).await?;
    let (steps, not_replicated) = select(&server, &from, &args.to).await?;
    let template = StartOperationRequest {
        target_cluster: args.to.clone(),
        kind: OperationKind::Switchover.into(),
        reason: args.global.connect.reason.clone(),
        strict: args.strict,
        dry_run: args.dry_run,
        max_pause: Some(time::duration_to_proto(args.max_pause)),
        accept_unknown: args.accept_unknown,
        ..Default::default()
    };
    let (mut finished, total) = (0, steps.len());
    let progress = |result: &StepResult| {
        if result.outcome != StepOutcome::NotStarted {
            finished += 1;
            let (name, outcome) = (&result.namespace, result.outcome.label());
            let pause = result.pause_ms.map(|ms| format!(", pause {ms} ms"));
            tell!(
                "[{finished}/{total}] {name}: {outcome}{}",
                pause.unwrap_or_default()
            );
        }
    };
    let namespaces = wave::run(
        &server,
        &template,
        &steps,
        args.concurrency.into(),
        progress,
    )
    .await;
    let evacuation = Evacuation {
        from,
        to: args.to,
        dry_run: args.dry_run,
        elapsed_ms: started.elapsed().as_millis(),
        namespaces,
        not_replicated,
    };
    args.global.output.print(&evacuation, Evacuation::lines)?;
    Ok(ExitCode::from(evacuation.exit_code()))
}

/// Returns the cluster to evacuate. A misspelled name must not look like an empty cluster.
async fn source(server: &Server, args: &EvacuateArgs) -> anyhow::Result<String> {
    let from = match &args.from {
        Some(from) => from.clone(),
        None => super::current_name(server).await?,
    };
    ensure!(
        from != args.to,
        "cannot evacuate {from} to itself; name the cluster to evacuate with --from"
    );
    let known = super::all(server).await?;
    for name in [&from, &args.to] {
        ensure!(
            known.iter().any(|cluster| cluster.cluster_name == *name),
            "cluster {name} is unknown; see `meridian cluster list`"
        );
    }
    Ok(from)
}

/// Returns the namespaces that are active in `from`: those that can move to `to`, and the others.
async fn select(server: &Server, from: &str, to: &str) -> anyhow::Result<(Vec<Step>, Vec<String>)> {
    let (mut steps, mut not_replicated) = (Vec::new(), Vec::new());
    let mut request = ListNamespacesRequest {
        page_size: 100,
        ..Default::default()
    };
    loop {
        let page = server.workflow().list_namespaces(request.clone()).await;
        let page = page.context(server.cannot("list namespaces"))?.into_inner();
        for namespace in page.namespaces {
            let name = namespace.namespace_info.unwrap_or_default().name;
            let replication = namespace.replication_config.unwrap_or_default();
            if replication.active_cluster_name != from || name == SYSTEM_NAMESPACE {
                continue;
            }
            match replication.clusters.iter().any(|c| c.cluster_name == to) {
                true => steps.push(Step {
                    namespace: name,
                    from: from.to_owned(),
                    failover_version: namespace.failover_version,
                }),
                false => not_replicated.push(name),
            }
        }
        if page.next_page_token.is_empty() {
            return Ok((steps, not_replicated));
        }
        request.next_page_token = page.next_page_token;
    }
}

impl Evacuation {
    fn exit_code(&self) -> u8 {
        let codes = self.namespaces.iter().map(|step| step.outcome.exit_code());
        codes.max().unwrap_or(0)
    }

    fn lines(&self) -> Vec<String> {
        let Self { from, to, .. } = self;
        let mut lines = Vec::new();
        let mut counts: BTreeMap<StepOutcome, usize> = BTreeMap::new();
        for step in &self.namespaces {
            *counts.entry(step.outcome).or_default() += 1;
            if step.outcome.exit_code() != 0 && !step.detail.is_empty() {
                let outcome = step.outcome.label();
                lines.push(format!("{}: {outcome}: {}", step.namespace, step.detail));
            }
        }
        if !self.not_replicated.is_empty() {
            let names = self.not_replicated.join(", ");
            lines.push(format!(
                "not replicated to {to}, so still in {from}: {names}"
            ));
        }
        if self.namespaces.is_empty() {
            lines.push(format!(
                "DONE  no namespace that is replicated to {to} is active in {from}"
            ));
            return lines;
        }
        let verdict = match (self.dry_run, self.exit_code()) {
            (true, 0) => "GO",
            (true, _) => "NO-GO",
            (false, 0) => "DONE",
            (false, _) => "INCOMPLETE",
        };
        let counts = counts
            .iter()
            .map(|(outcome, n)| format!("{n} {}", outcome.label()));
        let pause = self
            .namespaces
            .iter()
            .filter_map(|step| step.pause_ms)
            .max();
        lines.push(format!(
            "{verdict}  {} from {from} to {to} in {}: {}{}",
            counted(self.namespaces.len(), "namespace"),
            output::span(Duration::from_millis(self.elapsed_ms as u64)),
            Vec::from_iter(counts).join(", "),
            pause
                .map(|ms| format!("; longest pause {ms} ms"))
                .unwrap_or_default()
        ));
        lines
    }
}

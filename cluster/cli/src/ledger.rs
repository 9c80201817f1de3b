//! `meridian ledger`: what became of the writes that a forced failover left behind.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use proto_failover::meridian::failover::v1::AcceptLedgerRequest;

use crate::{Format, UNKNOWN, inside, namespaces::OneArgs};

mod branch;
mod csv;
pub(crate) mod plan;
mod read;
mod report;

use read::Coverage;

/// The commands of the ledger.
#[derive(Clone, Debug, Subcommand)]
pub enum LedgerCommand {
    /// Summarize the ledger: lost writes, repeated activities, reopened workflows, stale workers.
    ///
    /// Exits with 3 unless this cluster can account for every acknowledged write. After an
    /// automatic failover, it can do that before the old cluster has reported its entries. JSON
    /// output has every matching entry.
    Show {
        #[command(flatten)]
        query: Query,
        /// Maximum number of rows in each table.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Print every matching entry as CSV, or as JSON with --output json.
    Export(Query),
    /// Print the losing branches of a run. JSON output includes attributes and payloads.
    Branch(branch::BranchArgs),
    /// End the warning in `meridian replication status` about a failover's incomplete ledger.
    Accept {
        /// Operation ID, from `meridian ledger show`.
        #[arg(long)]
        operation: String,
        #[command(flatten)]
        args: OneArgs,
    },
}

/// Selects entries. All given filters must match.
#[derive(Clone, Debug, Args)]
pub struct Query {
    /// Only writes that this failover left behind; see `meridian failover list`.
    #[arg(long)]
    operation: Option<String>,
    /// Only writes to this workflow.
    #[arg(long, short)]
    workflow_id: Option<String>,
    /// Only the start, signal or other request with this request ID.
    #[arg(long)]
    request_id: Option<String>,
    /// Only this update.
    #[arg(long)]
    update_id: Option<String>,
    #[command(flatten)]
    args: OneArgs,
}

pub(crate) async fn run(command: LedgerCommand) -> anyhow::Result<ExitCode> {
    match command {
        LedgerCommand::Show { mut query, limit } => {
            let report = report::LedgerReport::of(read::ledger(&mut query).await?);
            let is_lookup = query.workflow_id.is_some()
                || query.request_id.is_some()
                || query.update_id.is_some();
            query
                .args
                .global
                .output
                .print(&report, |r| r.lines(is_lookup, limit))?;
            if !report.is_complete {
                return Ok(ExitCode::from(UNKNOWN));
            }
        }
        LedgerCommand::Export(mut query) => {
            let ledger = read::ledger(&mut query).await?;
            for coverage in ledger
                .failovers
                .iter()
                .filter(|c| !c.is_complete() || c.is_waiting())
            {
                tell!("warning: {}", coverage.headline());
            }
            if let Some(target) = &ledger.other_target {
                tell!(
                    "warning: only {target} knows whether the ledger of the last forced failover is complete"
                );
            }
            match query.args.global.output {
                Format::Json => Format::Json.print(&ledger.entries, |_| Vec::new())?,
                Format::Text => inside::say(&csv::lines(&ledger.entries)),
            }
        }
        LedgerCommand::Branch(args) => branch::run(args).await?,
        LedgerCommand::Accept { operation, args } => accept(args, operation).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn accept(mut args: OneArgs, operation_id: String) -> anyhow::Result<()> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = AcceptLedgerRequest {
        namespace: args.namespace.to_string(),
        operation_id,
    };
    let response = server.failover().accept_ledger(request).await;
    let response = response.map_err(|status| server.failover_error("accept the ledger", status))?;
    let coverage = Coverage::from(response.into_inner().coverage.unwrap_or_default());
    args.global
        .output
        .print(&coverage, |coverage| vec![coverage.headline()])
}

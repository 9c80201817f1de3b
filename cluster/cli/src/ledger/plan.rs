//! `meridian plan ledger`: one ledger for all the forced failovers of a plan.

use std::{collections::BTreeMap, process::ExitCode};

use cluster_runtime::terminal::counted;
use futures::{StreamExt, TryStreamExt, stream};
use proto_failover::meridian::failover::v1::{GetLedgerRequest, Plan, PlanStepState};
use serde::Serialize;
use tokio::time::Instant;

use super::{read, report::LedgerReport};
use crate::{Format, UNKNOWN, connect::Server, output};

const CONCURRENCY: usize = 16;
const ROWS_SHOWN: usize = 20;

#[derive(Debug, Serialize)]
struct PlanLedger {
    plan: String,
    is_complete: bool,
    /// The number of writes in all namespaces, by disposition.
    counts: BTreeMap<String, usize>,
    /// One for each forced failover.
    namespaces: Vec<LedgerReport>,
}

pub(crate) async fn show(server: &Server, plan: &Plan, format: Format) -> anyhow::Result<ExitCode> {
    let steps = plan.steps.iter();
    let forced =
        Vec::from_iter(steps.filter(|step| step.is_forced && step.state() == PlanStepState::Moved));
    let reads = forced.iter().map(|step| {
        let request = GetLedgerRequest {
            namespace: step.namespace.clone(),
            operation_id: step.operation_id.clone(),
            ..Default::default()
        };
        read::pages(server, plan.coordinator.clone(), request)
    });
    let mut ledgers = stream::iter(reads).buffered(CONCURRENCY);
    let (mut namespaces, mut last_progress) = (Vec::new(), Instant::now());
    while let Some(ledger) = ledgers.try_next().await? {
        namespaces.push(LedgerReport::of(ledger));
        if read::PROGRESS_INTERVAL <= last_progress.elapsed() {
            last_progress = Instant::now();
            tell!("read {} of {} ledgers", namespaces.len(), forced.len());
        }
    }
    let mut counts = BTreeMap::new();
    for (disposition, count) in namespaces.iter().flat_map(|report| &report.counts) {
        *counts.entry(disposition.clone()).or_default() += count;
    }
    let ledger = PlanLedger {
        plan: plan.name.clone(),
        is_complete: namespaces.iter().all(|report| report.is_complete),
        counts,
        namespaces,
    };
    format.print(&ledger, PlanLedger::lines)?;
    Ok(ExitCode::from(if ledger.is_complete { 0 } else { UNKNOWN }))
}

impl PlanLedger {
    fn lines(&self) -> Vec<String> {
        let (plan, total) = (&self.plan, self.namespaces.len());
        if total == 0 {
            return vec![format!(
                "plan {plan} has forced no failover, so it has no ledger"
            )];
        }
        let has_entries =
            |report: &LedgerReport| !report.counts.is_empty() || report.side_effects() != 0;
        let mut notable = Vec::from_iter(
            self.namespaces
                .iter()
                .filter(|r| has_entries(r) || !r.is_complete),
        );
        notable.sort_by_key(|report| !has_entries(report));
        let rows = notable.iter().take(ROWS_SHOWN).map(|report| {
            let state = if report.is_complete {
                "complete"
            } else {
                "INCOMPLETE"
            };
            let effects = report.side_effects().to_string();
            vec![
                report.namespace.clone(),
                state.to_owned(),
                writes(&report.counts),
                effects,
            ]
        });
        let mut lines = Vec::new();
        if !notable.is_empty() {
            lines = output::table(
                &["namespace", "ledger", "late writes", "side effects"],
                rows,
            );
            if ROWS_SHOWN < notable.len() {
                lines.push(format!(
                    "  and {} more; --output json lists all",
                    notable.len() - ROWS_SHOWN
                ));
            }
            lines.push("  for details, run `meridian ledger show --namespace NAME`".to_owned());
        }
        let complete = self
            .namespaces
            .iter()
            .filter(|report| report.is_complete)
            .count();
        lines.push(format!(
            "{}  plan {plan}: {complete} of {} complete; {}; writes that arrived after the failover: {}",
            if self.is_complete { "COMPLETE" } else { "INCOMPLETE" },
            counted(total, "ledger"),
            counted(self.namespaces.iter().map(LedgerReport::side_effects).sum::<usize>(), "side effect"),
            writes(&self.counts)
        ));
        lines
    }
}

fn writes(counts: &BTreeMap<String, usize>) -> String {
    let parts = counts.iter().map(|(name, count)| format!("{count} {name}"));
    match counts.is_empty() {
        true => "none".to_owned(),
        false => Vec::from_iter(parts).join(", "),
    }
}

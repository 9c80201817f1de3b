//! What the active side has written and the target has not acknowledged, while the active side can be asked.

use std::time::Duration;

use proto_failover::meridian::failover::v1::LossForecast;
use proto_replication::meridian::replication::v1::{ListUnreplicatedRequest, UnreplicatedRun};
use serde::Serialize;

use super::FailoverArgs;
use crate::{connect::Server, output};

/// How long the old side may take to report its tail.
const TAIL_WITHIN: Duration = Duration::from_secs(3);

/// The part that the target does not have.
#[derive(Debug, Serialize)]
pub(super) struct Tail {
    /// Whether the active side could be asked.
    pub known: bool,
    /// Why not.
    pub reason: String,
    /// `None` if unknown, as is `events`.
    pub workflows: Option<usize>,
    pub events: Option<i64>,
    pub runs: Vec<TailRun>,
}

#[derive(Debug, Serialize)]
pub(super) struct TailRun {
    pub workflow_id: String,
    pub run_id: String,
    pub first_event_id: i64,
    pub next_event_id: i64,
}

impl From<&LossForecast> for Tail {
    fn from(forecast: &LossForecast) -> Self {
        let known = forecast.listing_failure().is_none();
        Self {
            known,
            reason: forecast.unreplicated_error.clone(),
            workflows: usize::try_from(forecast.unreplicated_run_count)
                .ok()
                .filter(|_| known),
            events: known.then_some(forecast.unreplicated_event_count),
            runs: forecast
                .unreplicated_runs
                .iter()
                .map(TailRun::from)
                .collect(),
        }
    }
}

impl From<&UnreplicatedRun> for TailRun {
    fn from(run: &UnreplicatedRun) -> Self {
        let execution = run.execution.clone().unwrap_or_default();
        Self {
            workflow_id: execution.workflow_id,
            run_id: execution.run_id,
            first_event_id: run.first_event_id,
            next_event_id: run.next_event_id,
        }
    }
}

/// Asks the active side.
pub(super) async fn of(
    args: &FailoverArgs,
    server: &Server,
    from: &str,
    namespace_id: &str,
) -> Tail {
    let mut forecast = LossForecast::default();
    match tokio::time::timeout(TAIL_WITHIN, ask_tail(args, server, namespace_id)).await {
        Ok(Ok(runs)) => {
            let events = |run: &UnreplicatedRun| (run.next_event_id - run.first_event_id).max(0);
            forecast.unreplicated_run_count = runs.len() as i64;
            forecast.unreplicated_event_count = runs.iter().map(events).sum();
            forecast.unreplicated_runs = runs;
        }
        Ok(Err(error)) => forecast.unreplicated_error = output::explain(&error),
        Err(_) => {
            let limit = output::span(TAIL_WITHIN);
            forecast.unreplicated_error = format!("cluster {from} did not respond within {limit}");
        }
    }
    Tail::from(&forecast)
}

async fn ask_tail(
    args: &FailoverArgs,
    server: &Server,
    namespace_id: &str,
) -> anyhow::Result<Vec<UnreplicatedRun>> {
    let request = ListUnreplicatedRequest {
        namespace_id: namespace_id.to_owned(),
        remote_cluster: args.to.clone(),
        here: false,
    };
    let mut pages = server
        .replication()
        .list_unreplicated(request)
        .await?
        .into_inner();
    let mut runs = Vec::new();
    while let Some(page) = pages.message().await? {
        runs.extend(page.runs);
    }
    Ok(runs)
}

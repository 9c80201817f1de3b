//! Lists, counts and searches of every cluster say what its histories say.

use std::{collections::BTreeSet, time::Duration};

use proto_messages::temporal::api::{enums::v1::EventType, history::v1::HistoryEvent};
use scenarios_load::script::SEARCH_ATTRIBUTE;
use tokio::time::Instant;
use tonic::Status;

use crate::{
    check::{Case, Checker, Histories, Judgement, RunKey},
    oracle::Op,
    reading,
    workload::Side,
};

/// How long lists may be behind, and how often they are asked meanwhile.
const BEHIND_MAX: Duration = Duration::from_secs(30);
const EVERY: Duration = Duration::from_millis(500);

/// Asks until all is right or the time is over.
pub(super) async fn judge(sides: &[Side], case: &Case) -> Judgement {
    // Each filter finds the runs that have an event of its type.
    let mut filters = vec![
        (String::new(), EventType::WorkflowExecutionStarted),
        (
            "ExecutionStatus = 'Completed'".to_owned(),
            EventType::WorkflowExecutionCompleted,
        ),
        (
            "ExecutionStatus = 'Terminated'".to_owned(),
            EventType::WorkflowExecutionTerminated,
        ),
    ];
    // A live drill adds no search attribute.
    if !sides.iter().any(|side| side.is_live) {
        let filter = format!("{SEARCH_ATTRIBUTE} IS NOT NULL");
        filters.push((filter, EventType::UpsertWorkflowSearchAttributes));
    }
    let until = Instant::now() + BEHIND_MAX;
    loop {
        let mut against = Vec::new();
        for (side, held) in sides.iter().zip(&case.clusters) {
            for (filter, event_type) in &filters {
                let found = differences(side, held, case, filter, *event_type).await;
                let found = found.unwrap_or_else(|status| vec![status.to_string()]);
                let here = &side.cluster;
                against.extend(
                    found
                        .iter()
                        .map(|fault| format!("{here}: {filter:?}: {fault}")),
                );
            }
        }
        if against.is_empty() || Instant::now() > until {
            let good = format!("{} filters in {} clusters", filters.len(), sides.len());
            return Judgement::of(
                Checker::Visibility,
                "visibility lists and counts match the runs",
                against,
                good,
                "differences",
            );
        }
        tokio::time::sleep(EVERY).await;
    }
}

async fn differences(
    side: &Side,
    held: &Histories,
    case: &Case,
    filter: &str,
    event_type: EventType,
) -> Result<Vec<String>, Status> {
    let listed = reading::listed(side, filter).await?;
    let counted = reading::counted(side, filter).await?;
    let has = |events: &[HistoryEvent]| events.iter().any(|e| e.event_type() == event_type);
    let wanted = held.runs.iter().filter(|(_, events)| has(events));
    let wanted: BTreeSet<RunKey> = wanted.map(|(run, _)| run.clone()).collect();
    // It may have gone since its history was read.
    let may_be_gone = |run: &RunKey| {
        let mut calls = case.calls.iter();
        case.may_vanish || calls.any(|call| call.op == Op::Delete && call.run_id == run.1)
    };
    let lacking = wanted.difference(&listed).filter(|run| !may_be_gone(run));
    let lacking = lacking.map(|(id, run)| format!("{id} run {run} is not listed"));
    let surplus = listed.difference(&wanted);
    let surplus = surplus.map(|(id, run)| format!("{id} run {run} is listed unexpectedly"));
    let count = (usize::try_from(counted) != Ok(listed.len())).then(|| {
        format!(
            "the count is {counted}, but {} runs are listed",
            listed.len()
        )
    });
    Ok(lacking.chain(surplus).chain(count).collect())
}

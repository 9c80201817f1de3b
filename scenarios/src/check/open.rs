//! At most one run of a workflow id is open on any cluster, and at the end, when nobody withholds
//! anything from them, none is open at all.

use std::collections::BTreeMap;

use proto_messages::temporal::api::{
    history::v1::{HistoryEvent, history_event::Attributes},
    workflow::v1::PendingWorkflowTaskInfo,
};

use super::{Case, Checker, Judgement, is_open, run_name};

/// Looks for workflow ids with several open runs.
pub(super) fn one_open_run(case: &Case) -> Judgement {
    let mut against = Vec::new();
    let mut ids = 0;
    for cluster in &case.clusters {
        let mut open: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for ((workflow_id, run_id), events) in &cluster.runs {
            let runs = open.entry(workflow_id).or_default();
            if is_open(events) {
                runs.push(run_id);
            }
        }
        ids = ids.max(open.len());
        against.extend(
            open.iter()
                .filter(|(_, runs)| runs.len() > 1)
                .map(|(id, runs)| {
                    format!("{id} on {}: open runs {}", cluster.cluster, runs.join(", "))
                }),
        );
    }
    Judgement::of(
        Checker::OneOpenRun,
        "one open run per workflow id",
        against,
        format!("{ids} workflow ids"),
        "workflow ids with several open runs",
    )
}

/// Looks for runs that did not end although all they wait for was given.
pub(super) fn nothing_stuck(case: &Case) -> Judgement {
    let rule = "no workflow is stuck";
    let Some(surviving) = case.surviving() else {
        let nothing = vec![format!("no histories of {} were read", case.active)];
        return Judgement::of(
            Checker::StuckWorkflows,
            rule,
            nothing,
            String::new(),
            "no histories to check",
        );
    };
    let against = surviving
        .runs
        .iter()
        .filter(|(_, events)| is_open(events))
        .map(|(key, events)| {
            let last = events
                .last()
                .map_or("no event", |e| e.event_type().as_str_name());
            let task = surviving.pending.get(key);
            format!(
                "{} run {}: open after {} events, the last {last}; {}{}",
                key.0,
                key.1,
                events.len(),
                task.map_or_else(|| "no workflow task is pending".to_owned(), pending),
                ended_badly(events)
            )
        })
        .collect();
    Judgement::of(
        Checker::StuckWorkflows,
        rule,
        against,
        format!("all {} runs are closed", surviving.runs.len()),
        "runs are still open",
    )
}

/// Later attempts leave no events: only this tells of them.
fn pending(task: &PendingWorkflowTaskInfo) -> String {
    let at = |at: &Option<prost_types::Timestamp>| {
        at.as_ref()
            .map_or_else(|| "never".to_owned(), ToString::to_string)
    };
    format!(
        "attempt {} of a workflow task is pending, first scheduled {}, scheduled {}, started {}",
        task.attempt,
        at(&task.original_scheduled_time),
        at(&task.scheduled_time),
        at(&task.started_time)
    )
}

/// The last workflow task that timed out or failed.
fn ended_badly(events: &[HistoryEvent]) -> String {
    let ended = events.iter().rev().find_map(|event| {
        let why = match event.attributes.as_ref()? {
            Attributes::WorkflowTaskTimedOutEventAttributes(a) => {
                a.timeout_type().as_str_name().to_owned()
            }
            Attributes::WorkflowTaskFailedEventAttributes(a) => {
                let text = a.failure.as_ref().map_or("", |f| &f.message);
                format!("{} {text}", a.cause().as_str_name())
            }
            _ => return None,
        };
        Some(format!("; event {}: {why}", event.event_id))
    });
    ended.unwrap_or_default()
}

/// The events of every run that is open at the end, on each cluster, for those who look for the reason.
pub(crate) fn open_runs(case: &Case) -> String {
    let mut text = String::new();
    for cluster in &case.clusters {
        let open = cluster.runs.iter().filter(|(_, events)| is_open(events));
        for (run, events) in open {
            text.push_str(&format!("\n{} on {}\n", run_name(run), cluster.cluster));
            for event in events {
                let (id, version) = (event.event_id, event.version);
                let at = event
                    .event_time
                    .map(|at| at.to_string())
                    .unwrap_or_default();
                let told = format!("{:?}", event.attributes);
                text.push_str(&format!("{id:>5}  version {version}  {at}  {told}\n"));
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn two_open_runs_of_one_id_fail_and_one_closed_of_two_passes() {
        let mut case = case(good());
        let open = history(vec![started()]);
        let key = |run: &str| ("order-1".to_owned(), run.to_owned());
        case.clusters[0].runs.insert(key("run-2"), open.clone());
        assert!(one_open_run(&case).passed);
        case.clusters[0].runs.insert(key("run-3"), open);
        let judgement = one_open_run(&case);
        assert!(!judgement.passed);
        assert!(judgement.evidence[0].contains("run-2, run-3"));
    }

    #[test]
    fn an_open_run_at_the_end_fails_and_tells_of_its_workflow_task() {
        let mut stuck = case(history(vec![started(), signaled("s1")]));
        let run = stuck.clusters[0].runs.keys().next().unwrap().clone();
        let task = PendingWorkflowTaskInfo {
            attempt: 7,
            ..Default::default()
        };
        for cluster in &mut stuck.clusters {
            cluster.pending.insert(run.clone(), task);
        }
        let judgement = nothing_stuck(&stuck);
        assert!(!judgement.passed);
        assert!(judgement.evidence[0].contains("attempt 7"), "{judgement:?}");
        let mut unread = case(good());
        unread.active = "north".into();
        assert!(!nothing_stuck(&unread).passed);
    }
}

//! A run with a very long history, and what clusters show of it while it arrives.
//!
//! A standby is made of events, so it shows a run as far as it has come, and that is right as long as the run really was so once. Every
//! look has to show a beginning of a history that an active cluster had, which does not end amid the commands of one workflow task,
//! with just the activities pending that it schedules. And it never goes back: a branch is shown in the place of another one only
//! from the event on by which it wins.

use std::collections::BTreeMap;

use proto_messages::temporal::api::{
    enums::v1::EventType, history::v1::HistoryEvent,
    workflowservice::v1::DescribeWorkflowExecutionRequest,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose, execution},
    connect::local,
};

/// The workflow's id, and its task queue, which no worker polls.
pub(crate) const GIANT: &str = "giant";

/// What is known of the run.
#[derive(Default)]
pub(crate) struct Giant {
    pub(crate) run_id: String,
    /// Its history as it was in the active cluster, each time it had grown.
    pub(crate) histories: Vec<Vec<HistoryEvent>>,
    /// Version and id of the last event that each cluster has shown.
    pub(crate) shown: BTreeMap<String, (i64, usize)>,
}

impl Giant {
    /// Says what is wrong with what a cluster shows now. No answer is not wrong.
    pub(crate) async fn look(&mut self, cluster: &str, client: &Client) -> Result<(), String> {
        let request = DescribeWorkflowExecutionRequest {
            namespace: client.namespace().to_owned(),
            execution: Some(execution(GIANT, &self.run_id)),
        };
        let mut api = client.connections().api();
        let described = api.describe_workflow_execution(local(request, CALL_TIMEOUT));
        let Ok(described) = described.await.map(tonic::Response::into_inner) else {
            return Ok(());
        };
        let info = described.workflow_execution_info.unwrap_or_default();
        let length = usize::try_from(info.history_length).unwrap_or(0);
        self.judge_state(length, described.pending_activities.len())?;
        // Reading a history is what costs.
        if self.shown.get(cluster).is_some_and(|at| at.1 == length) && !self.is_shared(length) {
            return Ok(());
        }
        match client.history(GIANT, &self.run_id, Whose::Own).await {
            Ok(history) => self.judge_history(cluster, &history),
            Err(_) => Ok(()),
        }
    }

    /// Whether more than one history has a state of this length.
    fn is_shared(&self, length: usize) -> bool {
        self.beginnings(length).count() > 1
    }

    /// What the run's history has been at this length.
    fn beginnings(&self, length: usize) -> impl Iterator<Item = &[HistoryEvent]> {
        let whole = self.histories.iter().filter(move |history| {
            let next = history.get(length).map(HistoryEvent::event_type);
            !matches!(
                next,
                Some(EventType::ActivityTaskScheduled | EventType::MarkerRecorded)
            )
        });
        whole.filter_map(move |history| history.get(..length))
    }

    fn judge_state(&self, length: usize, pending: usize) -> Result<(), String> {
        let is_scheduled = |e: &&HistoryEvent| e.event_type() == EventType::ActivityTaskScheduled;
        let mut beginnings = self.beginnings(length);
        match beginnings.any(|events| events.iter().filter(is_scheduled).count() == pending) {
            true => Ok(()),
            false => Err(format!(
                "describes the run with {length} events and {pending} pending activities, a \
                 state that never existed"
            )),
        }
    }

    fn judge_history(&mut self, cluster: &str, history: &[HistoryEvent]) -> Result<(), String> {
        let now = place(history);
        if !self.beginnings(now.1).any(|events| events == history) {
            return Err(format!(
                "returns a history of {} events that never existed",
                now.1
            ));
        }
        match self.shown.insert(cluster.to_owned(), now) {
            Some(before) if now < before => Err(format!(
                "regressed from event {} of version {} to event {} of version {}",
                before.1, before.0, now.1, now.0
            )),
            _ => Ok(()),
        }
    }
}

/// Version and id of the last event, by which the later of two states is known.
pub(crate) fn place(history: &[HistoryEvent]) -> (i64, usize) {
    (history.last().map_or(0, |e| e.version), history.len())
}

#[cfg(test)]
mod tests {
    use EventType::{ActivityTaskScheduled, MarkerRecorded, WorkflowTaskCompleted};

    use super::*;

    /// Three events for each workflow task, written in these versions.
    fn history(versions: &[i64]) -> Vec<HistoryEvent> {
        let kinds = [WorkflowTaskCompleted, ActivityTaskScheduled, MarkerRecorded];
        let events = versions.iter().flat_map(|version| {
            kinds.map(|kind| HistoryEvent {
                version: *version,
                event_type: kind.into(),
                ..Default::default()
            })
        });
        events.collect()
    }

    #[test]
    fn only_what_the_run_once_was_may_be_shown_and_nothing_older_than_before() {
        let (lost, won) = (history(&[1, 1, 1]), history(&[1, 2, 2]));
        let mut giant = Giant {
            histories: vec![lost.clone(), won.clone()],
            ..Default::default()
        };
        assert_eq!(giant.judge_state(6, 2), Ok(()));
        assert!(giant.judge_state(6, 3).is_err(), "state ahead of events");
        assert!(giant.judge_state(5, 2).is_err(), "half a batch");
        assert!(giant.judge_history("east", &lost[..5]).is_err());
        assert!(giant.judge_history("east", &history(&[1, 1, 2])).is_err());
        assert_eq!(giant.judge_history("east", &lost), Ok(()));
        assert_eq!(giant.judge_history("east", &won[..6]), Ok(()));
        assert!(giant.judge_history("east", &lost).is_err(), "it has lost");
        assert_eq!(giant.judge_history("west", &lost), Ok(()));
        let early = giant.judge_history("west", &won[..3]);
        assert!(early.is_err(), "it has not won yet");
    }
}

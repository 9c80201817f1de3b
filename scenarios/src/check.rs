//! The judges. Each takes the recorded calls and the histories read from every cluster, and says pass or
//! fail with its evidence. They share no code with the server and trust nothing but what clients were
//! told and what histories hold.

mod acknowledged;
mod backups;
mod checker;
mod concurrency;
mod effects;
mod equal;
mod failed_calls;
mod families;
mod heartbeats;
mod intact;
mod ledger;
mod limits;
mod loss_window;
mod open;
mod operations;
mod queries;
mod repeats;
mod results;
mod running;
mod schedules;
mod settings;
mod shape;
mod state;
mod tail;
mod terminations;
mod timers;
mod verification;

use std::collections::BTreeMap;

use proto_messages::temporal::api::{
    enums::v1::EventType,
    history::v1::{HistoryEvent, history_event::Attributes},
    workflow::v1::PendingWorkflowTaskInfo,
};
use serde::Serialize;

pub(crate) use acknowledged::{Holdings, RULE as ACKNOWLEDGED_RULE, lost, runs_of_lost};
pub(crate) use backups::{Restore, RestoreTime, restores_match};
pub use checker::Checker;
pub(crate) use concurrency::{LIMIT_PER_KEY, LIMIT_TOTAL};
pub(crate) use effects::{EFFECTS_PREFIX, IMPATIENT};
pub(crate) use equal::{difference as equal_difference, judge as equal_histories};
pub(crate) use failed_calls::few_failed_calls;
pub(crate) use families::successor;
pub(crate) use intact::IntactHistories;
pub(crate) use ledger::{ledger_is_complete, restores_are_incomplete};
pub(crate) use limits::time_limits;
pub use limits::{Measured, within};
pub(crate) use limits::{
    first_write_after, no_failed_calls, timer_lateness_ms, trouble_until, write_pause,
};
pub(crate) use loss_window::lost_within_window;
pub(crate) use open::open_runs;
pub(crate) use running::{RUNNING_PREFIX, RUNNING_WAIT};
pub(crate) use settings::{settings_kept, unreplicated_settings};
pub(crate) use state::{ClusterState, equal_state, parents_notified};
pub(crate) use tail::lost_only_tail;
pub(crate) use verification::{no_false_alarm, nothing_replaced};

use crate::{definition::Loss, oracle::Call};

/// The reason of a termination by conflict resolution.
const CONFLICT_REASON: &str = "Terminate Workflow Due To Version Conflict.";

/// A run's name: workflow id, then run id.
pub type RunKey = (String, String);

/// All histories one cluster holds of the drill's workflows, read from that cluster's own data.
#[derive(Clone, Debug, Default)]
pub struct Histories {
    /// The cluster.
    pub cluster: String,
    /// Events of each run in order.
    pub runs: BTreeMap<RunKey, Vec<HistoryEvent>>,
    /// Runs that could not be read, with the reason.
    pub unreadable: BTreeMap<RunKey, String>,
    /// The workflow task that an open run waits for at the end.
    pub pending: BTreeMap<RunKey, PendingWorkflowTaskInfo>,
}

/// A branch of a run's history that lost a conflict, as a cluster keeps it in its own data.
#[derive(Clone, Debug, PartialEq)]
pub struct LosingBranch {
    /// The cluster.
    pub cluster: String,
    /// The run.
    pub run: RunKey,
    /// All its events, those it shares with the winning branch included.
    pub events: Vec<HistoryEvent>,
}

impl std::fmt::Display for LosingBranch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (run, events) = (run_name(&self.run), self.events.len());
        write!(f, "{run} on {}: {events} events", self.cluster)
    }
}

/// Everything a judge may look at.
#[derive(Clone, Debug)]
pub struct Case {
    /// The beginning of the run's clock, in milliseconds since the epoch.
    pub begun_unix_ms: u64,
    /// Every recorded call.
    pub calls: Vec<Call>,
    /// The histories of each cluster at the end.
    pub clusters: Vec<Histories>,
    /// The cluster that is active at the end; its histories are the surviving ones.
    pub active: String,
    /// Whether acknowledged writes may be lost.
    pub loss: Loss,
    /// Whether retention may have deleted workflows that closed long before the end.
    pub may_vanish: bool,
    /// How far the clocks of servers may have been from those of clients.
    pub clocks_differ_ms: u64,
    /// The losing branches of runs that lack an acknowledged write.
    pub losing: Vec<LosingBranch>,
    /// Why losing branches could not be read.
    pub unread: Vec<String>,
    /// When the sides of a forced failover had met again. What a losing branch holds of signals, cancellations
    /// and terminations must then come back to every run that is still open.
    pub met_again_ms: Option<u64>,
    /// The namespace's failover version at the end.
    pub final_version: i64,
    /// When each cluster was first seen to have that version, in milliseconds of the run.
    pub final_version_seen_ms: BTreeMap<String, u64>,
    /// Whether the disk of an active cluster was destroyed.
    pub lost_disk: bool,
}

impl Case {
    /// Returns whether a call was sent after `cluster` had the final failover version.
    fn is_after_last_failover(&self, call: &Call, cluster: &str) -> bool {
        let seen = self.final_version_seen_ms.get(cluster);
        seen.is_some_and(|seen| call.sent_ms() > *seen)
    }

    /// Returns whether a call was acknowledged and no forced failover can have lost it. That holds
    /// if both the cluster that received it and the active cluster had the final failover version.
    fn must_survive(&self, call: &Call) -> bool {
        call.acknowledged()
            && (self.loss == Loss::None
                || (self.is_after_last_failover(call, &call.cluster)
                    && self.is_after_last_failover(call, &self.active)))
    }

    pub(crate) fn surviving(&self) -> Option<&Histories> {
        self.clusters.iter().find(|c| c.cluster == self.active)
    }
}

/// The finding of a judge.
#[derive(Clone, Debug, Serialize)]
pub struct Judgement {
    /// The rule that was judged.
    pub rule: String,
    /// Whether it held.
    pub passed: bool,
    /// The finding in one line.
    pub finding: String,
    /// The evidence; at most [`EVIDENCE_MAX`] lines.
    pub evidence: Vec<String>,
    /// The stable id of the checker.
    pub checker: Checker,
}

/// Lines of evidence a judgement keeps; the finding says how many there were.
pub const EVIDENCE_MAX: usize = 50;

impl Judgement {
    /// Passes when there is nothing against it.
    pub(crate) fn of(
        checker: Checker,
        rule: &str,
        against: Vec<String>,
        good: String,
        bad: &str,
    ) -> Self {
        let passed = against.is_empty();
        let finding = if passed {
            good
        } else {
            format!("{}: {bad}", against.len())
        };
        Self {
            rule: rule.to_owned(),
            passed,
            finding,
            evidence: against.into_iter().take(EVIDENCE_MAX).collect(),
            checker,
        }
    }
}

/// All judgements that rest on calls and histories.
pub fn judge(case: &Case) -> Vec<Judgement> {
    let mut judgements = vec![
        acknowledged::judge(case),
        open::one_open_run(case),
        equal::judge(case),
        timers::judge(case),
        open::nothing_stuck(case),
        shape::judge(case),
    ];
    judgements.extend(concurrency::judge(case));
    judgements.extend(effects::judge(case));
    judgements.extend(heartbeats::judge(case));
    judgements.extend(operations::judge(case));
    judgements.extend(queries::judge(case));
    judgements.extend(repeats::judge(case));
    judgements.extend(results::judge(case));
    judgements.extend(running::judge(case));
    judgements.extend(schedules::judge(case));
    judgements.extend(families::judge(case));
    judgements.extend(terminations::judge(case));
    judgements
}

/// Whether an event ends its run.
fn closes(event: &HistoryEvent) -> bool {
    matches!(
        event.event_type(),
        EventType::WorkflowExecutionCompleted
            | EventType::WorkflowExecutionFailed
            | EventType::WorkflowExecutionTimedOut
            | EventType::WorkflowExecutionCanceled
            | EventType::WorkflowExecutionTerminated
            | EventType::WorkflowExecutionContinuedAsNew
    )
}

/// Whether a run with these events is still open.
pub(crate) fn is_open(events: &[HistoryEvent]) -> bool {
    !events.iter().any(closes)
}

/// Whether a conflict terminated the run before it had completed a workflow task. An unconfirmed start
/// in a synchronous namespace leaves such a run.
fn lost_before_it_ran(events: &[HistoryEvent]) -> bool {
    let is_task = |event: &HistoryEvent| event.event_type() == EventType::WorkflowTaskCompleted;
    events.last().is_some_and(is_conflict_termination) && !events.iter().any(is_task)
}

fn is_conflict_termination(event: &HistoryEvent) -> bool {
    matches!(&event.attributes, Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a))
        if a.reason == CONFLICT_REASON)
}

/// The activity id of each scheduled event, for matching completions.
fn activity_ids(events: &[HistoryEvent]) -> BTreeMap<i64, &str> {
    events
        .iter()
        .filter_map(|e| match e.attributes.as_ref()? {
            Attributes::ActivityTaskScheduledEventAttributes(a) => {
                Some((e.event_id, a.activity_id.as_str()))
            }
            _ => None,
        })
        .collect()
}

/// Names a run in evidence.
fn run_name((workflow_id, run_id): &RunKey) -> String {
    format!("{workflow_id} run {run_id}")
}

/// Builders of small histories for the judges' tests.
#[cfg(test)]
mod crafted {
    use proto_messages::temporal::api::history::v1::{
        TimerFiredEventAttributes, TimerStartedEventAttributes,
        WorkflowExecutionCompletedEventAttributes, WorkflowExecutionSignaledEventAttributes,
        WorkflowTaskCompletedEventAttributes,
    };

    use super::*;
    use crate::oracle::Op;

    /// Events with ids 1, 2, 3… one second apart, of version 1.
    pub(super) fn history(attributes: Vec<Attributes>) -> Vec<HistoryEvent> {
        attributes
            .into_iter()
            .zip(1..)
            .map(|(attributes, id)| HistoryEvent {
                event_id: id,
                event_time: Some(prost_types::Timestamp {
                    seconds: id,
                    nanos: 0,
                }),
                event_type: kind(&attributes) as i32,
                version: 1,
                attributes: Some(attributes),
                ..Default::default()
            })
            .collect()
    }

    fn kind(attributes: &Attributes) -> EventType {
        match attributes {
            Attributes::WorkflowExecutionStartedEventAttributes(_) => {
                EventType::WorkflowExecutionStarted
            }
            Attributes::WorkflowExecutionSignaledEventAttributes(_) => {
                EventType::WorkflowExecutionSignaled
            }
            Attributes::WorkflowTaskCompletedEventAttributes(_) => EventType::WorkflowTaskCompleted,
            Attributes::TimerStartedEventAttributes(_) => EventType::TimerStarted,
            Attributes::TimerFiredEventAttributes(_) => EventType::TimerFired,
            Attributes::WorkflowExecutionCompletedEventAttributes(_) => {
                EventType::WorkflowExecutionCompleted
            }
            _ => EventType::Unspecified,
        }
    }

    pub(super) fn started() -> Attributes {
        Attributes::WorkflowExecutionStartedEventAttributes(Box::default())
    }

    pub(super) fn signaled(name: &str) -> Attributes {
        Attributes::WorkflowExecutionSignaledEventAttributes(
            WorkflowExecutionSignaledEventAttributes {
                signal_name: name.into(),
                ..Default::default()
            },
        )
    }

    pub(super) fn answered(started_event_id: i64) -> Attributes {
        Attributes::WorkflowTaskCompletedEventAttributes(WorkflowTaskCompletedEventAttributes {
            started_event_id,
            ..Default::default()
        })
    }

    pub(super) fn timer_started(seconds: i64) -> Attributes {
        Attributes::TimerStartedEventAttributes(TimerStartedEventAttributes {
            start_to_fire_timeout: Some(prost_types::Duration { seconds, nanos: 0 }),
            ..Default::default()
        })
    }

    pub(super) fn timer_fired(started_event_id: i64) -> Attributes {
        Attributes::TimerFiredEventAttributes(TimerFiredEventAttributes {
            started_event_id,
            ..Default::default()
        })
    }

    pub(super) fn completed() -> Attributes {
        Attributes::WorkflowExecutionCompletedEventAttributes(
            WorkflowExecutionCompletedEventAttributes::default(),
        )
    }

    /// A run that started, was signalled and completed.
    pub(super) fn good() -> Vec<HistoryEvent> {
        history(vec![started(), signaled("s1"), completed()])
    }

    pub(super) fn acknowledged(op: Op, at_ms: u64) -> Call {
        Call {
            at_ms,
            took_ms: 1,
            cluster: "west".into(),
            op,
            workflow_id: "order-1".into(),
            run_id: "run-1".into(),
            error: None,
        }
    }

    /// Both clusters hold `events` for order-1, run-1.
    pub(super) fn case(events: Vec<HistoryEvent>) -> Case {
        let key = ("order-1".to_owned(), "run-1".to_owned());
        let cluster = |name: &str| Histories {
            cluster: name.into(),
            runs: BTreeMap::from([(key.clone(), events.clone())]),
            unreadable: BTreeMap::new(),
            pending: BTreeMap::new(),
        };
        Case {
            begun_unix_ms: 0,
            calls: vec![
                acknowledged(Op::Start, 10),
                acknowledged(Op::Signal { name: "s1".into() }, 20),
            ],
            clusters: vec![cluster("west"), cluster("east")],
            active: "east".into(),
            loss: Loss::None,
            may_vanish: false,
            clocks_differ_ms: 0,
            losing: Vec::new(),
            unread: Vec::new(),
            met_again_ms: None,
            final_version: 1,
            final_version_seen_ms: BTreeMap::new(),
            lost_disk: false,
        }
    }

    /// Like [`case`], with a forced failover to east at 1 s that west learns of at 20 s.
    pub(super) fn failed_over(events: Vec<HistoryEvent>) -> Case {
        Case {
            loss: Loss::AccountedFor,
            final_version: 2,
            final_version_seen_ms: [("east".into(), 1_000), ("west".into(), 20_000)].into(),
            ..case(events)
        }
    }

    #[test]
    fn a_good_record_passes_every_judge() {
        for judgement in judge(&case(good())) {
            assert!(judgement.passed, "{judgement:?}");
        }
    }
}

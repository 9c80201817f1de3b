//! No acknowledged write is lost; or, after a forced failover, each one that the winning histories lack is found
//! in a losing branch that a cluster keeps. Nothing is excused by the time at which it happened: a write that is
//! in no branch of any cluster is gone, and named.

use std::collections::BTreeSet;

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};
use scenarios_load::script::{nanos, update_result};

use super::{
    Case, Checker, EVIDENCE_MAX, Histories, Judgement, LosingBranch, RunKey, activity_ids,
};
use crate::{
    definition::Loss,
    oracle::{Call, Op},
};

pub(crate) const RULE: &str = "every acknowledged write is accounted for";

/// The histories, indexed for looking calls up.
#[derive(Default)]
pub(crate) struct Holdings {
    runs: BTreeSet<String>,
    signals: BTreeSet<(String, String)>,
    cancellations: BTreeSet<(String, String)>,
    terminations: BTreeSet<(String, String)>,
    tasks: BTreeSet<(String, i64)>,
    activities: BTreeSet<(String, String)>,
    accepted_updates: BTreeSet<(String, String)>,
    completed_updates: BTreeSet<(String, String, String)>,
}

impl Holdings {
    /// Arranges one cluster's histories.
    pub(crate) fn of(histories: &Histories) -> Self {
        let mut held = Self::default();
        for (run, events) in &histories.runs {
            held.add(run, events);
        }
        held
    }

    /// Arranges losing branches.
    pub(super) fn of_branches(branches: &[LosingBranch]) -> Self {
        let mut held = Self::default();
        for branch in branches {
            held.add(&branch.run, &branch.events);
        }
        held
    }

    fn add(&mut self, (workflow_id, run_id): &RunKey, events: &[HistoryEvent]) {
        let activities = activity_ids(events);
        let named = |name: &String| (workflow_id.clone(), name.clone());
        for event in events {
            match &event.attributes {
                Some(Attributes::WorkflowExecutionStartedEventAttributes(_)) => {
                    self.runs.insert(run_id.clone());
                }
                Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) => {
                    self.signals.insert(named(&a.signal_name));
                }
                Some(Attributes::WorkflowExecutionCancelRequestedEventAttributes(a)) => {
                    self.cancellations.insert(named(&a.cause));
                }
                Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a)) => {
                    self.terminations.insert(named(&a.reason));
                }
                Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a)) => {
                    self.accepted_updates.insert(named(&a.protocol_instance_id));
                }
                Some(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(a)) => {
                    let id = a.meta.as_ref().map(|m| m.update_id.clone());
                    self.completed_updates.insert((
                        workflow_id.clone(),
                        id.unwrap_or_default(),
                        update_result(a.outcome.as_ref()).unwrap_or_default(),
                    ));
                }
                Some(Attributes::WorkflowTaskCompletedEventAttributes(a)) => {
                    self.tasks.insert((run_id.clone(), a.started_event_id));
                }
                Some(Attributes::ActivityTaskCompletedEventAttributes(a)) => {
                    if let Some(id) = activities.get(&a.scheduled_event_id) {
                        self.activities.insert((run_id.clone(), (*id).to_owned()));
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether a call's effect is there.
    pub(crate) fn hold(&self, call: &Call) -> bool {
        let named = |name: &String| (call.workflow_id.clone(), name.clone());
        match &call.op {
            Op::Start => self.runs.contains(&call.run_id),
            Op::Reset { new_run_id } => self.runs.contains(new_run_id),
            Op::Delete => !self.runs.contains(&call.run_id),
            // They have judges of their own.
            Op::Effect { .. }
            | Op::LimitedAttempt { .. }
            | Op::SlotsLeft { .. }
            | Op::Query { .. }
            | Op::Schedule { .. }
            | Op::Request { .. } => true,
            Op::Signal { name } => self.signals.contains(&named(name)),
            Op::Cancel { reason } => self.cancellations.contains(&named(reason)),
            Op::Terminate { reason } => self.terminations.contains(&named(reason)),
            Op::AcceptUpdate { update_id } => self.accepted_updates.contains(&named(update_id)),
            Op::CompleteUpdate { update_id, result } => self.completed_updates.contains(&(
                call.workflow_id.clone(),
                update_id.clone(),
                result.clone(),
            )),
            Op::WorkflowTask {
                started_event_id, ..
            } => self
                .tasks
                .contains(&(call.run_id.clone(), *started_event_id)),
            Op::Activity { activity_id } => self
                .activities
                .contains(&(call.run_id.clone(), activity_id.clone())),
            // In no history; the next attempt tells.
            Op::Heartbeat { .. } | Op::Attempt { .. } => true,
        }
    }
}

/// Acknowledged calls whose effect some histories lack.
pub(crate) fn lost<'a>(calls: &'a [Call], held: &Holdings) -> Vec<&'a Call> {
    let deletions = calls.iter().filter(|call| call.op == Op::Delete);
    let deleted: BTreeSet<&str> = deletions.map(|call| call.workflow_id.as_str()).collect();
    // Of what is deleted, or may be, only that is to be kept.
    let counts = |call: &&Call| {
        call.acknowledged()
            && (call.op == Op::Delete || !deleted.contains(call.workflow_id.as_str()))
    };
    let counted = calls.iter().filter(counts);
    counted.filter(|call| !held.hold(call)).collect()
}

/// The runs whose losing branches may hold what the surviving histories lack.
pub(crate) fn runs_of_lost(
    calls: &[Call],
    surviving: &Histories,
    all: &[Histories],
) -> BTreeSet<RunKey> {
    let mut runs = BTreeSet::new();
    for call in lost(calls, &Holdings::of(surviving)) {
        if !call.run_id.is_empty() {
            runs.insert((call.workflow_id.clone(), call.run_id.clone()));
            continue;
        }
        let known = all.iter().flat_map(|cluster| cluster.runs.keys());
        runs.extend(known.filter(|(id, _)| *id == call.workflow_id).cloned());
    }
    runs
}

/// Judges every acknowledged call.
pub(super) fn judge(case: &Case) -> Judgement {
    let Some(surviving) = case.surviving() else {
        let nothing = vec![format!("no histories of {} were read", case.active)];
        return Judgement::of(
            Checker::AcknowledgedWrites,
            RULE,
            nothing,
            String::new(),
            "no histories to check",
        );
    };
    let held = Holdings::of(surviving);
    let acknowledged = case.calls.iter().filter(|c| c.acknowledged()).count();
    let kept_aside = Holdings::of_branches(&case.losing);
    let ended = Ended::of(case);
    let (accounted, unexplained): (Vec<&Call>, Vec<&Call>) = lost(&case.calls, &held)
        .into_iter()
        .filter(|call| !ended.has_vanished(case, call))
        .partition(|call| {
            case.loss == Loss::AccountedFor
                // A deletion that was lost leaves no branch: the run is there.
                && (call.op == Op::Delete || kept_aside.hold(call))
                && !should_have_come_back(case, surviving, call)
        });
    let good = if accounted.is_empty() {
        format!(
            "all {acknowledged} acknowledged writes are in the histories of {}",
            case.active
        )
    } else {
        format!(
            "{} of {acknowledged} acknowledged writes are not in the winning history; each is \
             preserved in a losing branch",
            accounted.len()
        )
    };
    let mut against: Vec<String> = unexplained.iter().map(|c| c.describe()).collect();
    if !against.is_empty() {
        let unread = case.unread.iter();
        against.extend(unread.map(|why| format!("a losing branch could not be read: {why}")));
    }
    let mut judgement = Judgement::of(
        Checker::AcknowledgedWrites,
        RULE,
        against,
        good,
        "acknowledged writes are in no preserved branch, or should have been reapplied",
    );
    let room = EVIDENCE_MAX - judgement.evidence.len();
    judgement.evidence.extend(
        accounted
            .iter()
            .take(room)
            .map(|c| format!("in a losing branch: {}", c.describe())),
    );
    judgement
}

/// What clients and workers know to have ended, where retention may delete it.
#[derive(Default)]
struct Ended<'a> {
    runs: BTreeSet<&'a str>,
    /// Ended from outside, whichever run was open.
    workflows: BTreeSet<&'a str>,
    /// Closed by their workers. Their children have ended before, if only by a timeout, of which no worker hears.
    parents: BTreeSet<&'a str>,
}

impl<'a> Ended<'a> {
    fn of(case: &'a Case) -> Self {
        let mut ended = Self::default();
        // A termination whose answer was lost has been done, too; its repetition says so.
        let is_over = |call: &Call| {
            call.error
                .as_ref()
                .is_some_and(|e| e.contains("already completed"))
        };
        let done = case
            .calls
            .iter()
            .filter(|call| call.acknowledged() || is_over(call));
        for call in done.filter(|_| case.may_vanish) {
            match call.op {
                Op::WorkflowTask { closing: true, .. } => {
                    ended.runs.insert(&call.run_id);
                    ended.parents.insert(&call.workflow_id);
                    if case.loss == Loss::AccountedFor {
                        ended.workflows.insert(&call.workflow_id);
                    }
                }
                Op::Terminate { .. } | Op::Reset { .. } => {
                    ended.workflows.insert(&call.workflow_id);
                }
                _ => {}
            }
        }
        // A call without a reply may have closed its run. A worker does not repeat it, and the run
        // may expire before a client does.
        let unanswered = case.calls.iter().filter(|call| {
            let error = call.error.as_ref();
            error.is_some_and(|error| !error.starts_with("NotFound"))
        });
        for call in unanswered {
            match call.op {
                Op::WorkflowTask { closing: true, .. } => ended.runs.insert(&call.run_id),
                Op::Terminate { .. } => ended.workflows.insert(&call.workflow_id),
                _ => false,
            };
        }
        ended
    }

    /// Whether the run of a call has ended and is gone everywhere. Calls that name no run are about any that is gone.
    fn has_vanished(&self, case: &Case, call: &Call) -> bool {
        if !case.may_vanish {
            return false;
        }
        let mut runs = case.clusters.iter().flat_map(|cluster| cluster.runs.keys());
        let (id, run) = (call.workflow_id.as_str(), call.run_id.as_str());
        let parent = id.rsplit_once("-child-").map(|(parent, _)| parent);
        let has_ended = self.runs.contains(run)
            || self.workflows.contains(id)
            || parent.is_some_and(|parent| self.parents.contains(parent));
        match run.is_empty() {
            // One side may have deleted what the other one never got.
            _ if case.loss == Loss::AccountedFor => has_ended,
            true => !runs.any(|(held, _)| held == id),
            false => has_ended && !runs.any(|(_, held)| held == run),
        }
    }
}

/// Whether the effect of a call should have been applied again: outside events are, to runs that are open.
fn should_have_come_back(case: &Case, surviving: &Histories, call: &Call) -> bool {
    match &call.op {
        Op::Signal { .. } | Op::Cancel { .. } | Op::Terminate { .. } | Op::AcceptUpdate { .. } => {
            case.met_again_ms
                .is_some_and(|met| open_long_after(case, surviving, call, met))
        }
        Op::Start
        | Op::Delete
        | Op::Effect { .. }
        | Op::LimitedAttempt { .. }
        | Op::SlotsLeft { .. }
        | Op::Query { .. }
        | Op::Schedule { .. }
        | Op::Request { .. }
        | Op::CompleteUpdate { .. }
        | Op::Reset { .. }
        | Op::WorkflowTask { .. }
        | Op::Activity { .. }
        | Op::Heartbeat { .. }
        | Op::Attempt { .. } => false,
    }
}

/// How long after the sides have met a losing branch's signals may take to come back.
const RETURN_MS: u64 = 15_000;

/// Whether the surviving run that an outside event was meant for stayed open long enough to be given it again.
fn open_long_after(case: &Case, surviving: &Histories, call: &Call, met_ms: u64) -> bool {
    let at = |ms: u64| (i128::from(case.begun_unix_ms) + i128::from(ms)) * 1_000_000;
    let sent = at(call.at_ms);
    // A failover over slow links loses calls although the clusters met long before.
    let given = at(met_ms.max(call.at_ms).saturating_add(RETURN_MS));
    let time = |event: Option<&HistoryEvent>| nanos(event.and_then(|e| e.event_time.as_ref()));
    // A termination that names a run is not meant for a later run of the same id.
    let names_run = matches!(call.op, Op::Terminate { .. }) && !call.run_id.is_empty();
    surviving.runs.iter().any(|((id, run), events)| {
        let is_target = *id == call.workflow_id && (!names_run || *run == call.run_id);
        is_target && time(events.first()) <= sent && time(events.last()) > given
    })
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn a_lost_write_of_each_kind_fails() {
        let ops = [
            Op::Signal { name: "s2".into() },
            Op::WorkflowTask {
                started_event_id: 7,
                closing: false,
            },
            Op::Activity {
                activity_id: "1".into(),
            },
            Op::Cancel {
                reason: "because".into(),
            },
            Op::Terminate {
                reason: "because".into(),
            },
            Op::Reset {
                new_run_id: "run-of-nobody".into(),
            },
            Op::AcceptUpdate {
                update_id: "u1".into(),
            },
            Op::CompleteUpdate {
                update_id: "u1".into(),
                result: "another".into(),
            },
        ];
        for op in ops {
            let mut case = case(good());
            case.calls.push(acknowledged(op.clone(), 30));
            let judgement = judge(&case);
            assert!(!judgement.passed, "{op:?}");
            assert_eq!(judgement.evidence.len(), 1);
        }
        let mut start = case(good());
        start.calls[0].run_id = "run-of-nobody".into();
        assert!(!judge(&start).passed);
    }

    #[test]
    fn a_kept_task_answer_is_found_and_a_refused_call_proves_nothing() {
        let mut case = case(history(vec![
            started(),
            signaled("s1"),
            answered(2),
            completed(),
        ]));
        case.calls.push(acknowledged(
            Op::WorkflowTask {
                started_event_id: 2,
                closing: true,
            },
            30,
        ));
        let mut refused = acknowledged(
            Op::Signal {
                name: "never".into(),
            },
            40,
        );
        refused.error = Some("Unavailable: gone".into());
        case.calls.push(refused);
        assert!(judge(&case).passed);
    }

    /// West keeps a branch of order-1 that ends in these events.
    fn losing(attributes: Vec<Attributes>) -> LosingBranch {
        LosingBranch {
            cluster: "west".into(),
            run: ("order-1".into(), "run-1".into()),
            events: history(attributes),
        }
    }

    #[test]
    fn a_lost_write_must_be_in_a_losing_branch_that_is_kept() {
        let mut case = case(good());
        let signal = Op::Signal { name: "s2".into() };
        case.calls.push(acknowledged(signal, 5_000));
        case.loss = Loss::AccountedFor;
        assert!(!judge(&case).passed, "it is nowhere");
        case.losing = vec![losing(vec![started(), signaled("another")])];
        case.unread = vec!["order-2: timeout".into()];
        let judgement = judge(&case);
        assert!(!judgement.passed, "the branch holds something else");
        assert_eq!(judgement.evidence.len(), 2, "{judgement:?}");
        case.losing = vec![losing(vec![started(), signaled("s2")])];
        let judgement = judge(&case);
        assert!(judgement.passed, "{judgement:?}");
        assert!(judgement.evidence[0].starts_with("in a losing branch"));
        case.loss = Loss::None;
        assert!(!judge(&case).passed, "a planned move loses nothing");
    }

    #[test]
    fn the_branches_of_a_lost_writes_runs_are_looked_for() {
        let mut case = case(good());
        let of = |case: &Case| runs_of_lost(&case.calls, &case.clusters[1], &case.clusters);
        assert!(of(&case).is_empty());
        let mut by_id = acknowledged(Op::Signal { name: "s2".into() }, 30);
        by_id.run_id = String::new();
        case.calls.push(by_id);
        let run = ("order-1".to_owned(), "run-1".to_owned());
        assert_eq!(of(&case).into_iter().collect::<Vec<_>>(), [run]);
    }

    #[test]
    fn an_outside_event_that_should_have_come_back_is_lost_although_a_branch_holds_it() {
        // The run starts at 1 s and ends at 40 s; both sides have met at 6 s.
        let mut events = good();
        let at = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
        events[2].event_time = at(40);
        let mut case = case(events);
        case.loss = Loss::AccountedFor;
        case.calls
            .push(acknowledged(Op::Signal { name: "s2".into() }, 5_000));
        case.losing = vec![losing(vec![started(), signaled("s2")])];
        case.met_again_ms = Some(6_000);
        assert!(!judge(&case).passed, "open for long after");
        for cluster in &mut case.clusters {
            cluster
                .runs
                .values_mut()
                .for_each(|e| e[2].event_time = at(8));
        }
        assert!(judge(&case).passed, "it had ended");
    }

    #[test]
    fn an_event_after_the_last_meeting_has_its_own_time_to_come_back() {
        for (end_seconds, passes) in [(31, true), (50, false)] {
            let mut events = good();
            events[2].event_time = Some(prost_types::Timestamp {
                seconds: end_seconds,
                nanos: 0,
            });
            let mut case = case(events);
            case.loss = Loss::AccountedFor;
            case.calls
                .push(acknowledged(Op::Signal { name: "s2".into() }, 30_000));
            case.losing = vec![losing(vec![started(), signaled("s2")])];
            case.met_again_ms = Some(6_000);
            assert_eq!(judge(&case).passed, passes, "ends at {end_seconds} s");
        }
    }

    #[test]
    fn a_run_may_expire_after_a_termination_whose_reply_was_lost() {
        let passes = |error: &str| {
            let mut case = Case {
                may_vanish: true,
                ..case(good())
            };
            case.clusters
                .iter_mut()
                .for_each(|cluster| cluster.runs.clear());
            let terminate = Call {
                error: Some(error.to_owned()),
                ..acknowledged(
                    Op::Terminate {
                        reason: "old".into(),
                    },
                    20,
                )
            };
            case.calls = vec![acknowledged(Op::Start, 10), terminate];
            judge(&case).passed
        };
        assert!(passes("Unavailable: connection reset"));
        assert!(!passes("NotFound: workflow not found"));
    }
}

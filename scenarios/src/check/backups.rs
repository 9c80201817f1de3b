//! A restore has every write that was acknowledged before its time, and no later event.

use std::collections::{BTreeMap, BTreeSet};

use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::EventType,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
    time,
};

use super::{Case, Checker, Histories, Judgement, RunKey, is_conflict_termination, run_name};
use crate::oracle::{Call, Op};

/// A copy of the namespace that was restored from its backup.
pub(crate) struct Restore {
    /// The name of the copy.
    pub name: String,
    pub time: RestoreTime,
    /// Those of the surviving and the deleted runs that the copy has.
    pub histories: Histories,
    /// The runs that the server has reported as incomplete. An empty key stands for unknown runs.
    pub incomplete: BTreeSet<RunKey>,
}

#[derive(Clone, Copy)]
pub(crate) enum RestoreTime {
    /// The workload was running.
    During(Timestamp),
    /// The same, but a failover may have replaced events that were never acknowledged.
    AmongFailovers(Timestamp),
    /// After the surviving histories were read.
    End(Timestamp),
}

impl RestoreTime {
    pub fn get(self) -> Timestamp {
        let (Self::During(time) | Self::AmongFailovers(time) | Self::End(time)) = self;
        time
    }
}

pub(crate) fn restores_match(case: &Case, restores: Result<Vec<Restore>, String>) -> Judgement {
    let (good, against) = match &restores {
        Ok(restores) => {
            let runs = restores
                .iter()
                .map(|r| format!("{}: {} runs", r.name, r.histories.runs.len()));
            let against = restores.iter().flat_map(|restore| faults(case, restore));
            (Vec::from_iter(runs).join(", "), against.collect())
        }
        Err(cause) => (String::new(), vec![cause.clone()]),
    };
    let rule = "a restore has the histories as of its time";
    Judgement::of(
        Checker::Backups,
        rule,
        against,
        good,
        "runs differ or cannot be restored",
    )
}

fn faults(case: &Case, restore: &Restore) -> Vec<String> {
    let mut calls = BTreeMap::<RunKey, Vec<&Call>>::new();
    for call in &case.calls {
        let key = (call.workflow_id.clone(), call.run_id.clone());
        calls.entry(key).or_default().push(call);
    }
    let originals = case.surviving().map(|read| &read.runs);
    let comparison = Comparison { case, restore };
    let mut faults = Vec::from_iter(restore.histories.unreadable.clone());
    for (key, original) in originals.into_iter().flatten() {
        let calls = calls.remove(key).unwrap_or_default();
        faults.extend(
            comparison
                .of_survivor(key, original, &calls)
                .map(|fault| (key.clone(), fault)),
        );
    }
    for (key, calls) in calls {
        faults.extend(
            comparison
                .of_deleted(&key, &calls)
                .map(|fault| (key, fault.to_owned())),
        );
    }
    let run_ms = restore.time.get().millis() - case.begun_unix_ms as i64;
    let describe = |(key, fault)| {
        let seconds = run_ms as f64 / 1_000.0;
        format!(
            "{} as of {seconds:.3} s: {} {fault}",
            restore.name,
            run_name(&key)
        )
    };
    faults.into_iter().map(describe).collect()
}

struct Comparison<'a> {
    case: &'a Case,
    restore: &'a Restore,
}

impl Comparison<'_> {
    fn of_survivor(
        &self,
        key: &RunKey,
        original: &[HistoryEvent],
        calls: &[&Call],
    ) -> Option<String> {
        let copy = self
            .restore
            .histories
            .runs
            .get(key)
            .map_or(&[][..], Vec::as_slice);
        let is_early = |event: &&HistoryEvent| time_of(event) <= self.restore.time.get();
        // A reset run begins with the old events of its base.
        if original
            .iter()
            .any(|event| is_reset_to(event, &key.1) && !is_early(&event))
        {
            return (!copy.is_empty()).then(|| "exists before its reset".to_owned());
        }
        if original.last().is_some_and(is_conflict_termination) {
            let is_kept = matches!(self.restore.time, RestoreTime::End(_)) && !copy.is_empty();
            return is_kept.then(|| "exists although it has lost its workflow id".to_owned());
        }
        let is_comparable = !matches!(self.restore.time, RestoreTime::AmongFailovers(_));
        // A restore adds events of its own, with later times, to write out buffered signals.
        for (copied, event) in copy.iter().zip(original).filter(|_| is_comparable) {
            match (is_early(&copied), is_same(copied, event)) {
                (true, true) => {}
                (false, false) => break,
                (true, false) => {
                    let [copied, original] = [copied, event].map(|event| {
                        format!("{:?} at {} ms", event.event_type(), time_of(event).millis())
                    });
                    let id = event.event_id;
                    return Some(format!("has as event {id} {copied} instead of {original}"));
                }
                (false, true) => return Some(format!("has the later event {}", event.event_id)),
            }
        }
        if let RestoreTime::End(_) = self.restore.time {
            let (found, expected) = (copy.len(), original.len());
            return (found < expected).then(|| format!("has {found} of {expected} events"));
        }
        let mut earlier = calls
            .iter()
            .filter(|call| self.is_acknowledged_before(call));
        let lost = earlier.find(|call| has_effect(original, call) && !has_effect(copy, call))?;
        Some(format!("lacks the {}", lost.describe()))
    }

    fn of_deleted(&self, key: &RunKey, calls: &[&Call]) -> Option<&'static str> {
        let deletion = calls.iter().find(|call| call.op == Op::Delete)?;
        let exists = self.restore.histories.runs.contains_key(key);
        if let RestoreTime::End(_) = self.restore.time {
            return exists.then_some("exists although it was deleted");
        }
        let is_start = |call: &&Call| call.op == Op::Start && self.is_acknowledged_before(call);
        let requested = self.time_at(
            deletion
                .sent_ms()
                .saturating_sub(self.case.clocks_differ_ms),
        );
        let existed = calls.iter().any(is_start) && self.restore.time.get() < requested;
        let incomplete = &self.restore.incomplete;
        let is_reported = incomplete.contains(key) || incomplete.contains(&RunKey::default());
        (existed && !exists && !is_reported).then_some("is missing, but was deleted only later")
    }

    fn is_acknowledged_before(&self, call: &Call) -> bool {
        let acknowledged = self.time_at(call.at_ms + self.case.clocks_differ_ms);
        call.acknowledged() && acknowledged < self.restore.time.get().minus(ROUNDING)
    }

    fn time_at(&self, run_ms: u64) -> Timestamp {
        Timestamp::from_millis((self.case.begun_unix_ms + run_ms) as i64)
    }
}

/// Calls are recorded in whole milliseconds.
const ROUNDING: std::time::Duration = std::time::Duration::from_millis(1);

/// Whether the events show the call. Only starts, signals and workflow tasks are looked up.
fn has_effect(events: &[HistoryEvent], call: &Call) -> bool {
    events
        .iter()
        .any(|event| match (&call.op, &event.attributes) {
            (Op::Start, _) => event.event_type() == EventType::WorkflowExecutionStarted,
            (
                Op::Signal { name },
                Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)),
            ) => a.signal_name == *name,
            (
                Op::WorkflowTask {
                    started_event_id, ..
                },
                Some(Attributes::WorkflowTaskCompletedEventAttributes(a)),
            ) => a.started_event_id == *started_event_id,
            _ => false,
        })
}

/// A copy's events have other versions, and name another namespace.
fn is_same(a: &HistoryEvent, b: &HistoryEvent) -> bool {
    (a.event_id, a.event_type, a.event_time) == (b.event_id, b.event_type, b.event_time)
}

fn is_reset_to(event: &HistoryEvent, run_id: &str) -> bool {
    matches!(&event.attributes,
        Some(Attributes::WorkflowTaskFailedEventAttributes(a)) if a.new_run_id == run_id)
}

fn time_of(event: &HistoryEvent) -> Timestamp {
    time::from_proto(&event.event_time.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    /// The run starts at 1 s, is signalled at 2 s, and completes at 3 s.
    fn passes(time: RestoreTime, events: Vec<HistoryEvent>) -> bool {
        let restore = Restore {
            name: "copy".to_owned(),
            time,
            histories: case(events).clusters.remove(0),
            incomplete: BTreeSet::new(),
        };
        restores_match(&case(good()), Ok(vec![restore])).passed
    }

    #[test]
    fn only_the_events_up_to_the_time_pass() {
        let during = RestoreTime::During(Timestamp::from_millis(2_500));
        let end = RestoreTime::End(Timestamp::from_millis(9_000));
        let verdicts = |time| [0, 1, 2, 3].map(|count| passes(time, good()[..count].to_vec()));
        assert_eq!(verdicts(during), [false, false, true, false]);
        assert_eq!(verdicts(end), [false, false, false, true]);
        assert!(!passes(
            end,
            history(vec![started(), timer_started(1), completed()])
        ));
    }
}

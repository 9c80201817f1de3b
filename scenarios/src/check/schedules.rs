//! A schedule starts one workflow for each of its moments, and none while it is paused.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Case, Checker, Judgement};
use crate::{
    definition::Loss,
    oracle::{Call, Op, ScheduleOp},
};

/// What is due just now may be on its way.
const NEAR_MS: u64 = 1_100;

/// A schedule that starts nothing for so long before it is deleted has stopped.
const LATE_S: i64 = 5;

/// Judges every schedule; `None` if there are none.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let mut schedules: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in &case.calls {
        if matches!(call.op, Op::Schedule { .. }) {
            let changes = schedules.entry(&call.workflow_id).or_default();
            changes.push(call);
        }
    }
    if schedules.is_empty() {
        return None;
    }
    let mut started: BTreeMap<&str, Moments> = BTreeMap::new();
    let runs = case
        .surviving()
        .into_iter()
        .flat_map(|held| held.runs.keys());
    for (workflow, _) in runs {
        let named = schedules.keys().find_map(|id| {
            let moment = workflow.strip_prefix(id)?.strip_prefix('-')?;
            Some((*id, moment.parse::<Timestamp>().ok()?.as_second()))
        });
        if let Some((id, moment)) = named {
            *started.entry(id).or_default().entry(moment).or_default() += 1;
        }
    }
    let (mut moments, mut against) = (0, Vec::new());
    for (id, changes) in schedules {
        let started = started.remove(id).unwrap_or_default();
        moments += started.len();
        let schedule = Judged {
            case,
            changes,
            started,
        };
        against.extend(
            schedule
                .faults()
                .into_iter()
                .map(|fault| format!("{id}: {fault}")),
        );
    }
    Some(Judgement::of(
        Checker::Schedules,
        "schedules start one workflow per scheduled time",
        against,
        format!("{moments} scheduled times"),
        "scheduled times have missing or unexpected runs",
    ))
}

/// How many runs there are for a moment, in seconds since the epoch.
type Moments = BTreeMap<i64, u32>;

struct Judged<'a> {
    case: &'a Case,
    changes: Vec<&'a Call>,
    started: Moments,
}

impl Judged<'_> {
    fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let begun = i64::try_from(self.case.begun_unix_ms / 1_000).unwrap_or(i64::MAX);
        let of_now: Vec<i64> = self
            .started
            .range(begun..)
            .map(|(moment, _)| *moment)
            .collect();
        let is_whole = self.case.loss == Loss::None;
        for (moment, runs) in self.started.range(begun..) {
            // After a forced failover both sides may have started it; one of the runs is given up.
            if *runs > 1 && is_whole {
                faults.push(format!("{runs} runs for {}", shown(*moment)));
            }
            if is_whole && self.is_surely_paused(*moment) {
                faults.push(format!(
                    "a run for {} although the schedule was paused",
                    shown(*moment)
                ));
            }
        }
        // After a forced failover a pause may come back, later than it was made.
        let is_pause = |call: &&Call| matches!(&call.op, Op::Schedule { change } if *change == ScheduleOp::Pause);
        let is_steady = is_whole || !self.changes.iter().any(is_pause);
        for pair in of_now.windows(2).filter(|_| is_steady) {
            let missing = (pair[0] + 1..pair[1]).filter(|moment| !self.may_be_paused(*moment));
            faults.extend(missing.map(|moment| format!("no run for {}", shown(moment))));
        }
        if let Some(deleted) = self.acknowledged(&ScheduleOp::Delete) {
            let until = self.unix_s(deleted.at_ms - deleted.took_ms.min(deleted.at_ms));
            match of_now.last() {
                Some(last) if last + LATE_S >= until => {}
                Some(last) => faults.push(format!("no run after {}", shown(*last))),
                None => faults.push("the schedule never started a workflow".to_owned()),
            }
        }
        for call in self
            .changes
            .iter()
            .filter(|call| call.acknowledged() && is_whole)
        {
            if let Op::Schedule {
                change: ScheduleOp::Backfill { first, last },
            } = call.op
            {
                let missing = (first..=last).filter(|moment| !self.started.contains_key(moment));
                faults.extend(missing.map(|m| format!("{} was not backfilled", shown(m))));
            }
        }
        faults
    }

    fn acknowledged(&self, op: &ScheduleOp) -> Option<&Call> {
        let is_it = |call: &&&Call| {
            call.acknowledged() && matches!(&call.op, Op::Schedule { change } if change == op)
        };
        self.changes.iter().find(is_it).copied()
    }

    /// The pauses, from and until when, in milliseconds of the run: as long as they may have been, or as they surely were.
    fn pauses(&self, surely: bool) -> Vec<(u64, u64)> {
        let mut pauses = Vec::new();
        let mut since = None;
        for call in &self.changes {
            let sent = call.at_ms.saturating_sub(call.took_ms);
            let Op::Schedule { change } = &call.op else {
                continue;
            };
            match (change, surely) {
                (ScheduleOp::Pause, false) => since = since.or(Some(sent)),
                (ScheduleOp::Pause, true) if call.acknowledged() => since = Some(call.at_ms),
                (ScheduleOp::Unpause, false) if call.acknowledged() => {
                    pauses.extend(since.take().map(|since| (since, call.at_ms)));
                }
                // Whatever became of the call: it may have been carried out.
                (ScheduleOp::Unpause, true) => {
                    pauses.extend(since.take().map(|since| (since, sent)));
                }
                _ => {}
            }
        }
        pauses.extend(since.filter(|_| !surely).map(|since| (since, u64::MAX)));
        pauses
    }

    fn is_surely_paused(&self, moment: i64) -> bool {
        let (at, near) = (self.run_ms(moment), self.near_ms());
        let mut pauses = self.pauses(true).into_iter();
        pauses.any(|(from, until)| at > from + near && at + near < until)
    }

    fn may_be_paused(&self, moment: i64) -> bool {
        let (at, near) = (self.run_ms(moment), self.near_ms());
        let mut pauses = self.pauses(false).into_iter();
        pauses.any(|(from, until)| at + near >= from && at <= until.saturating_add(near))
    }

    /// Within this time of a change it may count or not.
    fn near_ms(&self) -> u64 {
        NEAR_MS + self.case.clocks_differ_ms
    }

    fn run_ms(&self, moment: i64) -> u64 {
        let moment = u64::try_from(moment).unwrap_or_default() * 1_000;
        moment.saturating_sub(self.case.begun_unix_ms)
    }

    fn unix_s(&self, run_ms: u64) -> i64 {
        i64::try_from((self.case.begun_unix_ms + run_ms) / 1_000).unwrap_or(i64::MAX)
    }
}

fn shown(moment: i64) -> String {
    Timestamp::from_second(moment).map_or_else(|_| moment.to_string(), |at| at.to_string())
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    fn judged(calls: &[(ScheduleOp, u64)], moments: &[i64]) -> Vec<String> {
        let mut case = case(good());
        let calls = calls.iter().map(|(change, at)| {
            let change = change.clone();
            let mut call = acknowledged(Op::Schedule { change }, *at);
            call.workflow_id = "tick".to_owned();
            call
        });
        case.calls = calls.collect();
        for cluster in &mut case.clusters {
            for (n, moment) in moments.iter().enumerate() {
                let run = (format!("tick-{}", shown(*moment)), format!("run-{n}"));
                cluster.runs.insert(run, good());
            }
        }
        judge(&case).expect("there is a schedule").evidence
    }

    #[test]
    fn a_moment_that_is_missing_or_there_twice_is_found() {
        let life = [(ScheduleOp::Create, 0), (ScheduleOp::Delete, 5_000)];
        assert_eq!(judged(&life, &[1, 2, 3, 4]), [""; 0]);
        assert_eq!(
            judged(&life, &[1, 2, 4]),
            ["tick: no run for 1970-01-01T00:00:03Z"]
        );
        assert_eq!(
            judged(&life, &[1, 2, 2, 3]),
            ["tick: 2 runs for 1970-01-01T00:00:02Z"]
        );
        assert_eq!(
            judged(&life, &[]),
            ["tick: the schedule never started a workflow"]
        );
        let long = [(ScheduleOp::Create, 0), (ScheduleOp::Delete, 9_000)];
        assert_eq!(
            judged(&long, &[1, 2]),
            ["tick: no run after 1970-01-01T00:00:02Z"]
        );
    }

    #[test]
    fn a_pause_is_kept_and_excuses_what_is_missing() {
        let life = [
            (ScheduleOp::Create, 0),
            (ScheduleOp::Pause, 2_500),
            (ScheduleOp::Unpause, 7_500),
            (ScheduleOp::Delete, 10_000),
        ];
        assert_eq!(judged(&life, &[1, 2, 8, 9]), [""; 0]);
        assert_eq!(
            judged(&life, &[1, 2, 5, 8, 9]),
            ["tick: a run for 1970-01-01T00:00:05Z although the schedule was paused"]
        );
    }
}

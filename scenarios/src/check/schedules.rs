//! A schedule starts one workflow for each of its moments, and none while it is paused.

use std::collections::BTreeMap;

use jiff::Timestamp;
use proto_messages::temporal::api::history::v1::HistoryEvent;
use scenarios_load::script::nanos;

use super::{Case, Checker, Judgement, is_open};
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
    let runs = case.surviving().into_iter().flat_map(|held| &held.runs);
    for ((workflow, _), events) in runs {
        let named = schedules.keys().find_map(|id| {
            let moment = workflow.strip_prefix(id)?.strip_prefix('-')?;
            Some((*id, moment.parse::<Timestamp>().ok()?.as_second()))
        });
        if let Some((id, moment)) = named {
            let runs = started.entry(id).or_default().entry(moment).or_default();
            runs.push(events);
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

/// The histories of the runs of each scheduled time, in seconds since the epoch.
type Moments<'a> = BTreeMap<i64, Vec<&'a [HistoryEvent]>>;

struct Judged<'a> {
    case: &'a Case,
    changes: Vec<&'a Call>,
    started: Moments<'a>,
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
            // After a forced failover, the losing side may have started it too, even while the
            // winning side had paused the schedule.
            let runs = runs
                .iter()
                .filter(|events| !super::lost_before_it_ran(events));
            let runs = runs.filter(|events| {
                is_whole || events.first().map(|e| e.version) == Some(self.case.final_version)
            });
            let runs = runs.count();
            if runs > 1 {
                faults.push(format!("{runs} runs for {}", shown(*moment)));
            }
            if runs > 0 && self.is_surely_paused(*moment) {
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
            let missing = (pair[0] + 1..pair[1]).filter(|moment| {
                !self.may_be_paused(*moment) && !self.was_overdue_at_pause(*moment)
            });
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
        faults.extend(self.changes.iter().flat_map(|c| self.backfill_faults(c)));
        // By a wrong clock, a reapplied pause can be later than the unpause that followed it.
        if self.was_unpaused_twice() && (is_whole || self.case.clocks_differ_ms == 0) {
            faults.push("it was still paused after an acknowledged unpause".to_owned());
        }
        faults
    }

    fn was_unpaused_twice(&self) -> bool {
        let unpause = Op::Schedule {
            change: ScheduleOp::Unpause,
        };
        let mut pairs = self.changes.windows(2);
        pairs.any(|pair| pair[0].acknowledged() && pair.iter().all(|call| call.op == unpause))
    }

    /// Checks that a backfill ran, and that it did not run again after it had finished.
    fn backfill_faults(&self, call: &Call) -> Vec<String> {
        let Op::Schedule {
            change: ScheduleOp::Backfill { first, last },
        } = call.op
        else {
            return Vec::new();
        };
        // Both sides may run a backfill that was sent to both, or replicated before the failover.
        let is_on_one_side = self.case.is_after_last_failover(call, &self.case.active)
            && self.changes.iter().filter(|c| c.op == call.op).count() == 1;
        let fault = |moment| match self.started.get(&moment) {
            None if self.case.must_survive(call) => {
                Some(format!("{} was not backfilled", shown(moment)))
            }
            Some(runs) if is_on_one_side && self.ran_again(runs) => Some(format!(
                "{} was backfilled again after its run had closed",
                shown(moment)
            )),
            _ => None,
        };
        (first..=last).filter_map(fault).collect()
    }

    /// Returns whether one of the runs started well after another had closed.
    fn ran_again(&self, runs: &[&[HistoryEvent]]) -> bool {
        let time = |event: &HistoryEvent| nanos(event.event_time.as_ref());
        let closed = runs.iter().filter(|events| !is_open(events));
        let first_close = closed.filter_map(|events| events.last()).map(time).min();
        let starts = runs.iter().filter_map(|events| events.first());
        let margin = i128::from(self.near_ms()) * 1_000_000;
        let times = first_close.zip(starts.map(time).max());
        times.is_some_and(|(close, start)| start > close + margin)
    }

    /// Returns whether a pause takes precedence over all earlier changes. Reapplied changes are
    /// ordered by the clocks of the clusters that accepted them.
    fn is_binding(&self, pause: &Call) -> bool {
        self.case.must_survive(pause)
            && (self.case.loss == Loss::None || self.case.clocks_differ_ms == 0)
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
                (ScheduleOp::Pause, true) if self.is_binding(call) => since = Some(call.at_ms),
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

    /// Whether an outage delayed the time until a pause. As on Temporal, that pause drops it.
    fn was_overdue_at_pause(&self, moment: i64) -> bool {
        let (at, near) = (self.run_ms(moment), self.near_ms());
        let starts = self.pauses(false).into_iter().map(|(from, _)| from);
        starts.filter(|from| at < *from).min().is_some_and(|from| {
            let calls = self.case.calls.iter();
            let between = calls.filter(|call| (at..from).contains(&call.at_ms));
            let (served, failed): (Vec<_>, Vec<_>) = between.partition(|c| c.acknowledged());
            failed.iter().any(|failure| {
                let times = served.iter().map(|call| call.at_ms);
                let began = times.clone().filter(|t| *t <= failure.at_ms).max();
                let ended = times.filter(|t| failure.at_ms < *t).min();
                (began.unwrap_or(at) - at) + (from - ended.unwrap_or(from)) <= near
            })
        })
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

    #[test]
    fn a_pause_drops_the_times_that_an_outage_delayed() {
        let missing_times = |error: Option<&str>| {
            let calls = [(ScheduleOp::Create, 3_000), (ScheduleOp::Pause, 6_000)];
            let mut case = case(good());
            let calls = calls.map(|(change, at)| acknowledged(Op::Schedule { change }, at));
            case.calls = calls.into();
            case.calls[0].error = error.map(str::to_owned);
            let judged = Judged {
                case: &case,
                changes: case.calls.iter().collect(),
                started: [(1, Vec::new()), (8, Vec::new())].into(),
            };
            judged.faults().len()
        };
        assert_eq!(missing_times(None), 3);
        assert_eq!(missing_times(Some("Unavailable: down")), 1);
    }

    #[test]
    fn an_unpause_that_had_to_be_repeated_is_found() {
        let calls = [
            (ScheduleOp::Pause, 1_000),
            (ScheduleOp::Unpause, 2_000),
            (ScheduleOp::Unpause, 30_000),
        ];
        assert_eq!(
            judged(&calls, &[]),
            ["tick: it was still paused after an acknowledged unpause"]
        );
    }

    /// Returns the evidence after a forced failover to east. Each run is given as (scheduled time,
    /// failover version, start in seconds) and closes 2 s after its start.
    fn after_failover(calls: &[(&str, ScheduleOp, u64)], runs: &[(i64, i64, i64)]) -> Vec<String> {
        let mut case = failed_over(good());
        case.begun_unix_ms = 1_000_000;
        let calls = calls.iter().cloned().map(|(cluster, change, at)| Call {
            cluster: cluster.to_owned(),
            workflow_id: "tick".to_owned(),
            ..acknowledged(Op::Schedule { change }, at)
        });
        case.calls = calls.collect();
        for (n, (moment, version, start)) in runs.iter().enumerate() {
            let mut events = good();
            for event in &mut events {
                event.version = *version;
                event.event_time.get_or_insert_default().seconds += start - 1;
            }
            let run = (format!("tick-{}", shown(*moment)), format!("run-{n}"));
            case.clusters[1].runs.insert(run, events);
        }
        judge(&case).expect("there is a schedule").evidence
    }

    #[test]
    fn the_winning_side_starts_a_time_once_and_keeps_its_pause() {
        let created = [("west", ScheduleOp::Create, 0)];
        let (losing, winning) = ((1_005, 1, 1_005), (1_005, 2, 1_005));
        assert_eq!(after_failover(&created, &[losing, winning]), [""; 0]);
        assert_eq!(after_failover(&created, &[winning, winning]).len(), 1);
        let paused = |cluster| {
            [
                (cluster, ScheduleOp::Pause, 2_000),
                (cluster, ScheduleOp::Unpause, 9_000),
            ]
        };
        assert_eq!(after_failover(&paused("east"), &[losing]), [""; 0]);
        assert_eq!(after_failover(&paused("west"), &[winning]), [""; 0]);
        assert_eq!(after_failover(&paused("east"), &[winning]).len(), 1);
    }

    #[test]
    fn a_backfill_of_the_winner_runs_and_a_finished_one_does_not_run_again() {
        let backfill = |cluster, at| [(cluster, ScheduleOp::Backfill { first: 7, last: 7 }, at)];
        assert_eq!(after_failover(&backfill("west", 2_000), &[]), [""; 0]);
        assert_eq!(
            after_failover(&backfill("east", 2_000), &[]),
            ["tick: 1970-01-01T00:00:07Z was not backfilled"]
        );
        let twice = [(7, 1, 1_002), (7, 2, 1_020)];
        assert_eq!(
            after_failover(&backfill("west", 2_000), &twice),
            ["tick: 1970-01-01T00:00:07Z was backfilled again after its run had closed"]
        );
        assert_eq!(after_failover(&backfill("west", 500), &twice), [""; 0]);
    }
}

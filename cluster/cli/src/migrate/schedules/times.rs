//! The times of a schedule. Both servers derive the same times and jitter from a specification.

use std::time::Duration;

use cluster_calendar::{Due, Spec};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::ScheduleOverlapPolicy, schedule::v1::SchedulePolicies,
        workflowservice::v1::DescribeScheduleResponse,
    },
    time,
};

/// How long a creation may be delayed to find a gap between scheduled times.
const GAP_SEARCH: Duration = Duration::from_secs(5);
/// A gap of this length is enough for a creation.
const GAP_WANTED: Duration = Duration::from_secs(2);

pub(super) struct Times {
    spec: Spec,
    seed: String,
    jitter: Duration,
    remaining_actions: usize,
    pub policies: SchedulePolicies,
}

impl Times {
    pub(super) fn new(
        namespace_id: &str,
        id: &str,
        described: &DescribeScheduleResponse,
    ) -> anyhow::Result<Self> {
        let schedule = described.schedule.clone().unwrap_or_default();
        let spec = schedule.spec.unwrap_or_default();
        let limit = schedule.state.filter(|state| state.limited_actions);
        let remaining = limit.map(|state| state.remaining_actions.try_into().unwrap_or(0));
        Ok(Self {
            jitter: time::duration_from_proto(spec.jitter.as_ref()),
            spec: Spec::new(spec)
                .map_err(|fault| anyhow::anyhow!("schedule {id} cannot move: {fault}"))?,
            seed: format!("{namespace_id}-{id}"),
            remaining_actions: remaining.unwrap_or(usize::MAX),
            policies: schedule.policies.unwrap_or_default(),
        })
    }

    pub(super) fn may_overlap(&self) -> bool {
        self.policies.overlap_policy() == ScheduleOverlapPolicy::AllowAll
    }

    pub(super) fn is_limited(&self) -> bool {
        self.remaining_actions != usize::MAX
    }

    /// The times that a schedule created at `start` fires: those that are later before jitter.
    pub(super) fn after(&self, start: Timestamp) -> impl Iterator<Item = Due> {
        let next = move |after| self.spec.next(&self.seed, after).ok().flatten();
        std::iter::successors(next(start), move |due| next(due.nominal))
    }

    /// The times that are at or after `start` with their jitter.
    fn since(&self, start: Timestamp) -> impl Iterator<Item = Due> {
        let earliest = start.minus(self.jitter + Duration::from_secs(1));
        self.after(earliest).skip_while(move |due| due.at < start)
    }

    /// Returns the instant, at or soon after `now`, that leaves the most room for a creation: no
    /// time waits for its jitter, and the next time is far away.
    pub(super) fn next_gap(&self, now: Timestamp) -> Timestamp {
        let room = |start: &Timestamp| {
            let next = self.since(*start).next().map(|due| due.nominal);
            let end = next
                .into_iter()
                .fold(start.plus(GAP_WANTED), Timestamp::min);
            (end.nanos() - start.nanos()).max(0)
        };
        let later = self.since(now);
        let later = later.map(|due| due.at.plus(Duration::from_millis(1)));
        let later = later.take_while(|start| *start <= now.plus(GAP_SEARCH));
        let candidates = std::iter::once(now).chain(later);
        candidates.min_by_key(|start| -room(start)).unwrap_or(now)
    }

    /// Returns the instant after the last scheduled time that fired, or the schedule's last update.
    /// Manual triggers are ignored.
    pub(super) fn after_last_action(&self, described: &DescribeScheduleResponse) -> Timestamp {
        let info = described.info.clone().unwrap_or_default();
        let actions = info.recent_actions.iter().filter_map(|action| {
            let at = time::from_proto(action.schedule_time.as_ref()?);
            let due = self.since(at).next().filter(|due| due.at == at)?;
            // A backfill can fire future times.
            let fired = time::from_proto(action.actual_time.as_ref()?);
            let is_past = due.nominal <= fired.plus(Duration::from_secs(1));
            is_past.then(|| at.plus(Duration::from_millis(1)))
        });
        let changes = info.create_time.iter().chain(&info.update_time);
        let all = actions.chain(changes.map(time::from_proto));
        all.max().unwrap_or_default()
    }

    /// The times to fire for a schedule that stopped before `from` and was created again at
    /// `created`. Its last workflow was running until `busy_until`.
    pub(super) fn missed(
        &self,
        from: Timestamp,
        created: Timestamp,
        busy_until: Option<Timestamp>,
    ) -> Vec<Due> {
        let window = self.policies.catchup_window.as_ref();
        let oldest = window.map(|window| created.minus(time::duration_from_proto(Some(window))));
        let skips = self.policies.overlap_policy() == ScheduleOverlapPolicy::Skip;
        let limits = oldest.into_iter().chain(busy_until.filter(|_| skips));
        let times = self.since(limits.fold(from, Timestamp::max));
        let times = times.take_while(|due| due.nominal <= created);
        times.take(self.remaining_actions).collect()
    }

    /// Splits `missed` around the times that have `fired`, which are sorted and count towards the limit.
    pub(super) fn unfired(&self, missed: Vec<Due>, fired: &[i64]) -> Vec<Vec<Due>> {
        let mut left = self.remaining_actions.saturating_sub(fired.len());
        let ranges = missed.split(|due| fired.binary_search(&due.nominal.nanos()).is_ok());
        let ranges = ranges.map(|range| {
            let taken = range.len().min(left);
            left -= taken;
            range[..taken].to_vec()
        });
        ranges.filter(|range| !range.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::schedule::v1::{
        IntervalSpec, Schedule, ScheduleActionResult, ScheduleInfo, ScheduleSpec, ScheduleState,
    };

    use super::*;

    const BASE: i64 = 1_800_000_000;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_millis((BASE + seconds) * 1_000)
    }

    fn span(seconds: u64) -> Option<prost_types::Duration> {
        Some(time::duration_to_proto(Duration::from_secs(seconds)))
    }

    fn every_ten_seconds(edit: impl FnOnce(&mut Schedule)) -> Times {
        let mut schedule = Schedule {
            spec: Some(ScheduleSpec {
                interval: vec![IntervalSpec {
                    interval: span(10),
                    phase: None,
                }],
                ..Default::default()
            }),
            ..Default::default()
        };
        edit(&mut schedule);
        let described = DescribeScheduleResponse {
            schedule: Some(schedule),
            ..Default::default()
        };
        Times::new("namespace", "tick", &described).unwrap()
    }

    fn seconds(times: impl IntoIterator<Item = Due>) -> Vec<i64> {
        let second = |due: Due| due.nominal.millis() / 1_000 - BASE;
        times.into_iter().map(second).collect()
    }

    #[test]
    fn backfill_and_new_schedule_fire_each_jittered_time_once() {
        let times = every_ten_seconds(|s| s.spec.as_mut().unwrap().jitter = span(9));
        let first = times.after(at(0)).next().unwrap();
        assert!(first.nominal < first.at);
        for created in 0..50 {
            let missed = times.missed(first.at, at(created), None);
            let fired = missed.into_iter().chain(times.after(at(created))).take(6);
            assert_eq!(seconds(fired), [10, 20, 30, 40, 50, 60], "{created}");
        }
    }

    #[test]
    fn creation_waits_for_a_close_time_and_its_jitter() {
        let times = every_ten_seconds(|s| s.spec.as_mut().unwrap().jitter = span(3));
        let due = times.after(at(0)).next().unwrap();
        let after_jitter = due.at.plus(Duration::from_millis(1));
        assert_eq!(times.next_gap(at(5)), at(5));
        assert_eq!(times.next_gap(at(9)), after_jitter);
        assert_eq!(times.next_gap(at(10)), after_jitter);
    }

    #[test]
    fn missed_times_follow_the_policies() {
        use ScheduleOverlapPolicy::{BufferAll, Skip};
        for (overlap, window, remaining, expected) in [
            (BufferAll, 100, None, vec![10, 20, 30, 40]),
            (Skip, 100, None, vec![30, 40]),
            (BufferAll, 25, None, vec![20, 30, 40]),
            (BufferAll, 100, Some(2), vec![10, 20]),
        ] {
            let times = every_ten_seconds(|schedule| {
                schedule.policies = Some(SchedulePolicies {
                    overlap_policy: overlap.into(),
                    catchup_window: span(window),
                    ..Default::default()
                });
                schedule.state = remaining.map(|remaining_actions| ScheduleState {
                    limited_actions: true,
                    remaining_actions,
                    ..Default::default()
                });
            });
            let missed = times.missed(at(10), at(40), Some(at(25)));
            assert_eq!(seconds(missed), expected);
        }
    }

    #[test]
    fn times_of_a_discarded_creation_count_and_are_not_fired_again() {
        for (remaining_actions, expected) in [
            (9, vec![vec![10, 20], vec![40, 50]]),
            (4, vec![vec![10, 20], vec![40]]),
            (2, vec![vec![10]]),
        ] {
            let times = every_ten_seconds(|schedule| {
                schedule.state = Some(ScheduleState {
                    limited_actions: true,
                    remaining_actions,
                    ..Default::default()
                });
            });
            let ranges = times.unfired(times.missed(at(10), at(50), None), &[at(30).nanos()]);
            assert_eq!(Vec::from_iter(ranges.into_iter().map(seconds)), expected);
        }
    }

    #[test]
    fn triggers_and_future_backfills_are_not_the_last_action() {
        let action = |(scheduled, fired)| ScheduleActionResult {
            schedule_time: Some(time::to_proto(at(scheduled))),
            actual_time: Some(time::to_proto(at(fired))),
            ..Default::default()
        };
        let described = DescribeScheduleResponse {
            info: Some(ScheduleInfo {
                recent_actions: [(20, 20), (10, 21), (35, 35), (90, 36)].map(action).into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let after = every_ten_seconds(|_| ()).after_last_action(&described);
        assert_eq!(after, at(20).plus(Duration::from_millis(1)));
    }
}

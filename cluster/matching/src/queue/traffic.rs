//! Statistics of a queue's traffic for describe, as a whole and by priority.

use std::collections::{BTreeMap, HashMap};

use proto_ids::{TaskId, Timestamp};
use proto_messages::{
    temporal::api::{enums::v1::RateLimitSource, taskqueue::v1::TaskQueueStats},
    time::duration_to_proto,
};

use super::{POLLER_RECENT, Queue, State, meter::RateMeter};
use crate::task::{DEFAULT_PRIORITY, Waiting};

/// Rates by priority. Few priorities are in use at a time.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    added: BTreeMap<i32, RateMeter>,
    dispatched: BTreeMap<i32, RateMeter>,
    /// The last arrival of any priority.
    pub(super) added_at: Timestamp,
    /// The tasks that waited when they were last counted for metrics.
    counted: Option<i64>,
}

/// Tasks that wait, and since when the oldest does.
#[derive(Clone, Copy, Debug, Default)]
struct Waits {
    count: i64,
    since: Option<Timestamp>,
}

impl Traffic {
    pub(super) fn added(&mut self, priority: i32, now: Timestamp) {
        self.added_at = now;
        self.added.entry(priority).or_default().note(now);
    }

    /// A task that was offered goes to the backlog, where it counts as added once more.
    pub(super) fn withdrawn(&mut self, priority: i32, now: Timestamp) {
        self.added.entry(priority).or_default().forget(now);
    }

    pub(super) fn dispatched(&mut self, priority: i32, now: Timestamp) {
        self.dispatched.entry(priority).or_default().note(now);
    }

    /// Whether so many times more tasks come than go.
    pub(super) fn grows(&mut self, ratio: f64, now: Timestamp) -> bool {
        self.added_per_second(now) > ratio * self.per_second(now)
    }

    fn added_per_second(&mut self, now: Timestamp) -> f64 {
        let rates = self.added.values_mut();
        rates.map(|meter| f64::from(meter.read(now))).sum()
    }

    /// Tasks taken in a second lately.
    pub(super) fn per_second(&mut self, now: Timestamp) -> f64 {
        let rates = self.dispatched.values_mut();
        rates.map(|meter| f64::from(meter.read(now))).sum()
    }
}

impl Waits {
    fn add(&mut self, created: Timestamp) {
        self.count += 1;
        if !created.is_zero() {
            self.since = Some(self.since.map_or(created, |since| since.min(created)));
        }
    }
}

impl Queue {
    /// Size, age and rates by priority, for describe.
    pub(crate) fn stats_by_priority(&self) -> HashMap<i32, TaskQueueStats> {
        let now = self.now();
        self.state.lock().stats_by_priority(now)
    }

    /// Tasks that wait, durable or held.
    pub(crate) fn backlog_count(&self) -> i64 {
        self.state.lock().backlog_count()
    }

    /// Like [`Self::backlog_count`], without the tasks that polls are starting.
    pub(crate) fn waiting_count(&self) -> u64 {
        let state = self.state.lock();
        state.matcher.tasks() as u64 + state.unread().unsigned_abs()
    }

    /// The backlog that workers are told. SDKs use it to move polls to their sticky queue.
    pub(crate) fn backlog_hint(&self) -> i64 {
        match self.part {
            super::Part::Sticky => self.state.lock().matcher.tasks() as i64,
            _ => self.backlog_count(),
        }
    }

    /// The backlog count when this was last asked, and now.
    pub(crate) fn count_anew(&self) -> (i64, i64) {
        let mut state = self.state.lock();
        let now = state.backlog_count();
        (state.traffic.counted.replace(now).unwrap_or(0), now)
    }

    /// The age of the oldest task in memory.
    pub(crate) fn backlog_age(&self) -> std::time::Duration {
        let (now, state) = (self.now(), self.state.lock());
        let waiting = state.matcher.waiting().filter(|task| !task.is_call());
        let oldest = waiting.map(created).filter(|at| !at.is_zero()).min();
        oldest.map(|at| now.since(at)).unwrap_or_default()
    }

    /// Whether nothing waits, nothing did when it was last counted, and nothing is to be deleted.
    pub(crate) fn is_at_rest(&self) -> bool {
        let state = self.state.lock();
        state.traffic.counted == Some(0)
            && state.backlog_count() == 0
            && state.matcher.tasks() == 0
            && state.backlog.is_empty()
            && state.backlog.finished.is_empty()
    }

    /// The id before the oldest task in memory, and the last id of the backlog, for describe.
    pub(crate) fn ids(&self) -> (TaskId, TaskId) {
        let state = self.state.lock();
        let before_open = state
            .backlog
            .open()
            .map(|at| TaskId::new(at.task_id.get() - 1));
        let last = state.backlog.durable;
        (before_open.min().unwrap_or(last), last)
    }

    /// Whether at least so many tasks come in a second, and all of them go on at once with polls to spare.
    pub(crate) fn flows_freely(&self, per_second: f64) -> bool {
        let is_unlimited = self.effective_limit().1 == RateLimitSource::System;
        let now = self.now();
        let mut state = self.state.lock();
        is_unlimited
            && !state.matcher.limits_keys()
            && state.slots.is_none()
            && state.matcher.pollers() > 0
            && state.backlog_count() == 0
            && state.traffic.added_per_second(now) >= per_second
    }

    /// Looks again whether it is behind: workers that left say nothing.
    pub(crate) fn look(&self) {
        let now = self.now();
        self.report(&mut self.state.lock(), now);
    }

    /// Tasks that nobody polls for wait for a worker, not for this process. The backlog of a task
    /// queue with a concurrency limit is intended.
    pub(super) fn report(&self, state: &mut State, now: Timestamp) {
        let Some(behind) = &self.behind else { return };
        let is_polled = state.matcher.pollers() > 0 || now.since(state.last_poll) < POLLER_RECENT;
        let waiting = if is_polled && state.slots.is_none() {
            state.matcher.tasks()
        } else {
            0
        };
        behind.report(waiting, state.traffic.per_second(now));
    }
}

impl State {
    /// Size, age and rates by priority.
    pub(super) fn stats_by_priority(&mut self, now: Timestamp) -> HashMap<i32, TaskQueueStats> {
        let mut waits: BTreeMap<i32, Waits> = BTreeMap::new();
        for task in self.matcher.waiting().filter(|task| !task.is_call()) {
            let of_priority = waits.entry(task.priority()).or_default();
            of_priority.add(created(task));
        }
        for (&priority, count) in self.backlog.absent_counts() {
            waits.entry(priority).or_default().count += count;
        }
        let mut rates: BTreeMap<i32, (f32, f32)> = BTreeMap::new();
        for (priority, meter) in &mut self.traffic.added {
            rates.entry(*priority).or_default().0 = meter.read(now);
        }
        for (priority, meter) in &mut self.traffic.dispatched {
            rates.entry(*priority).or_default().1 = meter.read(now);
        }
        let limited = self.matcher.holds_back(now);
        let priorities = waits.keys().chain(rates.keys()).chain([&DEFAULT_PRIORITY]);
        priorities
            .map(|priority| {
                let waits = waits.get(priority).copied().unwrap_or_default();
                let (added, dispatched) = rates.get(priority).copied().unwrap_or_default();
                let age = waits.since.map(|since| now.since(since));
                let stats = TaskQueueStats {
                    approximate_backlog_count: waits.count,
                    approximate_backlog_age: Some(duration_to_proto(age.unwrap_or_default())),
                    tasks_add_rate: added,
                    tasks_dispatch_rate: dispatched,
                    rate_limiting_active: limited,
                };
                (*priority, stats)
            })
            .collect()
    }
}

/// All priorities as one.
pub(crate) fn total<'a>(parts: impl IntoIterator<Item = &'a TaskQueueStats>) -> TaskQueueStats {
    let age = |d: &Option<prost_types::Duration>| d.map_or((0, 0), |d| (d.seconds, d.nanos));
    let mut total = TaskQueueStats {
        approximate_backlog_age: Some(prost_types::Duration::default()),
        ..Default::default()
    };
    for part in parts {
        total.approximate_backlog_count += part.approximate_backlog_count;
        total.tasks_add_rate += part.tasks_add_rate;
        total.tasks_dispatch_rate += part.tasks_dispatch_rate;
        total.rate_limiting_active |= part.rate_limiting_active;
        if age(&part.approximate_backlog_age) > age(&total.approximate_backlog_age) {
            total.approximate_backlog_age = part.approximate_backlog_age;
        }
    }
    total
}

pub(super) fn created(task: &Waiting) -> Timestamp {
    let created = task.request.created_time.as_ref();
    created.map_or(Timestamp::ZERO, proto_messages::time::from_proto)
}

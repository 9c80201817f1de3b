//! Metric names of matching: Temporal's where it counts the same, `meridian_` before the others. Task queues are named
//! by users: only so many are distinguished, and sticky ones, of which every worker has its own, share a name.

use std::sync::Arc;

use cluster_runtime::telemetry::{Bounded, Metrics};
use namespaces::Registry;
use prometheus::{GaugeVec, HistogramVec, IntCounterVec, IntGaugeVec};
use proto_ids::Timestamp;
use proto_messages::{temporal::api::enums::v1::TaskQueueType, time::from_proto};
use schema_store::task_queue::TaskQueueKey;

use crate::{
    engine::Round,
    queue::{Part, Queue},
    slot_count::{CountState, SlotCount},
    task::{Origin, Waiting},
};

/// Task queues that have a label of their own.
const QUEUES_LABELLED: usize = 200;
/// The name of all sticky queues.
const STICKY: &str = "__sticky__";
/// The namespace of a queue whose namespace is gone.
const UNKNOWN: &str = "_unknown_";

/// Counters of this crate.
pub(crate) struct MatchingMetrics {
    registry: Registry,
    labelled: Bounded,
    polls: IntCounterVec,
    polls_sync: IntCounterVec,
    polls_empty: IntCounterVec,
    spilled: IntCounterVec,
    waited: HistogramVec,
    dispatch: HistogramVec,
    backlog: IntGaugeVec,
    backlog_age: GaugeVec,
    unpolled: IntCounterVec,
    slots_in_use: IntGaugeVec,
    slots_limit: IntGaugeVec,
    slots_paused: IntGaugeVec,
}

impl MatchingMetrics {
    pub(crate) fn new(metrics: &Metrics, registry: Registry) -> Self {
        const QUEUE: &[&str] = &["service_name", "namespace", "taskqueue", "task_type"];
        const LIMITED: &[&str] = &["namespace", "taskqueue"];
        Self {
            registry,
            labelled: Bounded::new(QUEUES_LABELLED),
            polls: metrics.counters("poll_success", "Polls that received a task.", QUEUE),
            polls_sync: metrics.counters(
                "poll_success_sync",
                "Tasks matched to a waiting poller without a database write.",
                QUEUE,
            ),
            polls_empty: metrics.counters(
                "poll_timeouts",
                "Polls that returned no task.",
                QUEUE,
            ),
            spilled: metrics.counters(
                "meridian_matching_backlog_appends_total",
                "Tasks written to the durable backlog because no poller took them in time.",
                QUEUE,
            ),
            waited: metrics.latencies(
                "task_schedule_to_start_latency",
                "Seconds from scheduling a task until a worker received it.",
                QUEUE,
            ),
            dispatch: metrics.latencies(
                "task_dispatch_latency",
                "Seconds until a worker received a task or query, by whether it came from the backlog.",
                &[QUEUE, &["source"]].concat(),
            ),
            backlog: metrics.gauges(
                "approximate_backlog_count",
                "Tasks waiting in a task queue.",
                QUEUE,
            ),
            backlog_age: metrics.float_gauges(
                "approximate_backlog_age_seconds",
                "Age of the oldest task that waits in a task queue.",
                QUEUE,
            ),
            unpolled: metrics.counters(
                "no_poller_tasks",
                "Tasks written to the backlog of a task queue that no worker has polled in the last ten seconds.",
                QUEUE,
            ),
            slots_in_use: metrics.gauges(
                "meridian_task_queue_slots_in_use",
                "Started activity attempts of a task queue with a concurrency limit. Absent while they are unknown.",
                LIMITED,
            ),
            slots_limit: metrics.gauges(
                "meridian_task_queue_slots_limit",
                "The concurrency limit of a whole task queue.",
                LIMITED,
            ),
            slots_paused: metrics.gauges(
                "meridian_task_queue_slots_paused",
                "1 while a task queue with a concurrency limit dispatches nothing, because a shard has not reported its attempts.",
                LIMITED,
            ),
        }
    }

    /// A poll got this task or query.
    pub(crate) fn polled(&self, queue: &Queue, task: &Waiting, now: Timestamp) {
        let created = task.request.created_time.as_ref().map(from_proto);
        let (source, since) = match &task.origin {
            Origin::Query(query) => ("History", Some(query.asked)),
            Origin::Nexus(_) => ("History", None),
            Origin::Backlog(_) => ("DbBacklog", created),
            Origin::Held(_) | Origin::Volatile => ("History", created),
        };
        self.with(queue, |labels| {
            self.polls.with_label_values(labels).inc();
            let Some(since) = since else { return };
            let waited = now.since(since).as_secs_f64();
            let by_source = [labels, &[source]].concat();
            self.dispatch.with_label_values(&by_source).observe(waited);
            if !task.is_call() {
                self.waited.with_label_values(labels).observe(waited);
            }
        });
    }

    /// A task was taken by a poller that waited for it.
    pub(crate) fn sync_matched(&self, queue: &Queue) {
        self.with(queue, |labels| {
            self.polls_sync.with_label_values(labels).inc()
        });
    }

    /// A poll ended empty.
    pub(crate) fn empty(&self, queue: &Queue) {
        self.with(queue, |labels| {
            self.polls_empty.with_label_values(labels).inc()
        });
    }

    /// A task went to the backlog.
    pub(crate) fn spilled(&self, queue: &Queue) {
        self.with(queue, |labels| {
            self.spilled.with_label_values(labels).inc();
            if !queue.has_worker() {
                self.unpolled.with_label_values(labels).inc();
            }
        });
    }

    /// How many tasks wait in each of these queues. Those that share a label are added up.
    pub(crate) fn backlogs<'a>(&self, queues: impl IntoIterator<Item = &'a Queue>, round: Round) {
        if round == Round::All {
            self.backlog.reset();
        }
        // Every round has all the queues that have tasks.
        self.backlog_age.reset();
        for queue in queues {
            let age = queue.backlog_age().as_secs_f64();
            let (before, now) = queue.count_anew();
            let waiting = if round == Round::All {
                now
            } else {
                now - before
            };
            self.with(queue, |labels| {
                self.backlog.with_label_values(labels).add(waiting);
                let oldest = self.backlog_age.with_label_values(labels);
                oldest.set(oldest.get().max(age));
            });
        }
    }

    /// The slots of these task queues. Those that share a label are added up.
    pub(crate) fn slots(&self, counts: &[(TaskQueueKey, Arc<SlotCount>)]) {
        self.slots_in_use.reset();
        self.slots_limit.reset();
        self.slots_paused.reset();
        for (key, count) in counts {
            let namespace = self.registry.by_id(&key.namespace_id);
            let namespace = namespace.as_ref().map_or(UNKNOWN, |n| n.name.as_str());
            let labels = [namespace, self.labelled.label(&key.name)];
            let is_paused = matches!(*count.state.borrow(), CountState::Paused(_));
            (self.slots_paused.with_label_values(&labels)).add(is_paused.into());
            let slots = count.slots.lock();
            if let Some(in_use) = slots.in_use() {
                (self.slots_in_use.with_label_values(&labels)).add(in_use as i64);
            }
            if let Some(limit) = slots.limits().total {
                (self.slots_limit.with_label_values(&labels)).add(limit.into());
            }
        }
    }

    fn with(&self, queue: &Queue, count: impl FnOnce(&[&str])) {
        let namespace = self.registry.by_id(&queue.key.namespace_id);
        let namespace = namespace.as_ref().map_or(UNKNOWN, |n| n.name.as_str());
        let name = match queue.part {
            Part::Sticky => STICKY,
            Part::Root | Part::Child => self.labelled.label(&queue.base().name),
        };
        let kind = match queue.key.kind {
            k if k == TaskQueueType::Workflow as i32 => "Workflow",
            _ => "Activity",
        };
        count(&["matching", namespace, name, kind]);
    }
}

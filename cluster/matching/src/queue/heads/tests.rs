//! Appends, reads and dispatches in any interleaving.

use std::sync::Arc;

use proptest::prelude::*;
use proto_messages::temporal::api::common::v1::Priority;

use super::*;
use crate::queue::{Assigned, Queue, tests::root_with};

#[derive(Clone, Debug)]
enum Step {
    BeginAppend {
        priority: i32,
        key: u8,
        count: usize,
    },
    EndAppends,
    BeginRead,
    EndRead,
    Poll(usize),
    Start,
    CancelPolls,
    Discard {
        skip: usize,
        count: usize,
    },
    Count,
    Delete,
    Reload,
    LimitKeys(u32),
    ReadDeferred,
}

struct Model {
    queue: Arc<Queue>,
    rows: BTreeMap<Position, AddTaskRequest>,
    /// Acknowledged, and neither started nor discarded.
    pending: BTreeSet<Position>,
    appending: Vec<Position>,
    reading: Option<Page>,
    polled: Vec<(Position, Assigned)>,
}

impl Model {
    fn load(range: RangeId, rows: BTreeMap<Position, AddTaskRequest>) -> Self {
        let queue = root_with(range);
        queue.take_turns();
        queue.order_backlog();
        Self {
            queue,
            pending: rows.keys().copied().collect(),
            rows,
            appending: Vec::new(),
            reading: None,
            polled: Vec::new(),
        }
    }

    fn page(&self, from: Position) -> Page {
        let rows = self.rows.range(from..).take(PAGE);
        let tasks = BTreeMap::from_iter(rows.map(|(at, task)| (*at, task.clone())));
        let next = tasks.keys().nth(PAGE - 1).map(|last| last.next());
        Page { from, next, tasks }
    }

    fn begin_append(&mut self, priority_key: i32, key: u8) {
        let priority = Priority {
            priority_key,
            fairness_key: key.to_string(),
            fairness_weight: 1.0,
        };
        let task = AddTaskRequest {
            priority: Some(priority),
            ..Default::default()
        };
        let position = self.queue.take_position(&task, None).unwrap();
        self.rows.insert(position, task);
        self.appending.push(position);
    }

    fn poll(&mut self) {
        let (slot, mut task) = self.queue.poll("", "", "", None);
        self.queue.leave(slot);
        if let Ok(task) = task.try_recv()
            && let Origin::Backlog(position) = task.task().unwrap().origin
        {
            assert!(self.pending.contains(&position), "{position:?} came twice");
            self.polled.push((position, task));
        }
    }

    fn apply(&mut self, step: Step) {
        let queue = self.queue.clone();
        match step {
            Step::BeginAppend {
                priority,
                key,
                count,
            } => (0..count).for_each(|_| self.begin_append(priority, key)),
            Step::EndAppends => {
                for position in self.appending.drain(..) {
                    queue.appended(position, self.rows[&position].clone());
                    self.pending.insert(position);
                }
            }
            Step::BeginRead | Step::Count | Step::Delete | Step::ReadDeferred
                if self.reading.is_some() => {}
            Step::BeginRead => {
                let backlog = &mut queue.state.lock().backlog;
                self.reading = backlog.next_read().map(|from| self.page(from));
                backlog.appended_during_read = Some(Vec::new());
            }
            Step::EndRead => {
                if let Some(page) = self.reading.take() {
                    queue.state.lock().admit_page(page);
                }
            }
            Step::Poll(count) => (0..count).for_each(|_| self.poll()),
            Step::Start => {
                for (position, task) in self.polled.drain(..) {
                    task.done();
                    self.pending.remove(&position);
                }
            }
            Step::CancelPolls => self.polled.clear(),
            Step::Discard { skip, count } => {
                for at in Vec::from_iter(self.pending.iter().copied().skip(skip).take(count)) {
                    queue.discard(at, &self.rows[&at]);
                    self.pending.remove(&at);
                }
            }
            Step::Count => {
                let mut state = queue.state.lock();
                if let Some(from) = state.backlog.uncounted_from {
                    state.count_page(&self.page(from));
                }
            }
            Step::Delete => {
                for position in std::mem::take(&mut queue.state.lock().backlog.finished) {
                    assert!(!self.pending.contains(&position), "{position:?} was lost");
                    self.rows.remove(&position);
                }
            }
            Step::Reload => *self = Self::load(queue.range().next(), self.rows.clone()),
            Step::LimitKeys(limit) => queue.state.lock().keep_per_key(limit.try_into().ok()),
            Step::ReadDeferred => {
                let mut state = queue.state.lock();
                while let Some(read) = state.backlog.next_deferred_read() {
                    let rows = self.rows.range(read.from..).take(read.rows);
                    let page = Page {
                        from: read.from,
                        next: None,
                        tasks: rows.map(|(at, task)| (*at, task.clone())).collect(),
                    };
                    state.admit_deferred(read, page);
                }
            }
        }
        if self.queue.is_counted() {
            assert_eq!(self.queue.backlog_count(), self.pending.len() as i64);
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..3, 0..4_u8, 1..900_usize)
            .prop_map(|(priority, key, count)| Step::BeginAppend { priority, key, count }),
        4 => Just(Step::EndAppends),
        4 => Just(Step::BeginRead),
        3 => Just(Step::EndRead),
        4 => (0..900_usize).prop_map(Step::Poll),
        3 => Just(Step::Start),
        1 => Just(Step::CancelPolls),
        1 => (0..1_200_usize, 0..900_usize).prop_map(|(skip, count)| Step::Discard { skip, count }),
        3 => Just(Step::Count),
        2 => Just(Step::Delete),
        1 => Just(Step::Reload),
        1 => prop::sample::select(vec![0, 0, 20, 400]).prop_map(Step::LimitKeys),
        2 => Just(Step::ReadDeferred),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn each_task_is_dispatched_once_and_none_is_deleted_early(
        steps in prop::collection::vec(step(), 0..80),
    ) {
        let mut model = Model::load(RangeId::new(1), BTreeMap::new());
        for step in steps.into_iter().chain([Step::EndAppends, Step::EndRead]) {
            model.apply(step);
        }
        while model.queue.has_stored_tasks() {
            for step in [Step::BeginRead, Step::EndRead, Step::ReadDeferred, Step::Poll(PAGE), Step::Start] {
                model.apply(step);
            }
        }
        model.apply(Step::Delete);
        prop_assert_eq!(model.rows.len(), 0);
    }
}

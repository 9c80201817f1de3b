//! The order of the tasks of one priority, pure.
//!
//! A task has either a *fair* turn, which follows the previous task of its fairness key, or a turn
//! *by age*. The two kinds use separate ranges, so a stored position shows which one it has.

use proto_ids::maps::HashMap;
use proto_messages::meridian::matching::v1::AddTaskRequest;

use cluster_runtime::Key;

use crate::task::{self, LOWEST_PRIORITY};

/// Turns by age begin here, above all fair turns.
const FIRST_BY_AGE: i64 = 1 << 62;
/// How far the turns of a key with weight 1 lie apart.
const STRIDE: f64 = 1_000.0;
/// Keys remembered before those are forgotten that stand no worse than a new one.
const REMEMBERED: usize = 1_000;

pub(crate) static ENABLED: Key<bool> = Key::new(
    "matching.enableFairness",
    false,
    "Whether tasks of one priority are dispatched across fairness keys by weight. A task queue reads this setting when it is loaded.",
)
.per_task_queue();

/// Returns a turn that sorts tasks as they were scheduled, in whatever order they arrive.
pub fn by_age(task: &AddTaskRequest) -> i64 {
    // The activities of one workflow task have the same time.
    let nanos = task::scheduled_at(task)
        .nanos()
        .saturating_add(task.scheduled_event_id);
    FIRST_BY_AGE.saturating_add(nanos.max(0))
}

/// Whether [`Turns`] gave this turn.
pub fn is_fair(turn: i64) -> bool {
    (1..FIRST_BY_AGE).contains(&turn)
}

/// Each key gets its turns one stride apart, the shorter the more it weighs. A new key begins where the others are, so no backlog of
/// one key is in the way of another.
#[derive(Debug)]
pub struct Turns {
    next: HashMap<(i32, String), i64>,
    /// The latest turn that came, by priority.
    reached: HashMap<i32, i64>,
    remembered: usize,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            next: HashMap::default(),
            reached: HashMap::default(),
            remembered: REMEMBERED,
        }
    }
}

impl Turns {
    /// The turn of the key's next task.
    pub fn give(&mut self, priority: i32, key: &str, weight: f64) -> i64 {
        let priority = priority.min(LOWEST_PRIORITY);
        let now = self.reached.get(&priority).copied().unwrap_or_default();
        let next = self.next.get(&(priority, key.to_owned()));
        let turn = now.max(next.copied().unwrap_or(1));
        self.note(priority, key, weight, turn);
        turn
    }

    /// Records that a task of the key has this turn, so that the key's next task follows it.
    pub fn note(&mut self, priority: i32, key: &str, weight: f64, turn: i64) {
        let priority = priority.min(LOWEST_PRIORITY);
        if self.next.len() >= self.remembered {
            let reached = &self.reached;
            self.next
                .retain(|(priority, _), next| reached.get(priority).is_none_or(|now| *next > *now));
            self.remembered = REMEMBERED.max(2 * self.next.len());
        }
        let stride = (STRIDE / weight.clamp(0.001, 1_000.0)) as i64;
        let next = self.next.entry((priority, key.to_owned())).or_default();
        *next = turn.saturating_add(stride).max(*next);
    }

    /// A task went in its turn.
    pub fn reached(&mut self, priority: i32, turn: i64) {
        if !is_fair(turn) {
            return;
        }
        let now = self
            .reached
            .entry(priority.min(LOWEST_PRIORITY))
            .or_default();
        *now = turn.max(*now);
    }
}

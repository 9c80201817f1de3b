//! Rate limits on the store, by Temporal's keys. A call over the limit waits for its turn rather than fail: a failed commit would
//! throw away all state that built on it, while one that waits takes more updates along. Meanwhile reads and new work are
//! refused at the door, with the cause PERSISTENCE_LIMIT.
//!
//! What keeps a cluster together has no limit: ownership of shards, membership, namespaces, the audit log.

use std::{sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use cluster_runtime::{
    AnyKey, Key, Overload, Settings,
    rate::{Pacer, Rate},
};
use futures::future::BoxFuture;
use schema_store::{
    Store,
    observed::{Failure, Fate, Observer, Part, observed},
};

static HISTORY: Key<f64> = Key::new(
    "history.persistenceMaxQPS",
    0.0,
    "Database calls per second per history host. A batched commit counts as one call. 0 means no limit.",
);
static HISTORY_GLOBAL: Key<f64> = Key::new(
    "history.persistenceGlobalMaxQPS",
    0.0,
    "Database calls per second, divided equally among the history hosts. Overrides `history.persistenceMaxQPS` when set.",
);
static MATCHING: Key<f64> = Key::new(
    "matching.persistenceMaxQPS",
    0.0,
    "Database calls per second per matching host. 0 means no limit.",
);
static MATCHING_GLOBAL: Key<f64> = Key::new(
    "matching.persistenceGlobalMaxQPS",
    0.0,
    "Database calls per second, divided equally among the matching hosts. Overrides `matching.persistenceMaxQPS` when set.",
);
static VISIBILITY: Key<f64> = Key::new(
    "system.visibilityPersistenceMaxWriteQPS",
    0.0,
    "Batched writes per second per host to the visibility store. 0 means no limit.",
);
static BURST: Key<f64> = Key::new(
    "system.persistenceQPSBurstRatio",
    1.0,
    "Burst size of database calls, as a multiple of their rate per second.",
);

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[
    &HISTORY,
    &HISTORY_GLOBAL,
    &MATCHING,
    &MATCHING_GLOBAL,
    &VISIBILITY,
    &BURST,
];

/// How long calls of the store may wait before anything is refused.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// Scans and clean-ups, which no client waits for. They get no burst, so others go ahead of them.
const BACKGROUND: [&str; 4] = [
    "ListConcreteExecutions",
    "GetAllHistoryTreeBranches",
    "GetHistoryTree",
    "DeleteHistoryBranch",
];

/// One limit.
struct Throttle {
    settings: Settings,
    per_second: Box<dyn Fn(&Settings) -> f64 + Send + Sync>,
    pacer: Pacer,
    overload: Overload,
}

/// The same store within the limits.
pub(crate) fn throttled(
    store: Store,
    settings: &Settings,
    overload: &Overload,
    membership: &Membership,
) -> Store {
    let within = |per_second| {
        let throttle = Throttle {
            settings: settings.clone(),
            per_second,
            pacer: Pacer::default(),
            overload: overload.clone(),
        };
        observed(store.clone(), Arc::new(throttle))
    };
    let of_role = |role, own: &'static Key<f64>, global: &'static Key<f64>| {
        let membership = membership.clone();
        within(Box::new(move |settings: &Settings| {
            match settings.get(global) {
                of_all if of_all > 0.0 => of_all / membership.ring(role).len().max(1) as f64,
                _ => settings.get(own),
            }
        }))
    };
    let history = of_role(Role::History, &HISTORY, &HISTORY_GLOBAL);
    Store {
        execution: history.execution,
        history: history.history,
        task_queue: of_role(Role::Matching, &MATCHING, &MATCHING_GLOBAL).task_queue,
        visibility: within(Box::new(|settings: &Settings| settings.get(&VISIBILITY))).visibility,
        ..store
    }
}

impl Observer for Throttle {
    fn before(&self, part: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let per_second = (self.per_second)(&self.settings);
        // Lists have their limit in the frontend.
        if per_second <= 0.0 || part == Part::Visibility && operation != "UpsertWorkflowExecution" {
            return None;
        }
        let is_background = BACKGROUND.contains(&operation);
        let burst = match is_background {
            true => 0.0,
            false => self.settings.get(&BURST),
        };
        let wait = self
            .pacer
            .reserve(Rate::per_second(per_second).burst_ratio(burst));
        if wait.is_zero() {
            return None;
        }
        if part == Part::Main && !is_background && wait > WAIT_MAX {
            self.overload.store_is_throttled(wait - WAIT_MAX);
        }
        Some(Box::pin(async move {
            tokio::time::sleep(wait).await;
            Fate::Done
        }))
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

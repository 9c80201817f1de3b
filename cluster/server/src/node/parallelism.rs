//! The numbers of writers, connections and concurrent tasks of a host.

use cluster_runtime::{AnyKey, Key, Settings};
use cluster_shard::ShardsOptions;

use super::context::NodeContext;
use crate::config::DatastoreConfig;

pub(super) static VISIBILITY_WRITERS: Key<usize> = Key::new(
    "history.visibilityWriters",
    0,
    "Concurrent visibility writes of a history host, at most 64. 0 means one for every eight cores, or one on SQLite. Read when the host starts.",
);

pub(super) static BACKLOG_WRITERS: Key<usize> = Key::new(
    "matching.backlogWriters",
    0,
    "Concurrent backlog writes of a matching host, at most 64. 0 means one for every eight cores, or one on SQLite. Read when the host starts.",
);

static CONNECTIONS: Key<usize> = Key::new(
    "system.connectionsPerHost",
    0,
    "Connections over which a host spreads its calls to another host of its cluster, at most 64. 0 means one for every eight cores. Read when the host starts.",
);

static TRANSFER_TASKS: Key<usize> = Key::new(
    "history.maxConcurrentTransferTasks",
    0,
    "Concurrent transfer tasks of a history host, at most 16,384. 0 means 128, or fewer with a small memory budget. Read when the host starts.",
);

static TIMER_TASKS: Key<usize> = Key::new(
    "history.maxConcurrentTimerTasks",
    0,
    "Concurrent timer tasks of a history host, at most 16,384. 0 means 64, or fewer with a small memory budget. Read when the host starts.",
);

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[
    &VISIBILITY_WRITERS,
    &BACKLOG_WRITERS,
    &CONNECTIONS,
    &TRANSFER_TASKS,
    &TIMER_TASKS,
];

const CORES_EACH: usize = 8;
const COUNT_MAX: usize = 64;
const TASKS_MAX: usize = 16_384;
/// A seed must do the same on every machine.
const SIMULATED_CORES: usize = 16;

/// Returns the number of writers of one kind. SQLite runs one write at a time.
pub(super) fn writers(
    key: &'static Key<usize>,
    datastore: &DatastoreConfig,
    context: &NodeContext,
) -> usize {
    let cores = match datastore {
        DatastoreConfig::Sqlite { .. } => 1,
        _ => cores(context),
    };
    count(context.settings.get(key), cores)
}

/// Returns the number of connections to each other host.
pub(super) fn connections(context: &NodeContext) -> usize {
    count(context.settings.get(&CONNECTIONS), cores(context))
}

/// Applies the operator's limits on concurrent tasks, which override those of the memory budget.
pub(super) fn with_task_limits(options: ShardsOptions, settings: &Settings) -> ShardsOptions {
    let limit = |key, budgeted| match settings.get(key) {
        0 => budgeted,
        count => TASKS_MAX.min(count),
    };
    ShardsOptions {
        transfer_workers: limit(&TRANSFER_TASKS, options.transfer_workers),
        timer_workers: limit(&TIMER_TASKS, options.timer_workers),
        ..options
    }
}

fn cores(context: &NodeContext) -> usize {
    match context.env.is_simulated {
        true => SIMULATED_CORES,
        false => std::thread::available_parallelism().map_or(1, usize::from),
    }
}

fn count(setting: usize, cores: usize) -> usize {
    let wanted = match setting {
        0 => cores / CORES_EACH,
        count => count,
    };
    wanted.clamp(1, COUNT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_task_limit_can_be_raised() {
        let settings = Settings::of([("history.maxConcurrentTimerTasks", 1_000.0)]);
        let options = with_task_limits(ShardsOptions::default(), &settings);
        assert_eq!(
            [options.transfer_workers, options.timer_workers],
            [128, 1_000]
        );
    }

    #[test]
    fn counts_follow_the_cores_unless_they_are_set() {
        let cases = [(0, 2), (0, 32), (3, 2), (64, 2), (65, 2)];
        assert_eq!(cases.map(|(s, c)| count(s, c)), [1, 4, 3, 64, 64]);
    }
}

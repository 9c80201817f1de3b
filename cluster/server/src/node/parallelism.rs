//! The numbers of writers and connections of a host, which follow its cores.

use cluster_runtime::{AnyKey, Key};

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

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&VISIBILITY_WRITERS, &BACKLOG_WRITERS, &CONNECTIONS];

const CORES_EACH: usize = 8;
const COUNT_MAX: usize = 64;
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
    fn counts_follow_the_cores_unless_they_are_set() {
        let cases = [(0, 2), (0, 32), (3, 2), (64, 2), (65, 2)];
        assert_eq!(cases.map(|(s, c)| count(s, c)), [1, 4, 3, 64, 64]);
    }
}

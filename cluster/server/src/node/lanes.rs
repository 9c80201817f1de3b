//! The number of commit lanes of a history host.

use cluster_runtime::Settings;

use crate::config::DatastoreConfig;

const LANES_MAX: usize = 64;

/// Returns the setting's value, or else a number that follows the cores and the connections.
/// SQLite has one writer, and on Cassandra each shard has its own lane.
pub(super) fn count(datastore: &DatastoreConfig, settings: &Settings) -> usize {
    let (DatastoreConfig::Postgres(server) | DatastoreConfig::MySql(server)) = datastore else {
        return 1;
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    match settings.get(&cluster_shard::COMMIT_LANES) {
        0 => automatic(cores, server.commit_connections() as usize),
        lanes => lanes.min(LANES_MAX),
    }
}

/// A further lane builds a batch while the others wait for the database's flush, at the price of
/// smaller batches. That pays only where a core would be idle meanwhile.
fn automatic(cores: usize, connections: usize) -> usize {
    match cores {
        0..=2 => 1,
        _ => (cores / 4).min(connections).max(2),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_follow_the_cores_as_far_as_they_have_connections() {
        let lanes = [(2, 8), (4, 8), (16, 8), (32, 8), (32, 2)].map(|(c, n)| automatic(c, n));
        assert_eq!(lanes, [1, 2, 4, 8, 2]);
    }
}

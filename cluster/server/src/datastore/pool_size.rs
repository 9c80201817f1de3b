//! Sizes the connection pool of a history host whose `maxConns` is not set.

use schema_sql::ServerOptions;

use super::{Backend, backend};
use crate::config::DatastoreConfig;

/// A host cannot know how many processes share the database, so it takes only this part of the limit.
const LIMIT_DIVISOR: u32 = 16;

/// Raises the pool's size as far as the cores can use it, and the database allows.
pub(crate) async fn follow_cores(datastore: &mut DatastoreConfig) {
    let Backend::Sql(options) = backend(datastore) else {
        return;
    };
    let (DatastoreConfig::Postgres(server) | DatastoreConfig::MySql(server)) = datastore else {
        return;
    };
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32);
    // A program that embeds the server can have set the size after it read the file.
    let is_default =
        server.is_pool_automatic && server.pool_size == ServerOptions::default().pool_size;
    if !is_default || size(cores, u32::MAX) == server.pool_size {
        return;
    }
    match schema_sql::connection_limit(&options).await {
        Ok(limit) => {
            server.pool_size = size(cores, limit.unwrap_or(u32::MAX));
            tracing::info!(
                cores,
                database_limit = limit,
                max_conns = server.pool_size,
                "sized the connection pool"
            );
            let wanted = size(cores, u32::MAX);
            if server.pool_size < wanted {
                tracing::warn!(
                    wanted_max_conns = wanted,
                    wanted_database_limit = wanted * LIMIT_DIVISOR,
                    "the database's connection limit caps this host's commit lanes; raise \
                     max_connections, or set maxConns if few hosts share the database"
                );
            }
        }
        Err(error) => {
            tracing::warn!(%error, "cannot read the database's connection limit; using the default maxConns")
        }
    }
}

/// A host has a commit lane for every four cores, and commits get a fifth of the pool.
fn size(cores: u32, database_limit: u32) -> u32 {
    (cores / 4 * 5)
        .min(database_limit / LIMIT_DIVISOR)
        .max(ServerOptions::default().pool_size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pool_follows_the_cores_within_the_databases_limit() {
        let hosts = [(2, 1_000), (8, 1_000), (32, 1_000), (32, 400), (32, 100)];
        assert_eq!(
            hosts.map(|(cores, limit)| size(cores, limit)),
            [10, 10, 40, 25, 10]
        );
    }
}

//! Refuses a server or a database that Meridian cannot rely on. These checks write nothing.

use schema_store::StoreError;

use super::{Connection, database::Database, fail};
use crate::migrate;

/// The oldest server version that has everything the statements use.
const SERVER_VERSION_MIN: i64 = 130_000;

/// Engines that speak PostgreSQL's protocol, but lock rows or commit in another way: the text that
/// each has in `version()`, and its name.
const OTHER_ENGINES: [(&str, &str); 2] = [("CockroachDB", "CockroachDB"), ("-YB-", "YugabyteDB")];

/// Counts the tables that Citus has distributed, among those that a commit writes.
const DISTRIBUTED_TABLES: &str = "SELECT count(*) FROM pg_dist_partition
    WHERE logicalrelid = ANY (ARRAY(SELECT to_regclass(name) FROM unnest(ARRAY['shard', 'run',
        'run_item', 'current_run', 'outbox', 'timer', 'task_spill', 'shard_progress', 'lane_commit',
        'history_branch', 'history_node', 'task_queue', 'backlog_task']) AS name))";

/// Lists the tables on the search path.
const VISIBLE_TABLES: &str =
    "SELECT relname::TEXT FROM pg_class WHERE relkind = 'r' AND pg_table_is_visible(oid)";

/// Checks the server's engine and version, and that the database is not one of Temporal Server.
pub(super) async fn check(name: &str, db: &Database) -> Result<(), StoreError> {
    let version = db.server_version().await?;
    let mut conn = db.take().await?;
    let description = sqlx::query_scalar("SELECT version()").fetch_one(&mut conn);
    let description: String = description.await.map_err(fail)?;
    if let Some(engine) = other_engine(&description) {
        return Err(unreliable(name, &format!("runs on {engine}")));
    }
    if version < SERVER_VERSION_MIN {
        return Err(StoreError::Invalid(format!(
            "{name} runs PostgreSQL {}; version 13 or later is required",
            version / 10_000
        )));
    }
    if has_table(&mut conn, "pg_dist_partition").await? {
        let distributed = sqlx::query_scalar::<_, i64>(DISTRIBUTED_TABLES).fetch_one(&mut conn);
        if distributed.await.map_err(fail)? > 0 {
            return Err(unreliable(name, "has tables that Citus distributes"));
        }
    }
    let tables = sqlx::query_scalar(VISIBLE_TABLES).fetch_all(&mut conn);
    migrate::refuse_temporal(name, &tables.await.map_err(fail)?)
}

/// Returns the database's encoding unless it can store all text. SQL_ASCII stores any bytes.
pub(super) async fn unsuitable_encoding(db: &Database) -> Result<Option<String>, StoreError> {
    let mut conn = db.take().await?;
    let read = sqlx::query_as("SELECT current_setting('server_encoding')").fetch_one(&mut conn);
    let (encoding,): (String,) = read.await.map_err(fail)?;
    Ok(Some(encoding).filter(|name| name != "UTF8" && name != "SQL_ASCII"))
}

pub(super) async fn has_table(conn: &mut Connection, table: &str) -> Result<bool, StoreError> {
    let found = sqlx::query_scalar("SELECT to_regclass($1) IS NOT NULL").bind(table);
    found.fetch_one(conn).await.map_err(fail)
}

fn other_engine(description: &str) -> Option<&'static str> {
    let mut engines = OTHER_ENGINES.into_iter();
    engines.find_map(|(mark, engine)| description.contains(mark).then_some(engine))
}

fn unreliable(name: &str, fact: &str) -> StoreError {
    StoreError::Invalid(format!(
        "{name} {fact}, so Meridian cannot rely on its transactions and row locks. Use a database \
         on a single PostgreSQL primary"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_engines_are_recognised_by_their_version() {
        for (description, engine) in [
            ("PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64", None),
            (
                "PostgreSQL 15.2-YB-2.25.0.0-b0 on x86_64",
                Some("YugabyteDB"),
            ),
            ("CockroachDB CCL v24.3.0 (x86_64)", Some("CockroachDB")),
        ] {
            assert_eq!(other_engine(description), engine);
        }
    }
}

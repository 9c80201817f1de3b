//! The one place of the drills that knows what the server's tables are called: a row cannot be spoilt without naming it.

use std::{path::Path, time::Duration};

use anyhow::Context;
use sqlx::{ConnectOptions as _, Connection as _, SqliteConnection, sqlite::SqliteConnectOptions};

use super::Place;

/// How long to wait for the server, which writes to the same file.
const BUSY_MAX: Duration = Duration::from_secs(10);

/// Names a row. What its table has no column for is zero or empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) place: Place,
    shard: i64,
    fire_at: i64,
    task_id: i64,
    pub(super) run_id: String,
}

pub(super) async fn open(file: &Path) -> anyhow::Result<SqliteConnection> {
    let options = SqliteConnectOptions::new()
        .filename(file)
        .busy_timeout(BUSY_MAX)
        .disable_statement_logging();
    let opened = SqliteConnection::connect_with(&options).await;
    opened.with_context(|| format!("cannot open {}", file.display()))
}

/// The table, what stands for the fields of [`Key`] in it, and the column of the value.
fn names(place: Place) -> (&'static str, &'static str, &'static str) {
    match place {
        Place::Outbox => ("outbox", "shard_id, 0, last_task_id, ''", "data"),
        Place::Timer => ("timer", "shard_id, fire_at, task_id, ''", "data"),
        Place::Run => ("run", "shard_id, 0, 0, run_id", "hot"),
    }
}

pub(super) async fn rows(
    file: &mut SqliteConnection,
    place: Place,
) -> anyhow::Result<Vec<(Key, Vec<u8>)>> {
    let (table, key, value) = names(place);
    let query = sqlx::query_as(sqlx::AssertSqlSafe(format!(
        "SELECT {key}, {value} FROM {table}"
    )));
    let rows = query
        .fetch_all(file)
        .await
        .with_context(|| format!("cannot read {table}"))?;
    let rows = rows
        .into_iter()
        .map(|(shard, fire_at, task_id, run_id, bytes)| {
            (
                Key {
                    place,
                    shard,
                    fire_at,
                    task_id,
                    run_id,
                },
                bytes,
            )
        });
    Ok(rows.collect())
}

/// False if there is no such row.
pub(super) async fn overwrite(
    file: &mut SqliteConnection,
    row: &Key,
    bytes: &[u8],
) -> anyhow::Result<bool> {
    let (table, key, value) = names(row.place);
    let text = format!("UPDATE {table} SET {value} = $5 WHERE ({key}) = ($1, $2, $3, $4)");
    let changed = sqlx::query(sqlx::AssertSqlSafe(text))
        .bind(row.shard)
        .bind(row.fire_at)
        .bind(row.task_id)
        .bind(&row.run_id)
        .bind(bytes)
        .execute(file);
    Ok(changed
        .await
        .context("cannot overwrite a row")?
        .rows_affected()
        == 1)
}

pub(super) async fn refuse_lists(
    file: &mut SqliteConnection,
    prefix: Option<&str>,
) -> anyhow::Result<()> {
    let text = match prefix {
        // A trigger takes no parameters; the prefix is the drill's own.
        Some(prefix) => format!(
            "CREATE TRIGGER spoilt BEFORE INSERT ON visibility WHEN NEW.workflow_id LIKE '{prefix}%'
             BEGIN SELECT RAISE(ABORT, 'the drill refuses this row'); END"
        ),
        None => "DROP TRIGGER spoilt".to_owned(),
    };
    let done = sqlx::raw_sql(sqlx::AssertSqlSafe(text)).execute(file);
    done.await
        .context("cannot change the trigger that rejects visibility records")?;
    Ok(())
}

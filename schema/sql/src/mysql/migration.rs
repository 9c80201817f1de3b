//! Applies schema steps. A step is recorded after its last statement, so an interrupted one repeats.

use schema_store::StoreError;
use sqlx::Executor as _;

use super::{Connection, database::Database, fail};
use crate::{
    migrate::{self, AppliedStep, MYSQL, Migration, SchemaStatus, Wish},
    text::Text,
};

/// The lock lasts until its connection closes. Names apply to the whole server and are short.
const LOCK: &str =
    "SET wait_timeout = 60; SELECT get_lock(concat('meridian-', crc32(database())), 3600)";

/// Counts all columns of the database, and the one that marks it as Meridian's.
const COLUMNS: &str = "SELECT count(*),
        count(CASE WHEN table_name = 'schema_version' AND column_name = 'checksum' THEN 1 END)
    FROM information_schema.columns WHERE table_schema = database()";

/// Reads the schema's version, or upgrades it. Other upgrades wait until `db` is dropped.
pub(super) async fn migrate(db: &Database, wish: Wish) -> Result<SchemaStatus, StoreError> {
    let (database, mut conn) = (db.name(), db.take().await?);
    if wish == Wish::Upgrade {
        let locked = sqlx::query_scalar::<_, Option<bool>>(LOCK).fetch_one(&mut conn);
        if locked.await.map_err(fail)? != Some(true) {
            return Err(StoreError::Unavailable(format!(
                "another process is still upgrading {database}"
            )));
        }
    }
    let applied = applied(database, &mut conn).await?;
    let mut levels = Vec::new();
    if applied.len() > MYSQL.len() {
        let read = sqlx::query_as(migrate::LEVELS).fetch_all(&mut conn);
        levels = read.await.map_err(fail)?;
    }
    let pending = migrate::pending(database, MYSQL, &applied, &levels)?;
    let mut version = applied.last().map_or(0, |(version, _)| *version);
    if wish == Wish::Upgrade {
        for step in pending {
            apply(&mut conn, step).await.map_err(fail)?;
            version = step.version;
            tracing::info!(database, version, step = step.name, "schema step applied");
        }
    }
    Ok(migrate::status(
        database.to_owned(),
        MYSQL,
        version,
        &levels,
    ))
}

async fn applied(database: &str, conn: &mut Connection) -> Result<Vec<AppliedStep>, StoreError> {
    let counts = sqlx::query_as::<_, (i64, i64)>(COLUMNS).fetch_one(&mut *conn);
    match counts.await.map_err(fail)? {
        (0, _) => Ok(Vec::new()),
        // Repeatable steps would adopt a table that only has the right name.
        (_, 0) => Err(StoreError::Invalid(format!(
            "{database} has tables of another program, such as Temporal Server: give Meridian an \
             empty database, and move Temporal's workflows with `meridian migrate`"
        ))),
        _ => {
            let rows = sqlx::query_as(migrate::APPLIED).fetch_all(conn);
            let rows: Vec<(i64, Text)> = rows.await.map_err(fail)?;
            Ok(rows
                .into_iter()
                .map(|(version, Text(checksum))| (version, checksum))
                .collect())
        }
    }
}

async fn apply(conn: &mut Connection, step: &Migration) -> sqlx::Result<()> {
    conn.execute(migrate::VERSION_TABLE).await?;
    conn.execute(step.sql).await?;
    let level = i64::from(step.min_format_level.get());
    conn.execute(
        sqlx::query(migrate::RECORD_LEVEL)
            .bind(step.version)
            .bind(level),
    )
    .await?;
    let record = sqlx::query(migrate::NOTE)
        .bind(step.version)
        .bind(step.name)
        .bind(step.checksum());
    conn.execute(record).await.map(drop)
}

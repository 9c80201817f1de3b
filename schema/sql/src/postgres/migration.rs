//! Applies schema steps, each in one transaction, without stalling the hosts that use the database.
//!
//! While a step waits for a table's lock, every later statement on that table queues behind it.
//! A step therefore waits only briefly, and is retried after the queue has drained.

use std::{sync::Arc, time::Duration};

use schema_store::StoreError;
use tokio::time::{Instant, sleep};

use super::{
    Connection, code,
    database::{Database, Tx},
    fail, requirements,
    server::Server,
};
use crate::{
    migrate::{self, AppliedStep, Migration, POSTGRES, SchemaStatus, Wish},
    pool::Purpose,
};

/// The lock of migrations: any number that no other program uses on this database.
const MIGRATION_LOCK: i64 = 0x6d65_7269_6469_616e;

/// Longer than the default `deadlock_timeout` of 1 s, after which autovacuum yields its lock.
/// Shorter than the 2 s for which a host may commit nothing and still be ready.
const LIMIT_LOCK_WAITS: &str = "SET LOCAL lock_timeout = '1500ms'";
/// The pause after a step could not get a lock. It doubles up to the maximum.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(2);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
/// How long an upgrade retries. A dump of a large database can take hours.
const RETRY_FOR: Duration = Duration::from_secs(6 * 3_600);
/// How often a second connection reads which sessions block a running step.
const BLOCKERS_EVERY: Duration = Duration::from_millis(500);

/// Makes the transaction create its objects beside the existing ones. The first schema of the default
/// search path is named after the user, so it can differ between the roles that upgrade.
const USE_EXISTING_SCHEMA: &str = "SELECT set_config('search_path',
        relnamespace::regnamespace || ', ' || current_setting('search_path'), true)
    FROM pg_class WHERE oid = to_regclass('schema_version')";

/// Describes the sessions that block the backend `$1`. Returns NULL if there are none.
const BLOCKERS: &str = "SELECT string_agg(
        format('process %s (%s)', pid, concat_ws(', ', nullif(application_name, ''), 'user ' || usename)),
        '; ' ORDER BY pid)
    FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids($1))";

/// Lists the tables and functions of the schema.
const OBJECTS: &str = "SELECT ARRAY(
    SELECT oid::BIGINT FROM pg_class WHERE relnamespace = (
        SELECT oid FROM pg_namespace WHERE nspname = current_schema())
    UNION ALL
    SELECT oid::BIGINT FROM pg_proc WHERE pronamespace = (
        SELECT oid FROM pg_namespace WHERE nspname = current_schema()))";

/// Returns the statements that give each new table the rights on `shard`, and each new function those
/// on `commit_batch`. `$1` is the result of [`OBJECTS`] from before the step.
const MISSING_GRANTS: &str = "WITH objects (kind, id, name, identity, owner, rights) AS (
        SELECT 'TABLE', oid::BIGINT, relname, oid::regclass::TEXT, relowner,
            coalesce(relacl, acldefault('r', relowner))
        FROM pg_class WHERE relkind = 'r' AND relnamespace = (
            SELECT oid FROM pg_namespace WHERE nspname = current_schema())
        UNION ALL
        SELECT 'FUNCTION', oid::BIGINT, proname, oid::regprocedure::TEXT, proowner,
            coalesce(proacl, acldefault('f', proowner))
        FROM pg_proc WHERE pronamespace = (
            SELECT oid FROM pg_namespace WHERE nspname = current_schema()))
    SELECT DISTINCT format('GRANT %s ON %s %s TO %s', given.privilege_type, added.kind, added.identity,
        CASE given.grantee WHEN 0 THEN 'PUBLIC' ELSE given.grantee::regrole::TEXT END)
    FROM objects AS added JOIN objects AS neighbour USING (kind), aclexplode(neighbour.rights) AS given
    WHERE added.id <> ALL ($1) AND pg_get_userbyid(added.owner) = current_user
        AND neighbour.id = ANY ($1)
        AND (kind, neighbour.name) IN (('TABLE', 'shard'), ('FUNCTION', 'commit_batch'))
        AND given.grantee <> added.owner";

enum Attempt {
    Applied,
    /// The step was rolled back, because it could not get a lock.
    Blocked {
        by: String,
    },
}

/// Reads the schema's version, or upgrades it. Processes that start together wait for each other.
pub(super) async fn migrate(
    server: &Arc<Server>,
    db: &Database,
    wish: Wish,
) -> Result<SchemaStatus, StoreError> {
    let database = server.name.as_str();
    requirements::check(database, db).await?;
    let encoding = requirements::unsuitable_encoding(db).await?;
    let observer = Database::new(server, Purpose::Inspection, 1, &Arc::default());
    let deadline = Instant::now() + RETRY_FOR;
    let mut pause = RETRY_AFTER_MIN;
    loop {
        let mut tx = db.begin().await?;
        if wish == Wish::Upgrade {
            let lock = sqlx::query("SELECT pg_advisory_xact_lock($1)").bind(MIGRATION_LOCK);
            lock.execute(tx.conn()).await.map_err(fail)?;
        }
        let applied = applied(tx.conn()).await?;
        if let Some(encoding) = encoding.as_ref().filter(|_| applied.is_empty()) {
            return Err(StoreError::Invalid(format!(
                "{database} has the encoding {encoding}, which cannot store all text: create the \
                 database with `createdb --encoding UTF8 --template template0`"
            )));
        }
        let mut levels = Vec::new();
        if applied.len() > POSTGRES.len() {
            let read = sqlx::query_as(migrate::LEVELS).fetch_all(tx.conn());
            levels = read.await.map_err(fail)?;
        }
        let pending = migrate::pending(database, POSTGRES, &applied, &levels)?;
        let Some(step) = pending.first().filter(|_| wish == Wish::Upgrade) else {
            if let Some(encoding) = encoding {
                tracing::warn!(
                    database,
                    encoding,
                    "the database's encoding cannot store all text; dump it and restore it into a \
                     UTF8 database"
                );
            }
            let version = applied.last().map_or(0, |(version, _)| *version);
            return Ok(migrate::status(
                database.to_owned(),
                POSTGRES,
                version,
                &levels,
            ));
        };
        match attempt(tx, step, &observer).await? {
            Attempt::Applied => {
                tracing::info!(
                    database,
                    version = step.version,
                    step = step.name,
                    "schema step applied"
                );
                pause = RETRY_AFTER_MIN;
            }
            Attempt::Blocked { by } if deadline < Instant::now() => {
                return Err(StoreError::Unavailable(format!(
                    "schema step {} of {database} is still blocked by {by}. Repeat the command when \
                     that session has ended",
                    step.name
                )));
            }
            Attempt::Blocked { by } => {
                tracing::warn!(
                    database,
                    step = step.name,
                    blocked_by = by,
                    "schema step is waiting for another session's lock; retrying"
                );
                sleep(pause).await;
                pause = RETRY_AFTER_MAX.min(2 * pause);
            }
        }
    }
}

async fn applied(conn: &mut Connection) -> Result<Vec<AppliedStep>, StoreError> {
    if !requirements::has_table(conn, "schema_version").await? {
        return Ok(Vec::new());
    }
    let read = sqlx::query_as(migrate::APPLIED).fetch_all(conn);
    read.await.map_err(fail)
}

/// Applies and commits the step, unless another session keeps a lock that it needs.
async fn attempt(
    mut tx: Tx<'_>,
    step: &Migration,
    observer: &Database,
) -> Result<Attempt, StoreError> {
    let backend = sqlx::query_scalar("SELECT pg_backend_pid()").fetch_one(tx.conn());
    let backend: i32 = backend.await.map_err(fail)?;
    // PostgreSQL's error does not name the holder, so it is read while the step waits.
    let mut blockers = None;
    let watch = async {
        loop {
            sleep(BLOCKERS_EVERY).await;
            if let Some(found) = read_blockers(observer, backend).await {
                blockers = Some(found);
            }
        }
    };
    let applied = tokio::select! {
        biased;
        applied = apply(tx.conn(), step) => applied,
        never = watch => never,
    };
    match applied {
        Ok(()) => tx.commit().await.map(|()| Attempt::Applied),
        // The lock timeout has passed, or the step was chosen to end a deadlock.
        Err(error) if matches!(code(&error).as_deref(), Some("55P03" | "40P01")) => {
            let by = blockers.unwrap_or_else(|| "an unknown session".to_owned());
            Ok(Attempt::Blocked { by })
        }
        Err(error) => Err(fail(error)),
    }
}

/// Returns `None` after an error too: the result only improves a message.
async fn read_blockers(observer: &Database, backend: i32) -> Option<String> {
    let mut conn = observer.take().await.ok()?;
    let read = sqlx::query_scalar(BLOCKERS)
        .bind(backend)
        .fetch_one(&mut conn);
    read.await.ok()?
}

async fn apply(conn: &mut Connection, step: &Migration) -> sqlx::Result<()> {
    sqlx::raw_sql(LIMIT_LOCK_WAITS).execute(&mut *conn).await?;
    sqlx::raw_sql(USE_EXISTING_SCHEMA)
        .execute(&mut *conn)
        .await?;
    let objects: Vec<i64> = sqlx::query_scalar(OBJECTS).fetch_one(&mut *conn).await?;
    sqlx::raw_sql(migrate::VERSION_TABLE)
        .execute(&mut *conn)
        .await?;
    sqlx::raw_sql(step.sql).execute(&mut *conn).await?;
    // The hosts may log in with another role than the schema's owner. Even those of an earlier
    // release use a new table, through a trigger or a function.
    let grants = sqlx::query_scalar(MISSING_GRANTS).bind(objects);
    let grants: Vec<String> = grants.fetch_all(&mut *conn).await?;
    for grant in grants {
        sqlx::raw_sql(sqlx::AssertSqlSafe(grant))
            .execute(&mut *conn)
            .await?;
    }
    let level = i64::from(step.min_format_level.get());
    let record = sqlx::query(migrate::RECORD_LEVEL)
        .bind(step.version)
        .bind(level);
    record.execute(&mut *conn).await?;
    let record = sqlx::query(migrate::NOTE)
        .bind(step.version)
        .bind(step.name)
        .bind(step.checksum());
    record.execute(conn).await.map(drop)
}

//! PostgreSQL, 13 or newer. A commit batch is one statement, so one round trip and one sync
//! however many updates it holds; it calls the schema's functions `commit_batch` and `write_queues`.
//! Commits, lookups and visibility have pools of their own, so that none waits for another's connections.

use std::{
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64},
    },
};

use proto_ids::{NamespaceId, RunKey, ShardId, WorkflowId};
use schema_store::{
    Store, StoreError,
    cluster::MemberRecord,
    execution::{CurrentRecord, RunRecord},
};
use sqlx::postgres::{PgDatabaseError, PgSeverity};

use crate::{
    migrate::{SchemaStatus, Wish},
    options::{Options as AllOptions, ServerOptions as Options},
    pool::{self, Purpose},
    sizes::Sizes,
    stats::Stats,
    visibility_sql::Dialect,
};

#[path = "plain/acquire.rs"]
mod acquire;
#[path = "plain/audit.rs"]
mod audit;
mod backlog;
#[path = "plain/cluster.rs"]
mod cluster;
mod columns;
mod commit;
mod connection;
mod database;
#[path = "plain/execution.rs"]
mod execution;
#[path = "plain/history.rs"]
mod history;
#[path = "plain/history_deletion.rs"]
mod history_deletion;
mod lane_log;
mod lookups;
mod migration;
#[path = "plain/namespace.rs"]
mod namespace;
#[path = "plain/queue.rs"]
mod queue;
#[path = "plain/record.rs"]
mod record;
mod requirements;
mod server;
mod session;
#[path = "plain/shard.rs"]
mod shard;
#[path = "plain/task_queue.rs"]
mod task_queue;
mod timeline;
mod tls;
#[path = "plain/visibility.rs"]
mod visibility;
mod visibility_write;

use database::Database;
use lookups::Lookups;
use server::Server;

/// The driver, under the names that the shared statements use.
type Driver = sqlx::Postgres;
type DriverRow = sqlx::postgres::PgRow;
type Connection = pool::Connection<server::Connector>;

const DIALECT: Dialect = Dialect::Postgres;

/// Everything but visibility.
struct Backend {
    db: Database,
    deletions: crate::deletions::Deletions,
    commits: Database,
    floors: crate::trims::Floors,
    lane_log: lane_log::LaneLog,
    lookups: Lookups,
    /// The key of the row in `lane_commit` that this process's health check writes.
    health_lane: String,
    /// Held during a health check. An overlapping one would take the first for a stuck commit.
    health_turn: tokio::sync::Mutex<()>,
    /// Set once the server has refused to report its timeline.
    hides_timeline: AtomicBool,
    stats: Arc<Stats>,
}

/// Visibility.
struct Visibility {
    db: Database,
    writes: Database,
    /// This process has deleted the tombstones from before this time.
    forgotten_before: AtomicI64,
}

/// Connects, and checks the schema or brings it up to date.
pub(crate) async fn open(
    options: &Options,
    all: &AllOptions,
) -> Result<(Store, WalSource), StoreError> {
    let server = Server::new(options)?;
    prepare(&server, all).await?;
    let sizes = Sizes::of(options.pool_size);
    let db = Database::new(&server, Purpose::General, sizes.general, &all.stats);
    let pool = |purpose, size, shared: &Database| match size {
        0 => shared.clone(),
        _ => Database::new(&server, purpose, size, &all.stats),
    };
    let queries = pool(Purpose::VisibilityQueries, sizes.visibility_queries, &db);
    let visibility = Arc::new(Visibility {
        writes: pool(Purpose::General, sizes.visibility_writes, &queries),
        db: queries,
        forgotten_before: AtomicI64::new(i64::MIN),
    });
    let backend = Arc::new(Backend {
        deletions: Default::default(),
        commits: pool(Purpose::General, sizes.commits, &db),
        floors: Default::default(),
        lane_log: Default::default(),
        lookups: Lookups::new(pool(Purpose::Lookups, sizes.lookups, &db)),
        db: db.clone(),
        health_lane: format!("health-{:016x}", RandomState::new().hash_one(())),
        health_turn: tokio::sync::Mutex::default(),
        hides_timeline: AtomicBool::new(false),
        stats: all.stats.clone(),
    });
    let store = Store {
        execution: backend.clone(),
        history: backend.clone(),
        shard: backend.clone(),
        task_queue: backend.clone(),
        namespace: backend.clone(),
        cluster: backend.clone(),
        queue: backend.clone(),
        record: backend.clone(),
        audit: backend,
        visibility,
    };
    Ok((store, WalSource(db)))
}

/// Checks or upgrades the schema, and deletes the rows of lanes that ended long ago.
async fn prepare(server: &Arc<Server>, all: &AllOptions) -> Result<(), StoreError> {
    let (purpose, wish) = match all.auto_setup {
        true => (Purpose::Migration, Wish::Upgrade),
        false => (Purpose::Startup, Wish::Look),
    };
    let db = Database::connect(server, purpose, &all.stats).await?;
    migration::migrate(server, &db, wish)
        .await?
        .require_latest()?;
    let mut tx = db.begin().await?;
    sqlx::query("DELETE FROM lane_commit WHERE written_at < now() - interval '1 day'")
        .execute(tx.conn())
        .await
        .map_err(fail)?;
    tx.commit().await
}

/// Looks at the schema, or upgrades it.
pub(crate) async fn schema(options: &Options, wish: Wish) -> Result<Vec<SchemaStatus>, StoreError> {
    let purpose = match wish {
        Wish::Look => Purpose::Inspection,
        Wish::Upgrade => Purpose::Migration,
    };
    let server = Server::new(options)?;
    let db = Database::connect(&server, purpose, &Arc::default()).await?;
    Ok(vec![migration::migrate(&server, &db, wish).await?])
}

pub(crate) async fn create_database(options: &Options) -> Result<(), StoreError> {
    let maintenance = Options {
        database: "postgres".into(),
        ..options.clone()
    };
    let db = Database::connect(
        &Server::new(&maintenance)?,
        Purpose::Migration,
        &Arc::default(),
    )
    .await?;
    let mut conn = db.read().await?;
    let name = options.database.replace('"', "\"\"");
    let sql = format!("CREATE DATABASE \"{name}\" TEMPLATE template0 ENCODING 'UTF8'");
    let created = sqlx::query(sqlx::AssertSqlSafe(sql)).execute(&mut *conn);
    created.await.map(drop).map_err(fail)
}

/// Reads the member rows without requiring the current schema.
pub(crate) async fn members(options: &Options) -> Result<Vec<MemberRecord>, StoreError> {
    let db =
        Database::connect(&Server::new(options)?, Purpose::Inspection, &Arc::default()).await?;
    let mut conn = db.read().await?;
    let table = sqlx::query_as("SELECT to_regclass('member') IS NOT NULL").fetch_one(&mut *conn);
    let (exists,): (bool,) = table.await.map_err(fail)?;
    if !exists {
        return Ok(Vec::new());
    }
    cluster::read_members(&mut conn).await
}

pub(crate) async fn connection_limit(options: &Options) -> Result<i64, StoreError> {
    const LIMIT: &str = "SELECT least(
        current_setting('max_connections')::BIGINT,
        (SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user),
        (SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database()))";
    let db =
        Database::connect(&Server::new(options)?, Purpose::Inspection, &Arc::default()).await?;
    let mut conn = db.read().await?;
    sqlx::query_scalar(LIMIT)
        .fetch_one(&mut *conn)
        .await
        .map_err(fail)
}

/// Where the server counts its log.
pub(crate) struct WalSource(Database);

impl WalSource {
    /// Reads what the server counted. Versions differ in where they tell.
    pub(crate) async fn read(&self, stats: &Stats) -> Result<(), StoreError> {
        let version = self.0.server_version().await?;
        let sql = match version {
            ..140_000 => return Ok(()),
            140_000..180_000 => "SELECT wal_sync, wal_bytes::BIGINT FROM pg_stat_wal",
            180_000.. => {
                "SELECT (SELECT coalesce(sum(fsyncs), 0)::BIGINT FROM pg_stat_io WHERE object = 'wal'),
                    wal_bytes::BIGINT FROM pg_stat_wal"
            }
        };
        let mut conn = self.0.read().await?;
        let counters = sqlx::query_as(sql).fetch_one(&mut *conn);
        let (syncs, bytes): (i64, i64) = counters.await.map_err(fail)?;
        Stats::set(&stats.wal_syncs, syncs);
        Stats::set(&stats.wal_bytes, bytes);
        Ok(())
    }
}

impl Backend {
    async fn look_up_pointer(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        self.lookups.current(shard, namespace_id, workflow_id).await
    }

    async fn look_up_run(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        self.lookups.run(&self.db, shard, key).await
    }

    async fn read_stretch(
        &self,
        stretch: history::Stretch<'_>,
    ) -> Result<Vec<history::NodeRow>, StoreError> {
        stretch.read(&mut *self.db.read().await?).await
    }

    /// Commits a real write. That also fails if the disk is full or a synchronous standby is missing.
    async fn check_health(&self) -> Result<(), StoreError> {
        let write = sqlx::query(
            "INSERT INTO lane_commit (lane, slot, seq)
             SELECT $1, 0, 0 WHERE pg_try_advisory_xact_lock(hashtextextended($1, 0))
             ON CONFLICT (lane, slot) DO UPDATE SET written_at = now()",
        );
        let _turn = self.health_turn.lock().await;
        let conn = self.db.take().await?;
        let written = conn.write(write.bind(&self.health_lane)).await;
        // The lock keeps checks from queueing behind a slow one until they use all connections.
        match written.map_err(fail)?.rows_affected() {
            0 => Err(StoreError::Unavailable(
                "the database has not committed the previous health check".into(),
            )),
            _ => Ok(()),
        }
    }

    /// A restored database looks like any other; its operator has to say so.
    async fn read_restored(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    async fn settle_restored(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// The error's text. The driver would append a line number of PostgreSQL's own source code.
fn message(error: &sqlx::Error) -> String {
    match error.as_database_error() {
        Some(reported) => format!("error returned from database: {}", reported.message()),
        None => error.to_string(),
    }
}

/// The SQLSTATE.
fn code(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}

/// Whether the statement may have committed despite this error.
///
/// That is so if the connection broke or timed out, and after every FATAL or PANIC. A server that
/// cannot sync its log has already written the commit record, and crash recovery replays it.
fn is_in_doubt(error: &sqlx::Error) -> bool {
    let reported = error.as_database_error();
    let reported = reported.and_then(|error| error.try_downcast_ref::<PgDatabaseError>());
    if reported.is_some_and(|error| error.severity() != PgSeverity::Error) {
        return true;
    }
    match (code(error), error) {
        (Some(code), _) => code.starts_with("57P") || code.starts_with("08"),
        (None, sqlx::Error::PoolTimedOut | sqlx::Error::PoolClosed | sqlx::Error::Encode(_)) => {
            false
        }
        (None, _) => true,
    }
}

/// This error is the operator's fault, and the call can succeed once the privilege is granted.
const MISSING_PRIVILEGE: &str = "42501";
/// The same while a database is restored or replaced. A caller must not give up its work for that.
const MISSING_TABLE: &str = "42P01";

/// Maps the error of a statement that commits.
fn fail_write(error: sqlx::Error) -> StoreError {
    match is_in_doubt(&error) {
        true => StoreError::Unknown(message(&error)),
        false => fail(error),
    }
}

/// Maps an error of the driver to an error for the caller.
fn fail(error: sqlx::Error) -> StoreError {
    let text = message(&error);
    match (code(&error).as_deref(), &error) {
        // Somebody inserted the same key at the same time.
        (Some("23505"), _) => StoreError::Conflict(text),
        (Some(MISSING_PRIVILEGE | MISSING_TABLE), _) => StoreError::Unavailable(text),
        // Bad data, what the schema does not allow, what is too large for a row or an index, and bad statements or
        // a schema that is not ours.
        (Some(code), _)
            if ["22", "23", "42", "54"]
                .iter()
                .any(|class| code.starts_with(class)) =>
        {
            StoreError::Invalid(text)
        }
        (Some("XX001" | "XX002"), _) => StoreError::Corrupt(text),
        (None, sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_)) => {
            StoreError::Corrupt(text)
        }
        (
            None,
            sqlx::Error::Encode(_)
            | sqlx::Error::InvalidArgument(_)
            | sqlx::Error::Configuration(_),
        ) => StoreError::Invalid(text),
        _ => StoreError::Unavailable(text),
    }
}

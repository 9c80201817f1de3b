//! MySQL 8.0.17 or later, and MariaDB 10.11 or later.
//!
//! Hot writes take two round trips, however many rows they have: one [`script`] locks and reads, and
//! a second writes and commits. Everything else uses the shared statements, through [`translate`].

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use schema_store::{Store, StoreError, cluster::MemberRecord};

use crate::{
    migrate::{SchemaStatus, Wish},
    options::{Options, ServerOptions},
    pool::{self, Purpose},
    sizes::Sizes,
    visibility_sql::Dialect,
};

#[path = "plain/audit.rs"]
mod audit;
mod backlog;
#[path = "plain/cluster.rs"]
mod cluster;
mod commit;
mod connection;
mod database;
mod error;
#[path = "plain/execution.rs"]
mod execution;
#[path = "plain/history.rs"]
mod history;
mod history_deletion;
mod lookups;
mod migration;
#[path = "plain/namespace.rs"]
mod namespace;
#[path = "plain/queue.rs"]
mod queue;
#[path = "plain/record.rs"]
mod record;
mod script;
mod server;
mod session;
#[path = "plain/shard.rs"]
mod shard;
#[path = "plain/task_queue.rs"]
mod task_queue;
mod timeline;
mod tls;
mod translate;
#[path = "plain/visibility.rs"]
mod visibility;
mod visibility_write;
mod writes;

use database::Database;
use error::fail;
use script::Script;
use server::Server;

/// The driver, under the names that the shared statements use.
type Driver = sqlx::MySql;
type DriverRow = sqlx::mysql::MySqlRow;
type Connection = pool::Connection<server::Connector>;

const DIALECT: Dialect = Dialect::MySql;

/// Everything but visibility.
struct Backend {
    db: Database,
    deletions: crate::deletions::Deletions,
    commits: Database,
    floors: crate::trims::Floors,
    lookups: Database,
    pointers: lookups::PointerLookups,
    runs: lookups::RunLookups,
    /// The key of the row in `lane_commit` that this process's health check writes.
    health_lane: String,
}

/// Visibility.
struct Visibility {
    db: Database,
    writes: Database,
}

/// Connects, and checks the schema or brings it up to date.
pub(crate) async fn open(options: &ServerOptions, all: &Options) -> Result<Store, StoreError> {
    let server = Server::new(options);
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
    });
    let backend = Arc::new(Backend {
        deletions: Default::default(),
        commits: pool(Purpose::General, sizes.commits, &db),
        floors: Default::default(),
        lookups: pool(Purpose::Lookups, sizes.lookups, &db),
        pointers: Default::default(),
        runs: Default::default(),
        db,
        health_lane: format!("health-{:016x}", RandomState::new().hash_one(())),
    });
    Ok(Store {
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
    })
}

/// Checks or upgrades the schema, and deletes the rows of lanes that ended long ago.
async fn prepare(server: &Arc<Server>, all: &Options) -> Result<(), StoreError> {
    let (purpose, wish) = match all.auto_setup {
        true => (Purpose::Migration, Wish::Upgrade),
        false => (Purpose::Startup, Wish::Look),
    };
    let db = Database::connect(server, purpose).await?;
    migration::migrate(&db, wish).await?.require_latest()?;
    let expired =
        sqlx::query("DELETE FROM lane_commit WHERE written_at < unix_timestamp() - 86400");
    let mut conn = db.take().await?;
    expired.execute(&mut conn).await.map(drop).map_err(fail)
}

/// Reads the schema's version, or upgrades it.
pub(crate) async fn schema(
    options: &ServerOptions,
    wish: Wish,
) -> Result<Vec<SchemaStatus>, StoreError> {
    let purpose = match wish {
        Wish::Look => Purpose::Inspection,
        Wish::Upgrade => Purpose::Migration,
    };
    let db = Database::connect(&Server::new(options), purpose).await?;
    Ok(vec![migration::migrate(&db, wish).await?])
}

pub(crate) async fn create_database(options: &ServerOptions) -> Result<(), StoreError> {
    let maintenance = ServerOptions {
        database: "information_schema".into(),
        ..options.clone()
    };
    let db = Database::connect(&Server::new(&maintenance), Purpose::Migration).await?;
    let mut conn = db.take().await?;
    let sql = format!("CREATE DATABASE `{}`", options.database.replace('`', "``"));
    let created = sqlx::query(sqlx::AssertSqlSafe(sql)).execute(&mut conn);
    created.await.map(drop).map_err(fail)
}

/// Reads the member rows without requiring the current schema.
pub(crate) async fn members(options: &ServerOptions) -> Result<Vec<MemberRecord>, StoreError> {
    let db = Database::connect(&Server::new(options), Purpose::Inspection).await?;
    match migration::migrate(&db, Wish::Look).await?.version {
        0 => Ok(Vec::new()),
        _ => cluster::read_members(&mut db.take().await?).await,
    }
}

pub(crate) async fn connection_limit(options: &ServerOptions) -> Result<i64, StoreError> {
    const LIMIT: &str = "SELECT CAST(LEAST(@@max_connections,
        COALESCE(NULLIF(@@max_user_connections, 0), @@max_connections)) AS SIGNED)";
    let db = Database::connect(&Server::new(options), Purpose::Inspection).await?;
    let mut conn = db.take().await?;
    sqlx::query_scalar(LIMIT)
        .fetch_one(&mut conn)
        .await
        .map_err(fail)
}

impl Backend {
    /// Commits a real write, which also fails if the server is read-only or its disk is full.
    async fn check_health(&self) -> Result<(), StoreError> {
        let mut write = Script::new("health check");
        writes::record_commit(&mut write, &self.health_lane, 0);
        self.db
            .begin()
            .await?
            .commit_with(write)
            .await
            .map_err(fail)
    }

    /// A restored database looks like any other; its operator has to declare it.
    async fn read_restored(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    async fn settle_restored(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

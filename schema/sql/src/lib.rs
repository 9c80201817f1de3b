//! The stores on SQL databases, with their migrations: SQLite (embedded, the default), PostgreSQL
//! and MySQL. This is the only crate that uses sqlx. `schema-store` defines the contract.
//!
//! Statements that the databases share are written once, in `plain`, and compiled once per driver.
//! They must stay within what `mysql/translate.rs` handles. Hot paths are written per database.

#![expect(
    clippy::duplicate_mod,
    reason = "statements that the databases share are compiled once per driver"
)]

mod addresses;
mod deletions;
mod literal;
mod lookups;
mod migrate;
mod mysql;
mod options;
mod password;
mod place;
mod pointers;
mod pool;
mod postgres;
mod search_attributes;
mod sizes;
mod sqlite;
mod stats;
mod text;
mod tls;
mod trims;
mod visibility_sql;

use schema_store::{Store, StoreError, cluster::MemberRecord, memory::MemoryStore};

pub use migrate::{SchemaStatus, latest};
pub use options::{Options, Pem, Plugin, ServerOptions, ServerTls, Sqlite, TlsMode};
pub use password::PasswordSource;
pub use sqlite::Copied;
pub use stats::Stats;

/// Opens the store. An embedded database is set up or upgraded on the way; a server's only if
/// `auto_setup` says so, and is otherwise refused unless its schema is the one this program knows.
pub async fn open(options: Options) -> Result<Store, StoreError> {
    Ok(open_with_counters(options).await?.0)
}

/// Like [`open`], and also returns a reader of the database's log counters.
pub async fn open_with_counters(options: Options) -> Result<(Store, WalCounters), StoreError> {
    let (store, source) = match &options.plugin {
        Plugin::Sqlite(sqlite) if sqlite.ephemeral => (MemoryStore::new().store(), None),
        Plugin::Sqlite(sqlite) => (sqlite::open(sqlite, options.stats.clone()).await?, None),
        Plugin::Postgres(postgres) => {
            let (store, source) = postgres::open(postgres, &options).await?;
            (store, Some(source))
        }
        Plugin::MySql(mysql) => (mysql::open(mysql, &options).await?, None),
    };
    let stats = options.stats;
    Ok((store, WalCounters { source, stats }))
}

/// Creates the database on its server, unless it can already be opened.
pub async fn create_database(options: &Options) -> Result<(), StoreError> {
    match schema_status(options).await {
        Err(StoreError::Invalid(_)) => {}
        other => return other.map(drop),
    }
    let created = match &options.plugin {
        Plugin::Sqlite(_) => Ok(()),
        Plugin::Postgres(postgres) => postgres::create_database(postgres).await,
        Plugin::MySql(mysql) => mysql::create_database(mysql).await,
    };
    // Another process may have created it first, so the status decides.
    let status = schema_status(options).await;
    if let (Err(error), Err(_)) = (created, &status) {
        tracing::warn!(%error, "cannot create the database");
    }
    status.map(drop)
}

/// Creates the schema in an empty database. `Invalid` when there is one already.
pub async fn schema_setup(options: &Options) -> Result<Vec<SchemaStatus>, StoreError> {
    let before = schema_status(options).await?;
    if let Some(set_up) = before.iter().find(|status| status.version > 0) {
        return Err(StoreError::Invalid(format!(
            "{} already has a schema (version {} of {}); no setup is needed. Run `meridian schema upgrade` to upgrade it",
            set_up.database, set_up.version, set_up.latest
        )));
    }
    schema_upgrade(options).await
}

/// Brings the schema, or an empty database, to the newest version. Does nothing when it is there.
pub async fn schema_upgrade(options: &Options) -> Result<Vec<SchemaStatus>, StoreError> {
    match &options.plugin {
        Plugin::Sqlite(sqlite) => sqlite::schema(sqlite, migrate::Wish::Upgrade).await,
        Plugin::Postgres(postgres) => postgres::schema(postgres, migrate::Wish::Upgrade).await,
        Plugin::MySql(mysql) => mysql::schema(mysql, migrate::Wish::Upgrade).await,
    }
}

/// Which version the schema has, for each database of the store. Changes nothing; a missing file is an
/// empty database.
pub async fn schema_status(options: &Options) -> Result<Vec<SchemaStatus>, StoreError> {
    match &options.plugin {
        Plugin::Sqlite(sqlite) => sqlite::schema(sqlite, migrate::Wish::Look).await,
        Plugin::Postgres(postgres) => postgres::schema(postgres, migrate::Wish::Look).await,
        Plugin::MySql(mysql) => mysql::schema(mysql, migrate::Wish::Look).await,
    }
}

/// Lists the hosts that have announced themselves, at any schema version. An embedded database
/// belongs to one process and has none.
pub async fn members(options: &Options) -> Result<Vec<MemberRecord>, StoreError> {
    match &options.plugin {
        Plugin::Sqlite(_) => Ok(Vec::new()),
        Plugin::Postgres(postgres) => postgres::members(postgres).await,
        Plugin::MySql(mysql) => mysql::members(mysql).await,
    }
}

/// Returns how many connections the server allows this user. An embedded database has no limit.
pub async fn connection_limit(options: &Options) -> Result<Option<u32>, StoreError> {
    let limit = match &options.plugin {
        Plugin::Sqlite(_) => return Ok(None),
        Plugin::Postgres(postgres) => postgres::connection_limit(postgres).await?,
        Plugin::MySql(mysql) => mysql::connection_limit(mysql).await?,
    };
    Ok(u32::try_from(limit).ok())
}

/// Writes what an embedded database keeps in its log into its main file, which then holds everything. For when nothing
/// writes any more: the end of a server. Other databases do this by themselves.
pub async fn checkpoint(options: &Options) -> Result<(), StoreError> {
    match &options.plugin {
        Plugin::Sqlite(sqlite) if !sqlite.ephemeral => sqlite::checkpoint(sqlite).await,
        _ => Ok(()),
    }
}

/// Copies an embedded database into a folder while it is in use, checks the copies, and names them. `Invalid` for other
/// databases, which have tools of their own.
pub async fn backup(
    options: &Options,
    folder: &std::path::Path,
) -> Result<Vec<Copied>, StoreError> {
    match &options.plugin {
        Plugin::Sqlite(sqlite) if !sqlite.ephemeral => sqlite::backup(sqlite, folder).await,
        Plugin::Sqlite(_) => Err(StoreError::Invalid(
            "an in-memory store cannot be backed up".to_owned(),
        )),
Plugin::MySql(_) => Err(StoreError::Invalid("back up MySQL with its own tools: mysqldump --single-transaction, or physical backups with binary logs".to_owned())),
        Plugin::Postgres(_) => Err(StoreError::Invalid(
            "back up PostgreSQL with its own tools: pg_dump for a snapshot, or base backups with WAL archiving"
                .to_owned(),
        )),
    }
}

/// Reads the database's own counters of its write-ahead log into the stats. Uses the store's connections.
pub struct WalCounters {
    source: Option<postgres::WalSource>,
    stats: std::sync::Arc<Stats>,
}

impl WalCounters {
    /// Reads them now. SQLite has none: its syncs are counted as they happen.
    pub async fn read(&self) -> Result<(), StoreError> {
        match &self.source {
            Some(source) => source.read(&self.stats).await,
            None => Ok(()),
        }
    }
}

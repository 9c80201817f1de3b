//! Maps the configured datastores to backends: opens them and manages their schemas.
//!
//! The visibility datastore is handled separately from the default one, and need not be SQL.

use std::sync::Arc;

use anyhow::Context;
use cluster_runtime::terminal::escape;
use proto_ids::FormatLevel;
use schema_sql::{Options, Pem, Plugin, SchemaStatus, Stats, WalCounters};
use schema_store::{Store, StoreError, cluster::MemberRecord};

use crate::config::{CassandraConfig, DatastoreConfig, NodeConfig, VisibilityConfig};

#[cfg_attr(not(feature = "cassandra"), path = "datastore/without_cassandra.rs")]
mod cassandra;
mod elasticsearch;
pub(crate) mod pool_size;
pub(crate) mod visibility;

/// An operation on a datastore's schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaAction {
    Setup,
    Upgrade,
    Status,
}

/// The crate that serves a datastore, with its options.
enum Backend<'a> {
    Sql(Box<Options>),
    Cassandra(&'a CassandraConfig),
}

/// The names of the default and the visibility backend, as `GetClusterInfo` reports them.
pub(crate) fn names(config: &NodeConfig) -> [&'static str; 2] {
    let default = name(&config.datastore);
    match &config.visibility {
        VisibilityConfig::Default => [default; 2],
        VisibilityConfig::Sql(datastore) => [default, name(datastore)],
        VisibilityConfig::Elasticsearch(_) => [default, "elasticsearch"],
    }
}

/// Returns the format level from which backlogs are stored in dispatch order.
///
/// In SQL, the dispatch order is a second index, so older hosts still find every task by its id. In
/// Cassandra, it is the key.
pub(crate) fn backlog_order_level(datastore: &DatastoreConfig) -> FormatLevel {
    match datastore {
        DatastoreConfig::Cassandra(_) => FormatLevel::V6,
        _ => FormatLevel::V1,
    }
}

/// Opens the default datastore. Only SQL databases have counters.
pub(crate) async fn open_default(
    config: &NodeConfig,
    stats: &Arc<Stats>,
) -> anyhow::Result<(Store, Option<WalCounters>)> {
    let opened = open(&config.datastore, stats).await;
    opened.with_context(|| format!("cannot open the {} store", name(&config.datastore)))
}

/// Applies the action to each datastore in turn, and reports the resulting status. Returns the
/// error of a secondary visibility store that is not in use.
pub(crate) async fn schema(
    config: &NodeConfig,
    action: SchemaAction,
    mut report: impl FnMut(SchemaStatus),
) -> Result<Option<StoreError>, StoreError> {
    let default = schema_of(&config.datastore, action).await?;
    default.into_iter().for_each(&mut report);
    let primary = visibility_schema(&config.visibility, action).await?;
    primary.into_iter().for_each(&mut report);
    if let Some(secondary) = &config.secondary_visibility {
        match visibility_schema(secondary, action).await {
            Ok(statuses) => statuses.into_iter().for_each(&mut report),
            Err(error) if is_secondary_unused(config) => return Ok(Some(error)),
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

async fn visibility_schema(
    store: &VisibilityConfig,
    action: SchemaAction,
) -> Result<Vec<SchemaStatus>, StoreError> {
    Ok(match store {
        VisibilityConfig::Default => Vec::new(),
        VisibilityConfig::Sql(datastore) => schema_of(datastore, action).await?,
        VisibilityConfig::Elasticsearch(index) => vec![elasticsearch::schema(index, action).await?],
    })
}

/// Whether the live settings are readable and send no writes to the secondary visibility store.
/// A server then starts without that store, so commands must not fail because of it either.
pub(crate) fn is_secondary_unused(config: &NodeConfig) -> bool {
    let settings = crate::dynamic::settings(config.dynamic.as_ref());
    settings.is_ok_and(|settings| !schema_dual::is_secondary_enabled(&settings))
}

/// Prints why a command skips the secondary visibility store.
pub(crate) fn warn_of_skipped_secondary(error: &anyhow::Error) {
    eprintln!(
        "warning: skipping the secondary visibility store, which receives no writes: {}",
        escape(&format!("{error:#}"))
    );
}

/// Lists the hosts that have announced themselves, at any schema version.
pub(crate) async fn members(config: &NodeConfig) -> Result<Vec<MemberRecord>, StoreError> {
    match backend(&config.datastore) {
        Backend::Sql(options) => schema_sql::members(&options).await,
        Backend::Cassandra(keyspace) => cassandra::members(keyspace).await,
    }
}

/// Checks that the files that the datastores name can be read.
pub(crate) fn check_files(config: &NodeConfig) -> anyhow::Result<()> {
    if let DatastoreConfig::Cassandra(keyspace) = &config.datastore {
        cassandra::check(keyspace)?;
    }
    check_database_files(&config.datastore)?;
    check_visibility_files(&config.visibility)?;
    match config
        .secondary_visibility
        .as_ref()
        .map(check_visibility_files)
    {
        Some(Err(error)) if is_secondary_unused(config) => warn_of_skipped_secondary(&error),
        Some(checked) => checked?,
        None => {}
    }
    Ok(())
}

fn check_visibility_files(store: &VisibilityConfig) -> anyhow::Result<()> {
    match store {
        VisibilityConfig::Default => {}
        VisibilityConfig::Sql(datastore) => check_database_files(datastore)?,
        VisibilityConfig::Elasticsearch(index) => drop(elasticsearch::tls(index)?),
    }
    Ok(())
}

fn check_database_files(datastore: &DatastoreConfig) -> anyhow::Result<()> {
    let Some(server) = datastore.server() else {
        return Ok(());
    };
    let certificate = server.tls.certificate.as_ref();
    let all = certificate.into_iter().flat_map(|(file, key)| [file, key]);
    for pem in all.chain(server.tls.root_ca.as_ref().filter(|ca| !ca.is_system())) {
        let Pem::File(file) = pem else { continue };
        std::fs::File::open(file)
            .with_context(|| format!("cannot read the database TLS file {}", file.display()))?;
    }
    Ok(())
}

/// The SQL databases of a configuration, for checkpoints and backups. A secondary visibility store
/// comes last.
pub(crate) fn sql_databases(config: &NodeConfig) -> Vec<Options> {
    let sql = |datastore| match backend(datastore) {
        Backend::Sql(options) => Some(*options),
        Backend::Cassandra(_) => None,
    };
    config.datastores().filter_map(sql).collect()
}

fn name(datastore: &DatastoreConfig) -> &'static str {
    match datastore {
        DatastoreConfig::Memory => "memory",
        DatastoreConfig::Sqlite { .. } => "sqlite",
        DatastoreConfig::Postgres(_) => "postgres12",
        DatastoreConfig::MySql(_) => "mysql8",
        DatastoreConfig::Cassandra(_) => "cassandra",
    }
}

fn backend(datastore: &DatastoreConfig) -> Backend<'_> {
    Backend::Sql(Box::new(match datastore {
        DatastoreConfig::Memory => Options::ephemeral(),
        DatastoreConfig::Sqlite { path } => Options::sqlite(path),
        DatastoreConfig::Postgres(server) => Options::new(Plugin::Postgres((**server).clone())),
        DatastoreConfig::MySql(server) => Options::new(Plugin::MySql((**server).clone())),
        DatastoreConfig::Cassandra(keyspace) => return Backend::Cassandra(keyspace),
    }))
}

async fn open(
    datastore: &DatastoreConfig,
    stats: &Arc<Stats>,
) -> Result<(Store, Option<WalCounters>), StoreError> {
    match backend(datastore) {
        Backend::Sql(options) => {
            let stats = stats.clone();
            let opened = schema_sql::open_with_counters(Options { stats, ..*options }).await;
            opened.map(|(store, counters)| (store, Some(counters)))
        }
        Backend::Cassandra(keyspace) => Ok((cassandra::open(keyspace).await?, None)),
    }
}

async fn schema_of(
    datastore: &DatastoreConfig,
    action: SchemaAction,
) -> Result<Vec<SchemaStatus>, StoreError> {
    match (backend(datastore), action) {
        (Backend::Sql(options), SchemaAction::Setup) => schema_sql::schema_setup(&options).await,
        (Backend::Sql(options), SchemaAction::Upgrade) => {
            schema_sql::schema_upgrade(&options).await
        }
        (Backend::Sql(options), SchemaAction::Status) => schema_sql::schema_status(&options).await,
        (Backend::Cassandra(keyspace), _) => Ok(vec![cassandra::schema(keyspace, action).await?]),
    }
}

fn read_pem(pem: &Pem) -> Result<Vec<u8>, StoreError> {
    match pem {
        Pem::Text(text) => Ok(text.to_vec()),
        Pem::File(file) => std::fs::read(file).map_err(|error| {
            StoreError::Invalid(format!("cannot read {}: {error}", file.display()))
        }),
    }
}

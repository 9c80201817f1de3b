//! Maps the configured datastores to backends: opens them and manages their schemas.
//!
//! The visibility datastore is handled separately from the default one, and need not be SQL.

use std::sync::Arc;

use anyhow::Context;
use schema_sql::{Options, Pem, Plugin, SchemaStatus, Stats, WalCounters};
use schema_store::{Store, StoreError, cluster::MemberRecord};

use crate::config::{DatastoreConfig, NodeConfig, VisibilityConfig};

mod elasticsearch;
pub(crate) mod visibility;

/// An operation on a datastore's schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaAction {
    Setup,
    Upgrade,
    Status,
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

/// Opens the default datastore.
pub(crate) async fn open_default(
    config: &NodeConfig,
    stats: &Arc<Stats>,
) -> anyhow::Result<(Store, WalCounters)> {
    let opened = open_sql(&config.datastore, stats).await;
    opened.with_context(|| format!("cannot open the {} store", name(&config.datastore)))
}

/// Applies the action to each datastore in turn, and reports the resulting status.
pub(crate) async fn schema(
    config: &NodeConfig,
    action: SchemaAction,
    mut report: impl FnMut(SchemaStatus),
) -> Result<(), StoreError> {
    let default = sql_schema(&config.datastore, action).await?;
    default.into_iter().for_each(&mut report);
    for store in config.visibility_stores() {
        let statuses = match store {
            VisibilityConfig::Default => Vec::new(),
            VisibilityConfig::Sql(datastore) => sql_schema(datastore, action).await?,
            VisibilityConfig::Elasticsearch(index) => {
                vec![elasticsearch::schema(index, action).await?]
            }
        };
        statuses.into_iter().for_each(&mut report);
    }
    Ok(())
}

/// Lists the hosts that have announced themselves, at any schema version.
pub(crate) async fn members(config: &NodeConfig) -> Result<Vec<MemberRecord>, StoreError> {
    schema_sql::members(&sql_options(&config.datastore)).await
}

/// Checks that the files that the datastores name can be read.
pub(crate) fn check_files(config: &NodeConfig) -> anyhow::Result<()> {
    for store in config.visibility_stores() {
        if let VisibilityConfig::Elasticsearch(index) = store {
            elasticsearch::tls(index)?;
        }
    }
    for server in config.datastores().filter_map(DatastoreConfig::server) {
        let certificate = server.tls.certificate.as_ref();
        let all = certificate.into_iter().flat_map(|(file, key)| [file, key]);
        for pem in all.chain(server.tls.root_ca.as_ref().filter(|ca| !ca.is_system())) {
            let Pem::File(file) = pem else { continue };
            std::fs::File::open(file)
                .with_context(|| format!("cannot read the database TLS file {}", file.display()))?;
        }
    }
    Ok(())
}

/// The SQL databases of a configuration, for checkpoints and backups.
pub(crate) fn sql_databases(config: &NodeConfig) -> Vec<Options> {
    config.datastores().map(sql_options).collect()
}

fn name(datastore: &DatastoreConfig) -> &'static str {
    match datastore {
        DatastoreConfig::Memory => "memory",
        DatastoreConfig::Sqlite { .. } => "sqlite",
        DatastoreConfig::Postgres(_) => "postgres12",
        DatastoreConfig::MySql(_) => "mysql8",
    }
}

fn sql_options(datastore: &DatastoreConfig) -> Options {
    match datastore {
        DatastoreConfig::Memory => Options::ephemeral(),
        DatastoreConfig::Sqlite { path } => Options::sqlite(path),
        DatastoreConfig::Postgres(server) => Options::new(Plugin::Postgres((**server).clone())),
        DatastoreConfig::MySql(server) => Options::new(Plugin::MySql((**server).clone())),
    }
}

async fn open_sql(
    datastore: &DatastoreConfig,
    stats: &Arc<Stats>,
) -> Result<(Store, WalCounters), StoreError> {
    let options = Options {
        stats: stats.clone(),
        ..sql_options(datastore)
    };
    schema_sql::open_with_counters(options).await
}

async fn sql_schema(
    datastore: &DatastoreConfig,
    action: SchemaAction,
) -> Result<Vec<SchemaStatus>, StoreError> {
    let options = sql_options(datastore);
    match action {
        SchemaAction::Setup => schema_sql::schema_setup(&options).await,
        SchemaAction::Upgrade => schema_sql::schema_upgrade(&options).await,
        SchemaAction::Status => schema_sql::schema_status(&options).await,
    }
}

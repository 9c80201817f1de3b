//! Opens the visibility stores and combines them.

use std::sync::Arc;

use anyhow::Context;
use cluster_runtime::{Metrics, Settings};
use schema_dual::{DualVisibility, NamedStore};
use schema_sql::Stats;
use schema_store::{Store, StoreError, visibility::VisibilityStore};

use super::{elasticsearch, name, names};
use crate::config::{DatastoreConfig, NodeConfig, VisibilityConfig};

/// Returns the store for all visibility calls. `main` is the default datastore.
pub(crate) async fn open(
    config: &NodeConfig,
    main: &Store,
    shards: i32,
    stats: &Arc<Stats>,
    settings: &Settings,
    metrics: &Metrics,
) -> anyhow::Result<Arc<dyn VisibilityStore>> {
    let [_, kind] = names(config);
    let primary = open_one(&config.visibility, main, stats).await;
    let primary = primary.with_context(|| format!("cannot open the {kind} visibility store"))?;
    let mut secondary = None;
    if let Some(configured) = &config.secondary_visibility {
        match open_one(configured, main, stats).await {
            Ok(opened) if opened.name == primary.name => anyhow::bail!(
                "both visibility stores are {}; give the secondary another database or index name",
                opened.name
            ),
            Ok(opened) => secondary = Some(opened),
            Err(error) if schema_dual::is_secondary_enabled(settings) => {
                return Err(error).context("cannot open the secondary visibility store");
            }
            Err(error) => {
                tracing::warn!(%error, "ignoring the secondary visibility store until the next restart")
            }
        }
    }
    let main = main.clone();
    let combined =
        DualVisibility::open(main, primary, secondary, shards, settings.clone(), metrics);
    Ok(Arc::new(
        combined
            .await
            .context("cannot register the visibility stores")?,
    ))
}

/// The name omits the address, which can differ between hosts.
async fn open_one(
    config: &VisibilityConfig,
    main: &Store,
    stats: &Arc<Stats>,
) -> Result<NamedStore, StoreError> {
    Ok(match config {
        VisibilityConfig::Default => NamedStore {
            name: "default".to_owned(),
            store: main.visibility.clone(),
        },
        VisibilityConfig::Sql(datastore) => NamedStore {
            name: format!("{}/{}", name(datastore), database_name(datastore)),
            store: super::open(datastore, stats).await?.0.visibility,
        },
        VisibilityConfig::Elasticsearch(index) => NamedStore {
            name: format!("elasticsearch/{}", index.index),
            store: Arc::new(elasticsearch::open(index).await?),
        },
    })
}

fn database_name(datastore: &DatastoreConfig) -> String {
    match datastore {
        DatastoreConfig::Memory => String::new(),
        DatastoreConfig::Cassandra(keyspace) => keyspace.keyspace.clone(),
        DatastoreConfig::Sqlite { path } => path.display().to_string(),
        DatastoreConfig::Postgres(server) | DatastoreConfig::MySql(server) => {
            server.database.clone()
        }
    }
}

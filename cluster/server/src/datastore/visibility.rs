//! Opens the visibility stores and combines them.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use cluster_runtime::{Metrics, Random, Settings, terminal::escape};
use schema_dual::{DualVisibility, NamedStore, OwnedStore, Owner};
use schema_sql::Stats;
use schema_store::{Store, StoreError, visibility::VisibilityStore};
use tokio::time::timeout;

use super::{elasticsearch, name, names};
use crate::config::{DatastoreConfig, NodeConfig, VisibilityConfig};

/// How long a start waits to learn the owner of a store.
const CLAIM_WITHIN: Duration = Duration::from_secs(3);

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
    let primary = open_claimed(config, &config.visibility, main, stats).await;
    let primary = primary.with_context(|| format!("cannot open the {kind} visibility store"))?;
    let mut secondary = None;
    if let Some(configured) = &config.secondary_visibility {
        match open_claimed(config, configured, main, stats).await {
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

/// Empties the visibility stores outside the default datastore, which the servers then fill from
/// the runs. After a restore, their rows can have higher versions than any new write.
///
/// A failure is only a warning, because workflows must not depend on visibility.
pub(crate) async fn clear_separate(
    config: &NodeConfig,
    main: &Store,
    output: crate::output::Output,
) {
    let stores = Vec::from_iter(
        config
            .secondary_visibility
            .iter()
            .chain([&config.visibility]),
    );
    for store in stores {
        if matches!(store, VisibilityConfig::Default) {
            continue;
        }
        let cleared = async {
            let opened = open_one(store, main, &Default::default()).await?;
            let owned = OwnedStore::new(opened.store, owner(config, main).await?);
            owned.visibility_clear().await.map(|()| opened.name)
        };
        match cleared.await {
            Ok(name) => output.line(&format!(
                "emptied the visibility store {}; the history hosts will fill it from the runs",
                escape(&name)
            )),
            Err(error) => eprintln!(
                "warning: cannot empty a visibility store, so lists may show lost states: {}. \
                 Run this command again before you start the cluster, or delete the store later",
                escape(&error.to_string())
            ),
        }
    }
}

async fn owner(config: &NodeConfig, main: &Store) -> Result<Owner, StoreError> {
    let new_id = Random::system().uuid().to_string();
    Owner::load(main.record.as_ref(), config.cluster.name.as_str(), &new_id).await
}

/// Fails if a separate store belongs to another database. During an outage, the store's first use
/// checks that.
async fn open_claimed(
    config: &NodeConfig,
    store: &VisibilityConfig,
    main: &Store,
    stats: &Arc<Stats>,
) -> Result<NamedStore, StoreError> {
    let mut opened = open_one(store, main, stats).await?;
    // An in-memory database is another one after each start.
    let is_lasting = !matches!(config.datastore, DatastoreConfig::Memory);
    if is_lasting && !matches!(store, VisibilityConfig::Default) {
        let owned = OwnedStore::new(opened.store, owner(config, main).await?);
        if let Ok(Err(error @ StoreError::Invalid(_))) = timeout(CLAIM_WITHIN, owned.claim()).await
        {
            return Err(error);
        }
        opened.store = Arc::new(owned);
    }
    Ok(opened)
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

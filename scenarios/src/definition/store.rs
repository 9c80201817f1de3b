//! The database of each cluster, and the steps that it allows.

use serde::Deserialize;

use super::{Action, Drill, World};

/// A kind of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Store {
    /// One file and one process per cluster.
    Sqlite,
    /// A PostgreSQL server that the drill starts.
    Postgres,
    /// A MySQL or MariaDB server that the drill starts: the `mysqld` on the PATH.
    Mysql,
    /// A new keyspace on the Cassandra nodes in `CASSANDRA_ADDRESS`, with visibility on PostgreSQL.
    Cassandra,
}

impl World {
    /// The store of a cluster.
    pub fn store_of(&self, cluster: &str) -> Store {
        *self.other_stores.get(cluster).unwrap_or(&self.store)
    }

    /// Whether any cluster has this store.
    pub fn uses(&self, store: Store) -> bool {
        self.clusters
            .iter()
            .any(|name| self.store_of(name) == store)
    }
}

impl Drill {
    /// Puts every cluster on this store, if the drill can run there.
    pub fn set_store(&mut self, store: Store) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.is_simulated_only(),
            "it runs only in simulation, which has no real database"
        );
        self.world.store = store;
        self.world.other_stores.clear();
        self.check_stores()
    }

    pub(super) fn check_stores(&self) -> anyhow::Result<()> {
        let has_files = self.world.uses(Store::Sqlite);
        let servers = [Store::Postgres, Store::Mysql, Store::Cassandra];
        let has_server = servers.into_iter().any(|store| self.world.uses(store));
        let can_stop = !has_files && !self.world.uses(Store::Cassandra);
        let remedy = r#"set store = "postgres" or "mysql""#;
        anyhow::ensure!(
            !has_files || self.world.processes.len() == 1,
            "a cluster with several processes needs a shared database: {remedy}"
        );
        for step in &self.steps {
            anyhow::ensure!(
                can_stop || !matches!(step.action, Action::StopStore {} | Action::StartStore {}),
                "stopping the database requires a database server that the drill starts: {remedy}"
            );
            anyhow::ensure!(
                !has_server || !step.action.spoils_rows(),
                "corrupting rows requires SQLite files: set store = \"sqlite\""
            );
        }
        Ok(())
    }
}

//! A simulated witness, whose state can be emptied, backed up and restored.

use std::net::SocketAddr;

use bytes::Bytes;
use cluster_rpc::serve::{Listener, ServeOptions};
use cluster_runtime::Tasks;
use schema_store::memory::MemoryStore;

use crate::{Simulation, network::Host};

/// The real server over a store in memory.
pub struct Witness {
    simulation: Simulation,
    /// Where it listens, also after a restart.
    pub address: SocketAddr,
    store: MemoryStore,
    backup: MemoryStore,
    running: Option<(std::sync::Arc<Host>, Tasks)>,
}

impl Simulation {
    /// Starts an empty witness.
    pub async fn witness(&self) -> std::io::Result<Witness> {
        let mut witness = Witness {
            simulation: self.clone(),
            address: ([127, 0, 0, 1], self.free_port()).into(),
            store: MemoryStore::new(),
            backup: MemoryStore::new(),
            running: None,
        };
        witness.restart().await?;
        Ok(witness)
    }
}

impl Witness {
    /// Returns the keys and values in its store.
    pub async fn records(&self) -> anyhow::Result<Vec<(String, Bytes)>> {
        const KEYS_MAX: usize = 1_000;
        let store = self.store.store().record;
        let records = store.record_list("witness", "", None, KEYS_MAX).await?;
        Ok(Vec::from_iter(
            records.into_iter().map(|r| (r.key, r.value)),
        ))
    }

    /// Copies its state for [`Self::restore`].
    pub fn back_up(&mut self) {
        self.backup = self.store.copy();
    }

    /// Restarts it on the last backup, or empty if there is none.
    pub async fn restore(&mut self) -> std::io::Result<()> {
        self.store = self.backup.copy();
        self.restart().await
    }

    /// Restarts it without its state.
    pub async fn empty(&mut self) -> std::io::Result<()> {
        self.store = MemoryStore::new();
        self.restart().await
    }

    async fn restart(&mut self) -> std::io::Result<()> {
        if let Some((host, tasks)) = self.running.take() {
            host.kill();
            tasks.kill().await;
        }
        let (host, tasks) = (self.simulation.0.hub.host("witness"), Tasks::new("witness"));
        let network = host.network();
        let listener =
            Listener::bind(&network, self.address, None, ServeOptions::internal()).await?;
        // Like etcd, it keeps its id, so only the heartbeats reveal a restore.
        let routes = replication_witness::routes(
            self.store.store().record,
            0,
            replication_witness::Clients::All,
        );
        listener.serve(&tasks, "witness", routes);
        self.running = Some((host, tasks));
        Ok(())
    }
}

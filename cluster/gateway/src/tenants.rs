//! What the open calls of each namespace share.

use std::{net::SocketAddr, sync::Arc};

use cluster_rpc::ServeOptions;
use parking_lot::{Mutex, RwLock};
use proto_ids::maps::HashMap;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::{budget::NamespaceAccount, probes::Probes};

pub(crate) struct Tenant {
    pub memory: NamespaceAccount,
    pub probes: Probes,
    /// By the client's address and port.
    page_reads: Mutex<HashMap<SocketAddr, Arc<Semaphore>>>,
}

pub(crate) struct Tenants {
    by_id: RwLock<HashMap<String, Arc<Tenant>>>,
    /// For the calls without a known namespace, so that invented names gain no share.
    others: Arc<Tenant>,
}

impl Tenant {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            memory: NamespaceAccount::default(),
            probes: Probes::new(),
            page_reads: Mutex::default(),
        })
    }

    /// Limits a connection's concurrent reads of histories and lists, as a frontend would. Each
    /// namespace has its own limit, because the reads of one cluster may hang.
    pub(crate) async fn turn_to_read(&self, client: SocketAddr) -> Option<OwnedSemaphorePermit> {
        let turns = {
            let mut all = self.page_reads.lock();
            if all.len() == all.capacity() {
                all.retain(|_, turns| 1 < Arc::strong_count(turns));
            }
            let new = || Arc::new(Semaphore::new(ServeOptions::public().reads_max));
            all.entry(client).or_insert_with(new).clone()
        };
        turns.acquire_owned().await.ok()
    }
}

impl Tenants {
    pub(crate) fn new() -> Self {
        Self {
            by_id: RwLock::default(),
            others: Tenant::new(),
        }
    }

    pub(crate) fn get(&self, namespace_id: Option<&str>) -> Arc<Tenant> {
        let Some(id) = namespace_id else {
            return self.others.clone();
        };
        if let Some(tenant) = self.by_id.read().get(id) {
            return tenant.clone();
        }
        let mut tenants = self.by_id.write();
        if tenants.len() == tenants.capacity() {
            tenants.retain(|_, tenant| 1 < Arc::strong_count(tenant));
        }
        tenants
            .entry(id.to_owned())
            .or_insert_with(Tenant::new)
            .clone()
    }
}

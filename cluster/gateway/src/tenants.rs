//! What the open calls of each namespace share.

use std::sync::Arc;

use parking_lot::RwLock;
use proto_ids::maps::HashMap;

use crate::{budget::NamespaceAccount, probes::Probes};

pub(crate) struct Tenant {
    pub memory: NamespaceAccount,
    pub probes: Probes,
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
        })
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

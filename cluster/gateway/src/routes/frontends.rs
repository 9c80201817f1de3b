//! A frontend, and its last report. Pure.

use std::{fmt, sync::Arc, time::Duration};

use cluster_rpc::channel::Address;
use proto_failover::meridian::gateway::v1::{ClusterRoutes, NamespaceRoute};
use proto_ids::maps::HashMap;

use crate::load::Load;

/// One address of a configured `host:port`.
pub(crate) struct Frontend {
    pub listed: Arc<str>,
    pub address: Address,
    pub contact: Contact,
    pub report: Option<Arc<Report>>,
    pub(super) load: Arc<Load>,
    /// The shortest one that was measured. Longer ones include queueing.
    pub(super) round_trip: Option<Duration>,
}

/// The result of the last request for a frontend's routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    Pending,
    Up,
    Down {
        cause: String,
    },
    /// It has left the list, or its name has other addresses. Only its report is still used.
    Replaced,
}

/// A cluster's routes, indexed.
pub(crate) struct Report {
    pub(super) cluster: Arc<str>,
    pub(super) digest: u64,
    pub(super) by_id: HashMap<String, NamespaceRoute>,
}

impl Report {
    /// Two pairs can have the same cluster names, and all clusters have the system namespace.
    pub(super) fn is_of_cluster_of(&self, other: &Self) -> bool {
        let mut own = self
            .by_id
            .values()
            .filter(|it| it.name != "temporal-system");
        self.cluster == other.cluster && own.any(|it| other.by_id.contains_key(&it.id))
    }

    /// Whether it knows of a failover that `other` has missed.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        self.by_id.values().any(|route| {
            let theirs = other.by_id.get(&route.id);
            theirs.is_some_and(|theirs| theirs.failover_version < route.failover_version)
        })
    }

    pub(crate) fn new(digest: u64, routes: ClusterRoutes) -> Self {
        let namespaces = routes.namespaces.into_iter();
        Self {
            cluster: routes.cluster.into(),
            digest,
            by_id: namespaces.map(|one| (one.id.clone(), one)).collect(),
        }
    }
}

impl Frontend {
    pub(super) fn new(listed: &Arc<str>, address: &Address) -> Self {
        Self {
            listed: listed.clone(),
            address: address.clone(),
            contact: Contact::Pending,
            report: None,
            load: Arc::default(),
            round_trip: None,
        }
    }
}

impl fmt::Display for Frontend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(report) = &self.report {
            write!(f, "{} at ", report.cluster)?;
        }
        let state = match &self.contact {
            Contact::Pending => "connecting",
            Contact::Up => "up",
            Contact::Down { cause } => cause,
            Contact::Replaced => "no longer listed",
        };
        write!(f, "{}: {state}", self.address)
    }
}

//! Keeps the list of frontends, and the last report of each. Pure.

use std::{fmt, sync::Arc};

use cluster_rpc::channel::Address;
use proto_failover::meridian::gateway::v1::{ClusterRoutes, NamespaceRoute};
use proto_ids::maps::HashMap;

use super::Routes;

/// One address of a configured `host:port`.
pub(crate) struct Frontend {
    pub listed: Arc<str>,
    pub address: Address,
    pub contact: Contact,
    pub report: Option<Arc<Report>>,
}

/// The result of the last request for a frontend's routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    Pending,
    Up,
    Down {
        cause: String,
    },
    /// Its name no longer has this address. Its report stays until a successor has one.
    Replaced,
}

/// A cluster's routes, indexed.
pub(crate) struct Report {
    pub(super) cluster: Arc<str>,
    pub(super) digest: u64,
    pub(super) by_id: HashMap<String, NamespaceRoute>,
}

impl Report {
    pub(crate) fn new(digest: u64, routes: ClusterRoutes) -> Self {
        let namespaces = routes.namespaces.into_iter();
        Self {
            cluster: routes.cluster.into(),
            digest,
            by_id: namespaces.map(|one| (one.id.clone(), one)).collect(),
        }
    }
}

impl Routes {
    /// Takes each configured `host:port` with its addresses. Returns whether anything has changed.
    pub(crate) fn set_addresses(&mut self, wanted: &[(Arc<str>, Vec<Address>)]) -> bool {
        let summary = |all: &[Frontend]| {
            Vec::from_iter(
                all.iter()
                    .map(|it| (it.address.clone(), it.contact.clone())),
            )
        };
        let before = summary(&self.frontends);
        let mut old = std::mem::take(&mut self.frontends);
        for (listed, addresses) in wanted {
            let mut same = Vec::from_iter(old.extract_if(.., |it| it.listed == *listed));
            for address in addresses {
                match same.iter_mut().find(|it| it.address == *address) {
                    Some(known) if known.contact == Contact::Replaced => {
                        known.contact = Contact::Pending;
                    }
                    Some(_) => {}
                    None => same.push(Frontend {
                        listed: listed.clone(),
                        address: address.clone(),
                        contact: Contact::Pending,
                        report: None,
                    }),
                }
            }
            // The old addresses serve until the new ones have been tried.
            if same.iter().all(|it| it.contact != Contact::Pending) {
                for gone in same
                    .iter_mut()
                    .filter(|it| !addresses.contains(&it.address))
                {
                    gone.contact = Contact::Replaced;
                }
            }
            self.frontends.extend(same);
        }
        self.drop_replaced();
        let has_changed = summary(&self.frontends) != before;
        if has_changed {
            self.choose_names();
        }
        has_changed
    }

    /// Records the result of a request for routes, unless the frontend has left the list.
    pub(crate) fn record(&mut self, address: &Address, contact: Contact, report: Option<Report>) {
        let mut watched = (self.frontends.iter_mut()).filter(|it| it.contact != Contact::Replaced);
        let Some(frontend) = watched.find(|it| it.address == *address) else {
            return;
        };
        let has_changed = report.is_some()
            || (frontend.contact == Contact::Up) != (contact == Contact::Up)
            || frontend.contact == Contact::Pending;
        frontend.contact = contact;
        if let Some(report) = report.map(Arc::new) {
            frontend.report = Some(report.clone());
            // A dead frontend would otherwise list its cluster's deleted namespaces for ever.
            let listed = frontend.listed.clone();
            for other in self.frontends.iter_mut().filter(|it| it.listed == listed) {
                if other.contact != Contact::Up && other.is_of(&report) {
                    other.report = Some(report.clone());
                }
            }
        }
        if has_changed {
            self.choose_names();
        }
    }

    fn drop_replaced(&mut self) {
        let is_needed = |old: &Frontend| {
            let mut current = self
                .frontends
                .iter()
                .filter(|it| it.contact != Contact::Replaced);
            let has_successor =
                |report| current.any(|it| it.listed == old.listed && it.is_of(report));
            old.contact != Contact::Replaced || !old.report.as_deref().is_none_or(has_successor)
        };
        let mut needed = Vec::from_iter(self.frontends.iter().map(is_needed)).into_iter();
        self.frontends.retain(|_| needed.next() == Some(true));
    }
}

impl Frontend {
    fn is_of(&self, report: &Report) -> bool {
        (self.report.as_ref()).is_some_and(|own| own.cluster == report.cluster)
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
            Contact::Replaced => "its name no longer has this address",
        };
        write!(f, "{}: {state}", self.address)
    }
}

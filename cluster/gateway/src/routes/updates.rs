//! Keeps the list of frontends, and the last report of each. Pure.

use std::sync::Arc;

use cluster_rpc::channel::Address;

use super::{Contact, Frontend, Report, Routes};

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
            for address in addresses {
                // One address can have two spellings.
                if self.frontends.iter().any(|it| it.address == *address) {
                    continue;
                }
                let known = old.extract_if(.., |it| it.address == *address).next();
                let mut frontend = known.unwrap_or_else(|| Frontend::new(listed, address));
                frontend.listed = listed.clone();
                if frontend.contact == Contact::Replaced {
                    frontend.contact = Contact::Pending;
                }
                self.frontends.push(frontend);
            }
        }
        // The old addresses serve until the new ones have been tried.
        if self.has_tried_all() {
            old.iter_mut()
                .for_each(|gone| gone.contact = Contact::Replaced);
        }
        self.frontends.extend(old);
        self.drop_replaced();
        let has_changed = summary(&self.frontends) != before;
        if has_changed {
            self.names.choose(&self.frontends);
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
            let earlier = frontend.report.replace(report.clone());
            // A dead frontend would otherwise list its cluster's deleted namespaces for ever.
            let is_outdated = |other: &mut Arc<Report>| {
                other.is_of_cluster_of(earlier.as_ref().unwrap_or(&report))
                    && !other.is_ahead_of(&report)
            };
            for other in self
                .frontends
                .iter_mut()
                .filter(|it| it.contact != Contact::Up)
            {
                if other.report.take_if(is_outdated).is_some() {
                    other.report = Some(report.clone());
                }
            }
        }
        if has_changed {
            self.names.choose(&self.frontends);
        }
    }

    /// Whether each configured `host:port` has responded at some time.
    pub(super) fn knows_all(&self) -> bool {
        let listed = || {
            self.frontends
                .iter()
                .filter(|it| it.contact != Contact::Replaced)
        };
        listed().all(|one| listed().any(|it| it.listed == one.listed && it.report.is_some()))
    }

    /// A replaced frontend's report stays while it may be the only one of its cluster, or the only
    /// one that knows of a failover.
    fn drop_replaced(&mut self) {
        let listed = || {
            self.frontends
                .iter()
                .filter(|it| it.contact != Contact::Replaced)
        };
        let reports = || listed().filter_map(|it| it.report.as_deref());
        let is_needed = |old: &Report| {
            let has_successor =
                reports().any(|it| it.is_of_cluster_of(old) && !old.is_ahead_of(it));
            !has_successor && (!self.knows_all() || reports().any(|it| old.is_ahead_of(it)))
        };
        let is_kept = |it: &Frontend| {
            it.contact != Contact::Replaced || it.report.as_deref().is_some_and(is_needed)
        };
        let mut kept = Vec::from_iter(self.frontends.iter().map(is_kept)).into_iter();
        self.frontends.retain(|_| kept.next() == Some(true));
    }
}

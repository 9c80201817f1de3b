//! The synchronous namespaces that a standby confirms to an active cluster, with their versions.
//!
//! Each of hundreds of streams needs the list at both ends. So a host keeps one copy, and a stream
//! carries only changes. Both clusters derive the list from their own namespaces. The sender
//! announces a digest of its list, and the first changes refer to that if the standby's is equal.

use std::{collections::BTreeMap, sync::Arc};

use namespaces::{Namespace, Registry};
use parking_lot::Mutex;
use proto_ids::{ClusterName, FailoverVersion, NamespaceId};
use proto_replication::meridian::replication::v1::{ConfirmedChanges, ConfirmedNamespaces};
use tonic::metadata::MetadataMap;
use xxhash_rust::xxh3::Xxh3;

/// In the response that opens a stream. Senders before 0.7.0 omit it, and accept only whole lists.
const DIGEST_HEADER: &str = "meridian-synchronous-namespaces";

/// The failover version of each namespace.
pub type Versions = BTreeMap<NamespaceId, FailoverVersion>;

/// The list of one active cluster and one standby.
#[derive(Clone, Debug)]
pub(crate) struct ConfirmedList {
    pub(crate) versions: Arc<Versions>,
    digest: u128,
}

/// The lists of one host. Clones share them.
#[derive(Clone)]
pub(crate) struct ConfirmedLists {
    registry: Registry,
    derived: Arc<Mutex<Derived>>,
}

#[derive(Default)]
struct Derived {
    from: Arc<BTreeMap<NamespaceId, Arc<Namespace>>>,
    /// By active cluster and standby.
    lists: BTreeMap<(ClusterName, ClusterName), ConfirmedList>,
}

/// What the sender of a stream knows of the standby's list.
#[derive(Clone, Debug)]
pub(crate) enum SendersList {
    /// It accepts only whole lists.
    Unsupported,
    /// It accepts changes once it has a whole list.
    Unknown,
    /// It accepts changes to this list.
    Known(Arc<Versions>),
}

impl ConfirmedLists {
    pub(crate) fn new(registry: Registry) -> Self {
        Self {
            registry,
            derived: Arc::default(),
        }
    }

    pub(crate) fn get(&self, active: &ClusterName, standby: &ClusterName) -> ConfirmedList {
        // The registry is read under the lock, so that the lists never go back in time.
        let mut derived = self.derived.lock();
        let synchronous = self.registry.synchronous();
        if !Arc::ptr_eq(&synchronous, &derived.from) {
            derived.from = synchronous.clone();
            derived.lists.clear();
        }
        let list = derived.lists.entry((active.clone(), standby.clone()));
        let derive = || {
            let own = synchronous.values().filter(|namespace| {
                namespace.is_active_in(active)
                    && namespace.synchronous().and_then(|sync| sync.standby) == Some(standby)
            });
            ConfirmedList::new(own.map(|it| (it.id.clone(), it.failover_version)).collect())
        };
        list.or_insert_with(derive).clone()
    }
}

impl ConfirmedList {
    fn new(versions: Versions) -> Self {
        let mut hasher = Xxh3::new();
        for (id, version) in &versions {
            hasher.update(format!("{id} {version}\n").as_bytes());
        }
        Self {
            versions: Arc::new(versions),
            digest: hasher.digest128(),
        }
    }

    pub(crate) fn announce(&self, headers: &mut MetadataMap) {
        let digest = format!("{:x}", self.digest).parse();
        headers.insert(DIGEST_HEADER, digest.expect("hexadecimal digits"));
    }
}

impl SendersList {
    /// Compares the sender's announcement with the standby's own list.
    pub(crate) fn from_headers(headers: &MetadataMap, own: ConfirmedList) -> Self {
        match headers.get(DIGEST_HEADER) {
            None => Self::Unsupported,
            Some(digest) if *digest == format!("{:x}", own.digest) => Self::Known(own.versions),
            Some(_) => Self::Unknown,
        }
    }

    /// Records that the sender has been sent this list.
    pub(crate) fn update(&mut self, sent: &Arc<Versions>) {
        if !matches!(self, Self::Unsupported) {
            *self = Self::Known(sent.clone());
        }
    }
}

pub(crate) fn whole(list: &Versions) -> ConfirmedNamespaces {
    let versions = list.iter().map(|(id, it)| (id.to_string(), it.get()));
    ConfirmedNamespaces {
        failover_versions: versions.collect(),
    }
}

pub(crate) fn read_whole(list: ConfirmedNamespaces) -> Versions {
    let versions = list.failover_versions.into_iter();
    versions.map(|(id, it)| (id.into(), it.into())).collect()
}

pub(crate) fn changes(old: &Versions, new: &Versions) -> ConfirmedChanges {
    let changed = new.iter().filter(|(id, it)| old.get(*id) != Some(*it));
    let removed = old.keys().filter(|id| !new.contains_key(*id));
    ConfirmedChanges {
        failover_versions: changed.map(|(id, it)| (id.to_string(), it.get())).collect(),
        removed: removed.map(NamespaceId::to_string).collect(),
    }
}

pub(crate) fn apply_changes(old: &Versions, changes: ConfirmedChanges) -> Versions {
    let mut new = old.clone();
    for id in changes.removed {
        new.remove(&NamespaceId::from(id));
    }
    let changed = changes.failover_versions.into_iter();
    new.extend(changed.map(|(id, it)| (id.into(), it.into())));
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entries: &[(&str, i64)]) -> Versions {
        let entries = entries.iter().map(|(id, it)| ((*id).into(), (*it).into()));
        entries.collect()
    }

    #[test]
    fn changes_name_only_the_namespaces_that_differ() {
        let old = list(&[("kept", 1), ("moved", 1), ("removed", 1)]);
        let new = list(&[("added", 1), ("kept", 1), ("moved", 11)]);
        let changes = changes(&old, &new);
        assert_eq!(changes.failover_versions.len(), 2);
        assert_eq!(apply_changes(&old, changes), new);
    }

    #[test]
    fn changes_refer_to_an_announced_list_only_if_it_is_equal() {
        let own = || ConfirmedList::new(list(&[("orders", 1)]));
        let mut headers = MetadataMap::new();
        let mut older = SendersList::from_headers(&headers, own());
        older.update(&own().versions);
        assert!(matches!(older, SendersList::Unsupported));

        own().announce(&mut headers);
        let equal = SendersList::from_headers(&headers, own());
        assert!(matches!(equal, SendersList::Known(_)));

        ConfirmedList::new(list(&[("orders", 11)])).announce(&mut headers);
        let other = SendersList::from_headers(&headers, own());
        assert!(matches!(other, SendersList::Unknown));
    }
}

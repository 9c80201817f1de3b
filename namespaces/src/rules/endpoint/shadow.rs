//! Keeps a replicated endpoint from displacing one that its authors may not change.
//!
//! Entries always merge by rank, so every cluster stores the same entries of a shared namespace.
//! A conflict with an endpoint of another namespace is settled by a mark that stays in this
//! cluster. The mark is stored in the same write as the entry, so no host sees the entry without it.

use std::collections::{BTreeMap, BTreeSet};

use proto_ids::ClusterName;

use super::{Endpoint, Endpoints, entries, holder};
use crate::namespace::Namespace;

/// The ids of a namespace's endpoints that yield to other endpoints in this cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShadowedEndpoints {
    /// Their names do not resolve to them until an operator updates them in this cluster.
    pub by_name: BTreeSet<String>,
    /// They lose to an entry with the same id in another namespace, whatever its version.
    pub by_id: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) by_name: bool,
    pub(super) by_id: bool,
}

impl ShadowedEndpoints {
    pub(super) fn set(&mut self, id: &str, marks: Marks) {
        for (ids, is_marked) in [
            (&mut self.by_name, marks.by_name),
            (&mut self.by_id, marks.by_id),
        ] {
            match is_marked {
                true => ids.insert(id.to_owned()),
                false => ids.remove(id),
            };
        }
    }

    fn get(&self, id: &str) -> Marks {
        Marks {
            by_name: self.by_name.contains(id),
            by_id: self.by_id.contains(id),
        }
    }
}

impl Endpoint<'_> {
    pub(super) fn marks(&self) -> Marks {
        self.home.shadowed_endpoints.get(self.id)
    }
}

impl Endpoints {
    /// Marks the entries of `merged` that would displace an endpoint. `self` is the state before the merge.
    pub(crate) fn shadow(&self, merged: &mut Namespace) {
        let before = self.0.iter().find(|namespace| namespace.id == merged.id);
        // A message can remove its sender from the cluster list, so the previous list applies too.
        let previous = before.iter().flat_map(|before| &before.clusters);
        let authors: Vec<_> = merged.clusters.iter().chain(previous).collect();
        let all = self.all();
        let mut shadowed = ShadowedEndpoints::default();
        for entry in entries(merged) {
            let is_unchanged =
                before.and_then(|b| b.nexus_endpoints.get(entry.id)) == Some(entry.kept);
            let marks = match is_unchanged {
                true => entry.marks(),
                false => self.marks_of_changed(&all, entry, &authors),
            };
            shadowed.set(entry.id, marks);
        }
        merged.shadowed_endpoints = shadowed;
    }

    fn marks_of_changed(
        &self,
        all: &BTreeMap<&str, Endpoint<'_>>,
        entry: Endpoint<'_>,
        authors: &[&ClusterName],
    ) -> Marks {
        let is_protected = |home: &Namespace| {
            let is_shared = home.is_global && authors.iter().all(|author| home.lives_in(author));
            home.id != entry.home.id && !is_shared
        };
        let previous = all.get(entry.id);
        let kept = previous.map(Endpoint::marks).unwrap_or_default();
        // Only this cluster can move an endpoint out of a local namespace, so this is no move.
        let claims_local_id = match previous {
            Some(previous) => !previous.home.is_global || kept.by_id && kept.by_name,
            None => self.was_deleted_locally(entry.id),
        };
        let name_is_taken = match previous.filter(|previous| previous.spec.name == entry.spec.name)
        {
            Some(_) if kept.by_name => true,
            _ => holder(all, &entry.spec.name)
                .is_some_and(|other| other.id != entry.id && is_protected(other.home)),
        };
        Marks {
            by_name: claims_local_id || name_is_taken,
            by_id: claims_local_id || previous.is_some_and(|previous| is_protected(previous.home)),
        }
    }

    /// Whether the latest tombstone of an endpoint is in a local namespace.
    fn was_deleted_locally(&self, id: &str) -> bool {
        let tombstones = self.0.iter().filter_map(|namespace| {
            Some((
                namespace.nexus_endpoints.get(id)?.version,
                !namespace.is_global,
            ))
        });
        tombstones.max().is_some_and(|(_, is_local)| is_local)
    }
}

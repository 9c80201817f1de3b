//! Nexus endpoints. Each is kept in the record of the namespace that is its target, and goes with that to other clusters; one
//! with an external URL in the record of the server's own namespace, which goes nowhere.
//!
//! They are not among the settings that `config_version` counts. Every cluster may change them, and each is merged by itself:
//! the entry that [ranks](rank) higher wins, so that all clusters end alike in whatever order messages come. What has left a
//! namespace stays there as a tombstone, which outranks the version that left.
//!
//! A write holds one namespace, so a new target takes two. The first decides: of entries with one id the highest is the
//! endpoint. The second, [`Endpoints::settle`], is owed for as long as there is another.
//!
//! A replicated entry that conflicts with an endpoint that its authors may not change is stored, but shadowed: see
//! [`ShadowedEndpoints`].

mod shadow;

use std::{collections::BTreeMap, sync::Arc};

use prost::Message;
use proto_ids::ClusterName;
use proto_messages::{
    meridian::record::v1::{KeptEndpoint, KeptEndpoints},
    temporal::api::nexus::v1::{EndpointSpec, endpoint_target::Variant},
};

use crate::{
    SYSTEM_NAMESPACE,
    error::Refusal,
    namespace::Namespace,
    rules::{Change, Stamp, VERSION_MAX},
};

use shadow::Marks;
pub use shadow::ShadowedEndpoints;

/// Bytes of the endpoints of one namespace: each message about it has them all.
const BYTES_MAX: usize = 256 << 10;

/// The same with tombstones, and with what other clusters added meanwhile. A page of such messages still fits an answer.
const MERGED_BYTES_MAX: usize = 1 << 20;

/// Tombstones of one namespace; the oldest go.
const TOMBSTONES_MAX: usize = 1_000;

/// The endpoints of a cluster at one moment.
#[derive(Clone, Debug)]
pub struct Endpoints(Vec<Arc<Namespace>>);

/// One of them.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint<'a> {
    /// Its id, the same in every cluster.
    pub id: &'a str,
    /// What it is.
    pub spec: &'a EndpointSpec,
    /// Its version and times.
    pub kept: &'a KeptEndpoint,
    home: &'a Namespace,
}

/// What an operator wants of an endpoint. Versions are those that it is expected to have.
#[derive(Clone, Debug)]
pub enum EndpointChange {
    /// That it is made.
    Create(EndpointSpec),
    /// That it is replaced.
    Update(i64, EndpointSpec),
    /// That it goes.
    Delete(i64),
}

impl Endpoints {
    /// Those that the cluster has in these namespaces. One that is deleted or has left the cluster has none here.
    pub fn of(mut namespaces: Vec<Arc<Namespace>>, here: &ClusterName) -> Self {
        namespaces.retain(|namespace| is_served(namespace, here));
        Self(namespaces)
    }

    /// All, by id.
    pub fn all(&self) -> BTreeMap<&str, Endpoint<'_>> {
        let mut all = BTreeMap::new();
        for entry in self.0.iter().flat_map(|namespace| entries(namespace)) {
            let best = all.entry(entry.id).or_insert(entry);
            let order = |entry: &Endpoint<'_>| (!entry.marks().by_id, rank(entry.kept));
            if best.home.id != entry.home.id && order(best) < order(&entry) {
                *best = entry;
            }
        }
        all
    }

    /// The one with this id, or else with this name: an operator may have made it anew in this cluster.
    pub fn find(&self, id: &str, name: &str) -> Option<(String, EndpointSpec)> {
        let all = self.all();
        // An entry with both marks claims the id of an endpoint that was local.
        let by_id = all
            .get(id)
            .filter(|e| !(e.marks().by_id && e.marks().by_name));
        let found = by_id.copied().or_else(|| holder(&all, name))?;
        Some((found.id.to_owned(), found.spec.clone()))
    }

    /// The endpoints whose names do not resolve to them, as [`Endpoint::brief`] describes them.
    pub fn shadowed(&self) -> Vec<String> {
        let stored = self.0.iter().flat_map(|namespace| entries(namespace));
        let shadowed = stored.filter(|endpoint| endpoint.marks().by_name);
        shadowed.map(|endpoint| endpoint.brief()).collect()
    }

    /// Names that several have: they were given in clusters that had not heard of each other's.
    pub fn shared_names(&self) -> Vec<String> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for endpoint in self.all().into_values().filter(|e| !e.marks().by_name) {
            *counts.entry(&endpoint.spec.name).or_default() += 1;
        }
        counts.retain(|_, count| 1 < *count);
        counts.into_keys().map(str::to_owned).collect()
    }

    /// The namespace that keeps such an endpoint.
    fn home(&self, spec: &EndpointSpec) -> Result<&Namespace, Refusal> {
        let name = target_namespace(spec).unwrap_or(SYSTEM_NAMESPACE);
        let found = self.0.iter().find(|n| n.name.as_str() == name);
        found.map(Arc::as_ref).ok_or_else(|| {
            Refusal::Precondition(format!(
                "could not verify namespace referenced by target exists: Namespace {name} is not found."
            ))
        })
    }

    /// The write that changes the endpoint with this id.
    pub fn change(
        &self,
        id: &str,
        wanted: &EndpointChange,
        stamp: Stamp,
    ) -> Result<Change, Refusal> {
        let all = self.all();
        let at = |version: i64, missing: String| match all.get(id) {
            None => Err(Refusal::EndpointNotFound(missing)),
            Some(found) if found.kept.version == version => Ok(*found),
            Some(found) => Err(Refusal::Precondition(format!(
                "nexus endpoint version mismatch. received: {version} expected {}",
                found.kept.version
            ))),
        };
        let (before, spec, doing) = match wanted {
            EndpointChange::Create(spec) => (None, spec, "creating"),
            EndpointChange::Update(version, spec) => {
                let missing = format!("error updating Nexus endpoint. endpoint ID {id} not found");
                (Some(at(*version, missing)?), spec, "updating")
            }
            EndpointChange::Delete(version) => {
                let missing = format!("error deleting nexus endpoint with ID: {id}");
                return Ok(remove(at(*version, missing)?, stamp));
            }
        };
        // One that shares its name keeps it through other changes.
        let is_new_name = before.is_none_or(|before| before.spec.name != spec.name);
        let is_taken = holder(&all, &spec.name).is_some();
        if is_new_name && is_taken {
            return Err(Refusal::EndpointExists(format!(
                "error {doing} Nexus endpoint. Endpoint with name {} already registered",
                spec.name
            )));
        }
        let mut change = put(self.home(spec)?, id, before.map(|b| b.kept), spec, stamp)?;
        let marks = Marks {
            by_name: is_taken && before.is_some_and(|before| before.marks().by_name),
            by_id: false,
        };
        change.namespace.shadowed_endpoints.set(id, marks);
        Ok(change)
    }

    /// Whether no namespace has an endpoint that has gone on to another.
    pub fn is_settled(&self) -> bool {
        self.left_behind().is_none()
    }

    /// The write that takes one such endpoint out of the namespace that it has left.
    pub fn settle(&self, stamp: Stamp) -> Option<Change> {
        self.left_behind().map(|entry| remove(entry, stamp))
    }

    /// Drops what `source` tells of endpoints that have never been in a namespace of its own, as far as is known here: with a
    /// higher version it would take them away from theirs. A cluster that has moved one tells of that itself.
    pub(crate) fn drop_foreign(&self, told: &mut KeptEndpoints, source: &ClusterName) {
        let (all, shared) = (self.all(), self.0.iter().filter(|n| n.lives_in(source)));
        told.by_id.retain(|id, _| {
            !all.contains_key(id.as_str())
                || shared.clone().any(|n| n.nexus_endpoints.contains_key(id))
        });
    }

    fn left_behind(&self) -> Option<Endpoint<'_>> {
        let all = self.all();
        let mut entries = self.0.iter().flat_map(|namespace| entries(namespace));
        entries.find(|entry| {
            let best = all[entry.id];
            // A shadowed entry of a higher rank is still the endpoint in other clusters.
            best.home.id != entry.home.id && rank(entry.kept) <= rank(best.kept)
        })
    }
}

impl Endpoint<'_> {
    /// In a few words, for the audit log. A URL is left out: it may hold a secret.
    pub fn brief(&self) -> String {
        let target = match self.spec.target.as_ref().and_then(|t| t.variant.as_ref()) {
            Some(Variant::Worker(worker)) => format!("{}/{}", worker.namespace, worker.task_queue),
            _ => "a URL".to_owned(),
        };
        let (name, version) = (&self.spec.name, self.kept.version);
        format!("{name} ({}, version {version}) to {target}", self.id)
    }
}

/// The endpoint that a name resolves to: the oldest that is not shadowed. A local one comes first, because release 0.2.0
/// stored no marks.
fn holder<'a>(all: &BTreeMap<&str, Endpoint<'a>>, name: &str) -> Option<Endpoint<'a>> {
    let named = all
        .values()
        .filter(|e| e.spec.name == name && !e.marks().by_name);
    named
        .min_by_key(|e| (e.home.is_global, e.kept.created, e.id))
        .copied()
}

/// Refuses to delete a namespace that an endpoint leads to.
pub(super) fn check_no_target(namespace: &Namespace, here: &ClusterName) -> Result<(), Refusal> {
    match entries(namespace).next() {
        Some(endpoint) if is_served(namespace, here) => Err(Refusal::Precondition(format!(
            "cannot delete a namespace that is a target of a Nexus endpoint {}",
            endpoint.spec.name
        ))),
        _ => Ok(()),
    }
}

/// Takes over what ranks higher in a message. One without endpoints, as a Temporal Server sends it, changes nothing.
pub(crate) fn merge(
    namespace: &mut Namespace,
    told: Option<&KeptEndpoints>,
) -> Result<(), Refusal> {
    let name = namespace.name.clone();
    let refuse = |why| Refusal::Invalid(format!("Nexus endpoints of namespace {name}: {why}"));
    for (id, theirs) in told.iter().flat_map(|told| &told.by_id) {
        let leads_here = |spec| target_namespace(spec) == Some(name.as_str());
        if !theirs.spec.as_ref().is_none_or(leads_here) {
            return Err(refuse("an endpoint targets another namespace"));
        }
        if !(1..=VERSION_MAX).contains(&theirs.version) {
            return Err(refuse("an endpoint version is out of range"));
        }
        let ours = namespace.nexus_endpoints.get(id);
        if ours.is_none_or(|ours| rank(ours) < rank(theirs)) {
            namespace.nexus_endpoints.insert(id.clone(), theirs.clone());
        }
    }
    if let Some(told) = told {
        namespace.callback_keys.merge(&told.callback_keys);
    }
    forget_oldest(namespace);
    let sizes = namespace.nexus_endpoints.iter();
    let bytes: usize = sizes.map(|(id, kept)| id.len() + kept.encoded_len()).sum();
    match bytes <= MERGED_BYTES_MAX {
        true => Ok(()),
        false => Err(refuse("the endpoints exceed the size limit")),
    }
}

/// Whether a cluster that has merged a message must tell of the namespace itself: that got a new cluster from one that
/// lacked some of these endpoints, and earlier messages about them were not for the newcomer.
pub(crate) fn is_owed_to_newcomer(
    before: &Namespace,
    after: &Namespace,
    told: Option<&KeptEndpoints>,
    here: &ClusterName,
) -> bool {
    let is_told =
        |(id, kept): (&String, _)| told.is_some_and(|told| told.by_id.get(id) == Some(kept));
    after.lives_in(here)
        && after.clusters.iter().any(|c| !before.lives_in(c))
        && !after.nexus_endpoints.iter().all(is_told)
}

/// Whether a merge added a callback key from a cluster that is missing one of this cluster's keys.
/// That cluster dropped the key while it ran an earlier release, or has not received it yet.
pub(crate) fn is_key_owed(
    before: &Namespace,
    after: &Namespace,
    told: Option<&KeptEndpoints>,
) -> bool {
    let is_told = |key| told.is_some_and(|told| told.callback_keys.contains(key));
    before.callback_keys != after.callback_keys
        && !after.callback_keys.as_slice().iter().all(is_told)
}

/// The order of entries with one id. Time only chooses among changes that did not know of each other, and the content
/// among those of the same moment.
fn rank(kept: &KeptEndpoint) -> impl Ord + use<> {
    let content = kept.spec.as_ref().map(|spec| {
        let target = spec.target.as_ref().map(Message::encode_to_vec);
        let description = spec.description.as_ref().map(|d| d.data.clone());
        (spec.name.clone(), target, description)
    });
    let is_tombstone = kept.spec.is_none();
    (
        kept.version,
        kept.changed,
        is_tombstone,
        kept.removed,
        content,
    )
}

fn put(
    home: &Namespace,
    id: &str,
    before: Option<&KeptEndpoint>,
    spec: &EndpointSpec,
    stamp: Stamp,
) -> Result<Change, Refusal> {
    // It may come back to a namespace in which another cluster has changed and deleted it meanwhile.
    let earlier = before.into_iter().chain(home.nexus_endpoints.get(id));
    let version = earlier.map(|kept| kept.version).max().unwrap_or(0) + 1;
    if VERSION_MAX < version {
        return Err(Refusal::Precondition(format!(
            "Nexus endpoint {id} has reached the maximum version; delete and recreate it"
        )));
    }
    let kept = KeptEndpoint {
        version,
        spec: Some(spec.clone()),
        created: before.map_or(stamp.now.nanos(), |before| before.created),
        changed: stamp.now.nanos(),
        removed: 0,
    };
    let change = with(home, id, kept, stamp);
    let bytes = |n| -> usize { entries(n).map(|e| e.id.len() + e.kept.encoded_len()).sum() };
    if BYTES_MAX.max(bytes(home)) < bytes(&change.namespace) {
        return Err(Refusal::Precondition(format!(
            "the Nexus endpoints of namespace {} would exceed the limit of {BYTES_MAX} bytes",
            home.name
        )));
    }
    Ok(change)
}

fn remove(entry: Endpoint<'_>, stamp: Stamp) -> Change {
    let tombstone = KeptEndpoint {
        spec: None,
        removed: stamp.now.nanos(),
        ..*entry.kept
    };
    with(entry.home, entry.id, tombstone, stamp)
}

fn with(before: &Namespace, id: &str, kept: KeptEndpoint, stamp: Stamp) -> Change {
    let mut after = before.clone();
    after.nexus_endpoints.insert(id.to_owned(), kept);
    after.shadowed_endpoints.set(id, Marks::default());
    forget_oldest(&mut after);
    after.notification_version = stamp.notification_version;
    Change::of(Some(before), after)
}

fn forget_oldest(namespace: &mut Namespace) {
    let all = namespace.nexus_endpoints.iter();
    let tombstones = all.filter(|(_, kept)| kept.spec.is_none());
    let mut by_age: Vec<_> = tombstones.map(|(id, t)| (t.removed, id.clone())).collect();
    by_age.sort_unstable();
    for (_, id) in by_age.iter().rev().skip(TOMBSTONES_MAX) {
        namespace.nexus_endpoints.remove(id);
    }
}

/// What is no tombstone.
fn entries(home: &Namespace) -> impl Iterator<Item = Endpoint<'_>> {
    home.nexus_endpoints.iter().filter_map(move |(id, kept)| {
        let spec = kept.spec.as_ref()?;
        Some(Endpoint {
            id,
            spec,
            kept,
            home,
        })
    })
}

fn is_served(namespace: &Namespace, here: &ClusterName) -> bool {
    !namespace.is_deleted() && (!namespace.is_global || namespace.lives_in(here))
}

fn target_namespace(spec: &EndpointSpec) -> Option<&str> {
    match spec.target.as_ref()?.variant.as_ref()? {
        Variant::Worker(worker) => Some(&worker.namespace),
        Variant::External(_) => None,
    }
}

#[cfg(test)]
mod tests;

//! The layout of stored Worker Deployments, from format level 5.
//!
//! A write adds one immutable record for each deployment that it changes. The record has the
//! deployment's state and its changed versions, and names the earlier records that have the other
//! versions. The namespace row names the latest record of each deployment, so the row's
//! compare-and-set commits the change together with its replication message.
//!
//! The row itself has every deployment without a record. That is the only form below level 5.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use cluster_deployments::{DeploymentRecord, Deployments, Shared};
use prost::Message;
use proto_ids::NamespaceId;
use proto_messages::meridian::record::v1::Deployment;

/// The records that store a namespace's deployments, by deployment name. Not replicated.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeploymentRecords(pub(crate) BTreeMap<String, Arc<StoredDeployment>>);

/// A deployment as it is stored. Only `latest` is set until the records are loaded.
#[derive(Debug, Default)]
pub(crate) struct StoredDeployment {
    pub(crate) latest: RecordId,
    /// The record of each version, by build ID.
    pub(crate) locations: BTreeMap<String, RecordId>,
    pub(crate) content: Shared<DeploymentRecord>,
}

/// Identifies a record within its namespace.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct RecordId {
    /// The value of the namespace counter under which the write commits or fails.
    #[prost(int64, tag = "1")]
    pub(crate) counter: i64,
    /// Random, because concurrent writers and a restored database use a counter value twice.
    #[prost(fixed64, tag = "2")]
    pub(crate) nonce: u64,
}

/// The value of a record.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RecordValue {
    /// The deployment's state and its changed versions.
    #[prost(message, optional, tag = "1")]
    pub(crate) changes: Option<Deployment>,
    /// The record of each version, by build ID.
    #[prost(btree_map = "string, message", tag = "2")]
    pub(crate) locations: BTreeMap<String, RecordId>,
}

/// What a write has to store before it commits.
#[derive(Default)]
pub(crate) struct Staged {
    pub(crate) records: Vec<(RecordId, Bytes)>,
    /// The content of those records, by deployment name.
    pub(crate) changes: BTreeMap<String, Deployment>,
}

impl DeploymentRecords {
    /// Whether no deployment has a record.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the latest records of a row, not loaded yet.
    pub(crate) fn from_row(latest: BTreeMap<String, RecordId>) -> Self {
        let unloaded = |(name, latest)| {
            let stored = StoredDeployment {
                latest,
                ..Default::default()
            };
            (name, Arc::new(stored))
        };
        Self(latest.into_iter().map(unloaded).collect())
    }

    pub(crate) fn to_row(&self) -> BTreeMap<String, RecordId> {
        let all = self.0.iter();
        all.map(|(name, stored)| (name.clone(), stored.latest))
            .collect()
    }

    /// Returns the deployments that the row itself has to store.
    pub(crate) fn without_record(&self, all: &Deployments) -> BTreeMap<String, Deployment> {
        let all = all.records().iter();
        all.filter(|(name, _)| !self.0.contains_key(*name))
            .map(|(name, record)| (name.clone(), record.to_wire()))
            .collect()
    }

    /// Makes these the records of `wanted`, and returns the ones that are new.
    pub(crate) fn stage(
        &mut self,
        wanted: &Deployments,
        mut new_id: impl FnMut() -> RecordId,
    ) -> Staged {
        let mut staged = Staged::default();
        let mut old = std::mem::take(&mut self.0);
        for (name, content) in wanted.records() {
            let before = match old.remove(name) {
                Some(stored) if stored.content == *content => {
                    self.0.insert(name.clone(), stored);
                    continue;
                }
                other => other.unwrap_or_default(),
            };
            let (latest, changes) = (new_id(), content.changes_since(&before.content));
            let mut locations = before.locations.clone();
            locations.retain(|build_id, _| content.versions.contains_key(build_id));
            locations.extend(changes.versions.keys().map(|id| (id.clone(), latest)));
            staged.changes.insert(name.clone(), changes.clone());
            let value = RecordValue {
                changes: Some(changes),
                locations,
            };
            staged.records.push((latest, value.encode_to_vec().into()));
            let stored = StoredDeployment {
                latest,
                locations: value.locations,
                content: content.clone(),
            };
            self.0.insert(name.clone(), Arc::new(stored));
        }
        staged
    }
}

/// Records are immutable, so the latest one determines the rest.
impl PartialEq for StoredDeployment {
    fn eq(&self, other: &Self) -> bool {
        self.latest == other.latest
    }
}

impl RecordId {
    pub(crate) fn key(self, namespace: &NamespaceId) -> String {
        format!("{namespace}/{}/{}", self.counter, self.nonce)
    }

    /// Parses what follows the namespace in a key.
    pub(crate) fn parse(suffix: &str) -> Option<Self> {
        let (counter, nonce) = suffix.split_once('/')?;
        Some(Self {
            counter: counter.parse().ok()?,
            nonce: nonce.parse().ok()?,
        })
    }
}

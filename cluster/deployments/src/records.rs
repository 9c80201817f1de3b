//! The state of deployments in memory. Snapshots share the deployments and versions that they have
//! in common, so a change copies, compares and measures only what it touches.

use std::{
    collections::BTreeMap,
    ops::Deref,
    sync::{Arc, OnceLock},
};

use prost::Message;
use proto_messages::meridian::record::v1::{Deployment, DeploymentState, DeploymentVersion};

/// Deployments and their tombstones, by name.
pub type Records = BTreeMap<String, Shared<DeploymentRecord>>;

/// A deployment or its tombstone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeploymentRecord {
    /// Its routing and ownership.
    pub state: Option<DeploymentState>,
    /// Its versions and their tombstones, by build ID.
    pub versions: BTreeMap<String, Shared<DeploymentVersion>>,
}

/// A copy-on-write value that caches its size and digest.
#[derive(Clone, Debug, Default)]
pub struct Shared<T>(Arc<(T, OnceLock<Summary>)>);

/// The encoded size of a value, and a digest that is equal in clusters that have converged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) bytes: usize,
    pub(crate) digest: u64,
}

impl DeploymentRecord {
    /// Returns the state, and the versions that `before` is missing or has in another state.
    pub fn changes_since(&self, before: &Self) -> Deployment {
        let changed = (self.versions.iter())
            .filter(|(build_id, version)| before.versions.get(*build_id) != Some(*version));
        Deployment {
            state: self.state.clone(),
            versions: changed
                .map(|(build_id, version)| (build_id.clone(), DeploymentVersion::clone(version)))
                .collect(),
        }
    }

    /// Returns the stored and replicated form.
    pub fn to_wire(&self) -> Deployment {
        self.changes_since(&Self::default())
    }
}

impl From<Deployment> for DeploymentRecord {
    fn from(wire: Deployment) -> Self {
        let versions = wire.versions.into_iter();
        Self {
            state: wire.state,
            versions: versions.map(|(id, version)| (id, version.into())).collect(),
        }
    }
}

impl<T: Clone> Shared<T> {
    /// Returns the value for a change, which other snapshots do not see.
    pub(crate) fn edit(&mut self) -> &mut T {
        let (value, summary) = Arc::make_mut(&mut self.0);
        summary.take();
        value
    }
}

impl Shared<DeploymentRecord> {
    pub(crate) fn summary(&self) -> Summary {
        *self.0.1.get_or_init(|| {
            let state = self.state.as_ref().map(Message::encode_to_vec);
            let own = Summary::of(&state.unwrap_or_default());
            let versions = self.versions.iter();
            versions.fold(own, |sum, (id, version)| sum.plus(id, version.summary()))
        })
    }
}

impl Shared<DeploymentVersion> {
    fn summary(&self) -> Summary {
        *self.0.1.get_or_init(|| {
            // A payload has no canonical encoding. The stamps cover every change of the metadata.
            let mut canonical = DeploymentVersion::clone(self);
            if let Some(state) = &mut canonical.state {
                state.metadata.clear();
            }
            Summary {
                bytes: self.encoded_len(),
                ..Summary::of(&canonical.encode_to_vec())
            }
        })
    }
}

impl<T> From<T> for Shared<T> {
    fn from(value: T) -> Self {
        Self(Arc::new((value, OnceLock::new())))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.0
    }
}

impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.0 == other.0.0
    }
}

impl Summary {
    pub(crate) fn of_all(records: &Records) -> Self {
        let all = records.iter();
        all.fold(Self::default(), |sum, (name, record)| {
            sum.plus(name, record.summary())
        })
    }

    fn of(encoded: &[u8]) -> Self {
        Self {
            bytes: encoded.len(),
            digest: farmhash::fingerprint64(encoded),
        }
    }

    fn plus(self, key: &str, entry: Self) -> Self {
        let key = Self::of(key.as_bytes());
        let digests = [self.digest, key.digest, entry.digest].map(u64::to_le_bytes);
        Self {
            bytes: self.bytes + key.bytes + entry.bytes,
            digest: farmhash::fingerprint64(digests.as_flattened()),
        }
    }
}

//! The secret keys that sign a namespace's Nexus callback tokens.
//!
//! The keys are stored and replicated with the namespace, so every host of every cluster of the
//! namespace verifies the same tokens. Clusters can create a key concurrently, so the keys are a
//! set that merges by union. Releases before format level 3 drop them.

use std::fmt;

use bytes::Bytes;
use cluster_runtime::{Key, Random, Settings};
use proto_ids::FormatLevel;

use crate::{Clusters, Namespace};

pub(crate) static ACCEPT_UNSIGNED: Key<bool> = Key::new(
    "system.acceptUnsignedCallbackTokens",
    false,
    "Whether Nexus operations complete without a valid signature in their callback token. Set it \
     in every cluster before a rollback to 0.2.0, which does not sign, and remove it when the \
     operations that were pending then have ended.",
);

const KEY_BYTES: usize = 32;

/// Bounds what a peer can send. A cluster creates a key only while it has none.
const KEYS_MAX: usize = 64;

/// The keys of one namespace, sorted. Each of them is valid.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct CallbackKeys(Vec<Bytes>);

impl CallbackKeys {
    pub(crate) fn generate(random: &Random) -> Self {
        Self(vec![Bytes::copy_from_slice(&random.bytes::<KEY_BYTES>())])
    }

    /// Returns the keys.
    pub fn as_slice(&self) -> &[Bytes] {
        &self.0
    }

    /// Whether the namespace has no key yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn merge(&mut self, received: &[Bytes]) {
        *self = self.0.iter().chain(received).cloned().collect();
    }
}

impl FromIterator<Bytes> for CallbackKeys {
    fn from_iter<I: IntoIterator<Item = Bytes>>(keys: I) -> Self {
        let keys = keys.into_iter().filter(|key| key.len() == KEY_BYTES);
        // A copy, so that a key does not keep the buffer of a whole message alive.
        let mut keys: Vec<_> = keys.map(|key| Bytes::copy_from_slice(&key)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.truncate(KEYS_MAX);
        Self(keys)
    }
}

impl fmt::Debug for CallbackKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CallbackKeys({} redacted)", self.0.len())
    }
}

impl Clusters {
    /// Whether every host of this cluster preserves callback keys.
    pub(crate) fn stores_callback_keys(&self) -> bool {
        self.format_level() >= FormatLevel::V3
    }

    /// Whether every other cluster of the namespace signs callback tokens. If one does not, it can
    /// start any pending operation after a failover, with an unsigned token.
    fn peers_sign_callbacks(&self, namespace: &Namespace) -> bool {
        let here = self.current_name();
        let mut peers = namespace.clusters.iter().filter(|name| **name != here);
        peers.all(|name| {
            let level = self
                .get(name)
                .and_then(|peer| Some(peer.release.as_ref()?.format_level));
            level >= Some(FormatLevel::V3)
        })
    }

    /// Whether every host of every cluster of the namespace signs callback tokens.
    pub fn all_sign_callbacks(&self, namespace: &Namespace) -> bool {
        self.stores_callback_keys() && self.peers_sign_callbacks(namespace)
    }

    /// Returns the keys whose operations require a signed token. There are none while a host may
    /// issue unsigned tokens.
    pub fn enforced_callback_keys<'a>(
        &self,
        namespace: &'a Namespace,
        settings: &Settings,
    ) -> &'a [Bytes] {
        let is_waived = settings.get_for_namespace(&ACCEPT_UNSIGNED, namespace.name.as_str());
        match !is_waived && self.all_sign_callbacks(namespace) {
            true => namespace.callback_keys.as_slice(),
            false => &[],
        }
    }
}

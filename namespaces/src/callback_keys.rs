//! The secret keys that sign a namespace's Nexus callback tokens.
//!
//! The keys are stored and replicated with the namespace, so every host of every cluster of the
//! namespace verifies the same tokens. Clusters can create a key concurrently, so the keys are a
//! set that merges by union. Releases before format level 3 drop them.
//!
//! A retired key stays in the set, because an operation whose key is unknown needs no signature.

use std::fmt;

use bytes::Bytes;
use cluster_nexus::token::{CallbackToken, key_id};
use cluster_runtime::{Key, Random, Settings};
use namespaces_keys::{KeyRequest, KeyRoles};
use proto_ids::FormatLevel;
use tonic::Status;

use crate::{Clusters, Namespace, Refusal};

pub(crate) static ACCEPT_UNSIGNED: Key<bool> = Key::new(
    "system.acceptUnsignedCallbackTokens",
    false,
    "Whether Nexus operations complete without a valid signature in their callback token. Set it \
     in every cluster before a rollback to 0.2.0, which does not sign, and remove it when the \
     operations that were pending then have ended.",
)
.per_namespace();

const KEY_BYTES: usize = 32;

/// Bounds what a peer can send.
const KEYS_MAX: usize = 512;

/// Rotations stop here, so that the merge of concurrent ones drops no key.
const ROTATED_KEYS_MAX: usize = KEYS_MAX / 2;

/// The keys of one namespace, sorted. [`KeyRoles`] says which of them are valid.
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

impl Namespace {
    /// Returns the key that signs the tokens of new operations.
    pub fn signing_key(&self) -> Option<&Bytes> {
        let roles = KeyRoles::read(&self.data);
        let keys = self.callback_keys.as_slice();
        let named =
            (roles.signing.as_ref()).and_then(|id| keys.iter().find(|key| key_id(key) == *id));
        named.or_else(|| {
            keys.iter()
                .find(|key| !roles.retired.contains(&key_id(key)))
        })
    }

    /// Returns the key that signs this operation's token: its own while that is valid, because every
    /// cluster that knows the operation's key can verify it.
    pub fn signing_key_for(&self, token: &CallbackToken) -> Option<&Bytes> {
        let retired = KeyRoles::read(&self.data).retired;
        let own = token.operation_key(self.callback_keys.as_slice());
        own.filter(|key| !retired.contains(&key_id(key)))
            .or_else(|| self.signing_key())
    }

    /// Carries out an operator's request. `self` must still have the stored roles.
    pub(crate) fn change_callback_keys(
        &mut self,
        request: KeyRequest,
        random: &Random,
    ) -> Result<(), Refusal> {
        let mut roles = KeyRoles::read(&self.data);
        match request {
            KeyRequest::Rotate if ROTATED_KEYS_MAX <= self.callback_keys.0.len() => {
                return Err(Refusal::Precondition(format!(
                    "namespace {} has reached the limit of {ROTATED_KEYS_MAX} callback keys",
                    self.name
                )));
            }
            KeyRequest::Rotate => {
                let new = CallbackKeys::generate(random);
                roles.signing = new.0.first().map(|key| key_id(key));
                self.callback_keys.merge(&new.0);
            }
            KeyRequest::Retire => {
                let Some(signing) = &roles.signing else {
                    return Err(Refusal::Precondition(format!(
                        "the callback key of namespace {} has never been rotated; rotate it first",
                        self.name
                    )));
                };
                let ids = self.callback_keys.0.iter().map(|key| key_id(key));
                roles.retired.extend(ids.filter(|id| id != signing));
            }
        }
        self.data.extend(roles.to_data());
        Ok(())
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

    /// Checks the signature of a callback token of this namespace, unless a host may issue unsigned
    /// tokens.
    ///
    /// # Errors
    ///
    /// As [`CallbackToken::verify`], and INVALID_ARGUMENT for the signature of a retired key.
    pub fn verify_callback(
        &self,
        namespace: &Namespace,
        settings: &Settings,
        token: &CallbackToken,
    ) -> Result<(), Status> {
        let is_waived = settings.get_for_namespace(&ACCEPT_UNSIGNED, namespace.name.as_str());
        if is_waived || !self.all_sign_callbacks(namespace) {
            return Ok(());
        }
        token.verify(namespace.callback_keys.as_slice())?;
        let retired = KeyRoles::read(&namespace.data).retired;
        match &token.signature {
            Some(signature) if retired.contains(signature.key_id()) => Err(
                Status::invalid_argument("invalid callback token: its key has been retired"),
            ),
            _ => Ok(()),
        }
    }
}

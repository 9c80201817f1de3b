//! Creates and rotates the callback keys of namespaces.

use std::sync::Arc;

use namespaces_keys::{CALLBACK_KEYS_KEY, KeyRequest};
use proto_ids::{FormatLevel, NamespaceId};

use super::{Changed, Manager, Request, Write};
use crate::{
    CallbackKeys, Namespace,
    error::Refusal,
    rules::{Change, Stamp},
};

impl Manager {
    /// Gives a key to each namespace that has none, once all its clusters sign callback tokens.
    /// Such a namespace was registered by an earlier release or by Temporal.
    pub async fn create_missing_callback_keys(&self) -> Result<(), Refusal> {
        for namespace in self.0.registry.all() {
            if self.needs_callback_key(&namespace) {
                self.write(&Request::CallbackKey(&namespace.id)).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn decide_callback_key(
        &self,
        id: &NamespaceId,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = self.get_by_id(id).await?;
        if !self.needs_callback_key(&before) {
            return Ok(Write::Nothing(Changed::Unchanged(before)));
        }
        let mut after = Arc::unwrap_or_clone(before.clone());
        after.notification_version = stamp.notification_version;
        let change = Change::of(Some(&before), after);
        Ok(Write::Update(self.with_callback_key(change)))
    }

    pub(super) fn with_callback_key(&self, mut change: Change) -> Change {
        if self.0.clusters.stores_callback_keys() {
            change.namespace.callback_keys = CallbackKeys::generate(&self.0.env.random);
        }
        change
    }

    /// Replaces a request in the data of `after` with its result. The pure rules cannot, because a
    /// new key is random.
    pub(super) fn complete_key_request(
        &self,
        before: &Namespace,
        after: &mut Namespace,
    ) -> Result<(), Refusal> {
        let stored = before.data.get(CALLBACK_KEYS_KEY);
        if after.data.get(CALLBACK_KEYS_KEY) == stored {
            return Ok(());
        }
        let request = KeyRequest::read(&after.data).ok_or_else(|| {
            Refusal::Invalid(format!(
                "{CALLBACK_KEYS_KEY} can only be set to rotate or retire"
            ))
        })?;
        let (name, topology) = (&after.name, self.0.clusters.topology());
        // A standby may not have every key yet, and its change could overwrite a retirement.
        if after.is_global && !after.is_active_in(&topology.current) {
            return Err(Refusal::Precondition(format!(
                "the callback keys of namespace {name} can be changed only in its active cluster {}",
                after.active_cluster
            )));
        }
        let is_outdated = |cluster: &&_| topology.format_level(cluster) < Some(FormatLevel::V6);
        if let Some(cluster) = after.clusters.iter().find(is_outdated) {
            return Err(Refusal::Precondition(format!(
                "cluster {cluster} would keep using the old callback keys of namespace {name}, \
                 because it is not known to run Meridian 0.6.0 or later on every host"
            )));
        }
        let stored = stored.cloned().unwrap_or_default();
        after.data.insert(CALLBACK_KEYS_KEY.to_owned(), stored);
        after.change_callback_keys(request, &self.0.env.random)
    }

    fn needs_callback_key(&self, namespace: &Namespace) -> bool {
        let clusters = &self.0.clusters;
        namespace.callback_keys.is_empty()
            && !namespace.is_deleted()
            // A write during a handover would roll the switchover back.
            && !namespace.pause.is_on()
            // The write is published. A standby's record may be left over from a deletion under
            // release 0.2.0, which kept no tombstone, and would register the namespace again.
            && (!namespace.is_global || namespace.is_active_in(&clusters.current_name()))
            && clusters.all_sign_callbacks(namespace)
    }
}

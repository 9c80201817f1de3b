//! Merges the settings of a global namespace so that all clusters converge.
//!
//! Each setting is a last-writer-wins register: the retention, one key of the data, one search
//! attribute, one cluster's membership. Its stamp orders changes by failover version, then prefers
//! the active cluster's change to a concurrent change on a standby, then orders by config version.
//! The merge keeps the higher stamp per setting, so it is commutative, associative and idempotent.
//!
//! Temporal and clusters below format level 3 send no stamps, and accept only a whole record with a
//! higher config version. So a merge whose result is new to both sides raises the config version,
//! and the manager publishes the result.

mod fields;
mod registers;
mod unstamped;
mod values;

use proto_ids::{
    ClusterName, FormatLevel,
    mutant::{self, Mutant},
};
use proto_messages::{
    attributes,
    meridian::record::v1::{SettingStamp, SettingStamps},
};

use self::{
    registers::Registers,
    values::{Values, key},
};
use crate::{
    namespace::Namespace,
    rules::{Topology, VERSION_MAX, authority::PROTECTED_KEYS},
};

/// About what the stamp of a setting adds to the row, so that many tiny settings count too.
const STAMP_BYTES: usize = 64;

/// Another cluster's copy of a namespace.
pub(crate) struct Remote<'a> {
    /// The sender; `None` if an operator replays the message.
    pub source: Option<&'a ClusterName>,
    pub namespace: &'a Namespace,
    /// Temporal sends task queues in other messages, and does not replicate workflow rules.
    pub has_task_queues: bool,
    pub has_workflow_rules: bool,
}

impl Remote<'_> {
    /// Returns true if the message states the value of this setting.
    fn covers(&self, key: &str) -> bool {
        (self.has_task_queues || !key.starts_with(key::TASK_QUEUE))
            && (self.has_workflow_rules || !key.starts_with(key::WORKFLOW_RULE))
    }
}

/// Returns true if every host of this cluster preserves stamps when it rewrites a record.
pub(crate) fn stores_stamps(topology: &Topology) -> bool {
    let own = topology.clusters.get(&topology.current);
    own.and_then(|own| own.format_level) >= Some(FormatLevel::V3)
}

/// Returns the keys of the settings that differ, such as `retention` or `data/team`, in order.
pub(crate) fn changed_keys(before: &Namespace, after: &Namespace) -> Vec<String> {
    let mut keys = values::differing(&values::of(before), &values::of(after));
    keys.retain(|key| key != key::CLUSTER_ORDER);
    keys.sort_unstable();
    keys
}

/// Returns the size of the settings. It omits the clusters and the protected keys, which an operator
/// must be able to change in a namespace of any size.
pub(crate) fn tenant_bytes(namespace: &Namespace) -> usize {
    let is_operators = |key: &str| {
        key == key::CLUSTER_ORDER
            || key.starts_with(key::CLUSTER)
            || data_key(key).is_some_and(|key| PROTECTED_KEYS.contains(&key))
    };
    let values = values::of(namespace).into_iter();
    let own = values.filter(|(key, _)| !is_operators(key));
    own.map(|(key, value)| key.len() + value.len() + STAMP_BYTES)
        .sum()
}

/// Returns the key of the namespace's data that a setting's key stands for.
pub(crate) fn data_key(setting: &str) -> Option<&str> {
    setting.strip_prefix(key::DATA)
}

/// Returns the revision of the last change to a key of the namespace's data; 0 if it has no stamp.
pub(crate) fn data_revision(namespace: &Namespace, data_key: &str) -> i64 {
    let stamps = namespace.setting_stamps.as_ref();
    let stamp = stamps.and_then(|stamps| stamps.by_key.get(&format!("{}{data_key}", key::DATA)));
    stamp.map_or(0, |stamp| stamp.revision)
}

/// Gives a key of `to`'s data the value and the stamp that it has in `from`, or none.
pub(crate) fn copy_data(data_key: &str, from: Option<&Namespace>, to: &mut Namespace) {
    match from.and_then(|from| from.data.get(data_key)) {
        Some(value) => to.data.insert(data_key.to_owned(), value.clone()),
        None => to.data.remove(data_key),
    };
    let Some(stamps) = &mut to.setting_stamps else {
        return;
    };
    let key = format!("{}{data_key}", key::DATA);
    match from.and_then(|from| from.setting_stamps.as_ref()?.by_key.get(&key)) {
        Some(stamp) => stamps.by_key.insert(key, stamp.clone()),
        None => stamps.by_key.remove(&key),
    };
}

/// Gives `namespace` the settings of `other`, with their stamps.
pub(crate) fn replace(namespace: &mut Namespace, other: &Namespace) {
    Registers::read(other).write(namespace);
}

/// Gives a received namespace the stamps of its message. Invalid stamps are ignored, because a
/// failover in the same message must still be applied.
pub(crate) fn accept_stamps(
    topology: &Topology,
    received: &mut Namespace,
    stamps: Option<&SettingStamps>,
) {
    let is_valid = |stamp: &SettingStamp| {
        (0..=received.failover_version.get()).contains(&stamp.failover_version)
            && (0..=VERSION_MAX).contains(&stamp.revision)
            && (0..=stamp.revision).contains(&stamp.active_revision)
            && (0..=VERSION_MAX).contains(&stamp.missed_through)
            && stamp.replaced.len() <= registers::REPLACED_MAX
    };
    let stamps = stamps.filter(|stamps| {
        stores_stamps(topology)
            && (0..=received.config_version).contains(&stamps.base_version)
            && stamps.by_key.values().all(is_valid)
    });
    received.setting_stamps = stamps.map(|stamps| SettingStamps {
        unstamped_versions: Default::default(),
        ..stamps.clone()
    });
    mark_tagged_attributes(received);
}

/// Derives from the stamps which search attributes have tagged values.
pub(crate) fn mark_tagged_attributes(namespace: &mut Namespace) {
    let stamps = namespace.setting_stamps.iter().flat_map(|all| &all.by_key);
    let tagged = stamps.filter(|(_, stamp)| stamp.is_tagged);
    let names = tagged.filter_map(|(key, _)| key.strip_prefix(key::ATTRIBUTE));
    let aliases = &mut namespace.custom_search_attribute_aliases;
    aliases.set_tagged(names.map(str::to_owned));
}

/// Stamps the settings that `author` changed. `before` is `None` for a new namespace.
pub(crate) fn stamp_changes(
    before: Option<&Namespace>,
    after: &mut Namespace,
    author: &ClusterName,
) {
    let before = before.unwrap_or(after);
    let mut registers = Registers::read(before);
    let (old, new) = (values::of(before), values::of(after));
    let mut changed = values::differing(&old, &new);
    if changed.iter().any(|key| key.starts_with(key::ATTRIBUTE)) {
        // Otherwise an attribute that lost its field in a merge could move again.
        changed.extend(fields::relocated(&registers, &new));
    }
    changed.sort_unstable();
    changed.dedup();
    for key in changed {
        let is_new_attribute = key
            .strip_prefix(key::ATTRIBUTE)
            .is_some_and(|name| !old.contains_key(&key) && attributes::type_of(name).is_none());
        let register = registers.set(&key, new.get(&key).cloned(), after, Some(author));
        register.stamp.is_tagged |= is_new_attribute && after.is_replicated();
    }
    registers.keep_active_cluster(after);
    registers.write(after);
}

/// Merges the remote settings into `namespace`, which already has the higher failover version.
pub(crate) fn merge(topology: &Topology, namespace: &mut Namespace, remote: &Remote<'_>) {
    let (own_version, remote_version) = (namespace.config_version, remote.namespace.config_version);
    let own_values = values::of(namespace);
    if !stores_stamps(topology) || mutant::is(Mutant::SettingsReplacedWhole) {
        // Without stamps this cluster must not publish a result: it and a cluster that orders the
        // changes differently would overrule each other for ever.
        if own_version < remote_version {
            namespace.setting_stamps = None;
            let mut registers = Registers::read(namespace);
            unstamped::merge(&mut registers, &own_values, remote);
            registers.write(namespace);
            namespace.setting_stamps = None;
            mark_tagged_attributes(namespace);
            namespace.config_version = remote_version;
        }
        return;
    }
    let mut registers = Registers::read(namespace);
    let mut is_news = true;
    match remote.namespace.setting_stamps {
        Some(_) => registers.join(&Registers::read(remote.namespace)),
        None => is_news = unstamped::merge(&mut registers, &own_values, remote),
    }
    registers.keep_active_cluster(namespace);
    registers.write(namespace);

    let merged: Values = values::of(namespace);
    let missing = values::differing(&merged, &values::of(remote.namespace));
    let remote_has_it = !is_news || !missing.iter().any(|key| remote.covers(key));
    let is_published = match merged == own_values {
        true => remote_has_it || remote_version < own_version,
        false => remote_has_it && own_version < remote_version,
    };
    namespace.config_version = own_version.max(remote_version);
    // The other clusters reject messages from a cluster that has left the namespace.
    if !is_published && namespace.lives_in(&topology.current) {
        namespace.config_version = VERSION_MAX.min(namespace.config_version + 1);
    }
}

#[cfg(test)]
mod tests;

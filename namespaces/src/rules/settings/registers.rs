//! The settings of a namespace as last-writer-wins registers.
//!
//! The record stores values and stamps separately, so that earlier releases can read it. A stamp
//! carries the value only if the record has another one, as for an attribute that lost its field.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto_ids::ClusterName;
use proto_messages::meridian::record::v1::{SettingStamp, SettingStamps};

use super::{
    fields, mark_tagged_attributes,
    values::{self, Values, key},
};
use crate::namespace::Namespace;

/// The number of removed settings whose stamps are kept. A removal beyond these can be undone by a
/// message from a cluster that has not received it. The clusters still converge.
pub(super) const TOMBSTONES_MAX: usize = 256;

/// The number of earlier values that a stamp remembers.
pub(super) const REPLACED_MAX: usize = 4;

/// One setting.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Register {
    /// Its own `value` is unset.
    pub stamp: SettingStamp,
    /// `None` if the setting was removed or never set.
    pub value: Option<Bytes>,
}

/// All settings. One without an entry has no value and the base stamp.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Registers {
    base_version: i64,
    pub by_key: BTreeMap<String, Register>,
    pub unstamped_versions: BTreeMap<String, i64>,
}

impl Register {
    fn at_base(base_version: i64, value: Option<Bytes>) -> Self {
        let stamp = SettingStamp {
            revision: base_version,
            ..Default::default()
        };
        Self { stamp, value }
    }

    pub fn rank(&self) -> (i64, i64, i64) {
        let stamp = &self.stamp;
        (
            stamp.failover_version,
            stamp.active_revision,
            stamp.revision,
        )
    }

    /// Returns true if the setting has not changed since the namespace got stamps.
    pub fn is_base(&self) -> bool {
        self.stamp.failover_version == 0
    }

    /// A total order. Of two changes with equal stamps, a value beats a removal.
    fn order(&self) -> impl Ord {
        let stamp = &self.stamp;
        let rest = (stamp.is_tagged, &stamp.replaced, stamp.missed_through);
        (self.rank(), &self.value, rest)
    }
}

impl Registers {
    pub fn read(namespace: &Namespace) -> Self {
        let stamps = namespace.setting_stamps.clone().unwrap_or(SettingStamps {
            base_version: namespace.config_version,
            ..Default::default()
        });
        let base_version = stamps.base_version;
        let values = values::of(namespace).into_iter();
        let by_key = values.map(|(key, value)| (key, Register::at_base(base_version, Some(value))));
        let mut registers = Self {
            base_version,
            by_key: by_key.collect(),
            unstamped_versions: stamps.unstamped_versions,
        };
        for (key, mut stamp) in stamps.by_key {
            let can_differ = key.starts_with(key::ATTRIBUTE) || key == key::CLUSTER_ORDER;
            let register = registers.entry(&key);
            if let Some(value) = stamp.value.take().filter(|_| can_differ) {
                register.value = Some(value);
            }
            if 0 < stamp.failover_version {
                register.stamp = stamp;
            }
        }
        registers
    }

    /// Replaces the settings and stamps of the namespace.
    pub fn write(mut self, namespace: &mut Namespace) {
        self.drop_oldest_tombstones();
        let registers = self.by_key.iter();
        let wanted: Values = registers
            .filter_map(|(key, register)| Some((key.clone(), register.value.clone()?)))
            .collect();
        values::apply(&wanted, namespace);
        namespace.custom_search_attribute_aliases = fields::assign(&self);
        let stored = values::of(namespace);
        let stamps = self.by_key.into_iter().filter_map(|(key, register)| {
            let is_base = register.is_base();
            let value = register.value.filter(|v| stored.get(&key) != Some(v));
            let is_needed = !is_base || value.is_some();
            is_needed.then_some((
                key,
                SettingStamp {
                    value,
                    ..register.stamp
                },
            ))
        });
        namespace.setting_stamps = Some(SettingStamps {
            base_version: self.base_version,
            by_key: stamps.collect(),
            unstamped_versions: self.unstamped_versions,
        });
        mark_tagged_attributes(namespace);
    }

    pub fn entry(&mut self, key: &str) -> &mut Register {
        let unset = Register::at_base(self.base_version, None);
        self.by_key.entry(key.to_owned()).or_insert(unset)
    }

    /// Keeps the later change of each setting.
    pub fn join(&mut self, other: &Self) {
        let keys: BTreeSet<_> = self
            .by_key
            .keys()
            .chain(other.by_key.keys())
            .cloned()
            .collect();
        let unset = Register::at_base(other.base_version, None);
        for key in keys {
            let theirs = other.by_key.get(&key).unwrap_or(&unset);
            let ours = self.entry(&key);
            if ours.order() < theirs.order() {
                ours.clone_from(theirs);
            }
        }
        self.base_version = self.base_version.max(other.base_version);
    }

    /// Records a change that `author` made, after which its copy of the namespace was `at`. The new
    /// stamp is higher than the old one.
    pub fn set(
        &mut self,
        key: &str,
        value: Option<Bytes>,
        at: &Namespace,
        author: Option<&ClusterName>,
    ) -> &mut Register {
        let register = self.entry(key);
        let stamp = &mut register.stamp;
        stamp.revision = at.config_version.max(stamp.revision + 1);
        if stamp.failover_version < at.failover_version.get() {
            stamp.failover_version = at.failover_version.get();
            stamp.active_revision = 0;
        }
        if author.is_some_and(|author| at.is_active_in(author)) {
            stamp.active_revision = stamp.revision;
        }
        stamp
            .replaced
            .insert(0, fingerprint(register.value.as_ref()));
        stamp.replaced.truncate(REPLACED_MAX);
        stamp.missed_through = 0;
        stamp.is_tagged &= value.is_some();
        register.value = value;
        register
    }

    /// Makes the failover outrank any earlier removal of the active cluster from the cluster list.
    pub fn keep_active_cluster(&mut self, namespace: &Namespace) {
        let member = Register {
            stamp: SettingStamp {
                failover_version: namespace.failover_version.get(),
                ..Default::default()
            },
            value: Some(Bytes::new()),
        };
        let register = self.entry(&format!("{}{}", key::CLUSTER, namespace.active_cluster));
        if register.rank() < member.rank() {
            *register = member;
        }
    }

    fn drop_oldest_tombstones(&mut self) {
        let removed = self.by_key.iter().filter(|(_, r)| r.value.is_none());
        let mut by_age: Vec<_> = removed
            .map(|(key, r)| (r.stamp.failover_version, r.stamp.revision, key.clone()))
            .collect();
        by_age.sort_unstable();
        for (_, _, key) in by_age.iter().rev().skip(TOMBSTONES_MAX) {
            self.by_key.remove(key);
        }
    }
}

pub(super) fn fingerprint(value: Option<&Bytes>) -> u64 {
    value.map_or(0, |value| farmhash::fingerprint64(value))
}

//! A namespace's policy of automatic failover, and the changes that its witness must learn first.
//!
//! The policy is a key of the namespace's data, so it replicates and merges like any other setting.

use std::{collections::HashMap, time::Duration};

use async_trait::async_trait;
use namespaces_keys::{AUTOMATIC_FAILOVER_KEY, DURABILITY_KEY, Policy, Setting};
use proto_ids::{ClusterName, Timestamp};

use crate::{error::Refusal, namespace::Namespace};

/// The witness, as far as changes of namespaces need it.
#[async_trait]
pub trait Revoker: Send + Sync {
    /// Ends "in sync" in the namespace's register, before `after` is stored.
    async fn revoke(&self, before: &Namespace, after: &Namespace) -> Result<(), Refusal>;
}

impl Namespace {
    /// Returns the stored setting. One that this release cannot read counts as overridden.
    pub fn automatic_setting(&self) -> Setting {
        Setting::read(&self.data).unwrap_or(Setting::Overridden)
    }

    /// Returns the setting as it is stored, which the witness's register repeats.
    pub fn stored_policy(&self) -> Option<&str> {
        self.data.get(AUTOMATIC_FAILOVER_KEY).map(String::as_str)
    }

    /// Returns the policy, if it is on and the namespace has a synchronous standby.
    pub fn automatic_policy(&self) -> Option<Policy> {
        self.synchronous()?.standby?;
        match self.automatic_setting() {
            Setting::On(policy) => Some(policy),
            Setting::Off | Setting::Overridden => None,
        }
    }

    /// Returns how long the last forced failover still prevents an automatic one.
    pub fn automatic_cooldown(&self, now: Timestamp) -> Option<Duration> {
        let passed = now.since(self.last_forced_failover()?);
        let left = self.automatic_policy()?.interval.saturating_sub(passed);
        (!left.is_zero()).then_some(left)
    }

    /// Returns the other cluster of the synchronous pair, if `here` is one of the two.
    pub fn synchronous_peer(&self, here: &ClusterName) -> Option<&ClusterName> {
        match self.synchronous()?.standby? {
            standby if standby == here => Some(&self.active_cluster),
            standby => self.is_active_in(here).then_some(standby),
        }
    }

    /// Whether a change to `after` could end the guarantee behind the register's back. A switchover
    /// cannot: both clusters still have every write.
    pub(crate) fn needs_revocation(&self, after: &Self) -> bool {
        let is_changed = |key: &str| self.data.get(key) != after.data.get(key);
        self.automatic_policy().is_some()
            && after.automatic_setting() != Setting::Overridden
            && (self.rewind_version != after.rewind_version
                || is_changed(DURABILITY_KEY)
                || is_changed(AUTOMATIC_FAILOVER_KEY))
    }
}

/// Whether a namespace's data, or an update's, turns automatic failover off without the witness.
pub fn overrides_witness(data: &HashMap<String, String>) -> bool {
    Setting::read(data) == Ok(Setting::Overridden)
}

/// Validates a change of the policy.
pub(crate) fn check(
    here: &ClusterName,
    before: Option<&Namespace>,
    after: &Namespace,
) -> Result<(), Refusal> {
    let stored = before.and_then(|before| before.data.get(AUTOMATIC_FAILOVER_KEY));
    if after.data.get(AUTOMATIC_FAILOVER_KEY) == stored {
        return Ok(());
    }
    let name = &after.name;
    let wanted = Setting::read(&after.data).map_err(|error| Refusal::Invalid(error.to_string()))?;
    let problem = match wanted {
        Setting::Overridden => return Ok(()),
        _ if before.is_some() && !after.is_active_in(here) => format!(
            "automatic failover of namespace {name} can be changed only in its active cluster {}",
            after.active_cluster
        ),
        Setting::On(_) if after.automatic_policy().is_none() => format!(
            "namespace {name} has no synchronous standby, so an automatic failover would lose \
             acknowledged writes. Run `meridian namespace update --durability sync` for it first"
        ),
        _ => return Ok(()),
    };
    Err(Refusal::Precondition(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(pairs: &[(&str, &str)]) -> Namespace {
        let all = [
            (DURABILITY_KEY, "sync:west,east"),
            (AUTOMATIC_FAILOVER_KEY, "on"),
        ];
        let all = all.iter().chain(pairs);
        Namespace {
            data: all
                .map(|&(key, value)| (key.into(), value.into()))
                .collect(),
            is_global: true,
            clusters: vec!["west".into(), "east".into()],
            active_cluster: "west".into(),
            ..Default::default()
        }
    }

    #[test]
    fn only_an_override_and_a_switchover_bypass_the_witness() {
        let before = with(&[]);
        let mut moved = with(&[]);
        (moved.active_cluster, moved.failover_version) = ("east".into(), 2.into());
        assert!(!before.needs_revocation(&moved));
        moved.rewind_version = 2.into();
        assert!(before.needs_revocation(&moved));
        assert!(before.needs_revocation(&with(&[(DURABILITY_KEY, "async")])));
        assert!(before.needs_revocation(&with(&[(AUTOMATIC_FAILOVER_KEY, "off")])));
        assert!(!before.needs_revocation(&with(&[(AUTOMATIC_FAILOVER_KEY, "override")])));
        assert!(!before.needs_revocation(&with(&[("team", "payments")])));
    }

    #[test]
    fn a_standby_accepts_only_an_override() {
        let set = |here: &str, value| {
            check(
                &here.into(),
                Some(&with(&[])),
                &with(&[(AUTOMATIC_FAILOVER_KEY, value)]),
            )
            .is_ok()
        };
        assert!(set("east", "override") && set("west", "off"));
        assert!(!set("east", "off") && !set("west", "always"));
    }
}

//! A namespace's worker reconnect timeout: how long workers have to call a cluster that has taken over,
//! before their activity attempts time out.
//!
//! The timeout is a key of the namespace's data, so it replicates and merges like any other setting.

use std::time::Duration;

use namespaces_keys::{RECONNECT_TIMEOUT_KEY, ReconnectSetting};
use proto_ids::{ClusterName, FailoverVersion, FormatLevel};

use crate::{
    error::Refusal,
    namespace::Namespace,
    rules::{Topology, settings},
};

/// The setting, when it is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReconnectTimeout {
    /// The time that workers have.
    pub duration: Duration,
    /// Changes with the setting. Nothing is recorded while the setting is off, so the results of one
    /// revision are not valid for another.
    pub revision: i64,
}

/// The period after one takeover in which workers must reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReconnectWindow {
    /// The failover version of the takeover.
    pub failover_version: FailoverVersion,
    /// Its length.
    pub timeout: ReconnectTimeout,
}

impl Namespace {
    /// Returns the worker reconnect timeout. A value that this release would refuse counts as off.
    pub fn reconnect_timeout(&self) -> Option<ReconnectTimeout> {
        Some(ReconnectTimeout {
            duration: ReconnectSetting::timeout(&self.data)?,
            revision: settings::data_revision(self, RECONNECT_TIMEOUT_KEY),
        })
    }

    /// Returns the window, if the timeout is on and this cluster became active without a handover.
    /// It stays the same after its time has passed.
    pub fn reconnect_window(&self, here: &ClusterName) -> Option<ReconnectWindow> {
        if self.rewind_version != self.failover_version || !self.is_active_in(here) {
            return None;
        }
        Some(ReconnectWindow {
            failover_version: self.failover_version,
            timeout: self.reconnect_timeout()?,
        })
    }
}

/// Validates a change of the timeout. `before` is `None` for a new namespace.
pub(crate) fn check(
    topology: &Topology,
    before: Option<&Namespace>,
    after: &Namespace,
) -> Result<(), Refusal> {
    let stored = before.and_then(|before| before.data.get(RECONNECT_TIMEOUT_KEY));
    if after.data.get(RECONNECT_TIMEOUT_KEY) == stored {
        return Ok(());
    }
    let wanted = ReconnectSetting::read(&after.data);
    if wanted.map_err(|error| Refusal::Invalid(error.to_string()))? == ReconnectSetting::Off {
        return Ok(());
    }
    if !after.is_replicated() {
        return Err(Refusal::Precondition(format!(
            "namespace {} has only one cluster; add a standby before you set a worker reconnect timeout",
            after.name
        )));
    }
    let is_outdated = |name: &&ClusterName| topology.format_level(name) < Some(FormatLevel::V6);
    match after.clusters.iter().find(is_outdated) {
        Some(cluster) => Err(Refusal::Precondition(format!(
            "cluster {cluster} would ignore the worker reconnect timeout of namespace {}, because it \
             is not known to run Meridian 0.6.0 or later on every host. Upgrade or connect it first",
            after.name
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proto_ids::Release;

    use super::*;
    use crate::ClusterInfo;

    fn namespace(value: &str) -> Namespace {
        Namespace {
            data: [(RECONNECT_TIMEOUT_KEY.to_owned(), value.to_owned())].into(),
            is_global: true,
            clusters: vec!["west".into(), "east".into()],
            active_cluster: "west".into(),
            ..Default::default()
        }
    }

    fn topology(peer: Option<FormatLevel>) -> Topology {
        let west = ClusterInfo {
            format_level: Some(FormatLevel::V6),
            ..Default::default()
        };
        let east = ClusterInfo {
            release: peer.map(Release::unannounced),
            ..Default::default()
        };
        Topology {
            current: "west".into(),
            clusters: [
                ("west".into(), Arc::new(west)),
                ("east".into(), Arc::new(east)),
            ]
            .into(),
        }
    }

    #[test]
    fn only_off_and_durations_within_the_limits_are_accepted() {
        let is_accepted =
            |value| check(&topology(Some(FormatLevel::V6)), None, &namespace(value)).is_ok();
        for value in ["off", "1s", "1h", "2m30s"] {
            assert!(is_accepted(value), "{value}");
        }
        for value in ["", "on", "0", "5", "-5s", "999ms", "1h1s"] {
            assert!(!is_accepted(value), "{value}");
            assert_eq!(namespace(value).reconnect_timeout(), None, "{value}");
        }
    }

    #[test]
    fn every_cluster_must_honour_a_new_timeout() {
        let on = namespace("5s");
        for peer in [None, Some(FormatLevel::V5)] {
            let topology = topology(peer);
            assert!(check(&topology, None, &on).is_err());
            assert!(check(&topology, Some(&on), &on).is_ok());
            assert!(check(&topology, Some(&on), &namespace("off")).is_ok());
        }
    }

    #[test]
    fn only_a_takeover_opens_a_window_and_only_in_the_active_cluster() {
        let mut namespace = namespace("5s");
        namespace.failover_version = 11.into();
        namespace.rewind_version = 2.into();
        assert_eq!(namespace.reconnect_window(&"west".into()), None);
        namespace.rewind_version = 11.into();
        assert!(namespace.reconnect_window(&"west".into()).is_some());
        assert_eq!(namespace.reconnect_window(&"east".into()), None);
    }
}

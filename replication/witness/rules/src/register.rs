//! What the witness holds for one namespace.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a register authorises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The standby has every acknowledged write, and may take over.
    InSync,
    /// The active cluster may acknowledge writes without the standby.
    Alone,
    /// The standby has won, and may make itself active.
    TakenOver,
    /// An operator or a recovery has ended "in sync".
    #[default]
    Revoked,
}

/// The register of one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Register {
    /// Rises with each write, so that a delayed compare-and-set finds another value.
    pub serial: u64,
    /// The failover version.
    pub version: i64,
    /// The active cluster.
    pub active: String,
    /// What it authorises.
    pub state: State,
    /// The [`crate::Row::epoch`] for which the state was written. Empty if the row had none.
    pub epoch: String,
    /// The policy that both clusters had when it was armed.
    pub policy: String,
    /// The session of each cluster's heartbeat when it was armed.
    pub sessions: BTreeMap<String, String>,
}

impl Register {
    /// Decodes [`Self::epoch`].
    pub(crate) fn epoch(&self) -> Option<&str> {
        (!self.epoch.is_empty()).then_some(&self.epoch)
    }

    /// Returns a copy with the next serial.
    pub fn following(previous: Option<&Self>) -> Self {
        let mut next = previous.cloned().unwrap_or_default();
        next.serial = next.serial.wrapping_add(1);
        next
    }

    /// Returns the register that must be written before a cluster with failover version `known`
    /// forces a failover or changes the durability or the policy. `None` means that another cluster
    /// has taken over, which this one has to learn first.
    pub fn revoked(
        previous: Option<&Self>,
        known: i64,
        (version, active): (i64, &str),
    ) -> Option<Self> {
        let mut next = Self::following(previous);
        if next.state == State::TakenOver && known < next.version && next.active != active {
            return None;
        }
        if version == known {
            next.policy.clear();
        }
        if next.version <= version {
            (next.version, next.active) = (version, active.to_owned());
        }
        next.state = State::Revoked;
        Some(next)
    }
}

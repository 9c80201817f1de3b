//! Changes of which cluster may write: handovers and failovers, and the row that they apply to.

use std::time::Duration;

use namespaces_keys::{DURABILITY_KEY, DatabasePair, PhaseRecord, SyncPair, SyncPhase};
use proto_ids::{ClusterName, FormatLevel, Timestamp};

use crate::{
    Fences, Pause,
    error::Refusal,
    namespace::Namespace,
    rules::{change::Stamp, directory::Topology, failover, handover},
};

/// How long a handover may last when its caller names nothing shorter, as Temporal's own does.
pub const HANDOVER_MAX: Duration = Duration::from_secs(30);

/// What an update does to the right to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Transition {
    /// Nothing.
    #[default]
    None,
    /// Pauses writes for at most this long, and never longer than [`HANDOVER_MAX`]. A handover that
    /// has begun keeps its deadline.
    BeginHandover(Duration),
    /// Resumes writes in the same cluster.
    EndHandover,
    /// Makes this cluster the active one, which also ends a pause.
    Activate(ClusterName, Activation),
    /// Ends this cluster's handover of a synchronous namespace, and gives the guarantee to two other
    /// clusters in the same write.
    ActivatePair(Box<NewPair>),
}

/// Two clusters that a comparison has found complete while writes were paused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPair {
    /// The cluster that becomes active.
    pub active: ClusterName,
    /// The cluster that confirms its writes.
    pub standby: ClusterName,
    /// The ids of their databases, as they were before the comparison.
    pub databases: [String; 2],
}

/// What is known about the writes that a new active cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activation {
    /// Only what the row shows: nothing is lost if this cluster ends its own handover.
    Requested,
    /// Another cluster reports the end of its switchover, which has lost nothing.
    Announced,
    /// It has every acknowledged write, although the old cluster may have unconfirmed ones.
    InSync,
}

/// The row that an update may change. Any other row refuses it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Expected {
    /// Any row.
    #[default]
    Any,
    /// The row with this `notification_version`.
    Version(i64),
    /// A row that is still in the handover with this deadline. Its settings may have changed.
    Handover(Timestamp),
}

impl Expected {
    pub(super) fn check(self, stored: &Namespace) -> Result<(), Refusal> {
        let is_met = match self {
            Self::Any => true,
            Self::Version(version) => version == stored.notification_version,
            Self::Handover(until) => Some(until) == stored.pause.deadline(),
        };
        if is_met {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "namespace {} was modified concurrently; retry the request",
            stored.name
        )))
    }
}

impl Transition {
    /// Makes `cluster` active, with no evidence beyond the row.
    pub fn activate(cluster: impl Into<ClusterName>) -> Self {
        Self::Activate(cluster.into(), Activation::Requested)
    }

    /// Refuses to change the pause after a rollback, which only a new failover version may end.
    pub(super) fn check(&self, stored: &Namespace) -> Result<(), Refusal> {
        match self {
            Self::BeginHandover(_) | Self::EndHandover if stored.is_held_since_restore() => {
                Err(Refusal::Precondition(format!(
                    "namespace {} is blocked because this cluster's database was restored from a \
                     backup; run `meridian namespace failover` to unblock it",
                    stored.name
                )))
            }
            _ => Ok(()),
        }
    }

    /// Applies it to `after`, which is `before` with the update's other changes.
    pub(super) fn apply(
        &self,
        topology: &Topology,
        before: &Namespace,
        after: &mut Namespace,
        stamp: Stamp,
    ) -> Result<(), Refusal> {
        match self {
            Self::None => {}
            Self::BeginHandover(_) if after.pause.is_on() => {}
            Self::BeginHandover(limit) => {
                handover::check(after)?;
                let until = stamp.now.plus(HANDOVER_MAX.min(*limit));
                after.pause = Pause::Handover { until };
            }
            Self::EndHandover => after.pause = Pause::None,
            Self::Activate(to, _) if !after.is_global => after.active_cluster = to.clone(),
            Self::Activate(to, activation) => {
                failover::fail_over(topology, after, to, stamp)?;
                match activation {
                    Activation::Announced if !before.is_held_since_restore() => {
                        after.rewind_version = before.rewind_version;
                        after.fences = before.fences.after_switchover(topology);
                    }
                    Activation::InSync if can_fence(topology, before, to) => {
                        after.fences = Fences::after_takeover(topology, before);
                    }
                    Activation::Requested | Activation::Announced | Activation::InSync => {}
                }
            }
            Self::ActivatePair(pair) => {
                pair.check(&topology.current, before)?;
                failover::fail_over(topology, after, &pair.active, stamp)?;
                pair.store(after);
            }
        }
        Ok(())
    }
}

impl NewPair {
    /// The former standby must have lost its guarantee first. It could otherwise take over from
    /// this cluster after the new pair has acknowledged writes.
    fn check(&self, here: &ClusterName, before: &Namespace) -> Result<(), Refusal> {
        let is_ready = before.is_in_planned_handover()
            && before.is_active_in(here)
            && before.lives_in(&self.standby)
            && (before.synchronous()).is_some_and(|sync| sync.phase != SyncPhase::Guaranteed);
        if is_ready {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "the clusters or the durability of namespace {} have changed during the switchover",
            before.name
        )))
    }

    fn store(&self, after: &mut Namespace) {
        let pair = SyncPair::new(self.active.as_str(), self.standby.as_str());
        let [one, other] = &self.databases;
        let databases = DatabasePair::new(one, other);
        let phase = PhaseRecord::guaranteed(after.failover_version, databases, None);
        (after.data).insert(DURABILITY_KEY.to_owned(), pair.to_string());
        after.data.extend(phase.to_data());
        after.config_version += 1;
    }
}

/// Whether `to` is this cluster, has confirmed the old cluster's writes, and can store the fence.
fn can_fence(topology: &Topology, before: &Namespace, to: &ClusterName) -> bool {
    let level = topology.clusters.get(to).and_then(|own| own.format_level);
    *to == topology.current
        && before.confirming_standby() == Some(to)
        && Some(FormatLevel::V6) <= level
}

//! Whether a cluster may write to a namespace now. Pure.

use proto_ids::ClusterName;

use crate::namespace::Namespace;

/// The right to write, or the first reason against it in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteRight {
    /// Another cluster is active.
    Standby,
    /// The namespace is a copy that does not have all its runs yet.
    Filling,
    /// The database went back in time. The pause can last until an operator acts.
    PausedAfterRollback,
    /// The host has not asked its peers since a start or a freeze, so its view may be outdated.
    AwaitingPeers,
    /// A switchover is draining replication.
    Handover,
    /// The standby of a synchronous namespace has not confirmed earlier writes in time.
    AwaitingStandby,
    /// Nothing prevents a write.
    Granted,
}

/// What only a history host knows about a namespace. Other services use the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostView {
    /// A switchover's barrier is up, perhaps before the host has learned of the handover.
    pub is_frozen: bool,
    /// See [`WriteRight::AwaitingPeers`].
    pub awaits_peers: bool,
    /// See [`WriteRight::AwaitingStandby`].
    pub awaits_standby: bool,
}

impl WriteRight {
    /// Whether this cluster is active, but a handover or a rollback has paused its writes.
    pub fn is_paused(self) -> bool {
        matches!(self, Self::Handover | Self::PausedAfterRollback)
    }
}

impl Namespace {
    /// Returns the right of a host in the cluster `here`.
    pub fn write_right(&self, here: &ClusterName, host: HostView) -> WriteRight {
        if !self.is_active_in(here) {
            WriteRight::Standby
        } else if self.is_filling() {
            WriteRight::Filling
        } else if self.is_paused_in(here) {
            WriteRight::PausedAfterRollback
        } else if host.awaits_peers {
            WriteRight::AwaitingPeers
        } else if self.pause.is_on() || host.is_frozen {
            WriteRight::Handover
        } else if host.awaits_standby {
            WriteRight::AwaitingStandby
        } else {
            WriteRight::Granted
        }
    }
}

#[cfg(test)]
mod tests {
    use proto_ids::Timestamp;

    use super::{WriteRight::*, *};
    use crate::Pause;

    #[test]
    fn each_reason_appears_when_the_ones_before_it_are_gone() {
        type Remove = fn(&mut Namespace, &mut HostView);
        let mut namespace = Namespace {
            is_global: true,
            active_cluster: "east".into(),
            pause: Pause::Rollback {
                resumes_itself: false,
            },
            ..Default::default()
        };
        let mut host = HostView {
            is_frozen: true,
            awaits_peers: true,
            awaits_standby: true,
        };
        let reasons: [(WriteRight, Remove); 7] = [
            (Standby, |n, _| n.active_cluster = "west".into()),
            (PausedAfterRollback, |n, _| {
                n.pause = Pause::Handover {
                    until: Timestamp::ZERO,
                }
            }),
            (AwaitingPeers, |_, host| host.awaits_peers = false),
            (Handover, |n, _| n.pause = Pause::None),
            (Handover, |_, host| host.is_frozen = false),
            (AwaitingStandby, |_, host| host.awaits_standby = false),
            (Granted, |_, _| ()),
        ];
        for (expected, remove) in reasons {
            assert_eq!(namespace.write_right(&"west".into(), host), expected);
            remove(&mut namespace, &mut host);
        }
    }
}

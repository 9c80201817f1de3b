//! Who may make which change of a namespace.
//!
//! The rule compares the stored row before and after, inside the transaction. So it does not matter
//! how a request expresses a change, and a value that a tool only sends back needs no permission.

use std::fmt;

use crate::{
    AUTOMATIC_FAILOVER_KEY, BACKUP_KEY, CALLBACK_KEYS_KEY, DURABILITY_KEY, MOVE_KEY,
    RECONNECT_TIMEOUT_KEY, REPLICATION_PAUSE_KEY, SYNC_PHASE_KEY, error::Refusal,
    namespace::Namespace,
};

/// The keys of a namespace's data that are not the tenant's.
pub(crate) const PROTECTED_KEYS: [&str; 8] = [
    BACKUP_KEY,
    CALLBACK_KEYS_KEY,
    DURABILITY_KEY,
    SYNC_PHASE_KEY,
    AUTOMATIC_FAILOVER_KEY,
    RECONNECT_TIMEOUT_KEY,
    REPLICATION_PAUSE_KEY,
    MOVE_KEY,
];

/// Those that release 0.5.0 does not know.
const LATER_KEYS: [&str; 4] = [
    BACKUP_KEY,
    CALLBACK_KEYS_KEY,
    RECONNECT_TIMEOUT_KEY,
    MOVE_KEY,
];

/// On whose behalf a change is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authority {
    /// An admin of this namespace only.
    Tenant {
        /// False if the cluster reserves failovers for its own admins.
        may_fail_over: bool,
    },
    /// An admin of the whole cluster. Without authorization, every caller of a guarded port is one.
    ClusterAdmin,
    /// Any caller of a port that other machines can reach, and that authenticates nobody.
    Anonymous,
    /// Another cluster, which has applied this rule to its own callers.
    Peer,
    /// A Meridian cluster of release 0.5.0. Its tenants can set the keys that it does not know.
    PeerWithoutBackups,
    /// A Temporal cluster, or a Meridian cluster before 0.5.0. Its tenants can set any key.
    PeerWithoutSync,
    /// This cluster's own jobs and operations.
    Server,
}

/// A change that not every authority may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtectedChange {
    /// The value of a key that begins with `meridian.`.
    Key(&'static str),
    /// A synchronous namespace loses its standby.
    StandbyRemoval,
    /// Another cluster becomes active, or a paused one resumes under a new version.
    Failover,
    /// A failover that claims to end another cluster's switchover. It is not recorded as forced, keeps
    /// the guarantee, and does not inform the witness.
    Announcement,
}

impl Authority {
    /// The rule.
    pub fn allows(self, change: ProtectedChange) -> bool {
        match (self, change) {
            (Self::Server | Self::Peer | Self::ClusterAdmin, _) => true,
            (Self::Tenant { may_fail_over }, ProtectedChange::Failover) => may_fail_over,
            (Self::Tenant { .. }, _) => false,
            // Such a port refuses the backup service too.
            (Self::Anonymous, change) => change != ProtectedChange::Key(BACKUP_KEY),
            (Self::PeerWithoutBackups, ProtectedChange::Key(key)) => !LATER_KEYS.contains(&key),
            (Self::PeerWithoutBackups, _) => true,
            // Its drills pause replication with this key. It would not honour the others.
            (Self::PeerWithoutSync, ProtectedChange::Key(key)) => key == REPLICATION_PAUSE_KEY,
            (Self::PeerWithoutSync, _) => true,
        }
    }

    /// Refuses the first change from `before` to `after` that this authority may not make.
    pub(crate) fn check(
        self,
        before: Option<&Namespace>,
        after: &Namespace,
    ) -> Result<(), Refusal> {
        let changes = protected_changes(before, after);
        match changes.into_iter().find(|change| !self.allows(*change)) {
            Some(change) => Err(Refusal::NeedsClusterAdmin(change)),
            None => Ok(()),
        }
    }
}

/// `before` is `None` for a new namespace.
fn protected_changes(before: Option<&Namespace>, after: &Namespace) -> Vec<ProtectedChange> {
    let keys = PROTECTED_KEYS.into_iter();
    let keys = keys.filter(|key| before.and_then(|n| n.data.get(*key)) != after.data.get(*key));
    let mut changes = Vec::from_iter(keys.map(ProtectedChange::Key));
    let Some(before) = before.filter(|before| before.is_global) else {
        return changes;
    };
    let standby = before.synchronous().and_then(|sync| sync.standby);
    if standby.is_some_and(|standby| !after.lives_in(standby)) {
        changes.push(ProtectedChange::StandbyRemoval);
    }
    if before.failover_version != after.failover_version {
        // The server, not the caller, lowers the phase when a restored cluster resumes.
        changes.retain(|change| *change != ProtectedChange::Key(SYNC_PHASE_KEY));
        changes.push(ProtectedChange::Failover);
        let is_forced = before.rewind_version != after.rewind_version;
        if !is_forced && !before.is_in_planned_handover() {
            changes.push(ProtectedChange::Announcement);
        }
    }
    changes
}

impl fmt::Display for ProtectedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, "a change of {key}"),
            Self::StandbyRemoval => f.write_str("the removal of the synchronous standby"),
            Self::Failover => f.write_str("a change of the active cluster"),
            Self::Announcement => f.write_str("the announcement of a switchover"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Authority::*, *};
    use crate::{
        PhaseRecord, SyncPhase,
        rules::{Activation, Expected, Stamp, Transition, Update, samples, update},
    };

    const TENANT: Authority = Tenant {
        may_fail_over: true,
    };
    const RESTRICTED: Authority = Tenant {
        may_fail_over: false,
    };
    const ALL: [Authority; 6] = [
        RESTRICTED,
        TENANT,
        PeerWithoutSync,
        ClusterAdmin,
        Peer,
        Server,
    ];
    const TRUSTED: &[Authority] = &[ClusterAdmin, Peer, Server];
    const NO_TENANT: &[Authority] = &[PeerWithoutSync, ClusterAdmin, Peer, Server];

    fn in_phase(phase: SyncPhase) -> Namespace {
        let mut namespace = samples::global("west");
        namespace.data = PhaseRecord::new(phase, namespace.failover_version).to_data();
        (namespace.data).insert(DURABILITY_KEY.into(), "sync:west,east".into());
        namespace
    }

    fn allowed(before: &Namespace, change: impl FnOnce(&mut Namespace)) -> Vec<Authority> {
        let mut after = before.clone();
        change(&mut after);
        let may = |authority: &Authority| authority.check(Some(before), &after).is_ok();
        ALL.into_iter().filter(may).collect()
    }

    fn fail_over(namespace: &mut Namespace, activation: Activation) {
        let wanted = Update::of(
            Transition::Activate("east".into(), activation),
            Expected::Any,
        );
        let stamp = Stamp {
            now: Default::default(),
            notification_version: 1,
            bounds: crate::rules::Bounds::DEFAULT,
        };
        let change = update(&samples::topology("east"), namespace, wanted, stamp);
        *namespace = change.unwrap().unwrap().namespace;
    }

    #[test]
    fn every_field_with_every_authority_in_every_phase() {
        for phase in [
            SyncPhase::CatchingUp,
            SyncPhase::Enforced,
            SyncPhase::Guaranteed,
        ] {
            let before = &in_phase(phase);
            let set =
                |key: &str| allowed(before, |n| drop(n.data.insert(key.into(), "new".into())));
            for key in [
                CALLBACK_KEYS_KEY,
                DURABILITY_KEY,
                SYNC_PHASE_KEY,
                AUTOMATIC_FAILOVER_KEY,
                RECONNECT_TIMEOUT_KEY,
                MOVE_KEY,
            ] {
                assert_eq!(set(key), TRUSTED, "{key} in {phase:?}");
            }
            assert_eq!(set(REPLICATION_PAUSE_KEY), NO_TENANT);
            assert_eq!(allowed(before, |n| n.clusters.truncate(1)), NO_TENANT);
            assert_eq!(
                allowed(before, |n| fail_over(n, Activation::Announced)),
                NO_TENANT
            );
            assert_eq!(
                allowed(before, |n| fail_over(n, Activation::Requested)),
                ALL[1..]
            );

            assert_eq!(set("team"), ALL);
            assert_eq!(allowed(before, |n| n.description = "new".into()), ALL);
            assert_eq!(allowed(before, |n| n.retention *= 2), ALL);
            assert_eq!(allowed(before, |n| n.clusters.push("north".into())), ALL);
        }
    }

    #[test]
    fn no_path_that_refuses_the_backup_service_changes_the_setting() {
        for authority in [TENANT, Anonymous, PeerWithoutBackups, PeerWithoutSync] {
            assert!(!authority.allows(ProtectedChange::Key(BACKUP_KEY)));
        }
        for authority in [Anonymous, PeerWithoutBackups] {
            assert!(authority.allows(ProtectedChange::Key(DURABILITY_KEY)));
        }
    }

    #[test]
    fn a_tenant_cannot_register_a_protected_key() {
        assert!(TENANT.check(None, &samples::global("west")).is_ok());
        assert!(
            TENANT
                .check(None, &in_phase(SyncPhase::CatchingUp))
                .is_err()
        );
    }

    #[test]
    fn a_tenant_may_remove_an_asynchronous_standby() {
        assert_eq!(
            allowed(&samples::global("west"), |n| n.clusters.truncate(1)),
            ALL
        );
    }
}

//! The one function through which procedures change a namespace, including its active cluster.

use std::{sync::Arc, time::Duration};

use namespaces::{
    Clusters, Manager, Namespace, PhaseRecord, Refusal, SyncPhase,
    rules::{Activation, Expected, NewPair, Transition, Update},
};
use proto_failover::meridian::failover::v1::Outcome;
use proto_ids::{ClusterName, Timestamp};
use replication_failover_rules::{Active, Pause, Row, Status, Write};
use schema_store::StoreError;

use super::admission;
use crate::{local::LocalCluster, operation::conclusion::Conclusion};

/// A namespace during one procedure.
pub(super) struct NamespaceRow {
    manager: Manager,
    clusters: Clusters,
    /// The cluster that is active afterwards.
    target: ClusterName,
    /// The standby that a handover gives it, in place of this cluster.
    new_standby: Option<ClusterName>,
    /// The row on which the procedure's checks rest.
    basis: Arc<Namespace>,
    /// As last read or written.
    current: Arc<Namespace>,
    /// The deadline identifies the procedure's handover.
    handover: Option<Timestamp>,
}

/// A [`Write`] with its values.
pub(super) enum Change<'a> {
    /// For at most this long.
    Pause(Duration),
    Resume,
    HandOver,
    HandOverToPair(&'a NewPair),
    Force(Activation),
    TakeOver {
        reason: &'a str,
    },
    ContinueAlone {
        reason: &'a str,
    },
    Phase {
        record: PhaseRecord<'a>,
        reason: &'a str,
    },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    #[error("{0} became active during the checks; repeat the command if it still applies")]
    Moved(ClusterName),
    #[error("the namespace was modified concurrently; retry the request")]
    Changed,
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the database did not confirm the change")]
    Unknown,
}

impl NamespaceRow {
    pub fn new(cluster: &LocalCluster, namespace: Arc<Namespace>, target: ClusterName) -> Self {
        Self {
            manager: cluster.manager.clone(),
            clusters: cluster.clusters.clone(),
            target,
            new_standby: None,
            basis: namespace.clone(),
            current: namespace,
            handover: None,
        }
    }

    /// For a handover that also replaces the synchronous standby.
    pub fn with_new_standby(self, new_standby: Option<ClusterName>) -> Self {
        Self {
            new_standby,
            ..self
        }
    }

    pub fn current(&self) -> &Arc<Namespace> {
        &self.current
    }

    /// Returns the row in the terms of the rules.
    pub fn view(&self) -> Row {
        let current = &self.current;
        let active = if current.failover_version == self.basis.failover_version {
            Active::Unchanged
        } else if current.active_cluster != self.target {
            Active::Elsewhere
        } else if current.rewind_version == self.basis.rewind_version {
            Active::HandedOver
        } else {
            Active::Forced
        };
        let pause = if !current.pause.is_on() {
            Pause::None
        } else if current.is_in_planned_handover() && current.pause.deadline() == self.handover {
            Pause::Own
        } else {
            Pause::Other
        };
        let standby = self.new_standby.as_ref();
        Row {
            active,
            pause,
            admits_handover: admission::check(&self.clusters, current, &self.target, standby)
                .is_ok(),
            has_same_protection: current.has_same_protection(&self.basis),
        }
    }

    /// Reads the stored row, and fails if its protection is not the expected one.
    pub async fn check_protection(&mut self) -> Result<(), WriteError> {
        self.read().await?;
        if self.view().has_same_protection {
            Ok(())
        } else {
            Err(WriteError::Changed)
        }
    }

    /// Stores the change with a compare-and-set. After a failure it reads the row, and the rules
    /// decide whether the change has been made, is still due or is obsolete.
    pub async fn write(&mut self, change: Change<'_>) -> Result<(), WriteError> {
        let write = change.kind();
        let manager = change.audited_by(&self.manager);
        if matches!(change, Change::Phase { .. }) {
            // A comparison takes long, and a restored database can repeat a row's version.
            self.read().await?;
        }
        let mut earlier = Status::Failed;
        loop {
            match write.settled(self.view(), earlier) {
                None => {}
                Some(Status::Succeeded) => return Ok(()),
                Some(Status::Unknown) => return Err(WriteError::Unknown),
                Some(Status::Failed) => return Err(self.conflict()),
            }
            let before = self.current.clone();
            let refusal = match manager.update(&before.name, self.update(&change)).await {
                Ok(written) => {
                    self.accept(write, written);
                    return Ok(());
                }
                Err(refusal) => refusal,
            };
            if matches!(refusal, Refusal::Store(StoreError::Unknown(_))) {
                earlier = Status::Unknown;
            }
            let has_changed = self.read().await.is_ok()
                && self.current.notification_version != before.notification_version;
            match earlier {
                Status::Unknown if !has_changed => return Err(WriteError::Unknown),
                Status::Unknown if write == Write::Pause => {
                    self.handover = self.current.pause.deadline()
                }
                _ if !has_changed => return Err(refusal.into()),
                _ => {}
            }
        }
    }

    async fn read(&mut self) -> Result<(), Refusal> {
        self.current = self.manager.get_by_id(&self.basis.id).await?;
        Ok(())
    }

    fn accept(&mut self, write: Write, written: Arc<Namespace>) {
        match write {
            Write::Pause => self.handover = written.pause.deadline(),
            Write::Phase => self.basis = written.clone(),
            Write::Resume | Write::HandOver | Write::Force | Write::TakeOver => {}
        }
        self.current = written;
    }

    fn conflict(&self) -> WriteError {
        match self.view().active {
            Active::Unchanged => WriteError::Changed,
            _ => WriteError::Moved(self.current.active_cluster.clone()),
        }
    }

    fn update(&self, change: &Change<'_>) -> Update {
        let expected = Expected::Version(self.current.notification_version);
        let activate = |activation| Transition::Activate(self.target.clone(), activation);
        let phase = |record: &PhaseRecord<'_>| Update {
            data: record.to_data(),
            expected,
            ..Default::default()
        };
        // Settings that keep changing must not lengthen the pause with retries.
        let in_handover = self.handover.map_or(expected, Expected::Handover);
        match change {
            // The job of synchronous replication restores the guarantee after a rollback.
            Change::Pause(limit)
                if self.new_standby.is_some() && self.current.confirming_standby().is_some() =>
            {
                let version = self.current.failover_version;
                Update {
                    transition: Transition::BeginHandover(*limit),
                    ..phase(&PhaseRecord::new(SyncPhase::Enforced, version))
                }
            }
            Change::Pause(limit) => Update::of(Transition::BeginHandover(*limit), expected),
            Change::Resume => Update::of(Transition::EndHandover, expected),
            Change::HandOver => Update::of(activate(Activation::Requested), in_handover),
            // A standby without the guarantee takes no step, whatever the register says.
            Change::HandOverToPair(pair) => Update {
                has_witness_consent: true,
                ..Update::of(
                    Transition::ActivatePair(Box::new((*pair).clone())),
                    in_handover,
                )
            },
            Change::Force(activation) => Update::of(activate(*activation), expected),
            Change::TakeOver { .. } => Update {
                has_witness_consent: true,
                ..Update::of(activate(Activation::InSync), expected)
            },
            Change::ContinueAlone { .. } => Update {
                has_witness_consent: true,
                ..phase(&PhaseRecord::new(
                    SyncPhase::CatchingUp,
                    self.basis.failover_version,
                ))
            },
            Change::Phase { record, .. } => phase(record),
        }
    }
}

impl Change<'_> {
    fn kind(&self) -> Write {
        match self {
            Self::Pause(_) => Write::Pause,
            Self::Resume => Write::Resume,
            Self::HandOver | Self::HandOverToPair(_) => Write::HandOver,
            Self::Force(_) => Write::Force,
            Self::TakeOver { .. } => Write::TakeOver,
            Self::ContinueAlone { .. } | Self::Phase { .. } => Write::Phase,
        }
    }

    /// The manager audits the server's own changes. An operator's request has its own entry.
    fn audited_by(&self, manager: &Manager) -> Manager {
        match self {
            Self::Pause(_)
            | Self::Resume
            | Self::HandOver
            | Self::HandOverToPair(_)
            | Self::Force(_) => manager.clone(),
            // Audit queries find every forced failover under this name.
            Self::TakeOver { reason } => manager.acting("UpdateNamespace", *reason),
            Self::ContinueAlone { reason } => manager.acting("ContinueAlone", *reason),
            Self::Phase { reason, .. } => manager.acting("AdvanceSynchronousReplication", *reason),
        }
    }
}

impl From<WriteError> for Conclusion {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Unknown => Self::new(Outcome::Interrupted, error.to_string()),
            _ => Self::refused(error.to_string()),
        }
    }
}

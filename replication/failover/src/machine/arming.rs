//! The actions that carry out [`replication_witness_rules::Step::Arm`].

use std::{sync::Arc, time::Duration};

use namespaces::{Namespace, PhaseRecord};
use proto_ids::mutant::{self, Mutant};
use replication_failover_rules::{Arming, ArmingAction};
use replication_witness::{Read, Witness};
use replication_witness_rules::Register;
use tokio::time::timeout;

use super::{
    delivery,
    executor::{self, Actions},
    row::{Change, NamespaceRow},
    standby::Standby,
};
use crate::{local::LocalCluster, operation::conclusion::Conclusion};

/// The standby pulls namespace changes every 300 ms.
const MERGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The values of the namespace's register in the witness.
pub(crate) struct Registers {
    /// As last read or written.
    pub current: Read<Register>,
    pub claim: Register,
    /// The procedure adds the epoch.
    pub armed: Register,
}

struct ArmingActions<'a> {
    standby: Standby<'a>,
    witness: &'a Witness,
    registers: Registers,
    /// Why the register was not armed.
    cause: &'a str,
}

pub(crate) async fn run(
    cluster: &LocalCluster,
    witness: &Witness,
    namespace: Arc<Namespace>,
    mut registers: Registers,
    cause: &str,
) -> Result<(), Conclusion> {
    registers.armed.epoch = cluster.env.random.uuid().simple().to_string();
    let mut actions = ArmingActions {
        standby: Standby::of(cluster, &namespace)?,
        witness,
        registers,
        cause,
    };
    let mut row = NamespaceRow::new(cluster, namespace, cluster.clusters.current_name());
    executor::run(Arming, &mut actions, &mut row)
        .await
        .into_result()?;
    tracing::info!(namespace = %row.current().name, standby = %actions.standby.name, "automatic failover is armed");
    Ok(())
}

impl Actions<ArmingAction> for ArmingActions<'_> {
    async fn perform(
        &mut self,
        action: ArmingAction,
        row: &mut NamespaceRow,
    ) -> Result<(), Conclusion> {
        match action {
            ArmingAction::CheckRow => Ok(row.check_protection().await?),
            ArmingAction::AwaitConfirmation => self.standby.await_confirmation().await,
            ArmingAction::Compare => {
                let compared = self.standby.compare().await;
                self.standby.end().await;
                compared
            }
            ArmingAction::Claim if mutant::is(Mutant::ArmedOnStaleReading) => Ok(()),
            ArmingAction::Claim => self.replace_register(self.registers.claim.clone()).await,
            ArmingAction::StoreEpoch => self.store_epoch(row).await,
            ArmingAction::AwaitEpoch => {
                let Standby { cluster, name, .. } = &self.standby;
                let merged = delivery::until_merged(&cluster.remotes, name, row.current());
                let merged = timeout(MERGE_TIMEOUT, merged).await;
                merged.map_err(|_| Conclusion::refused("the standby has not stored the new epoch"))
            }
            ArmingAction::Arm => self.replace_register(self.registers.armed.clone()).await,
        }
    }
}

impl ArmingActions<'_> {
    async fn replace_register(&mut self, next: Register) -> Result<(), Conclusion> {
        let written = self.witness.replace(&self.registers.current, next).await?;
        self.registers.current =
            written.ok_or_else(|| Conclusion::refused("the register has changed"))?;
        Ok(())
    }

    async fn store_epoch(&self, row: &mut NamespaceRow) -> Result<(), Conclusion> {
        let epoch = &self.registers.armed.epoch;
        let version = row.current().failover_version;
        let record = PhaseRecord::guaranteed(version, self.standby.databases.pair(), Some(epoch));
        let reason = &format!(
            "arming automatic failover: {}; a comparison found every write in the standby",
            self.cause
        );
        row.write(Change::Phase { record, reason }).await?;
        tracing::info!(namespace = %row.current().name, epoch, "arming automatic failover");
        Ok(())
    }
}

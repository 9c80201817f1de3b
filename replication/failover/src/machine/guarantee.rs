//! The actions that advance the phases of synchronous replication.

use std::sync::Arc;

use namespaces::{Namespace, PhaseRecord, SyncPhase};
use replication_failover_rules::{Guarantee, GuaranteeAction};

use super::{
    executor::{self, Actions},
    row::{Change, NamespaceRow},
    standby::Standby,
    unconfirmed,
};
use crate::{local::LocalCluster, operation::conclusion::Conclusion};

/// Advances a namespace that is active here. After a failure, the stored phase shows how far it came.
pub(crate) async fn run(
    cluster: &LocalCluster,
    namespace: Arc<Namespace>,
) -> Result<(), Conclusion> {
    let procedure = match namespace.synchronous().map(|sync| sync.phase) {
        Some(SyncPhase::Guaranteed) => Guarantee::Renew,
        _ => Guarantee::Establish,
    };
    let mut standby = Standby::of(cluster, &namespace)?;
    let mut row = NamespaceRow::new(cluster, namespace, cluster.clusters.current_name());
    let conclusion = executor::run(procedure, &mut standby, &mut row).await;
    standby.end().await;
    conclusion.into_result()
}

impl Actions<GuaranteeAction> for Standby<'_> {
    async fn perform(
        &mut self,
        action: GuaranteeAction,
        row: &mut NamespaceRow,
    ) -> Result<(), Conclusion> {
        let version = row.current().failover_version;
        match action {
            GuaranteeAction::IdentifyDatabases => self.identify(row.current()).await,
            GuaranteeAction::CheckDatabases => {
                if row.current().is_guaranteed_with(self.databases.pair()) {
                    Ok(())
                } else {
                    Err(Conclusion::refused("a database has been replaced"))
                }
            }
            GuaranteeAction::AwaitConfirmation => self.await_confirmation().await,
            GuaranteeAction::AwaitDiscard => {
                unconfirmed::await_discarded(self.cluster, row.current(), &self.name).await
            }
            GuaranteeAction::Compare => self.compare().await,
            GuaranteeAction::StoreEnforced => {
                let evidence = match row.current().synchronous().map(|sync| sync.phase) {
                    Some(SyncPhase::Guaranteed) => {
                        "a database was replaced or could not be identified".to_owned()
                    }
                    _ => format!("{} has caught up, so writes wait for it", self.name),
                };
                store(
                    row,
                    PhaseRecord::new(SyncPhase::Enforced, version),
                    &evidence,
                )
                .await
            }
            GuaranteeAction::CompareChanges => self.compare_changes().await,
            GuaranteeAction::StoreGuaranteed => {
                store(
                    row,
                    PhaseRecord::guaranteed(version, self.databases.pair(), None),
                    &format!("a comparison found every write in {}", self.name),
                )
                .await
            }
        }
    }
}

async fn store(
    row: &mut NamespaceRow,
    record: PhaseRecord<'_>,
    evidence: &str,
) -> Result<(), Conclusion> {
    let phase = record.phase().name();
    let reason = &format!("synchronous replication is {phase}: {evidence}");
    row.write(Change::Phase { record, reason }).await?;
    tracing::info!(namespace = %row.current().name, phase, "synchronous replication advanced");
    Ok(())
}

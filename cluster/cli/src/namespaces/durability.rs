//! The `--durability` option. It sets a key of the namespace's data, and reads the phase from another.

use std::{collections::HashMap, time::Duration};

use anyhow::bail;
use clap::{Args, ValueEnum};
use namespaces_keys::{DurabilityRequest, SyncPair, SyncPhase};
use proto_messages::temporal::api::{
    replication::v1::NamespaceReplicationConfig, workflowservice::v1::UpdateNamespaceRequest,
};
use tokio::time::{Instant, sleep};

use crate::{connect::Server, inside::say_error, output};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Durability {
    /// Once the active cluster has stored it. A forced failover can lose it.
    Async,
    /// Once the standby has stored it too. Writes fail while the standby is down.
    Sync,
}

/// The durability of a namespace.
#[derive(Clone, Debug, Args)]
pub struct DurabilityArgs {
    /// When a write is acknowledged. With sync, the command returns once the standby has every
    /// acknowledged write.
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// The standby that confirms writes. Needed if the namespace has several.
    #[arg(long, value_name = "CLUSTER", requires = "durability")]
    pub standby: Option<String>,
    /// How long to wait for the standby to catch up. The server continues after that.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = proto_ids::duration_argument)]
    pub wait: Duration,
}

/// The durability that a namespace's data describes.
#[derive(Debug, Default)]
pub(super) struct Described {
    /// `None` for an asynchronous namespace.
    pub phase: Option<SyncPhase>,
    pub standby: Option<String>,
}

impl Described {
    pub(super) fn of(
        data: &HashMap<String, String>,
        replication: &NamespaceReplicationConfig,
    ) -> Self {
        let Some(pair) = SyncPair::read(data) else {
            return Self::default();
        };
        // The pair still names a standby that has been removed from the namespace.
        let is_replica = |name: &&str| replication.clusters.iter().any(|c| c.cluster_name == *name);
        let standby = pair
            .peer_of(&replication.active_cluster_name)
            .filter(is_replica);
        Self {
            phase: SyncPhase::described(data),
            standby: standby.map(str::to_owned),
        }
    }
}

impl DurabilityArgs {
    /// Returns the data that requests this durability.
    pub(super) fn data(&self) -> anyhow::Result<HashMap<String, String>> {
        let request = match (self.durability, &self.standby) {
            (None, _) => return Ok(HashMap::new()),
            (Some(Durability::Async), None) => DurabilityRequest::Async,
            (Some(Durability::Async), Some(_)) => bail!("--standby needs --durability sync"),
            (Some(Durability::Sync), None) => DurabilityRequest::Sync,
            (Some(Durability::Sync), Some(standby)) => DurabilityRequest::SyncWith(standby),
        };
        Ok(request.to_data())
    }

    /// If `sync` was requested, prints progress until the guarantee holds.
    pub(super) async fn wait_for_guarantee(
        &self,
        server: &Server,
        namespace: &str,
    ) -> anyhow::Result<()> {
        if self.durability != Some(Durability::Sync) {
            return Ok(());
        }
        let (began, mut printed) = (Instant::now(), None::<(SyncPhase, Instant)>);
        loop {
            let described = super::described(server, namespace).await?;
            let found = Described::of(
                &described.namespace_info.unwrap_or_default().data,
                &described.replication_config.unwrap_or_default(),
            );
            let (Some(phase), Some(standby)) = (found.phase, found.standby) else {
                bail!(
                    "namespace {namespace} is not synchronous. Either the server runs Temporal or a \
                     release before 0.5.0, or the namespace has just been changed again"
                );
            };
            if phase == SyncPhase::Guaranteed && standby_knows(server, namespace).await {
                return Ok(());
            }
            if self.wait <= began.elapsed() {
                bail!(
                    "{standby} has not caught up within {}, so a forced failover can still lose \
                     writes. Namespace {namespace} becomes synchronous once it has; see `meridian \
                     replication status`",
                    output::span(self.wait)
                );
            }
            if printed
                .as_ref()
                .is_none_or(|(last, at)| *last != phase || PROGRESS_INTERVAL <= at.elapsed())
            {
                say_error(&[format!(
                    "{}: waiting until {standby} has every acknowledged write",
                    phase.name()
                )]);
                printed = Some((phase, Instant::now()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// An empty update returns only when the standby has merged all earlier changes.
async fn standby_knows(server: &Server, namespace: &str) -> bool {
    let request = UpdateNamespaceRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    server.workflow().update_namespace(request).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_cluster_is_not_the_standby() {
        let mut data = DurabilityRequest::SyncWith("west,east").to_data();
        SyncPhase::describe(Some(SyncPhase::CatchingUp), &mut data);
        for (clusters, expected) in [(&["west", "east"][..], Some("west")), (&["east"], None)] {
            let replication = NamespaceReplicationConfig {
                active_cluster_name: "east".into(),
                clusters: crate::namespaces::named(
                    clusters.iter().map(|c| (*c).to_owned()).collect(),
                ),
                ..Default::default()
            };
            assert_eq!(
                Described::of(&data, &replication).standby.as_deref(),
                expected
            );
        }
    }
}

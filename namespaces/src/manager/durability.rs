//! Makes a client's change of a synchronous namespace wait until the other cluster has merged it, and
//! keeps synchronous replication away from clusters that would ignore it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use proto_ids::{ClusterName, FailoverVersion, FormatLevel, NamespaceId};
use tokio::time::{sleep, timeout};

use super::{Changed, Manager, Request};
use crate::{Namespace, error::Refusal, message::Outbox};

/// A peer pulls every 300 ms, and acknowledges with its next pull.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Reads from other clusters.
#[async_trait]
pub trait PeerVersions: Send + Sync {
    /// Returns the failover version that `cluster` has stored now, or `None` if the call fails.
    async fn failover_version(
        &self,
        cluster: &ClusterName,
        id: &NamespaceId,
    ) -> Option<FailoverVersion>;
}

/// What a manager needs to wait for the other cluster.
#[derive(Clone)]
pub(super) struct Confirming {
    outbox: Outbox,
    peers: Arc<dyn PeerVersions>,
}

impl Manager {
    /// Returns the same manager for clients' requests. Its changes of a synchronous namespace return
    /// only when the other cluster has merged them under the same failover version.
    #[must_use]
    pub fn confirming(&self, outbox: Outbox, peers: Arc<dyn PeerVersions>) -> Self {
        Self(
            self.0.clone(),
            self.1.clone(),
            Some(Confirming { outbox, peers }),
        )
    }

    /// Also waits if nothing was written, because the request may repeat an unconfirmed one.
    pub(super) async fn await_confirmation(
        &self,
        request: &Request<'_>,
        changed: &Changed,
    ) -> Result<(), Refusal> {
        let (Some(confirming), Changed::Written(namespace) | Changed::Unchanged(namespace)) =
            (&self.2, changed)
        else {
            return Ok(());
        };
        let Some(standby) = namespace.confirming_standby() else {
            return Ok(());
        };
        let is_exempt = match request {
            Request::Update(_, wanted) => {
                let replication = &wanted.replication;
                // A change of policy takes effect through the witness, also without the other cluster.
                let is_policy = wanted.data.keys().eq([crate::AUTOMATIC_FAILOVER_KEY]);
                !replication.active_cluster.is_empty()
                    || replication.handover.is_some()
                    || is_policy
            }
            Request::Merge(..) | Request::MergeTaskQueue(..) => true,
            _ => false,
        };
        let other = match *standby == self.0.clusters.current_name() {
            true => &namespace.active_cluster,
            false => standby,
        };
        // A cluster that has taken over still acknowledges, although its own changes win the merge.
        let merged_under = timeout(CONFIRMATION_TIMEOUT, async {
            self.until_acknowledged(&confirming.outbox, other).await?;
            confirming
                .peers
                .failover_version(other, &namespace.id)
                .await
        });
        match is_exempt || Box::pin(merged_under).await == Ok(Some(namespace.failover_version)) {
            true => Ok(()),
            false => Err(Refusal::Unconfirmed {
                namespace: namespace.name.to_string(),
                cluster: other.to_string(),
            }),
        }
    }

    async fn until_acknowledged(&self, outbox: &Outbox, cluster: &ClusterName) -> Option<()> {
        let cluster = self.0.clusters.get(cluster)?;
        let (last, mut acknowledged) = outbox.position(&cluster, "").await.ok()?;
        while acknowledged < last {
            sleep(POLL_INTERVAL).await;
            (_, acknowledged) = outbox.position(&cluster, "").await.ok()?;
        }
        Some(())
    }

    /// Rejects a new standby unless it and the active cluster support synchronous replication.
    pub(super) fn check_synchronous(
        &self,
        before: Option<&Namespace>,
        after: &Namespace,
    ) -> Result<(), Refusal> {
        let value = |namespace: &Namespace| namespace.data.get(crate::DURABILITY_KEY).cloned();
        let standby = after.synchronous().and_then(|sync| sync.standby);
        let Some(standby) = standby.filter(|_| before.and_then(value) != value(after)) else {
            return Ok(());
        };
        let clusters = &self.0.clusters;
        for name in [&after.active_cluster, standby] {
            let level = match *name == clusters.current_name() {
                true => Some(clusters.format_level()),
                false => (clusters.get(name)).and_then(|c| Some(c.release.as_ref()?.format_level)),
            };
            let cause = match level {
                Some(level) if FormatLevel::V5 <= level => continue,
                Some(level) => format!("is at format level {level}"),
                None => "runs Temporal, or has not reported its release yet".to_owned(),
            };
            return Err(Refusal::Precondition(format!(
                "synchronous replication needs Meridian 0.5.0 or later at format level 5, but \
                 cluster {name} {cause}"
            )));
        }
        Ok(())
    }
}

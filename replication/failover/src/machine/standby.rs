//! The evidence that the standby of a synchronous namespace has every acknowledged write.

use std::time::Duration;

use futures::{TryStreamExt, stream};
use namespaces::{Clusters, DatabasePair, Namespace};
use proto_ids::{ClusterName, NamespaceId};
use proto_replication::meridian::replication::v1::AwaitConfirmationRequest;
use replication_verify::completeness::{self, Check, Purpose};

use crate::{local::LocalCluster, operation::conclusion::Conclusion, peer};

const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);
const CONCURRENT_SHARDS: usize = 64;

/// The ids of the databases of this cluster and of the standby.
pub(crate) struct Databases {
    own: String,
    standby: String,
}

/// The standby during one procedure. Call [`Self::end`] afterwards.
pub(super) struct Standby<'a> {
    pub cluster: &'a LocalCluster,
    pub name: ClusterName,
    pub databases: Databases,
    namespace_id: NamespaceId,
    check: Check,
}

impl Databases {
    /// Returns `None` if the namespace has no standby that is in the cluster directory.
    pub fn of(clusters: &Clusters, namespace: &Namespace) -> Option<Self> {
        let standby = clusters.get(namespace.synchronous()?.standby?)?;
        Some(Self {
            own: clusters.current().cluster_id.clone(),
            standby: standby.database_id().to_owned(),
        })
    }

    pub fn pair(&self) -> DatabasePair<'_> {
        DatabasePair::new(&self.own, &self.standby)
    }
}

impl<'a> Standby<'a> {
    pub fn of(cluster: &'a LocalCluster, namespace: &Namespace) -> Result<Self, Conclusion> {
        let name = namespace
            .synchronous()
            .and_then(|sync| sync.standby)
            .ok_or_else(no_standby)?;
        Ok(Self {
            cluster,
            name: name.clone(),
            databases: Databases::of(&cluster.clusters, namespace).ok_or_else(no_standby)?,
            namespace_id: namespace.id.clone(),
            check: Check::new(
                cluster.shards.clone(),
                cluster.remotes.clone(),
                namespace,
                name.clone(),
                &cluster.env.random,
            ),
        })
    }

    /// Requests the id of its database. After a switchover, the standby keeps only a guarantee that
    /// names its real one.
    pub async fn identify(&mut self, namespace: &Namespace) -> Result<(), Conclusion> {
        let monitor = &self.cluster.monitor;
        let reached =
            peer::within(DESCRIBE_TIMEOUT, &self.name, monitor.describe(&self.name)).await?;
        monitor.store(&self.name, reached).await?;
        self.databases = Databases::of(&self.cluster.clusters, namespace).ok_or_else(no_standby)?;
        Ok(())
    }

    /// Waits until it has confirmed on every shard.
    pub async fn await_confirmation(&self) -> Result<(), Conclusion> {
        let shards = &self.cluster.shards;
        let requests = (1..=shards.shard_count()).map(|shard_id| {
            Ok(AwaitConfirmationRequest {
                shard_id,
                namespace_id: self.namespace_id.to_string(),
            })
        });
        let call = |request| async move { shards.await_confirmation(request).await.map(drop) };
        let confirmed =
            stream::iter(Vec::from_iter(requests)).try_for_each_concurrent(CONCURRENT_SHARDS, call);
        Ok(confirmed.await?)
    }

    /// Compares all runs, and fails if it is missing any.
    pub async fn compare(&mut self) -> Result<(), Conclusion> {
        let LocalCluster {
            verifications,
            settings,
            ..
        } = self.cluster;
        self.check
            .since_verified(verifications, settings, Purpose::Switchover, |_| ())
            .await?;
        self.compare_changes().await
    }

    /// Compares the runs that have changed since, and fails if it is missing any run.
    pub async fn compare_changes(&mut self) -> Result<(), Conclusion> {
        let lag = self.check.measure_lag().await?;
        if let Some(recovery) = self.check.target_recovery() {
            return Err(Conclusion::refused(recovery));
        }
        let found = self.check.findings();
        if lag.is_some() && completeness::is_complete(&found) {
            return Ok(());
        }
        Err(Conclusion::refused(format!(
            "the standby is missing {}",
            completeness::names(&found)
        )))
    }

    /// Lets the shards drop what they keep for the comparison.
    pub async fn end(&self) {
        self.check.end().await;
    }
}

fn no_standby() -> Conclusion {
    Conclusion::refused("the namespace has no standby that is in the cluster directory")
}

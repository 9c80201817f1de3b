//! The stored watermarks, and the loss window that follows from them.

use std::{sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use namespaces::Clusters;
use proto_failover::meridian::failover::v1::{LossWindow, Watermarks};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;
use schema_store::{StoreError, record::RecordStore};

use crate::records::Records;

/// How often a standby requests a sample.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// One record for each remote cluster. Cheap to clone.
#[derive(Clone)]
pub struct WatermarkStore(pub(super) Records<Watermarks>);

impl WatermarkStore {
    /// Keeps the watermarks in `store`.
    pub fn new(store: Arc<dyn RecordStore>) -> Self {
        Self(Records::new(store, "replication-watermarks"))
    }

    /// Returns the watermarks of `source`, unless this cluster has a new database since. The poller
    /// discards them when the source has one; the directory learns of that only from an operator.
    pub(crate) async fn read(
        &self,
        clusters: &Clusters,
        source: &ClusterName,
    ) -> Result<Option<Watermarks>, StoreError> {
        let stored = self.0.get(source.as_str()).await?;
        Ok(stored.filter(|stored| {
            clusters.get(source).is_some() && stored.cluster_id == clusters.current().cluster_id
        }))
    }
}

/// Returns the sorted member ids of this cluster's history hosts.
pub(super) fn history_hosts(membership: &Membership) -> Vec<String> {
    let ring = membership.ring(Role::History);
    let mut ids = Vec::from_iter(ring.members().map(|member| member.id.clone()));
    ids.sort();
    ids
}

/// Whether a rollback of this cluster's database would have been detected. A running history host
/// detects one by itself, but a host that has started since the source's last check cannot.
pub(crate) fn rules_out_rollback(stored: &Watermarks, membership: &Membership) -> bool {
    let hosts = history_hosts(membership);
    !hosts.is_empty() && hosts.iter().all(|id| stored.checked_hosts.contains(id))
}

/// Returns the period whose writes of a failover version this cluster may be missing.
pub(crate) fn window(
    stored: &Watermarks,
    namespace_id: &str,
    version: i64,
    now: Timestamp,
) -> Option<LossWindow> {
    let current = stored.namespaces.iter();
    let current = current.map(|watermark| (watermark, stored.source_time, stored.receive_time));
    let ended = stored.ended.iter();
    let ended = ended.filter_map(|e| Some((e.watermark.as_ref()?, e.source_time, e.receive_time)));
    let (watermark, source_time, receive_time) = current.chain(ended).find(|(watermark, ..)| {
        watermark.namespace_id == namespace_id && watermark.failover_version == version
    })?;
    // Each difference uses one cluster's clock, so skew between the clusters has no effect.
    let lag = time::from_proto(&source_time?).since(time::from_proto(&watermark.complete_through?));
    let silence = now.since(time::from_proto(&receive_time?));
    // On average, a cluster fails halfway between two samples.
    let writing = lag + SAMPLE_INTERVAL / 2;
    Some(LossWindow {
        complete_through: watermark.complete_through,
        last_heard: source_time,
        length: Some(time::duration_to_proto(lag + silence)),
        writes_per_second: watermark.writes_per_second,
        estimated_writes: (watermark.writes_per_second * writing.as_secs_f64()).round() as i64,
    })
}

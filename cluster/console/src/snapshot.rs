//! Reads the state of all clusters with bulk calls and stored results.
//!
//! A frozen cluster delays these calls by seconds. A page load therefore waits only briefly and then
//! shows the peers as being checked. The script's refresh, which follows immediately, waits in full.

use std::{collections::BTreeMap, time::Duration};

use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetVerificationRequest, Verification,
};
use proto_services::WARNING_HEADER;
use tonic::Status;

use crate::{layout, topology::Topology, visit::Visit};

/// Longer than the 0.4 s in which the server finds that a peer refuses connections.
const PAGE_LOAD_WAIT: Duration = Duration::from_millis(600);

pub(crate) struct Snapshot {
    pub topology: Topology,
    /// False if the page did not wait for the other clusters.
    pub is_complete: bool,
    /// What the server wants operators to know.
    pub warnings: Vec<String>,
    /// By namespace id.
    pub verifications: BTreeMap<String, Vec<Verification>>,
    /// This cluster's dead-lettered replication tasks, by namespace id.
    pub dead_letters: BTreeMap<String, i64>,
}

impl Snapshot {
    /// Reads the verification results of `namespace`, or of all namespaces if it is empty.
    pub async fn read(visit: &Visit, namespace: &str) -> Result<Self, Status> {
        let status = GetReplicationStatusRequest {
            by_namespace: true,
            include_peers: true,
            ..Default::default()
        };
        let verification = GetVerificationRequest {
            namespace: namespace.to_owned(),
            local_only: false,
        };
        let (status, verification) = tokio::join!(
            briefly(
                visit,
                visit.call_with(status, &[("meridian-include-writes", "1")])
            ),
            briefly(visit, visit.call(verification)),
        );
        let mut snapshot = Self {
            topology: Topology::unchecked(&visit.contacts.clone().unwrap_or_default()),
            is_complete: status.is_some() && verification.is_some(),
            warnings: Vec::new(),
            verifications: BTreeMap::new(),
            dead_letters: BTreeMap::new(),
        };
        if let Some((metadata, status)) = status.transpose()? {
            snapshot.topology = Topology::measured(&status, visit.shared.options.shard_count);
            visit.shared.series.record(visit.now(), &snapshot.topology);
            let warnings = metadata.get_all(WARNING_HEADER).into_iter();
            let warnings = warnings.filter_map(|line| Some(line.to_str().ok()?.to_owned()));
            snapshot.warnings = status.old_copies.into_iter().chain(warnings).collect();
            for queue in status.dead_letters {
                *snapshot.dead_letters.entry(queue.namespace_id).or_default() += queue.count;
            }
        }
        match verification {
            Some(Ok(response)) => {
                for result in response.verifications {
                    let id = result.namespace_id.clone();
                    snapshot.verifications.entry(id).or_default().push(result);
                }
            }
            Some(Err(status)) => {
                let cause = status.message();
                snapshot
                    .warnings
                    .push(format!("cannot read the verification results: {cause}"));
            }
            None => {}
        }
        Ok(snapshot)
    }

    /// When to refresh a page that shows this snapshot.
    pub fn refresh(&self) -> Duration {
        match self.is_complete {
            true => layout::REFRESH,
            false => Duration::ZERO,
        }
    }
}

/// Returns `None` if the call takes too long for a page load.
pub(crate) async fn briefly<T>(visit: &Visit, call: impl Future<Output = T>) -> Option<T> {
    match visit.is_refresh() {
        true => Some(call.await),
        false => tokio::time::timeout(PAGE_LOAD_WAIT, call).await.ok(),
    }
}

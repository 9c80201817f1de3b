//! Reads the state of all clusters with bulk calls and stored results.
//!
//! A frozen site delays these calls by seconds. A page load waits for the status as long as
//! `meridian status` does, and only briefly for the backlogs and the verification results. The
//! script's refresh, which follows immediately, waits in full.

use std::{collections::BTreeMap, time::Duration};

use proto_failover::meridian::failover::v1::{
    GetStatusRequest, GetStatusResponse, NamespaceStatus,
};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetVerificationRequest, Verification,
};
use proto_services::WARNING_HEADER;
use tokio::time::timeout;
use tonic::Status;

use crate::{layout, topology::Topology, visit::Visit};

/// Longer than the 0.4 s in which the server finds that a peer refuses connections.
const PAGE_LOAD_WAIT: Duration = Duration::from_millis(600);
/// Longer than the 3 s after which the server gives up on a silent peer.
const STATUS_WAIT: Duration = Duration::from_secs(4);

pub(crate) struct Snapshot {
    pub topology: Topology,
    /// False if the page did not wait for the other clusters.
    pub is_complete: bool,
    /// What the server wants operators to know.
    pub warnings: Vec<String>,
    /// By namespace id.
    pub verifications: BTreeMap<String, Vec<Verification>>,
    /// What `meridian status` prints, with the namespaces sorted by name.
    pub status: GetStatusResponse,
}

impl Snapshot {
    /// Reads the verdicts and verification results of `namespace`, or of all namespaces if it is empty.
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
        let mut verdicts = status_request(namespace);
        if !visit.is_refresh() {
            verdicts.wait = None;
        }
        // These two hang with this cluster's history hosts or database. The verdicts do not.
        let status = visit.call_with(status, &[("meridian-include-writes", "1")]);
        let (status, verification, verdicts) = tokio::join!(
            briefly(visit, timeout(STATUS_WAIT, status)),
            briefly(visit, timeout(STATUS_WAIT, visit.call(verification))),
            visit.call(verdicts),
        );
        let is_complete = status.is_some() && verification.is_some();
        let (status, verification) = (
            status.and_then(Result::ok),
            verification.and_then(Result::ok),
        );
        let mut snapshot = Self {
            topology: Topology::unchecked(&visit.contacts.clone().unwrap_or_default()),
            is_complete,
            warnings: Vec::new(),
            verifications: BTreeMap::new(),
            status: verdicts?,
        };
        if let Some((metadata, status)) = status.transpose()? {
            snapshot.topology = Topology::measured(&status, visit.shared.options.shard_count);
            visit.shared.series.record(visit.now(), &snapshot.topology);
            let warnings = metadata.get_all(WARNING_HEADER).into_iter();
            let warnings = warnings.filter_map(|line| Some(line.to_str().ok()?.to_owned()));
            snapshot.warnings = status.old_copies.into_iter().chain(warnings).collect();
        }
        snapshot.topology.apply_reports(&snapshot.status.clusters);
        let namespaces = &mut snapshot.status.namespaces;
        namespaces.sort_by(|a, b| a.namespace.cmp(&b.namespace));
        for verdict in namespaces.iter().flat_map(|one| &one.standbys) {
            snapshot.topology.apply(verdict);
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

    pub fn status_of(&self, namespace: &str) -> Option<&NamespaceStatus> {
        let all = &self.status.namespaces;
        let index = all.binary_search_by_key(&namespace, |one| &one.namespace);
        all.get(index.ok()?)
    }

    /// When to refresh a page that shows this snapshot.
    pub fn refresh(&self) -> Duration {
        match self.is_complete {
            true => layout::REFRESH,
            false => Duration::ZERO,
        }
    }
}

/// Requests the status of `namespace`, or of all namespaces if it is empty.
pub(crate) fn status_request(namespace: &str) -> GetStatusRequest {
    GetStatusRequest {
        namespace: namespace.to_owned(),
        wait: Some(time::duration_to_proto(STATUS_WAIT)),
    }
}

/// Returns `None` if the call takes too long for a page load.
pub(crate) async fn briefly<T>(visit: &Visit, call: impl Future<Output = T>) -> Option<T> {
    match visit.is_refresh() {
        true => Some(call.await),
        false => tokio::time::timeout(PAGE_LOAD_WAIT, call).await.ok(),
    }
}

//! The limits on a call that another cluster forwards, or makes for an operator without a token.

use cluster_authorization::Caller;
use cluster_rpc::guard::check_speaks_for;
use tonic::{Request, Status};

pub(super) const SERVICE: &str = "meridian.replication.v1.ReplicationExtensionService";
/// Marks a call that another cluster has forwarded.
pub(super) const PASSED_ON: &str = "meridian-passed-on";

/// Returns the caller, if it is a cluster that may read only its own link.
pub(super) fn limited_cluster<T>(request: &Request<T>) -> Option<&Caller> {
    request
        .extensions()
        .get::<Caller>()
        .filter(|caller| caller.is_limited_cluster())
}

/// Rejects a limited cluster's request about replication to another cluster. An empty list of
/// `receivers` selects all clusters.
pub(super) async fn check_own_link<T>(
    request: &Request<T>,
    method: &str,
    receivers: &[String],
) -> Result<(), Status> {
    let is_own = !receivers.is_empty()
        && receivers
            .iter()
            .all(|name| check_speaks_for(request.extensions(), name).is_ok());
    match limited_cluster(request) {
        Some(caller) if !is_own => caller.check_admin(SERVICE, method).await,
        _ => Ok(()),
    }
}

/// Whether the request must not be forwarded. A limited cluster could omit the header, and would
/// then act in a third cluster with the rights of this one.
pub(super) fn is_last_hop<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(PASSED_ON) || limited_cluster(request).is_some()
}

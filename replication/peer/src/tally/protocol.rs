//! The call that carries a count, with its timing and its stored position.

use std::time::Duration;

use proto_ids::{ClusterName, FormatLevel};
use proto_replication::meridian::replication::v1::{TallyRequest, TallyResponse};
use tonic::{Code, Status};

use crate::remotes::{Remotes, request};

/// Positions in a queue without messages, since those never fall: what this store has counted, by the cluster that asks.
pub(super) const COUNTED: &str = "tally-counted";
/// How often another cluster counts. A copy that is younger may pass for the original.
pub(super) const EVERY: Duration = Duration::from_secs(5);
/// How long those wait for an answer who can go on without it.
pub(super) const GLANCE: Duration = Duration::from_secs(1);

/// Sends a request. Returns `None` if the cluster keeps no tally, and fails if it must keep one.
pub(super) async fn exchange(
    remotes: &Remotes,
    cluster: &ClusterName,
    mut question: TallyRequest,
) -> Result<Option<TallyResponse>, Status> {
    question.cluster_name = remotes.clusters().current_name().to_string();
    let has_counted = question.heard > 0;
    let status = match remotes.extension(cluster)?.tally(request(question)).await {
        Ok(response) => return Ok(Some(response.into_inner())),
        Err(status) if is_passing(&status) => return Err(status),
        Err(status) => status,
    };
    if is_required(
        has_counted,
        announces_tally(remotes, cluster),
        status.code(),
    ) {
        return Err(Status::failed_precondition(format!(
            "cannot check whether the database of cluster {cluster} is stale: {}. Allow this \
             cluster to call ReplicationExtensionService/Tally there",
            cluster_rpc::status::summary(&status)
        )));
    }
    Ok(None)
}

/// Whether a cluster that rejects the request with `code` must fail the check.
///
/// Proxies and authorizers in front of a Temporal cluster reject unknown calls with many codes. A
/// Meridian cluster is excused only behind a proxy that has never offered the call.
fn is_required(has_counted: bool, announces_tally: bool, code: Code) -> bool {
    has_counted || (announces_tally && code != Code::Unimplemented)
}

/// Whether the cluster runs a release of Meridian that keeps tallies.
pub(super) fn announces_tally(remotes: &Remotes, cluster: &ClusterName) -> bool {
    let known = remotes.clusters().get(cluster);
    let level = known.and_then(|known| Some(known.release.as_ref()?.format_level));
    level >= Some(FormatLevel::V2)
}

/// Whether a call may succeed later; else the cluster does not offer it.
pub fn is_passing(status: &Status) -> bool {
    // With a source it was made here, of a connection that broke.
    std::error::Error::source(status).is_some()
        || matches!(
            status.code(),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::ResourceExhausted
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_meridian_cluster_cannot_pass_with_an_error() {
        for code in [Code::PermissionDenied, Code::Internal, Code::NotFound] {
            assert!(is_required(false, true, code), "{code}");
            assert!(!is_required(false, false, code), "{code} from Temporal");
        }
        assert!(is_required(true, false, Code::Unimplemented));
        assert!(!is_required(false, true, Code::Unimplemented));
    }
}

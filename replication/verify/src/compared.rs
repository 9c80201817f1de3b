//! A comparison of two clusters as its caller sees it.

use std::sync::Arc;

use cluster_rpc::ReplicationClient;
use cluster_runtime::Random;
use namespaces::Namespace;
use proto_ids::ClusterName;
use proto_messages::meridian::replication::v1::{
    CheckCompletenessRequest, CheckCompletenessResponse, Completeness,
};
use replication_peer::remotes::Remotes;
use tokio::sync::mpsc;
use tonic::Status;

use crate::completeness::{Check, ComparisonError};

/// Compares a namespace with another cluster and tells how that goes; the last thing told is the answer, too.
pub async fn check_completeness(
    shards: ReplicationClient,
    remotes: Remotes,
    random: &Random,
    namespace: Arc<Namespace>,
    request: CheckCompletenessRequest,
    progress: mpsc::Sender<Result<CheckCompletenessResponse, Status>>,
) -> Completeness {
    let to = ClusterName::new(&request.to_cluster);
    let mut check = Check::new(shards, remotes, &namespace, to, random);
    let compared = check.all(|checked| {
        let message = CheckCompletenessResponse {
            checked_runs: i64::try_from(checked).unwrap_or(i64::MAX),
            result: None,
        };
        // Only what comes next counts, so a slow reader misses nothing.
        let _ = progress.try_send(Ok(message));
    });
    let compared = tokio::select! {
        biased;
        compared = compared => compared,
        // Nobody waits for it any more.
        () = progress.closed() => Err(ComparisonError::Unknown(String::new())),
    };
    let mut result = check.findings();
    result.old_copy = matches!(compared, Err(ComparisonError::OldCopy(_)));
    match compared {
        Ok(()) if request.send_again => match check.send_again().await {
            Ok(sent) => result.sent_again = sent,
            Err(fault) => result.unknown = fault.to_string(),
        },
        Ok(()) => {}
        Err(fault) => result.unknown = fault.to_string(),
    }
    check.end().await;
    let message = CheckCompletenessResponse {
        checked_runs: result.checked_runs,
        result: Some(result.clone()),
    };
    let _ = progress.send(Ok(message)).await;
    result
}

//! A comparison of two clusters as its caller sees it.

use cluster_runtime::Settings;
use proto_replication::meridian::replication::v1::{
    CheckCompletenessRequest, CheckCompletenessResponse, Completeness,
};
use tokio::sync::mpsc;
use tonic::Status;

use crate::{
    completeness::{Check, ComparisonError, Purpose},
    results::VerificationStore,
};

/// Runs `check` and streams its progress. The last message has the result, which is also returned.
pub async fn check_completeness(
    mut check: Check,
    store: &VerificationStore,
    settings: &Settings,
    request: CheckCompletenessRequest,
    progress: mpsc::Sender<Result<CheckCompletenessResponse, Status>>,
) -> Completeness {
    let report = |checked: u64| {
        let message = CheckCompletenessResponse {
            checked_runs: i64::try_from(checked).unwrap_or(i64::MAX),
            result: None,
        };
        // Only what comes next counts, so a slow reader misses nothing.
        let _ = progress.try_send(Ok(message));
    };
    let compared = async {
        match request.send_again {
            true => check.all(report).await,
            false => {
                check
                    .since_verified(store, settings, Purpose::Report, report)
                    .await
            }
        }
    };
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

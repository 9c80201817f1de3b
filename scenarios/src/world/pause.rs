//! Pauses and resumes the replication of the drill's namespace, through a key in its data.

use std::time::{Duration, SystemTime};

use anyhow::Context;
use cluster_runtime::retry;
use futures::future::join_all;
use namespaces_keys::REPLICATION_PAUSE_KEY;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::local};
use tonic::Status;

use super::describe;
use crate::workload::Side;

const RETRY: retry::Policy = retry::Policy {
    attempts: Some(20),
    within: Some(Duration::from_secs(15)),
    ..retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(1))
};

/// Sets the end of the pause in the clusters that respond. The present time resumes replication.
pub(crate) async fn set_end(sides: &[Side], end: SystemTime) -> anyhow::Result<()> {
    let end = prost_types::Timestamp::from(end).to_string();
    let updated = retry::retry(&RETRY, |_| true, || update(sides, &end)).await;
    updated.context("cannot update the namespace's replication pause")
}

/// Writes `end` in the first cluster that accepts it, and checks that the others have it.
async fn update(sides: &[Side], end: &str) -> Result<(), Status> {
    let views = join_all(sides.iter().map(|side| describe(&side.client))).await;
    let ends = views.iter().flatten().map(|view| {
        let data = &view.namespace_info.as_ref()?.data;
        data.get(REPLICATION_PAUSE_KEY).map(String::as_str)
    });
    let ends: Vec<_> = ends.collect();
    if !ends.is_empty() && ends.iter().all(|found| *found == Some(end)) {
        return Ok(());
    }
    let mut failure = Status::unavailable("no cluster responds");
    for (side, _) in sides.iter().zip(&views).filter(|(_, view)| view.is_ok()) {
        let request = UpdateNamespaceRequest {
            namespace: side.namespace(),
            update_info: Some(UpdateNamespaceInfo {
                data: [(REPLICATION_PAUSE_KEY.to_owned(), end.to_owned())].into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        match side
            .api()
            .update_namespace(local(request, CALL_TIMEOUT))
            .await
        {
            Ok(_) => return Err(Status::unavailable("a cluster has not received the change")),
            Err(status) => failure = status,
        }
    }
    Err(failure)
}

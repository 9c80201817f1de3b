//! Reads replaced copies from a server.

use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use cluster_runtime::terminal::counted;
use proto_replication::meridian::replication::v1::{
    GetReplacedCopyRequest, ListReplacedCopiesRequest, ReplacedCopy,
};
use serde::Serialize;
use tonic::{Code, Response, Status};

use crate::{connect::Server, output};

const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Describes a replaced copy.
#[derive(Debug, Serialize)]
pub(super) struct CopyHeader {
    pub id: String,
    pub workflow_id: String,
    pub run_id: String,
    pub branch_id: String,
    pub replace_time: Option<String>,
    pub expire_time: Option<String>,
    /// The cluster whose copy took its place.
    pub from: String,
    pub reason: String,
    pub event_count: i64,
    pub damaged: bool,
    #[serde(skip)]
    pub part_count: i32,
}

impl CopyHeader {
    pub(super) fn summary(&self) -> String {
        let state = if self.damaged { "damaged" } else { "intact" };
        format!("{state}, {}", counted(self.event_count, "event"))
    }
}

impl From<ReplacedCopy> for CopyHeader {
    fn from(copy: ReplacedCopy) -> Self {
        let run = copy.execution.unwrap_or_default();
        Self {
            id: copy.id,
            workflow_id: run.workflow_id,
            run_id: run.run_id,
            branch_id: copy.branch_id,
            replace_time: output::moment(copy.replace_time.as_ref()),
            expire_time: output::moment(copy.expire_time.as_ref()),
            from: copy.from_cluster,
            reason: copy.reason,
            event_count: copy.event_count,
            damaged: copy.is_damaged,
            part_count: copy.part_count,
        }
    }
}

/// Returns all copies of a namespace, oldest first.
pub(super) async fn list(server: &Server, namespace: &str) -> anyhow::Result<Vec<CopyHeader>> {
    let (mut copies, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = ListReplacedCopiesRequest {
            namespace: namespace.to_owned(),
            page_token,
        };
        let page = call(server.replication().list_replaced_copies(request)).await;
        let page = page.context(server.cannot("list the replaced copies"))?;
        copies.extend(page.copies);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            copies.sort_by_key(|copy| copy.replace_time.map(|at| (at.seconds, at.nanos)));
            return Ok(copies.into_iter().map(CopyHeader::from).collect());
        }
    }
}

/// Returns a copy's header and one part of its encoded history.
pub(super) async fn part(
    server: &Server,
    namespace: &str,
    id: &str,
    part: i32,
) -> anyhow::Result<(CopyHeader, Bytes)> {
    let request = GetReplacedCopyRequest {
        namespace: namespace.to_owned(),
        id: id.to_owned(),
        part,
    };
    let response = call(server.replication().get_replaced_copy(request)).await;
    let response = response.context(server.cannot("read the replaced copy"))?;
    Ok((response.copy.unwrap_or_default().into(), response.data))
}

async fn call<T>(rpc: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, rpc).await {
        Ok(Err(status)) if status.code() == Code::Unimplemented => Err(Status::unimplemented(
            "replaced copies require Meridian 0.4.0 or later",
        )),
        Ok(response) => response.map(Response::into_inner),
        Err(_) => Err(Status::unavailable(format!(
            "no response within {}",
            output::span(CALL_TIMEOUT)
        ))),
    }
}

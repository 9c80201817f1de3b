//! One of the two clusters of a migration. Its calls are never forwarded to the other cluster, have
//! a deadline, and are retried while the error is temporary. Once the cluster is found to be down,
//! they fail immediately.

use std::{cell::Cell, time::Duration};

use anyhow::Context;
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    history::v1::HistoryEvent,
    workflow::v1::WorkflowExecutionInfo,
    workflowservice::v1::{
        DescribeNamespaceRequest, DescribeNamespaceResponse, DescribeWorkflowExecutionRequest,
        GetWorkflowExecutionHistoryRequest,
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, DescribeClusterResponse,
};
use proto_services::Rpc;
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Status, metadata::MetadataValue};

use super::job::{FIRST_REPORT, REPORT_INTERVAL};
use crate::{ConnectArgs, connect::Server};

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than a write pause, and than a cluster needs to act on a handover.
const RETRY_FOR: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Duration = Duration::from_millis(250);

pub(super) struct Site {
    pub server: Server,
    pub name: String,
    pub info: DescribeClusterResponse,
    /// How long a call waits for a cluster that does not respond.
    outage_max: Duration,
    was_down: Cell<bool>,
}

impl Site {
    pub(super) async fn open(connect: &ConnectArgs, timeout: Duration) -> anyhow::Result<Self> {
        let mut site = Self {
            server: connect.connect().await?,
            name: String::new(),
            info: DescribeClusterResponse::default(),
            outage_max: timeout.min(RETRY_FOR),
            was_down: Cell::new(false),
        };
        let request = DescribeClusterRequest::default();
        site.info = site.call("describe the cluster", request).await?;
        site.name = site.info.cluster_name.clone();
        Ok(site)
    }

    pub(super) fn is_meridian(&self) -> bool {
        !self.info.meridian_version.is_empty()
    }

    /// Probes the cluster, unless it was down before.
    pub(super) async fn is_down(&self) -> bool {
        if !self.was_down.get() && !self.responds().await {
            self.was_down.set(true);
        }
        self.was_down.get()
    }

    async fn responds(&self) -> bool {
        let mut caller = self.server.caller();
        let call = caller.call(Request::new(DescribeClusterRequest::default()));
        let result = self.server.within(PROBE_TIMEOUT, call).await;
        !result.is_err_and(|s| {
            matches!(
                s.code(),
                Code::Unavailable | Code::Unknown | Code::Cancelled
            )
        })
    }

    /// The request must be safe to repeat.
    pub(super) async fn try_call<R: Rpc>(&self, message: R) -> Result<R::Answer, Status> {
        let (started, mut next_report) = (Instant::now(), FIRST_REPORT);
        while !self.was_down.get() {
            let mut request = Request::new(message.clone());
            request.set_timeout(CALL_TIMEOUT);
            let metadata = request.metadata_mut();
            metadata.insert("xdc-redirection", MetadataValue::from_static("false"));
            let mut caller = self.server.caller();
            match self.server.within(CALL_TIMEOUT, caller.call(request)).await {
                Err(status) if is_temporary(&status) && started.elapsed() < RETRY_FOR => {}
                Err(status) if is_temporary(&status) && self.is_down().await => break,
                result => return result.map(tonic::Response::into_inner),
            }
            let waited = started.elapsed();
            if self.outage_max <= waited && self.is_down().await {
                break;
            }
            if next_report <= waited {
                next_report = waited + REPORT_INTERVAL;
                if !self.responds().await {
                    let address = self.server.address();
                    tell!("waiting for {address} to respond ({} s)", waited.as_secs());
                }
            }
            sleep(BACKOFF).await;
        }
        Err(Status::unavailable("the cluster does not respond"))
    }

    pub(super) async fn call<R: Rpc>(&self, action: &str, request: R) -> anyhow::Result<R::Answer> {
        let result = self.try_call(request).await;
        result.with_context(|| self.server.cannot(action))
    }

    /// Like [`Self::call`], but returns `None` for the status `expected`.
    pub(super) async fn call_unless<R: Rpc>(
        &self,
        expected: Code,
        action: &str,
        request: R,
    ) -> anyhow::Result<Option<R::Answer>> {
        match self.try_call(request).await {
            Err(status) if status.code() == expected => Ok(None),
            result => result.map(Some).with_context(|| self.server.cannot(action)),
        }
    }

    /// Like [`Self::call`], but returns `None` if the cluster has the feature turned off.
    pub(super) async fn call_if_enabled<R: Rpc>(
        &self,
        action: &str,
        request: R,
    ) -> anyhow::Result<Option<R::Answer>> {
        match self.try_call(request).await {
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) if status.message().contains("disabled") => Ok(None),
            result => result.map(Some).with_context(|| self.server.cannot(action)),
        }
    }

    pub(super) async fn namespace(
        &self,
        name: &str,
    ) -> anyhow::Result<Option<DescribeNamespaceResponse>> {
        let request = DescribeNamespaceRequest {
            namespace: name.to_owned(),
            ..Default::default()
        };
        let action = format!("describe namespace {name}");
        self.call_unless(Code::NotFound, &action, request).await
    }

    pub(super) async fn workflow(
        &self,
        namespace: &str,
        execution: WorkflowExecution,
    ) -> anyhow::Result<Option<WorkflowExecutionInfo>> {
        let action = format!("describe workflow {}", execution.workflow_id);
        let request = DescribeWorkflowExecutionRequest {
            namespace: namespace.to_owned(),
            execution: Some(execution),
        };
        let described = self.call_unless(Code::NotFound, &action, request).await?;
        Ok(described.and_then(|described| described.workflow_execution_info))
    }

    pub(super) async fn history(
        &self,
        namespace: &str,
        execution: WorkflowExecution,
    ) -> anyhow::Result<Vec<HistoryEvent>> {
        let action = format!("read the history of {}", execution.workflow_id);
        let mut request = GetWorkflowExecutionHistoryRequest {
            namespace: namespace.to_owned(),
            execution: Some(execution),
            ..Default::default()
        };
        let mut events = Vec::new();
        loop {
            let page = self.call(&action, request.clone()).await?;
            events.extend(page.history.unwrap_or_default().events);
            if page.next_page_token.is_empty() {
                return Ok(events);
            }
            request.next_page_token = page.next_page_token;
        }
    }
}

/// The current run of a workflow id.
pub(super) fn current_run(workflow_id: &str) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: workflow_id.to_owned(),
        run_id: String::new(),
    }
}

fn is_temporary(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::ResourceExhausted | Code::Cancelled => {
            true
        }
        // After a handover, a cluster's hosts learn within seconds that it is active.
        Code::FailedPrecondition => status.message().contains("is active in cluster"),
        // Temporal occasionally loses the name between its own services, when it queries the workflow
        // of a deployment. Every request of a migration that needs a namespace names it.
        Code::InvalidArgument => status.message() == "Namespace is empty.",
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_argument_is_retried_only_if_temporal_lost_the_namespace() {
        assert!(is_temporary(&Status::invalid_argument(
            "Namespace is empty."
        )));
        assert!(!is_temporary(&Status::invalid_argument(
            "Namespace not set on request."
        )));
    }
}

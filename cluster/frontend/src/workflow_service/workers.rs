//! What workers tell of themselves, and who asks for it.

use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::api::workflowservice::v1::{
        CountWorkersRequest, CountWorkersResponse, DescribeWorkerRequest, DescribeWorkerResponse,
        ListWorkersRequest, ListWorkersResponse, RecordWorkerHeartbeatRequest,
        RecordWorkerHeartbeatResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits,
};

impl Serve for RecordWorkerHeartbeatRequest {
    fn worker_identity(&self) -> &str {
        &self.identity
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<RecordWorkerHeartbeatResponse, Status> {
        record(host, call, self).await?;
        Ok(RecordWorkerHeartbeatResponse {})
    }
}

/// Keeps what workers told, where that is on.
pub(super) async fn record(
    host: &Host,
    call: &Call,
    request: RecordWorkerHeartbeatRequest,
) -> Result<(), Status> {
    let limits = host.limits(call.namespace.name.as_str());
    if limits.is_on(&limits::WORKER_HEARTBEATS) {
        let request = matching::RecordWorkerHeartbeatRequest {
            namespace_id: call.namespace_id(),
            request: Some(request),
        };
        let request = call.onward(request);
        host.matching.record_worker_heartbeat(request).await?;
    }
    Ok(())
}

impl Serve for ListWorkersRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<ListWorkersResponse, Status> {
        let request = matching::ListWorkersRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.matching.list_workers(call.onward(request)).await
    }
}

impl Serve for CountWorkersRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<CountWorkersResponse, Status> {
        let request = matching::CountWorkersRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.matching.count_workers(call.onward(request)).await
    }
}

impl Serve for DescribeWorkerRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<DescribeWorkerResponse, Status> {
        let request = matching::DescribeWorkerRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.matching.describe_worker(call.onward(request)).await
    }
}

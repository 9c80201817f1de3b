//! Keeps large requests to the RPCs that carry histories or batches between clusters.
//!
//! Only clusters and cluster admins may call those, which the guards check before the body is read.
//! Every other RPC has the public limit, so a reader cannot make a host decompress more than that.

use std::task::{Context, Poll};

use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, PUBLIC_MESSAGE_BYTES_MAX};
use tonic::server::NamedService;
use tower::Service;

const BULK_METHODS: [&str; 8] = [
    "AddTasks",
    "CompareRuns",
    "CopyLedgerEntries",
    "CopyOperation",
    "GetHistoryDigests",
    "ImportWorkflowExecution",
    "ReapplyEvents",
    "StreamWorkflowReplicationMessages",
];

/// One service with two limits.
#[derive(Clone)]
pub(super) struct ByMethod<S> {
    ordinary: S,
    bulk: S,
}

impl<S> ByMethod<S> {
    /// `with_limit` builds the service for a limit in bytes.
    pub(super) fn new(with_limit: impl Fn(usize) -> S) -> Self {
        Self {
            ordinary: with_limit(PUBLIC_MESSAGE_BYTES_MAX),
            bulk: with_limit(INTERNAL_MESSAGE_BYTES_MAX),
        }
    }
}

impl<S: NamedService> NamedService for ByMethod<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<http::Request<B>>, B> Service<http::Request<B>> for ByMethod<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        std::task::ready!(self.ordinary.poll_ready(cx))?;
        self.bulk.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<B>) -> S::Future {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default();
        match BULK_METHODS.contains(&method) {
            true => self.bulk.call(request),
            false => self.ordinary.call(request),
        }
    }
}

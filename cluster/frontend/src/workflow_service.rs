//! The public API: a file per RPC or small family, with its `impl Serve` or `impl ServeHere`. Which RPCs there are, and
//! how each is treated, stands in the table of RPCs (`proto-rpcs`).

use std::sync::Arc;

use futures::future::BoxFuture;
use proto_services::temporal::api::workflowservice::v1::workflow_service_server::WorkflowService;
use tonic::{Request, Response, Status};

use crate::frontend::Host;

mod batch;
mod cancel;
mod delete;
mod deployments;
mod describe;
mod history;
mod list;
mod list_by_filter;
mod multi_operation;
mod namespace;
mod nexus;
mod operate_activities;
mod options;
mod pause;
mod poll_activity;
mod poll_time_skipping;
mod poll_update;
mod poll_workflow;
mod query;
mod refused;
mod reset;
mod respond_activity;
mod respond_activity_by_id;
mod respond_query;
mod respond_workflow;
mod schedule;
mod schedule_list;
mod shutdown_worker;
mod signal;
mod signal_with_start;
mod standalone;
mod standalone_list;
mod standalone_operation;
mod standalone_operation_list;
mod start;
mod sticky;
mod system;
mod system_endpoint;
mod task_queue;
mod terminate;
mod update;
mod update_namespace;
mod workers;
mod workflow_rules;

pub(crate) use deployments::start_drainage_job;
#[cfg(test)]
pub(crate) use start::check as check_start;
pub(crate) use system::{supported_clients, version_info};

/// Serves the public API.
pub(crate) struct Workflows(pub(crate) Arc<Host>);

macro_rules! workflow_service {
    ($($server:ident $method:ident($request:ty) -> $answer:ty;)*) => {
        // What `async_trait` would make of async methods, without a future around the frontend's own.
        impl WorkflowService for Workflows {$(
            fn $method<'a, 'call>(
                &'a self,
                request: Request<$request>,
            ) -> BoxFuture<'call, Result<Response<$answer>, Status>>
            where
                'a: 'call,
                Self: 'call,
            {
                workflow_service!(@$server self.0, request)
            }
        )*}
    };
    (@namespace $host:expr, $request:ident) => { $host.run($request) };
    (@here $host:expr, $request:ident) => { $host.run_here($request) };
}

proto_services::workflow_service_rpcs!(workflow_service);

//! The operators' API, as the stock command line uses it: a file per RPC or small family, as for the public API.

use std::sync::Arc;

use proto_services::temporal::api::operatorservice::v1::operator_service_server::OperatorService;
use tonic::{Request, Response, Status};

use crate::frontend::Host;

pub(crate) mod clusters;
mod endpoints;
mod namespaces;
pub(crate) mod search_attributes;

/// Serves operators.
pub(crate) struct Operator(pub(crate) Arc<Host>);

macro_rules! operator_service {
    ($(here $method:ident($request:ty) -> $answer:ty;)*) => {
        #[proto_async_impl::async_impl]
        impl OperatorService for Operator {$(
            async fn $method(
                &self,
                request: Request<$request>,
            ) -> Result<Response<$answer>, Status> {
                self.0.run_here(request).await
            }
        )*}
    };
}

proto_services::operator_service_rpcs!(operator_service);

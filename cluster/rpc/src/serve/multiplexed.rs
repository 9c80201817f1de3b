//! Serves a link from another host of the cluster. Its calls go to the listener's routes.

use cluster_runtime::CancellationToken;
use futures::{StreamExt, TryStreamExt};
use proto_replication::meridian::replication::v1::FrameBatch;
use proto_services::call::server::{Answer, Limits, streaming};
use tonic::{Request, Response, Streaming, body::Body, codegen::BoxStream, service::Routes};
use tower::Service;

use super::edge::{Edge, within};
use crate::{
    channel::INTERNAL_MESSAGE_BYTES_MAX,
    deadline,
    multiplex::{self, Call, Opening},
};

pub(super) fn accept(link: http::Request<Body>, routes: Routes, stop: CancellationToken) -> Answer {
    let limits = Limits {
        decoded: Some(INTERNAL_MESSAGE_BYTES_MAX),
        ..Limits::default()
    };
    streaming(limits, link, |link: Request<Streaming<FrameBatch>>| {
        // The extensions identify the caller.
        let (_, extensions, batches) = link.into_parts();
        let handler = move |call: Call, opening: Opening| {
            let (routes, extensions) = (routes.clone(), extensions.clone());
            let timeout = deadline::timeout_in(&opening.headers);
            multiplex::call_service(call, opening, move |mut request| {
                *request.extensions_mut() = extensions;
                within(timeout, Edge::new(routes).call(request))
            })
        };
        let batches = multiplex::serve(batches.map_ok(|batch| batch.frames), stop, handler);
        let batches: BoxStream<FrameBatch> = Box::pin(batches.map(Ok));
        Box::pin(std::future::ready(Ok(Response::new(batches))))
    })
}

//! Server reflection, built by the first call for it: the index of every name in the API takes megabytes
//! and milliseconds that a node without such a caller need not spend.

use std::{
    convert::Infallible,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
};

use tonic::{Status, body::Body, server::NamedService};
use tower::{Service, ServiceExt, util::BoxCloneSyncService};

use crate::serve::Gzip;

type Built = BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Infallible>;

/// The reflection service of all listeners. Cheap to clone.
#[derive(Clone)]
pub struct Reflection {
    descriptors: &'static [u8],
    listed: &'static [&'static str],
    built: Arc<OnceLock<Option<Built>>>,
}

impl Reflection {
    /// Serves an encoded descriptor set, and lists all of its services.
    pub fn new(descriptors: &'static [u8]) -> Self {
        Self {
            descriptors,
            listed: &[],
            built: Arc::default(),
        }
    }

    /// Lists only these services.
    #[must_use]
    pub fn listing(self, listed: &'static [&'static str]) -> Self {
        Self { listed, ..self }
    }

    /// A descriptor set that cannot be read is a build defect: it is logged, not served.
    fn build(&self) -> Option<Built> {
        let builder = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(self.descriptors);
        (self.listed.iter())
            .fold(builder, |builder, name| builder.with_service_name(*name))
            .build_v1()
            .map_err(|error| tracing::error!(%error, "cannot serve gRPC reflection"))
            .map(|service| service.accept_compressed(Gzip).send_compressed(Gzip))
            .map(BoxCloneSyncService::new)
            .ok()
    }
}

impl NamedService for Reflection {
    const NAME: &'static str = "grpc.reflection.v1.ServerReflection";
}

impl Service<http::Request<Body>> for Reflection {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let built = self.built.get_or_init(|| self.build()).clone();
        Box::pin(async move {
            match built {
                Some(service) => service.oneshot(request).await,
                None => Ok(Status::unimplemented("gRPC reflection is unavailable").into_http()),
            }
        })
    }
}

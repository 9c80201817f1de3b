//! Runs `opentelemetry-otlp` on Meridian's connections. The library encodes, sends and retries.

use std::{fmt::Debug, sync::Arc, time::Duration};

use anyhow::anyhow;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_membership::Role;
use cluster_rpc::{ChannelOptions, Channels, Security, trace::Span, web::WebClient};
use cluster_runtime::Env;
use http::{HeaderMap, Request, Response};
use opentelemetry::KeyValue;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{
    Protocol, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use opentelemetry_sdk::{Resource, trace::SpanExporter as _};
use parking_lot::Mutex;
use tonic::metadata::MetadataMap;
use tracing::{Dispatch, Event, Level, Subscriber, field::Field, instrument::WithSubscriber};
use tracing_subscriber::{
    Layer,
    filter::Targets,
    layer::{Context, SubscriberExt},
};

use super::{options::Options, span};

/// Exports the spans of one service, which is one OpenTelemetry resource.
pub(super) struct Exporter {
    client: SpanExporter,
    timeout: Duration,
    /// Receives the library's log during an export.
    log: Dispatch,
    details: Details,
}

/// Spans that the collector did not accept.
pub(super) struct Loss {
    pub(super) spans: u64,
    pub(super) error: anyhow::Error,
}

/// The facts that the library's result omits.
#[derive(Clone, Debug, Default)]
struct Details(Arc<Mutex<ExportDetails>>);

#[derive(Debug, Default)]
struct ExportDetails {
    rejected_spans: u64,
    /// The collector's reason for a rejection, or the network error of the last attempt.
    cause: Option<String>,
}

#[derive(Debug)]
struct HttpTransport {
    web: WebClient,
    headers: HeaderMap,
    details: Details,
}

impl Exporter {
    pub(super) fn new(env: &Env, options: &Options, role: Role) -> anyhow::Result<Self> {
        let (details, url) = (Details::default(), &options.url);
        let mut client = if options.protocol == Protocol::Grpc {
            let channel = ChannelOptions {
                // By default, Go servers close a connection that pings more often.
                ping_every: Duration::from_secs(2 * 3_600),
                ..ChannelOptions::between_clusters()
            };
            let (host, port) = (url.host().unwrap_or_default(), url.port_u16().unwrap_or(80));
            let channels = Channels::new(env.network.clone(), Security::Plain, channel);
            SpanExporter::builder()
                .with_tonic()
                .with_channel(channels.get(format!("{host}:{port}"))?)
                .with_metadata(MetadataMap::from_headers(options.headers.clone()))
                .with_timeout(options.timeout)
                .build()?
        } else {
            SpanExporter::builder()
                .with_http()
                .with_http_client(HttpTransport {
                    web: WebClient::new(env.network.clone()).trusting(options.ca_file.as_slice()),
                    headers: options.headers.clone(),
                    details: details.clone(),
                })
                .with_protocol(options.protocol)
                .with_endpoint(url.to_string())
                .with_timeout(options.timeout)
                .build()?
        };
        let attributes = options.resource.clone().into_iter();
        let resource = Resource::builder_empty()
            .with_attributes(attributes.map(|(key, value)| KeyValue::new(key, value)))
            .with_service_name(format!("{}.{role}", options.service_prefix));
        client.set_resource(&resource.build());
        let log = tracing_subscriber::registry()
            .with(details.clone())
            .with(Targets::new().with_target("opentelemetry", Level::WARN));
        Ok(Self {
            client,
            timeout: options.timeout,
            log: Dispatch::new(log),
            details,
        })
    }

    /// Sends the spans, and retries transient failures within the timeout.
    pub(super) async fn export(&self, spans: Vec<Span>) -> Result<(), Loss> {
        let count = spans.len() as u64;
        let spans = spans.into_iter().map(span::convert).collect();
        let export = self.client.export(spans).with_subscriber(self.log.clone());
        let result = tokio::time::timeout(self.timeout, export).await;
        let details = std::mem::take(&mut *self.details.0.lock());
        let (spans, error) = match (result, details.rejected_spans.min(count)) {
            (Ok(Ok(())), 0) => return Ok(()),
            (Ok(Ok(())), spans) => (spans, anyhow!("the collector rejected {spans} spans")),
            (Ok(Err(error)), _) => (count, error.into()),
            (Err(elapsed), _) => (count, elapsed.into()),
        };
        let error = match details.cause {
            Some(cause) => anyhow!(cause).context(error),
            None => error,
        };
        Err(Loss { spans, error })
    }
}

/// The library returns success for a partial success, and only logs the response's fields.
impl<S: Subscriber> Layer<S> for Details {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut details = self.0.lock();
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "rejected_spans" => details.rejected_spans = format!("{value:?}").parse().unwrap_or(0),
            "error_message" => details.cause = Some(format!("{value:?}")),
            _ => {}
        });
    }
}

#[async_trait]
impl HttpClient for HttpTransport {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().extend(self.headers.clone());
        let result = self.web.call(request).await;
        self.details.0.lock().cause = result.as_ref().err().map(ToString::to_string);
        result
    }
}

//! Exports spans over OTLP. A slow or absent collector loses spans and never delays a call.

mod message;
mod options;

use std::time::Duration;

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use cluster_rpc::{
    ChannelOptions, Channels, Security,
    trace::{Span, Tracer},
    web::WebClient,
};
use cluster_runtime::{Env, Metrics, TaskKind, Tasks};
use http::{HeaderValue, Method, Request, header};
use http_body_util::{BodyExt, Full, Limited};
use tokio::{sync::mpsc, time::timeout};
use tonic::{Code, Status, body::Body};
use tower::ServiceExt;

use options::{Options, Protocol};

const BATCH_SPANS_MAX: usize = 512;
const RESPONSE_BYTES_MAX: usize = 64 << 10;

struct Exporter {
    options: Options,
    web: WebClient,
    channels: Channels,
}

/// Enables tracing if the `OTEL_*` variables select it. Exports the rest when `tasks` stops.
pub(crate) fn start(env: &Env, cluster: &str, metrics: &Metrics, tasks: &Tasks) {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let options = match Options::read(&variable, cluster) {
        Ok(Some(options)) => options,
        Ok(None) => return,
        // A platform may set these variables for all programs, so they must not prevent a start.
        Err(error) => return tracing::error!(%error, "tracing is disabled"),
    };
    let dropped = metrics.counter(
        "meridian_trace_spans_dropped_total",
        "Spans lost because the export queue was full or an export failed.",
    );
    let (queue, mut spans) = mpsc::channel(options.queue_spans_max);
    let tracer = Tracer {
        env: env.clone(),
        ratio: options.ratio,
        follows_parent: options.follows_parent,
        queue,
        dropped: dropped.clone(),
    };
    tracer.install();
    let exporter = Exporter {
        web: WebClient::new(env.network.clone()).trusting(options.ca_file.as_slice()),
        channels: Channels::new(
            env.network.clone(),
            Security::Plain,
            ChannelOptions {
                // By default, Go servers close a connection that pings more often.
                ping_every: Duration::from_secs(2 * 3_600),
                ..ChannelOptions::between_clusters()
            },
        ),
        options,
    };
    let stop = tasks.token(TaskKind::Queue);
    tasks.spawn(TaskKind::Queue, "otlp", async move {
        let mut was_failing = false;
        while !(stop.is_cancelled() && spans.is_empty()) {
            if spans.len() < BATCH_SPANS_MAX {
                stop.run_until_cancelled(tokio::time::sleep(exporter.options.delay))
                    .await;
            }
            let batch: Vec<_> = std::iter::from_fn(|| spans.try_recv().ok())
                .take(BATCH_SPANS_MAX)
                .collect();
            if batch.is_empty() {
                continue;
            }
            let result = exporter.export(&batch).await;
            if let Err(error) = &result {
                dropped.inc_by(batch.len() as u64);
                if !was_failing {
                    tracing::warn!(error = format!("{error:#}"), "cannot export spans");
                }
            }
            was_failing = result.is_err();
        }
    });
}

impl Exporter {
    async fn export(&self, spans: &[Span]) -> anyhow::Result<()> {
        let options = &self.options;
        let message = message::encode(spans, &options.service_prefix, &options.resource);
        match options.protocol {
            Protocol::Grpc => timeout(options.timeout, self.send_grpc(message)).await?,
            Protocol::Http => timeout(options.timeout, self.send_http(message)).await?,
        }
    }

    fn request<B>(&self, content_type: &'static str, body: B) -> Request<B> {
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.options.url.clone();
        *request.headers_mut() = self.options.headers.clone();
        request
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        request
    }

    async fn send_http(&self, message: Vec<u8>) -> anyhow::Result<()> {
        let request = self.request("application/x-protobuf", Bytes::from(message));
        let status = self
            .web
            .call(request)
            .await
            .map_err(anyhow::Error::from_boxed)?
            .status();
        ensure!(status.is_success(), "the collector returned {status}");
        Ok(())
    }

    async fn send_grpc(&self, message: Vec<u8>) -> anyhow::Result<()> {
        let length = u32::try_from(message.len())?.to_be_bytes();
        let frame = Bytes::from([&[0][..], &length, &message].concat());
        let mut request = self.request("application/grpc", Body::new(Full::new(frame)));
        request
            .headers_mut()
            .insert(header::TE, HeaderValue::from_static("trailers"));
        let url = &self.options.url;
        let address = format!(
            "{}:{}",
            url.host().unwrap_or_default(),
            url.port_u16().unwrap_or(80)
        );
        let (head, body) = self
            .channels
            .get(address)?
            .oneshot(request)
            .await?
            .into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX)
            .collect()
            .await
            .map_err(anyhow::Error::from_boxed)?;
        match Status::from_header_map(body.trailers().unwrap_or(&head.headers)) {
            Some(status) if status.code() == Code::Ok => Ok(()),
            Some(status) => Err(status.into()),
            None => Err(anyhow!(
                "the collector returned {} without a gRPC status",
                head.status
            )),
        }
    }
}

//! Records a span for each gRPC call, and propagates W3C Trace Context between services.
//!
//! Like logging, tracing belongs to the process. Until [`Tracer::install`] is called, each hook
//! reads one static and returns its argument unchanged.

use std::{
    borrow::Cow,
    sync::{Arc, OnceLock},
};

use cluster_membership::Role;
use cluster_runtime::Env;
use futures::future::BoxFuture;
use prometheus::IntCounter;
use tokio::sync::mpsc;
use tonic::{Code, Status, metadata::MetadataMap};

const TRACEPARENT: &str = "traceparent";
/// Bounds the memory of a span whose path a client invented.
const PATH_BYTES_MAX: usize = 200;

static TRACER: OnceLock<Tracer> = OnceLock::new();

tokio::task_local! {
    static CURRENT: Arc<Current>;
}

/// Samples calls and queues their spans for an exporter.
pub struct Tracer {
    /// Supplies times and IDs.
    pub env: Env,
    /// The fraction of traces to record.
    pub ratio: f64,
    /// Whether a client's sampling decision overrides the ratio.
    pub follows_parent: bool,
    /// Receives the finished spans. A call never waits for it.
    pub queue: mpsc::Sender<Span>,
    /// Counts the spans that did not fit the queue.
    pub dropped: IntCounter,
}

/// A call that one service handled.
#[derive(Clone, Debug)]
pub struct Span {
    /// The span's identity.
    pub context: SpanContext,
    /// The caller's span.
    pub parent_id: Option<u64>,
    /// The service.
    pub role: Role,
    /// `package.Service/Method`.
    pub name: String,
    /// The workflow for which the service called history.
    pub workflow_id: Option<String>,
    /// Unix time of the start.
    pub start_nanos: i64,
    /// Unix time of the end.
    pub end_nanos: i64,
    /// The call's result.
    pub code: Code,
}

/// The content of a `traceparent` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanContext {
    /// Never 0.
    pub trace_id: u128,
    /// Never 0.
    pub span_id: u64,
    is_sampled: bool,
}

/// The part of an open span that the calls within it use.
struct Current {
    context: SpanContext,
    workflow_id: OnceLock<String>,
}

/// Queues its span when it is dropped, so cancelled calls are recorded too.
pub(crate) struct OpenSpan {
    tracer: &'static Tracer,
    span: Span,
    current: Arc<Current>,
}

impl Tracer {
    /// Enables tracing for the process. Later calls have no effect.
    pub fn install(self) {
        TRACER.get_or_init(|| self);
    }

    /// Returns the context of a new span. Only frontends decide on sampling.
    fn context(&self, role: Role, parent: Option<SpanContext>) -> SpanContext {
        let random = &self.env.random;
        let trace_id = parent.map_or_else(
            || u128::from_be_bytes(random.bytes()).max(1),
            |p| p.trace_id,
        );
        // Deriving the decision from the ID makes all clusters agree.
        let position = f64::from(trace_id as u32) / (f64::from(u32::MAX) + 1.0);
        let decider = parent.filter(|_| self.follows_parent || role != Role::Frontend);
        SpanContext {
            trace_id,
            span_id: random.number().max(1),
            is_sampled: decider.map_or(position < self.ratio, |p| p.is_sampled),
        }
    }

    fn open(
        &'static self,
        role: Role,
        name: String,
        context: SpanContext,
        parent: Option<SpanContext>,
    ) -> OpenSpan {
        let now = self.env.clock.now_nanos();
        OpenSpan {
            tracer: self,
            current: Arc::new(Current {
                context,
                workflow_id: OnceLock::new(),
            }),
            span: Span {
                context,
                parent_id: parent.map(|parent| parent.span_id),
                role,
                name,
                workflow_id: None,
                start_nanos: now,
                end_nanos: now,
                code: Code::Cancelled,
            },
        }
    }
}

impl SpanContext {
    fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut hex = |digits: usize| {
            let field = fields
                .next()
                .filter(|f| f.len() == digits && !f.starts_with('+'))?;
            u128::from_str_radix(field, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)? as u64, hex(2)?);
        let is_sampled = flags & 1 == 1;
        (version != 0xff && trace_id != 0 && span_id != 0).then_some(Self {
            trace_id,
            span_id,
            is_sampled,
        })
    }

    fn header(self) -> String {
        format!(
            "00-{:032x}-{:016x}-{:02x}",
            self.trace_id,
            self.span_id,
            u8::from(self.is_sampled)
        )
    }
}

impl OpenSpan {
    /// Runs the call within the span.
    pub(crate) fn wrap<'a, T: 'a>(
        self,
        call: BoxFuture<'a, T>,
        code: fn(&T) -> Code,
    ) -> BoxFuture<'a, T> {
        Box::pin(async move {
            let mut open = self;
            let result = CURRENT.scope(open.current.clone(), call).await;
            open.span.code = code(&result);
            drop(open);
            result
        })
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        let span = Span {
            name: std::mem::take(&mut self.span.name),
            workflow_id: self.current.workflow_id.get().cloned(),
            end_nanos: self.tracer.env.clock.now_nanos(),
            ..self.span
        };
        if self.tracer.queue.try_send(span).is_err() {
            self.tracer.dropped.inc();
        }
    }
}

/// Opens the span of a call from the network, if it is sampled.
///
/// Replaces the request's `traceparent`. Forwarding copies that header to the other cluster.
pub(crate) fn accept<B>(request: &mut http::Request<B>) -> Option<OpenSpan> {
    let tracer = TRACER.get()?;
    let header = request.headers().get(TRACEPARENT);
    let parent = header.and_then(|value| SpanContext::parse(value.to_str().ok()?));
    let name = request
        .uri()
        .path()
        .strip_prefix('/')
        .filter(|name| name.len() <= PATH_BYTES_MAX)?;
    let role = if name.starts_with("temporal.api.") {
        Role::Frontend
    } else {
        let (service, _) = name.split_once('/').filter(|_| parent.is_some())?;
        [Role::History, Role::Matching]
            .into_iter()
            .find(|role| internal_service(*role) == service)?
    };
    let context = tracer.context(role, parent);
    let span = context
        .is_sampled
        .then(|| tracer.open(role, name.to_owned(), context, parent));
    request
        .headers_mut()
        .insert(TRACEPARENT, context.header().parse().ok()?);
    span
}

/// Adds a span to a call of history or matching within this process.
pub(crate) fn local<'a, T: 'a>(
    role: Role,
    method: &str,
    call: BoxFuture<'a, Result<T, Status>>,
) -> BoxFuture<'a, Result<T, Status>> {
    match open_child(role, method) {
        Some(span) => span.wrap(call, |result| {
            result.as_ref().map_or_else(Status::code, |_| Code::Ok)
        }),
        None => call,
    }
}

/// Adds the current span, if there is one, to an outgoing call.
pub(crate) fn inject(metadata: &mut MetadataMap) {
    if let Some(Ok(value)) = current().map(|span| span.context.header().parse()) {
        metadata.insert(TRACEPARENT, value);
    }
}

/// Sets the workflow of the current span, unless it has one.
pub(crate) fn record_workflow<'a>(workflow_id: impl FnOnce() -> Option<Cow<'a, str>>) {
    if let Some(span) = current()
        && let Some(id) = workflow_id()
    {
        span.workflow_id.get_or_init(|| id.into_owned());
    }
}

fn current() -> Option<Arc<Current>> {
    TRACER.get()?;
    CURRENT.try_with(Arc::clone).ok()
}

fn open_child(role: Role, method: &str) -> Option<OpenSpan> {
    let (tracer, parent) = (TRACER.get()?, Some(current()?.context));
    let name = format!(
        "{}/{}",
        internal_service(role),
        crate::service_metrics::camel(method)
    );
    Some(tracer.open(role, name, tracer.context(role, parent), parent))
}

fn internal_service(role: Role) -> &'static str {
    match role {
        Role::Matching => "meridian.matching.v1.MatchingService",
        _ => "meridian.history.v1.HistoryService",
    }
}

//! Converts a recorded call to OpenTelemetry's span, with the semantic conventions of gRPC.

use std::time::{Duration, SystemTime};

use cluster_rpc::trace::Span;
use opentelemetry::{
    KeyValue, SpanId, TraceFlags,
    trace::{SpanContext, SpanKind, Status, TraceState},
};
use opentelemetry_sdk::trace::SpanData;
use tonic::Code;

pub(super) fn convert(span: Span) -> SpanData {
    let (service, method) = span.name.split_once('/').unwrap_or_default();
    let mut attributes = vec![
        KeyValue::new("rpc.system", "grpc"),
        KeyValue::new("rpc.service", service.to_owned()),
        KeyValue::new("rpc.method", method.to_owned()),
        KeyValue::new("rpc.grpc.status_code", span.code as i64),
    ];
    attributes.extend(
        span.workflow_id
            .map(|id| KeyValue::new("temporalWorkflowID", id)),
    );
    let time = |nanos: i64| SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos.max(0) as u64);
    SpanData {
        span_context: SpanContext::new(
            span.context.trace_id.into(),
            span.context.span_id.into(),
            TraceFlags::SAMPLED,
            false,
            TraceState::NONE,
        ),
        parent_span_id: span.parent_id.map_or(SpanId::INVALID, SpanId::from),
        // The parent is the client or another service.
        parent_span_is_remote: span.parent_id.is_some(),
        span_kind: SpanKind::Server,
        name: span.name.into(),
        start_time: time(span.start_nanos),
        end_time: time(span.end_nanos),
        attributes,
        dropped_attributes_count: 0,
        events: Default::default(),
        links: Default::default(),
        status: match span.code {
            Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss => Status::error(""),
            _ => Status::Unset,
        },
        instrumentation_scope: Default::default(),
    }
}

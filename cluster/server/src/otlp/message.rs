//! The fields of OTLP's `ExportTraceServiceRequest` that Meridian sets.

use std::collections::BTreeMap;

use cluster_membership::Role;
use cluster_rpc::trace;
use prost::Message;
use tonic::Code;

const SPAN_KIND_SERVER: i32 = 2;
const STATUS_CODE_ERROR: i32 = 2;

#[derive(Message)]
struct ExportRequest {
    #[prost(message, repeated, tag = "1")]
    resource_spans: Vec<ResourceSpans>,
}

#[derive(Message)]
struct ResourceSpans {
    #[prost(message, required, tag = "1")]
    resource: Resource,
    #[prost(message, required, tag = "2")]
    scope_spans: ScopeSpans,
}

#[derive(Message)]
struct Resource {
    #[prost(message, repeated, tag = "1")]
    attributes: Vec<KeyValue>,
}

#[derive(Message)]
struct ScopeSpans {
    #[prost(message, repeated, tag = "2")]
    spans: Vec<Span>,
}

#[derive(Message)]
struct Span {
    #[prost(bytes = "vec", tag = "1")]
    trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    span_id: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "4")]
    parent_span_id: Option<Vec<u8>>,
    #[prost(string, tag = "5")]
    name: String,
    #[prost(int32, tag = "6")]
    kind: i32,
    #[prost(sfixed64, tag = "7")]
    start_time_unix_nano: i64,
    #[prost(sfixed64, tag = "8")]
    end_time_unix_nano: i64,
    #[prost(message, repeated, tag = "9")]
    attributes: Vec<KeyValue>,
    #[prost(message, optional, tag = "15")]
    status: Option<SpanStatus>,
}

#[derive(Message)]
struct SpanStatus {
    #[prost(int32, tag = "3")]
    code: i32,
}

#[derive(Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, required, tag = "2")]
    value: AnyValue,
}

#[derive(Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    text: Option<String>,
    #[prost(int64, optional, tag = "3")]
    integer: Option<i64>,
}

/// Encodes a request with one resource for each service.
pub(super) fn encode(
    spans: &[trace::Span],
    service_prefix: &str,
    resource: &BTreeMap<String, String>,
) -> Vec<u8> {
    let mut by_role: BTreeMap<Role, Vec<Span>> = BTreeMap::new();
    for span in spans {
        by_role.entry(span.role).or_default().push(convert(span));
    }
    let resource_spans = by_role.into_iter().map(|(role, spans)| {
        let mut attributes = vec![text("service.name", &format!("{service_prefix}.{role}"))];
        attributes.extend(resource.iter().map(|(key, value)| text(key, value)));
        ResourceSpans {
            resource: Resource { attributes },
            scope_spans: ScopeSpans { spans },
        }
    });
    ExportRequest {
        resource_spans: resource_spans.collect(),
    }
    .encode_to_vec()
}

fn convert(span: &trace::Span) -> Span {
    let (service, method) = span.name.split_once('/').unwrap_or_default();
    let mut attributes = vec![
        text("rpc.system", "grpc"),
        text("rpc.service", service),
        text("rpc.method", method),
        KeyValue {
            key: "rpc.grpc.status_code".into(),
            value: AnyValue {
                text: None,
                integer: Some(span.code as i64),
            },
        },
    ];
    attributes.extend(
        span.workflow_id
            .iter()
            .map(|id| text("temporalWorkflowID", id)),
    );
    let is_server_error = matches!(
        span.code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    );
    Span {
        trace_id: span.context.trace_id.to_be_bytes().into(),
        span_id: span.context.span_id.to_be_bytes().into(),
        parent_span_id: span.parent_id.map(|id| id.to_be_bytes().into()),
        name: span.name.clone(),
        kind: SPAN_KIND_SERVER,
        start_time_unix_nano: span.start_nanos,
        end_time_unix_nano: span.end_nanos,
        attributes,
        status: is_server_error.then_some(SpanStatus {
            code: STATUS_CODE_ERROR,
        }),
    }
}

fn text(key: &str, value: &str) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: AnyValue {
            text: Some(value.into()),
            integer: None,
        },
    }
}

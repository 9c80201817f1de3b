//! Answers HTTP requests with calls to the services that gRPC clients call.

mod headers;
mod nexus;

use std::{
    convert::Infallible,
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{BufMut, Bytes, BytesMut};
use cluster_nexus::route::Route;
use cluster_runtime::Settings;
use http::{HeaderMap, HeaderValue, Method as Verb, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body as HttpBody;
use prost::Message;
use prost_reflect::DynamicMessage;
use proto_rpcs::http::Method;
use serde_json::json;
use tonic::{Code, Status, body::Body, service::Routes};
use tower::{Service, ServiceExt};

use self::headers::{CLIENT_NAME, CLIENT_VERSION, ForwardedHeaders};
use crate::{
    api::Api,
    hosts::Hosts,
    json, openapi,
    request::{self, NOT_SHORT, PRETTY},
    route::NoRoute,
};

/// The largest body that is read, as in gRPC.
pub const BODY_BYTES_MAX: usize = 4 << 20;

/// The name under which callers by HTTP are known that give none.
const OWN_NAME: &str = "temporal-server-http";

/// The length of what stands before a message of gRPC: a flag and the message's length.
const FRAME: usize = 5;

pub(crate) static CONSOLE_SAMPLING: cluster_runtime::Key<bool> = cluster_runtime::Key::new(
    "frontend.enableConsoleSampling",
    true,
    "Whether a frontend that serves the console reads the replication status every 10 s, so that plots have history when they are opened.",
);

/// The HTTP API over the services of a frontend. Cheap to clone.
#[derive(Clone, Debug)]
pub struct HttpApi {
    services: Routes,
    hosts: Hosts,
    forwarded: ForwardedHeaders,
    version: HeaderValue,
}

/// The form of an answer.
#[derive(Clone, Copy, Debug, Default)]
struct Form {
    is_pretty: bool,
    is_full: bool,
}

impl HttpApi {
    /// Over these services, for callers of this machine alone when `is_local`. `headers` are passed on beside the usual ones;
    /// `version` is the server's own, for callers that tell none.
    pub fn new(
        services: Routes,
        settings: Settings,
        is_local: bool,
        headers: &[String],
        version: &'static str,
    ) -> Self {
        Self {
            services,
            hosts: Hosts { settings, is_local },
            forwarded: ForwardedHeaders::new(headers),
            version: HeaderValue::from_static(version),
        }
    }

    /// Returns why the request's `Host` or `Origin` is not accepted.
    pub fn refusal<B>(&self, request: &http::Request<B>) -> Option<&'static str> {
        self.hosts.refusal(request)
    }

    /// Whether the console on this port may make calls while no page is open.
    pub fn samples_for_console(&self) -> bool {
        self.hosts.settings.get(&CONSOLE_SAMPLING)
    }

    /// Calls a unary RPC for an HTTP request with these headers and extensions, and so with its
    /// credentials. Returns the response's metadata and its encoded message.
    pub async fn call_encoded(
        &self,
        path: &str,
        message: &[u8],
        headers: &HeaderMap,
        extensions: http::Extensions,
    ) -> Result<(HeaderMap, Bytes), Status> {
        let metadata = self.metadata(headers);
        let response = self.send(path, message, metadata, extensions).await?;
        let metadata = response.headers().clone();
        Ok((metadata, unframed(response).await?))
    }

    async fn answer<B>(self, request: http::Request<B>) -> http::Response<Body>
    where
        B: HttpBody<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        if request.method() == Verb::GET
            && let Some(document) = openapi::at(request.uri().path())
            && self.hosts.refusal(&request).is_none()
        {
            let mut response = http::Response::new(Body::new(Full::new(document.text.clone())));
            let kind = HeaderValue::from_static(document.media_type);
            response.headers_mut().insert(header::CONTENT_TYPE, kind);
            return response;
        }
        if let Some(route) = Route::of(request.uri().path()) {
            return self
                .answer_nexus(&route, request)
                .await
                .map(|body| Body::new(Full::new(body)));
        }
        let Some(form) = Form::of(&request) else {
            let mut refused = http::Response::new(Body::empty());
            *refused.status_mut() = StatusCode::NOT_ACCEPTABLE;
            return refused;
        };
        let answered = match self.hosts.refusal(&request) {
            Some(why) => Err(Status::permission_denied(why)),
            None => self.call(request, form).await,
        };
        match answered {
            Ok(message) => {
                form.answer(StatusCode::OK, &json::from_message(&message, !form.is_full))
            }
            Err(status) => form.answer(http_status(status.code()), &told(&status, form)),
        }
    }

    async fn call<B>(self, request: http::Request<B>, form: Form) -> Result<DynamicMessage, Status>
    where
        B: HttpBody<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (parts, body) = request.into_parts();
        let method = match parts.method {
            Verb::GET => Some(Method::Get),
            Verb::POST => Some(Method::Post),
            Verb::DELETE => Some(Method::Delete),
            _ => None,
        };
        let found = method.ok_or(NoRoute::OtherMethod);
        let found = found.and_then(|method| Api::get().routes.find(method, parts.uri.path()));
        let (rpc, fields) = found.map_err(|none| match none {
            NoRoute::NotFound => Status::not_found("Not Found"),
            NoRoute::OtherMethod => Status::unimplemented("Method Not Allowed"),
        })?;
        let body = match method {
            Some(Method::Post) => Some(whole(body).await?),
            _ => None,
        };
        let query = parts.uri.query().unwrap_or_default();
        let wanted = request::read(&rpc.input(), &fields, query, body.as_deref(), !form.is_full)?;
        let path = format!("/{}/{}", rpc.parent_service().full_name(), rpc.name());
        let answer = self
            .exchange(
                &path,
                &wanted,
                self.metadata(&parts.headers),
                parts.extensions,
            )
            .await?;
        DynamicMessage::decode(rpc.output(), answer)
            .map_err(|error| Status::internal(error.to_string()))
    }

    /// Makes a call as a gRPC client would; the answer is an encoded message. The extensions are what is known of the connection, a
    /// certificate for instance.
    async fn exchange(
        &self,
        path: &str,
        message: &impl Message,
        metadata: HeaderMap,
        extensions: http::Extensions,
    ) -> Result<Bytes, Status> {
        let message = message.encode_to_vec();
        unframed(self.send(path, &message, metadata, extensions).await?).await
    }

    async fn send(
        &self,
        path: &str,
        message: &[u8],
        metadata: HeaderMap,
        extensions: http::Extensions,
    ) -> Result<http::Response<Body>, Status> {
        let mut bytes = BytesMut::with_capacity(FRAME + message.len());
        bytes.put_u8(0);
        bytes.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
        bytes.put_slice(message);
        let mut call = http::Request::new(Body::new(Full::new(bytes.freeze())));
        *call.method_mut() = Verb::POST;
        *call.version_mut() = http::Version::HTTP_2;
        *call.uri_mut() = path.parse().map_err(|_| Status::not_found("Not Found"))?;
        *call.headers_mut() = metadata;
        *call.extensions_mut() = extensions;
        let answered = self.services.clone().oneshot(call).await;
        Ok(answered.unwrap_or_else(|never| match never {}))
    }

    fn metadata(&self, given: &HeaderMap) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in given {
            if let Some(name) = self.forwarded.key_for(name) {
                headers.append(name, value.clone());
            }
        }
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/grpc"),
        );
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        if !headers.contains_key(CLIENT_NAME) {
            headers.insert(CLIENT_NAME, HeaderValue::from_static(OWN_NAME));
            headers.insert(CLIENT_VERSION, self.version.clone());
        }
        headers
    }
}

impl<B> Service<http::Request<B>> for HttpApi
where
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let answer = self.clone().answer(request);
        Box::pin(async move { Ok(answer.await) })
    }
}

impl Form {
    /// The form that is asked for; `None` for one that is not JSON.
    fn of<B>(request: &http::Request<B>) -> Option<Self> {
        let accepted = request.headers().get(header::ACCEPT);
        let accepted = accepted.map_or("*/*", |accept| accept.to_str().unwrap_or_default());
        let is_json = |kind: &str| {
            let kind = kind.split(';').next().unwrap_or_default().trim();
            ["*/*", "application/*"].contains(&kind) || kind.starts_with("application/json")
        };
        if !accepted.split(',').any(is_json) {
            return None;
        }
        let query = request.uri().query().unwrap_or_default();
        let asks =
            |name: &str| form_urlencoded::parse(query.as_bytes()).any(|(key, _)| key == name);
        Some(Self {
            is_pretty: asks(PRETTY) || accepted.contains("+pretty"),
            is_full: asks(NOT_SHORT) || accepted.contains("+no-payload-shorthand"),
        })
    }

    fn answer(self, code: StatusCode, answer: &serde_json::Value) -> http::Response<Body> {
        let text = match self.is_pretty {
            true => format!("{answer:#}"),
            false => answer.to_string(),
        };
        let mut response = http::Response::new(Body::new(Full::new(Bytes::from(text))));
        *response.status_mut() = code;
        let kind = HeaderValue::from_static("application/json");
        response.headers_mut().insert(header::CONTENT_TYPE, kind);
        response
    }
}

async fn whole<B>(body: B) -> Result<Bytes, Status>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let read = Limited::new(body, BODY_BYTES_MAX).collect().await;
    let read = read.map_err(|error| {
        Status::invalid_argument(format!(
            "cannot read the request body (limit {BODY_BYTES_MAX} bytes): {error}"
        ))
    });
    Ok(read?.to_bytes())
}

/// The answer of a gRPC service.
async fn unframed(response: http::Response<Body>) -> Result<Bytes, Status> {
    if let Some(status) = Status::from_header_map(response.headers())
        && status.code() != Code::Ok
    {
        return Err(status);
    }
    let body = response.into_body().collect().await?;
    if let Some(status) = body.trailers().and_then(Status::from_header_map)
        && status.code() != Code::Ok
    {
        return Err(status);
    }
    let bytes = body.to_bytes();
    Ok(bytes.slice(FRAME.min(bytes.len())..))
}

/// A status as JSON, with its details.
fn told(status: &Status, form: Form) -> serde_json::Value {
    let code = i32::from(status.code());
    let details = status.details();
    let known = Api::get()
        .message("google.rpc.Status")
        .filter(|_| !details.is_empty());
    let known = known.and_then(|kind| DynamicMessage::decode(kind, details).ok());
    match known {
        Some(known) => json::from_message(&known, !form.is_full),
        None => json!({ "code": code, "message": status.message() }),
    }
}

/// As gRPC's gateways translate codes.
pub fn http_status(code: Code) -> StatusCode {
    // "Client closed request", which has no name of its own.
    let closed = || StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST);
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => closed(),
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_headers_go_on_and_a_caller_without_a_name_gets_one() {
        let more = ["X-Tenant".to_owned()];
        let api = HttpApi::new(Routes::default(), Settings::new(), true, &more, "1.2.3");
        let mut given = HeaderMap::new();
        for name in [
            "authorization",
            "authorization-extras",
            "x-tenant",
            "grpc-metadata-own",
            "cookie",
        ] {
            given.insert(name, HeaderValue::from_static("given"));
        }
        let passed = api.metadata(&given);
        for name in ["authorization", "authorization-extras", "x-tenant", "own"] {
            assert_eq!(passed[name], "given", "{name}");
        }
        assert!(!passed.contains_key("cookie"));
        assert_eq!(passed[CLIENT_NAME], "temporal-server-http");
        given.insert(CLIENT_NAME, HeaderValue::from_static("mine"));
        assert_eq!(api.metadata(&given)[CLIENT_NAME], "mine");
    }
}

//! The HTTP edge: routes requests, rejects those of other sites, and sets the security headers.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use cluster_http::HttpApi;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode, header, request::Parts};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body as HttpBody;
use tonic::{Status, body::Body};
use tower::Service;

use crate::{
    layout::{self, Reply},
    pages, sampler, session,
    url::ROOT,
    visit::{ConsoleOptions, Shared, Visit},
};

const FORM_BYTES_MAX: usize = 64 << 10;

const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // With `no-referrer`, browsers would send `Origin: null` with the console's own forms.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// The path below [`ROOT`], the media type and the content of each static file.
const ASSETS: [(&str, &str, &str); 3] = [
    (
        "/console.css",
        "text/css; charset=utf-8",
        include_str!("../assets/console.css"),
    ),
    (
        "/console.js",
        "text/javascript; charset=utf-8",
        include_str!("../assets/console.js"),
    ),
    (
        "/icon.svg",
        "image/svg+xml",
        include_str!("../assets/icon.svg"),
    ),
];

/// Serves the console, and passes every other request to the HTTP API. Cheap to clone.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

impl Console {
    /// A console that makes its calls through `api`. Needs a Tokio runtime.
    pub fn new(api: HttpApi, options: ConsoleOptions) -> Self {
        let shared = Arc::new(Shared {
            api,
            options,
            series: Default::default(),
        });
        sampler::start(&shared);
        Self(shared)
    }

    async fn respond(self, request: Request<Body>) -> Response<Body> {
        if let Some(cause) = self.0.api.refusal(&request) {
            return plain(StatusCode::FORBIDDEN, cause);
        }
        let (parts, body) = request.into_parts();
        let Some(path) = parts.uri.path().strip_prefix(ROOT) else {
            return redirect(ROOT, None);
        };
        let path = path.trim_end_matches('/').to_owned();
        let parameters = match parts.method {
            Method::GET | Method::HEAD => {
                if let Some((_, kind, text)) = ASSETS.iter().find(|(at, ..)| *at == path) {
                    return response(StatusCode::OK, kind, *text);
                }
                Bytes::from(parts.uri.query().unwrap_or_default().to_owned())
            }
            Method::POST if !is_same_origin(&parts) => {
                let cause = "The console accepts actions only from its own pages.";
                return plain(StatusCode::FORBIDDEN, cause);
            }
            Method::POST => match Limited::new(body, FORM_BYTES_MAX).collect().await {
                Ok(form) => form.to_bytes(),
                Err(_) => return plain(StatusCode::PAYLOAD_TOO_LARGE, "The form exceeds 64 KiB."),
            },
            _ => return plain(StatusCode::METHOD_NOT_ALLOWED, "Use GET or POST."),
        };
        let mut visit = Visit::new(self.0, parts, &parameters);
        let reply = match (visit.is_post, path.as_str()) {
            (true, "/sign-in") => session::sign_in(&mut visit).await,
            (true, "/sign-out") => session::sign_out(&visit),
            _ => match visit.admit().await {
                Ok(()) => route(&visit, &path).await,
                Err(status) => Ok(session::not_admitted(&visit, &status).into()),
            }
            .unwrap_or_else(|status| layout::error_page(&status).into()),
        };
        match reply {
            Reply::Redirect { to, cookie } => redirect(&to, cookie),
            Reply::Page(page) => {
                let html = layout::document(&visit, &page).into_string();
                response(page.status, "text/html; charset=utf-8", html)
            }
        }
    }
}

impl<B> Service<Request<B>> for Console
where
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        if !is_for_console(&request) {
            return self.0.api.clone().call(request);
        }
        let response = self.clone().respond(request.map(Body::new));
        Box::pin(async move { Ok(response.await) })
    }
}

async fn route(visit: &Visit, path: &str) -> Result<Reply, Status> {
    if visit.is_post {
        return match path {
            "/switchover" => pages::moving::switch_over(visit).await,
            "/failover" => pages::moving::fail_over(visit).await,
            "/protection" => pages::settings::apply(visit).await,
            "/ledger/accept" => pages::ledger::accept(visit).await,
            "/plans/new" => pages::new_plan::create(visit).await,
            "/plan/change" => pages::plan_action::apply(visit).await,
            _ => Err(Status::not_found("The console has no such action.")),
        };
    }
    let page = match path {
        "" => pages::overview::page(visit).await,
        "/namespace" => pages::namespace::page(visit).await,
        "/protection" => pages::settings::page(visit, None).await,
        "/timeline" => pages::timeline::page(visit).await,
        "/preflight" => pages::preflight::page(visit).await,
        "/switchover" => pages::moving::switchover_page(visit, None).await,
        "/failover" => pages::moving::failover_page(visit, None).await,
        "/operation" => pages::operation::page(visit).await,
        "/ledger" => pages::ledger::page(visit).await,
        "/branches" => pages::branches::page(visit).await,
        "/plans" => pages::plans::list(visit).await,
        "/plans/new" => pages::new_plan::page(visit).await,
        "/plan" => pages::plans::page(visit).await,
        "/plan/change" => pages::plan_action::page(visit, None).await,
        "/dead-letters" => pages::dead_letters::page(visit).await,
        "/audit" => pages::audit::page(visit).await,
        "/sign-in" => return Ok(Reply::redirect(ROOT.to_owned())),
        _ => Err(Status::not_found("The console has no such page.")),
    };
    page.map(Reply::Page)
}

/// A browser that opens the bare address is sent to the console, too.
fn is_for_console<B>(request: &Request<B>) -> bool {
    let path = request.uri().path();
    let accepts_html = || {
        let accept = request.headers().get(header::ACCEPT);
        accept.is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
    };
    match path.strip_prefix(ROOT) {
        Some(rest) => rest.is_empty() || rest.starts_with('/'),
        None => path == "/" && request.method() == Method::GET && accepts_html(),
    }
}

/// Browsers omit `Sec-Fetch-Site` over plain HTTP, but always send `Origin` with a POST. The HTTP API
/// has already compared that with the host.
fn is_same_origin(parts: &Parts) -> bool {
    match parts.headers.get("sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => parts.headers.contains_key(header::ORIGIN),
    }
}

fn response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    for (name, value) in HEADERS.into_iter().chain([("content-type", kind)]) {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

fn plain(status: StatusCode, text: &'static str) -> Response<Body> {
    response(status, "text/plain; charset=utf-8", text)
}

fn redirect(to: &str, cookie: Option<String>) -> Response<Body> {
    let mut response = plain(StatusCode::SEE_OTHER, "");
    let cookie = cookie.as_deref().map(|cookie| (header::SET_COOKIE, cookie));
    for (name, value) in cookie.into_iter().chain([(header::LOCATION, to)]) {
        if let Ok(value) = HeaderValue::from_str(value) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

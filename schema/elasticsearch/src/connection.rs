//! Authenticated JSON requests, with failover between the configured servers.

use std::{
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use cluster_runtime::SharedNetwork;
use http::{Method, Request, StatusCode, header};
use schema_http::{AwsSigner, AwsVariables, FailureKind, WebClient};
use schema_store::StoreError;
use serde_json::Value;

use crate::{
    backoff::Backoff,
    options::{Authentication, Options},
};

/// For each server that a request is sent to.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a server's error text is reported.
const REASON_CHARS_MAX: usize = 400;

pub(crate) struct Connection {
    /// All reads and writes use this alias of the index.
    pub(crate) alias: String,
    pub(crate) write_backoff: Backoff,
    client: WebClient,
    urls: Vec<String>,
    /// The position in `urls` of the server that is tried first.
    preferred: AtomicUsize,
    credentials: Credentials,
}

pub(crate) struct Response {
    pub(crate) status: StatusCode,
    /// A body that is not JSON is a string.
    pub(crate) body: Value,
    url: String,
}

enum Credentials {
    None,
    Header(String),
    Aws(AwsSigner),
}

impl Connection {
    pub(crate) fn new(options: Options, network: SharedNetwork) -> Result<Self, StoreError> {
        let client = WebClient::new(network)
            .with_tls(options.tls)
            .for_store(TIMEOUT);
        let credentials = match options.authentication {
            Authentication::None => Credentials::None,
            Authentication::Basic { username, password } => {
                let encoded = BASE64_STANDARD.encode(format!("{username}:{password}"));
                Credentials::Header(format!("Basic {encoded}"))
            }
            Authentication::Aws { region, key } => Credentials::Aws(match key {
                Some(key) => AwsSigner::with_key(region, key),
                None => {
                    AwsSigner::from_variables(region, &AwsVariables::of_process(), client.clone())
                        .map_err(|error| StoreError::Invalid(error.to_string()))?
                }
            }),
        };
        Ok(Self {
            alias: format!("meridian_{}", options.index),
            write_backoff: Backoff::default(),
            client,
            urls: options.urls,
            preferred: AtomicUsize::new(0),
            credentials,
        })
    }

    /// Sends an idempotent request to each server in turn, until one responds without a 5xx status.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Response, StoreError> {
        let (body, first) = (body.into(), self.preferred.load(Relaxed));
        let mut failures = Vec::new();
        for position in (first..self.urls.len()).chain(0..first) {
            let url = &self.urls[position];
            failures.push(match self.send_to(url, &method, path, body.clone()).await {
                Ok(response) if response.status.is_server_error() => response.describe(),
                Ok(response) => return Ok(response),
                Err(cause) => format!("cannot reach Elasticsearch at {url}: {cause}"),
            });
            self.preferred
                .store((position + 1) % self.urls.len(), Relaxed);
        }
        Err(StoreError::Unavailable(failures.join("; ")))
    }

    async fn send_to(
        &self,
        url: &str,
        method: &Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response, Box<dyn std::error::Error + Send + Sync>> {
        let request = Request::builder()
            .method(method)
            .uri(format!("{url}/{path}"))
            .header(header::CONTENT_TYPE, "application/json");
        let request = match &self.credentials {
            Credentials::None => request.body(body)?,
            Credentials::Header(value) => {
                request.header(header::AUTHORIZATION, value).body(body)?
            }
            Credentials::Aws(signer) => signer.sign("es", request.body(body)?).await?,
        };
        let (head, body) = self.client.call(request).await?.into_parts();
        let body =
            serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into());
        Ok(Response {
            status: head.status,
            body,
            url: url.to_owned(),
        })
    }
}

impl Response {
    /// Returns the body of a success. A failure is `Unavailable`, so that a write is retried until
    /// the operator has fixed the password or the index.
    pub(crate) fn success(self) -> Result<Value, StoreError> {
        match self.status.is_success() && self.body.is_object() {
            true => Ok(self.body),
            false => Err(StoreError::Unavailable(self.describe())),
        }
    }

    /// Returns `None` for a success.
    pub(crate) fn failure(&self) -> Option<FailureKind> {
        if self.status.is_success() {
            return None;
        }
        let kind = self.body["error"]["type"].as_str();
        Some(match (self.status.as_u16(), kind) {
            (_, Some("index_closed_exception")) => FailureKind::Configuration,
            (401 | 403 | 413, _) | (_, Some(_)) => FailureKind::of(self.status),
            // A proxy without back ends returns any status, such as 404.
            (_, None) => FailureKind::Transient,
        })
    }

    pub(crate) fn describe(&self) -> String {
        let remedy = match self.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                ". Check the credentials, and their privileges on the indices meridian_*"
            }
            _ => "",
        };
        let reason = reason(self.body.get("error").unwrap_or(&self.body));
        format!(
            "Elasticsearch at {} returned {}: {reason}{remedy}",
            self.url, self.status
        )
    }
}

/// Describes the `error` object of a response or of a bulk item.
pub(crate) fn reason(error: &Value) -> String {
    if is_index_missing(error) {
        return format!(
            "the index {} does not exist. Run `meridian schema upgrade`, then restart the history hosts",
            error["index"]
        );
    }
    let cause = error.pointer("/root_cause/0").unwrap_or(error);
    // As JSON, which escapes control characters.
    let text = cause.get("reason").unwrap_or(cause).to_string();
    text.chars().take(REASON_CHARS_MAX).collect()
}

pub(crate) fn is_index_missing(error: &Value) -> bool {
    error["type"] == "index_not_found_exception"
}

//! One request to the console: its parameters, its caller, and the calls made on its behalf.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_audit_entry::{IDENTITY_HEADER, REASON_HEADER};
use cluster_authorization::{Caller, CallerSlot};
use cluster_http::HttpApi;
use cluster_runtime::Env;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header, request::Parts, uri::Authority};
use proto_ids::Timestamp;
use proto_messages::{Wire, time};
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetReplicationStatusResponse,
};
use tonic::Status;

use crate::{rpc::Unary, series::Series};

/// A preflight takes up to 12 s if a database hangs.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Marks a request of the console's script, for which a page may wait for other clusters.
const REFRESH_HEADER: &str = "x-console-refresh";
/// Leaves room for the cookie's name within the 4,096 bytes that browsers keep.
const TOKEN_BYTES_MAX: usize = 4_000;

/// What the console knows of its frontend.
#[derive(Clone, Debug)]
pub struct ConsoleOptions {
    /// The name of this cluster.
    pub cluster: String,
    /// Its number of history shards.
    pub shard_count: i32,
    /// The frontend's gRPC port, for the commands that the pages show.
    pub grpc_port: u16,
    /// The header that carries tokens. `None` without authorization.
    pub token_header: Option<String>,
    /// The clock, and the source of idempotency keys.
    pub env: Env,
}

/// The state of one frontend's console.
pub(crate) struct Shared {
    pub api: HttpApi,
    pub options: ConsoleOptions,
    pub series: Series,
}

pub(crate) struct Visit {
    pub shared: Arc<Shared>,
    pub is_post: bool,
    /// Whether the credentials come from the console's cookie.
    pub is_signed_in: bool,
    /// The other clusters and their last contact. `None` until the caller is admitted.
    pub contacts: Option<GetReplicationStatusResponse>,
    /// The query of a GET, or the form of a POST.
    parameters: BTreeMap<String, String>,
    parts: Parts,
    caller: CallerSlot,
}

impl Visit {
    pub fn new(shared: Arc<Shared>, parts: Parts, parameters: &[u8]) -> Self {
        let mut visit = Self {
            shared,
            is_post: parts.method == Method::POST,
            is_signed_in: false,
            contacts: None,
            parameters: form_urlencoded::parse(parameters).into_owned().collect(),
            parts,
            caller: CallerSlot::default(),
        };
        let token = visit.cookie();
        // The HTTP API can be configured to forward every header, and the cookie is the console's alone.
        visit.parts.headers.remove(header::COOKIE);
        let token_header = visit.shared.options.token_header.as_deref();
        let has_header = token_header.is_some_and(|name| visit.parts.headers.contains_key(name));
        if let Some(token) = token.filter(|_| !has_header) {
            visit.is_signed_in = visit.use_token(&token);
        }
        visit
    }

    /// Cookies are shared by all ports of a host, so each cluster has its own.
    pub fn cookie_name(&self) -> String {
        let cluster = String::from_iter(form_urlencoded::byte_serialize(self.cluster().as_bytes()));
        format!("meridian-console-{cluster}")
    }

    fn cookie(&self) -> Option<String> {
        let name = self.cookie_name();
        let lines = self.parts.headers.get_all(header::COOKIE).into_iter();
        let cookies = lines
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(';'));
        let mut pairs = cookies.filter_map(|cookie| cookie.trim().split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .map(|(_, token)| token.to_owned())
    }

    /// Sends `token` with all later calls. Returns false if it cannot be a token here.
    pub fn use_token(&mut self, token: &str) -> bool {
        let is_jwt = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let name = self
            .shared
            .options
            .token_header
            .as_deref()
            .map(HeaderName::try_from);
        match (name, HeaderValue::try_from(format!("Bearer {token}"))) {
            (Some(Ok(name)), Ok(mut value))
                if (1..=TOKEN_BYTES_MAX).contains(&token.len()) && token.bytes().all(is_jwt) =>
            {
                value.set_sensitive(true);
                self.parts.headers.insert(name, value);
                true
            }
            _ => false,
        }
    }

    /// Checks that the caller may read the replication status. Calls no shard and no other cluster.
    pub async fn admit(&mut self) -> Result<(), Status> {
        self.parts.extensions.insert(self.caller.clone());
        let request = GetReplicationStatusRequest {
            last_contact_only: true,
            ..Default::default()
        };
        self.contacts = Some(self.call(request).await?);
        Ok(())
    }

    /// `None` without authorization, and with an invalid token.
    pub fn caller(&self) -> Option<&Caller> {
        self.caller.get()
    }

    /// Only hides what would be refused. The RPCs decide.
    pub fn is_read_only(&self) -> bool {
        self.caller().is_some_and(Caller::is_read_only)
    }

    pub fn is_refresh(&self) -> bool {
        self.parts.headers.contains_key(REFRESH_HEADER)
    }

    pub fn header(&self, name: &str) -> &str {
        let value = self.parts.headers.get(name);
        value
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    /// The path and the query of the request.
    pub fn address(&self) -> &str {
        self.parts
            .uri
            .path_and_query()
            .map_or("", |address| address.as_str())
    }

    pub fn cluster(&self) -> &str {
        &self.shared.options.cluster
    }

    /// The gRPC address of this frontend, under the host name that the browser uses.
    pub fn grpc_address(&self) -> String {
        let authority = self.parts.uri.authority().cloned();
        let authority = authority.or_else(|| self.header("host").parse::<Authority>().ok());
        let host = authority.as_ref().map_or("127.0.0.1", Authority::host);
        format!("{host}:{}", self.shared.options.grpc_port)
    }

    pub fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.shared.options.env.clock.now_nanos())
    }

    /// Returns the parameter, or an empty text.
    pub fn param(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// Whether the checkbox is ticked.
    pub fn flag(&self, name: &str) -> bool {
        !self.param(name).is_empty()
    }

    pub fn required(&self, name: &str) -> Result<&str, Status> {
        match self.param(name) {
            "" => Err(Status::invalid_argument(format!(
                "The parameter `{name}` is missing."
            ))),
            value => Ok(value),
        }
    }

    /// Reads a duration in the format of the CLI. An empty parameter gives `None`.
    pub fn duration(&self, name: &str) -> Result<Option<prost_types::Duration>, Status> {
        let text = Some(self.param(name).trim()).filter(|text| !text.is_empty());
        let parsed = text.map(proto_ids::duration_argument).transpose();
        Ok(parsed
            .map_err(Status::invalid_argument)?
            .map(time::duration_to_proto))
    }

    pub async fn call<R: Unary>(&self, request: R) -> Result<R::Response, Status> {
        Ok(self.call_with(request, &[]).await?.1)
    }

    /// Makes a call that the audit log records, with the form's reason.
    pub async fn act<R: Unary>(&self, request: R) -> Result<R::Response, Status> {
        let metadata = [
            (IDENTITY_HEADER, "console"),
            (REASON_HEADER, self.param("reason")),
        ];
        Ok(self.call_with(request, &metadata).await?.1)
    }

    /// Makes a call with further metadata, and also returns the metadata of the response.
    pub async fn call_with<R: Unary>(
        &self,
        request: R,
        metadata: &[(&str, &str)],
    ) -> Result<(HeaderMap, R::Response), Status> {
        let mut headers = self.parts.headers.clone();
        for (key, text) in metadata.iter().filter(|(_, text)| !text.is_empty()) {
            let name = HeaderName::try_from(format!("grpc-metadata-{key}")).ok();
            let (name, value) = name.zip(HeaderValue::try_from(*text).ok()).ok_or_else(|| {
                Status::invalid_argument(format!("{text:?} must not contain control characters."))
            })?;
            headers.insert(name, value);
        }
        let (message, extensions) = (request.to_wire(), self.parts.extensions.clone());
        let call = self
            .shared
            .api
            .call_encoded(R::PATH, &message, &headers, extensions);
        let timed = tokio::time::timeout(CALL_TIMEOUT, call).await;
        let (metadata, response) = timed.map_err(|_| {
            let seconds = CALL_TIMEOUT.as_secs();
            Status::deadline_exceeded(format!("The cluster did not respond within {seconds} s."))
        })??;
        let response = R::Response::from_wire(response);
        Ok((
            metadata,
            response.map_err(|error| Status::internal(error.to_string()))?,
        ))
    }
}

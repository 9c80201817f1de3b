//! Calls one member of the witness, and moves on to the next one after a failure.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use cluster_rpc::{Channels, status};
use cluster_runtime::{AnyKey, Key, Settings};
use http::uri::PathAndQuery;
use parking_lot::Mutex;
use prost::Message;
use tokio::time::timeout;
use tonic::{
    Code, Request, Status, client::Grpc, metadata::AsciiMetadataValue, transport::Channel,
};
use tonic_prost::ProstCodec;

use crate::{
    error::WitnessError,
    wire::{self, AuthenticateRequest, AuthenticateResponse},
};

static ADDRESS: Key<String> = Key::new(
    "system.witnessAddress",
    String::new(),
    "The witness for automatic failover, as host:port. Separate the members of an etcd cluster with commas. TLS follows global.tls.remoteClusters.",
);

pub(crate) static KEY_PREFIX: Key<String> = Key::new(
    "system.witnessKeyPrefix",
    String::new(),
    "Prefix of Meridian's keys in the witness. Empty means meridian. Deployments that share a witness need different prefixes if one has a copy of the other's database, or if they have the same cluster names and one is below format level 6.",
);

static USER: Key<String> = Key::new(
    "system.witnessUser",
    String::new(),
    "User for etcd's password authentication. If empty, only the client certificate identifies the cluster.",
);

static PASSWORD_FILE: Key<String> = Key::new(
    "system.witnessPasswordFile",
    String::new(),
    "File on the frontend and worker hosts with the password of system.witnessUser.",
);

/// The live settings of this crate.
pub static SETTINGS: &[&dyn AnyKey] = &[&ADDRESS, &KEY_PREFIX, &USER, &PASSWORD_FILE];

/// Returns a warning if the setting is the witness's address, and calls to `value` would fail.
pub fn address_warning(setting: &dyn AnyKey, value: &str) -> Option<&'static str> {
    (setting.name() == ADDRESS.name() && value.contains("://")).then_some(HAS_SCHEME)
}

const HAS_SCHEME: &str = "give host:port, without a scheme";

/// Covers a TLS handshake and a commit across regions.
const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Leaves a round trip of the call's time.
const RENEWAL_TIMEOUT: Duration = Duration::from_millis(1_100);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(crate) struct Client {
    pub settings: Settings,
    channels: Channels,
    /// Applies while [`ADDRESS`] is empty.
    default_address: String,
    /// Selects the member.
    failures: AtomicUsize,
    token: Mutex<Token>,
}

/// The result of the last login.
#[derive(Clone, Default)]
struct Token {
    value: Option<AsciiMetadataValue>,
    /// A call has failed since.
    is_suspect: bool,
}

impl Client {
    pub fn new(settings: Settings, channels: Channels, default_address: String) -> Self {
        Self {
            settings,
            channels,
            default_address,
            failures: AtomicUsize::new(0),
            token: Mutex::default(),
        }
    }

    pub fn address(&self) -> String {
        let configured = Some(self.settings.get(&ADDRESS)).filter(|text| !text.is_empty());
        configured.unwrap_or_else(|| self.default_address.clone())
    }

    pub fn members(&self) -> Vec<String> {
        let address = self.address();
        let members = address.split(',').map(str::trim).filter(|m| !m.is_empty());
        members.map(str::to_owned).collect()
    }

    pub async fn call<Q, A>(&self, path: &'static str, message: Q) -> Result<A, WitnessError>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.call_or(path, message, None).await
    }

    /// Like [`Self::call`], but returns `if_refused` if the witness does not offer the call to this user.
    pub async fn call_or<Q, A>(
        &self,
        path: &'static str,
        message: Q,
        if_refused: Option<A>,
    ) -> Result<A, WitnessError>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let failures = self.failures.load(Ordering::Relaxed);
        let members = self.members();
        let member = members.get(failures % members.len().max(1));
        let member = member.ok_or(WitnessError::NotConfigured)?.as_str();
        let call = timeout(CALL_TIMEOUT, self.call_member(member, path, message));
        let cause = match call.await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => {
                if let Some(response) = if_refused.filter(|_| is_refusal(&error)) {
                    return Ok(response);
                }
                if matches!(error.code(), Code::Unauthenticated | Code::InvalidArgument) {
                    self.token.lock().value = None;
                }
                explain(&error)
            }
            Err(_) => {
                // Pings take longer to detect a dead connection than a failover may.
                self.channels.forget(member);
                format!("no response within {} s", CALL_TIMEOUT.as_secs_f64())
            }
        };
        // A stale token can cause any failure. It names the Raft index of its login, and a new etcd
        // holds each call until its log reaches that index.
        self.token.lock().is_suspect = true;
        (self.failures).store(failures.wrapping_add(1), Ordering::Relaxed);
        Err(WitnessError::Unavailable {
            member: member.to_owned(),
            cause,
        })
    }

    async fn call_member<Q, A>(&self, to: &str, path: &'static str, message: Q) -> Result<A, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        if to.contains("://") {
            return Err(Status::invalid_argument(HAS_SCHEME));
        }
        let (channel, mut request) = (self.channels.get(to)?, Request::new(message));
        if let Some(token) = self.token(&channel).await? {
            request.metadata_mut().insert("token", token);
        }
        unary(channel, path, request).await
    }

    async fn token(&self, channel: &Channel) -> Result<Option<AsciiMetadataValue>, Status> {
        let name = self.settings.get(&USER);
        if name.is_empty() {
            return Ok(None);
        }
        let cached = self.token.lock().clone();
        let Some(token) = cached.value else {
            return self.log_in(channel, name).await;
        };
        if !cached.is_suspect {
            return Ok(Some(token));
        }
        // A login needs a quorum. During an election the old token still serves the reads that keep
        // a session alive, so it is kept until a login succeeds.
        match timeout(RENEWAL_TIMEOUT, self.log_in(channel, name)).await {
            Ok(Ok(renewed)) => Ok(renewed),
            Ok(Err(_)) | Err(_) => Ok(Some(token)),
        }
    }

    async fn log_in(
        &self,
        channel: &Channel,
        name: String,
    ) -> Result<Option<AsciiMetadataValue>, Status> {
        let file = self.settings.get(&PASSWORD_FILE);
        let password = tokio::fs::read_to_string(&file).await.map_err(|error| {
            Status::failed_precondition(format!(
                "cannot read {file:?} ({}): {error}",
                PASSWORD_FILE.name()
            ))
        })?;
        let password = password.trim_end_matches(['\r', '\n']).to_owned();
        let request = Request::new(AuthenticateRequest { name, password });
        let value =
            match unary::<_, AuthenticateResponse>(channel.clone(), wire::AUTHENTICATE, request)
                .await
            {
                Ok(response) => response.token.parse().ok(),
                Err(error) if error.message().contains("authentication is not enabled") => None,
                Err(error) => return Err(error),
            };
        *self.token.lock() = Token {
            value: value.clone(),
            is_suspect: false,
        };
        Ok(value)
    }
}

/// Some releases of etcd deny a maintenance call with the code UNKNOWN.
fn is_refusal(error: &Status) -> bool {
    matches!(error.code(), Code::PermissionDenied | Code::Unimplemented)
        || error.message().contains("permission denied")
}

/// Adds the remedy to the errors of a wrong configuration.
fn explain(error: &Status) -> String {
    let summary = status::summary(error);
    let remedies = [
        (
            "Unimplemented",
            "it is no witness, or it is `meridian witness` and system.witnessUser is set",
        ),
        (
            "user name is empty",
            "set system.witnessUser, or use a client certificate",
        ),
        (
            "database space exceeded",
            "compact and defragment etcd, and then run `etcdctl alarm disarm`",
        ),
        (
            "InvalidContentType",
            "it may not use TLS, which global.tls.remoteClusters requires",
        ),
        (
            "received fatal alert",
            "it rejects this cluster's certificate",
        ),
    ];
    match remedies.iter().find(|(sign, _)| summary.contains(sign)) {
        Some((_, remedy)) => format!("{}; {remedy}", summary.trim_end_matches([':', ' '])),
        None => summary,
    }
}

async fn unary<Q, A>(channel: Channel, path: &'static str, request: Request<Q>) -> Result<A, Status>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    let mut grpc = Grpc::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
    (grpc.ready().await).map_err(|error| Status::from_error(error.into()))?;
    let path = PathAndQuery::from_static(path);
    let response = grpc.unary(request, path, ProstCodec::default()).await?;
    Ok(response.into_inner())
}

#[cfg(test)]
mod tests;

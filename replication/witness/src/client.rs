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

/// Covers a TLS handshake and a commit across regions.
const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(crate) struct Client {
    pub settings: Settings,
    channels: Channels,
    /// Applies while [`ADDRESS`] is empty.
    default_address: String,
    /// Selects the member.
    failures: AtomicUsize,
    token: Mutex<Option<AsciiMetadataValue>>,
}

impl Client {
    pub fn new(settings: Settings, channels: Channels, default_address: String) -> Self {
        Self {
            settings,
            channels,
            default_address,
            failures: AtomicUsize::new(0),
            token: Mutex::new(None),
        }
    }

    pub fn address(&self) -> String {
        let configured = Some(self.settings.get(&ADDRESS)).filter(|text| !text.is_empty());
        configured.unwrap_or_else(|| self.default_address.clone())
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
        let (address, failures) = (self.address(), self.failures.load(Ordering::Relaxed));
        let members = Vec::from_iter(address.split(',').map(str::trim).filter(|m| !m.is_empty()));
        let member = members.get(failures % members.len().max(1));
        let member = *member.ok_or(WitnessError::NotConfigured)?;
        let call = timeout(CALL_TIMEOUT, self.call_member(member, path, message));
        let cause = match call.await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => {
                if let Some(response) = if_refused.filter(|_| is_refusal(&error)) {
                    return Ok(response);
                }
                if matches!(error.code(), Code::Unauthenticated | Code::InvalidArgument) {
                    self.token.lock().take();
                }
                explain(&error)
            }
            Err(_) => {
                // Pings take longer to detect a dead connection than a failover may.
                self.channels.forget(member);
                format!("no response within {} s", CALL_TIMEOUT.as_secs_f64())
            }
        };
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
            return Err(Status::invalid_argument("give host:port, without a scheme"));
        }
        let (channel, mut request) = (self.channels.get(to)?, Request::new(message));
        if let Some(token) = self.token(&channel).await? {
            request.metadata_mut().insert("token", token);
        }
        unary(channel, path, request).await
    }

    async fn token(&self, channel: &Channel) -> Result<Option<AsciiMetadataValue>, Status> {
        let (name, cached) = (self.settings.get(&USER), self.token.lock().clone());
        if name.is_empty() || cached.is_some() {
            return Ok(cached.filter(|_| !name.is_empty()));
        }
        let file = self.settings.get(&PASSWORD_FILE);
        let password = tokio::fs::read_to_string(&file).await.map_err(|error| {
            Status::failed_precondition(format!(
                "cannot read {file:?} ({}): {error}",
                PASSWORD_FILE.name()
            ))
        })?;
        let password = password.trim_end_matches(['\r', '\n']).to_owned();
        let request = Request::new(AuthenticateRequest { name, password });
        let response: AuthenticateResponse =
            unary(channel.clone(), wire::AUTHENTICATE, request).await?;
        let token = response.token.parse().ok();
        self.token.lock().clone_from(&token);
        Ok(token)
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

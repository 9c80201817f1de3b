//! Reaching a frontend.

use anyhow::Context;
use clap::Args;
use cluster_audit_entry::{IDENTITY_HEADER, REASON_HEADER};
use cluster_cli_connection::{ClientFlags, DEFAULT_ADDRESS, Flag, Profile, TlsFiles, Unreachable};
use cluster_runtime::terminal::shell_option;
use proto_failover_service::meridian::{
    backup::v1::backup_service_client::BackupServiceClient,
    failover::v1::failover_service_client::FailoverServiceClient,
};
use proto_services::{
    Caller,
    meridian::{
        audit::v1::audit_service_client::AuditServiceClient,
        replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
        taskqueue::v1::task_queue_service_client::TaskQueueServiceClient,
    },
    temporal::{
        api::{
            operatorservice::v1::operator_service_client::OperatorServiceClient,
            workflowservice::v1::workflow_service_client::WorkflowServiceClient,
        },
        server::api::adminservice::v1::admin_service_client::AdminServiceClient,
    },
};
use tonic::{
    metadata::{AsciiMetadataValue, MetadataMap},
    transport::{Channel, Endpoint},
};

use crate::inside;

/// Which server, and how it is talked to. The environment variables are those of the `temporal` CLI.
#[derive(Clone, Debug, Args)]
pub struct ConnectArgs {
    /// Address of the cluster's frontend, as HOST:PORT.
    #[arg(long, env = "TEMPORAL_ADDRESS", default_value = DEFAULT_ADDRESS)]
    address: Flag,
    /// The address of a second cluster, which replaces `address`.
    #[arg(skip)]
    other_address: Option<String>,
    /// The profile of a second cluster, which replaces the flags and variables.
    #[arg(skip)]
    other_profile: Option<String>,
    /// The flag that errors name instead of `--address`.
    #[arg(skip)]
    address_flag: Option<&'static str>,
    /// Reason to record in the audit log.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Identity to record in the audit log if the server does not authenticate callers. Defaults to
    /// USER@HOST.
    #[arg(long, default_value = "")]
    pub identity: String,
    #[command(flatten)]
    client: ClientFlags,
}

/// Largest answer taken.
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// A connection to one frontend.
#[derive(Clone)]
pub(crate) struct Server {
    channel: Channel,
    /// For error messages.
    address: String,
    /// Says who calls.
    metadata: MetadataMap,
}

/// An [`Unreachable`] server whose address came from another flag than `--address`.
#[derive(Debug)]
pub(crate) struct UnreachableAtFlag(String);

impl std::fmt::Display for UnreachableAtFlag {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for UnreachableAtFlag {}

impl ConnectArgs {
    /// A connection that ignores the user's profiles and variables.
    pub(crate) fn direct(address: &str, tls: &TlsFiles) -> Self {
        Self {
            address: Flag::given(address),
            other_address: None,
            other_profile: None,
            address_flag: None,
            reason: String::new(),
            identity: String::new(),
            client: tls.into(),
        }
    }

    /// Returns the address, and the options for it.
    fn resolve(&self) -> anyhow::Result<(String, Profile)> {
        let mut profile = self.profile()?;
        let address = match (&self.other_profile, &self.other_address) {
            (Some(_), other) => other.as_ref().unwrap_or(&profile.address).clone(),
            (None, Some(other)) => {
                profile.clear_server_name();
                other.clone()
            }
            (None, None) => self
                .address
                .explicit()
                .unwrap_or(&profile.address)
                .to_owned(),
        };
        profile.metadata = self.with_caller(profile.metadata)?;
        Ok((address, profile))
    }

    /// Checks that the server responds, for a caller that opens its own connections. Returns the
    /// endpoint and the headers to send with every call.
    pub async fn endpoint(&self) -> anyhow::Result<(Endpoint, MetadataMap)> {
        let (address, profile) = self.resolve()?;
        let first = profile.connect(&address).await?;
        Ok((profile.endpoint_like(&first, &address)?, first.metadata))
    }

    /// Returns whether the command line has `--address`.
    pub fn has_address(&self) -> bool {
        self.address.explicit().is_some()
    }

    /// Returns the command line's flags that select the server, for a shell.
    pub(crate) fn typed(&self) -> String {
        let address = self.address.explicit().map(|value| ("--address", value));
        let flags = address.into_iter().chain(self.client.typed());
        Vec::from_iter(flags.map(|(flag, value)| shell_option(flag, value))).join(" ")
    }

    /// Returns the value of `--identity`, or its default.
    pub fn caller(&self) -> String {
        match self.identity.is_empty() {
            true => inside::user(),
            false => self.identity.clone(),
        }
    }

    /// Connects, and makes sure that the server can be talked to.
    pub(crate) async fn connect(&self) -> anyhow::Result<Server> {
        let (address, profile) = self.resolve()?;
        let (channel, metadata) = match inside::channel(&address) {
            Some(channel) => (channel, inside::metadata().unwrap_or(profile.metadata)),
            None => {
                let connection = profile.connect(&address).await;
                let connection =
                    connection.map_err(|error| match profile.unselected.as_slice() {
                        names @ [_, ..] if !self.has_address() && self.other_address.is_none() => {
                            let names = names.join(", ");
                            error.context(format!(
                                "no profile is selected; pass --profile with one of {names}"
                            ))
                        }
                        _ => self.name_flag(error),
                    })?;
                (connection.channel, connection.metadata)
            }
        };
        Ok(Server {
            channel,
            address,
            metadata,
        })
    }

    /// Makes connection errors name this flag as the source of the address.
    pub(crate) fn with_address_flag(&self, flag: &'static str) -> Self {
        Self {
            address_flag: Some(flag),
            ..self.clone()
        }
    }

    fn name_flag(&self, error: anyhow::Error) -> anyhow::Error {
        let Some(flag) = self.address_flag else {
            return error;
        };
        let text = crate::output::explain(&error).replace("--address", flag);
        match error.is::<Unreachable>() {
            true => UnreachableAtFlag(text).into(),
            false => anyhow::Error::msg(text),
        }
    }

    /// The same for the frontend of another cluster.
    #[must_use]
    pub fn at(&self, address: &str) -> Self {
        Self {
            other_address: Some(address.to_owned()),
            ..self.clone()
        }
    }

    /// The same for a cluster whose credentials are in a profile. `address` replaces the profile's.
    #[must_use]
    pub fn with_profile(&self, name: &str, address: Option<&str>) -> Self {
        Self {
            other_profile: Some(name.to_owned()),
            other_address: address.map(str::to_owned),
            ..self.clone()
        }
    }

    /// Takes the namespace from the variables or the profile, unless it is on the command line.
    pub(crate) fn resolve_namespace(&self, namespace: &mut Flag) -> anyhow::Result<()> {
        self.profile()?.resolve_namespace(namespace);
        Ok(())
    }

    fn profile(&self) -> anyhow::Result<Profile> {
        let other = self.other_profile.as_deref();
        let other = other.map(|name| self.client.only_profile(name));
        Profile::load(
            other.as_ref().unwrap_or(&self.client),
            &inside::environment(),
        )
    }

    /// Adds the caller's identity and reason, for the audit log.
    fn with_caller(&self, mut metadata: MetadataMap) -> anyhow::Result<MetadataMap> {
        let identity = self.caller();
        for (header, flag, text) in [
            (IDENTITY_HEADER, "identity", &identity),
            (REASON_HEADER, "reason", &self.reason),
        ] {
            if !text.is_empty() {
                let text = AsciiMetadataValue::try_from(text.as_bytes());
                let text =
                    text.with_context(|| format!("--{flag} must be a single line of text"))?;
                metadata.insert(header, text);
            }
        }
        Ok(metadata)
    }
}

impl Server {
    /// Error context that names the failed action and this server's address.
    pub(crate) fn cannot(&self, action: &str) -> String {
        format!("cannot {action} (server {})", self.address)
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// A client for any RPC of Temporal's services.
    pub(crate) fn caller(&self) -> Caller {
        Caller::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn workflow(&self) -> WorkflowServiceClient {
        WorkflowServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn operator(&self) -> OperatorServiceClient {
        OperatorServiceClient::new(self.channel.clone()).metadata(self.metadata.clone())
    }

    pub(crate) fn admin(&self) -> AdminServiceClient {
        AdminServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn audit(&self) -> AuditServiceClient {
        AuditServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn task_queues(&self) -> TaskQueueServiceClient {
        TaskQueueServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn failover(&self) -> FailoverServiceClient {
        FailoverServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(crate) fn backup(&self) -> BackupServiceClient {
        BackupServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Limits a call. A frontend whose database hangs keeps its connections alive.
    pub(crate) async fn within<T>(
        &self,
        limit: std::time::Duration,
        call: impl Future<Output = Result<T, tonic::Status>>,
    ) -> Result<T, tonic::Status> {
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_| {
            let text = format!("the server did not respond within {} s", limit.as_secs());
            Err(tonic::Status::unavailable(text))
        })
    }

    /// Explains an error of the failover service, which older servers do not have.
    pub(crate) fn failover_error(&self, action: &str, status: tonic::Status) -> anyhow::Error {
        self.error_since("0.4.0", action, status)
    }

    /// The same for the backup service.
    pub(crate) fn backup_error(&self, action: &str, status: tonic::Status) -> anyhow::Error {
        self.error_since("0.6.0", action, status)
    }

    /// The same for a call that `release` has added.
    pub(crate) fn error_since(
        &self,
        release: &str,
        action: &str,
        status: tonic::Status,
    ) -> anyhow::Error {
        let cause = match status.code() {
            tonic::Code::Unimplemented => {
                anyhow::anyhow!("this needs a server with Meridian {release} or later")
            }
            _ => status.into(),
        };
        cause.context(self.cannot(action))
    }

    pub(crate) fn replication(&self) -> ReplicationExtensionServiceClient {
        ReplicationExtensionServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }
}

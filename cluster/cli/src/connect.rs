//! Reaching a frontend.

use std::{path::PathBuf, time::Duration};

use anyhow::Context;
use clap::Args;
use cluster_audit_entry::{IDENTITY_HEADER, REASON_HEADER};
use proto_messages::temporal::api::workflowservice::v1::GetSystemInfoRequest;
use proto_services::{
    meridian::{
        audit::v1::audit_service_client::AuditServiceClient,
        replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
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
    metadata::{AsciiMetadataKey, AsciiMetadataValue, MetadataMap},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity},
};

use crate::{inside, reach::Unreachable};

/// Which server, and how it is talked to. The environment variables are those of the `temporal` CLI.
#[derive(Clone, Debug, Args)]
pub struct ConnectArgs {
    /// Address of the cluster's frontend, as HOST:PORT.
    #[arg(long, env = "TEMPORAL_ADDRESS", default_value = "127.0.0.1:7233")]
    pub address: String,
    /// Bearer token, for servers that require authentication.
    #[arg(long, env = "TEMPORAL_API_KEY", hide_env_values = true)]
    pub api_key: Option<String>,
    /// Header that carries the token. Must match the server's `authHeaderName`.
    #[arg(long, default_value = "authorization")]
    pub api_key_header: String,
    /// Reason to record in the audit log.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Identity to record in the audit log if the server does not authenticate callers. Defaults to
    /// USER@HOST.
    #[arg(long, default_value = "")]
    pub identity: String,
    /// PEM file with the CAs that verify the server's certificate. Enables TLS.
    #[arg(long, env = "TEMPORAL_TLS_SERVER_CA_CERT_PATH")]
    pub tls_ca_path: Option<PathBuf>,
    /// PEM file with the client certificate. Enables TLS.
    #[arg(long, env = "TEMPORAL_TLS_CLIENT_CERT_PATH")]
    pub tls_cert_path: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    #[arg(long, env = "TEMPORAL_TLS_CLIENT_KEY_PATH")]
    pub tls_key_path: Option<PathBuf>,
    /// Name expected in the server's certificate.
    #[arg(long, env = "TEMPORAL_TLS_SERVER_NAME")]
    pub tls_server_name: Option<String>,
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

impl ConnectArgs {
    /// Connects, and makes sure that the server can be talked to.
    pub(crate) async fn connect(&self) -> anyhow::Result<Server> {
        if let Some(channel) = inside::channel(&self.address) {
            let metadata = self.metadata()?;
            return Ok(Server {
                channel,
                address: self.address.clone(),
                metadata,
            });
        }
        let port = self.address.rsplit_once(':').map(|(_, port)| port);
        anyhow::ensure!(
            !port.is_some_and(|p| p.parse::<u64>().is_ok_and(|p| p > u16::MAX.into())),
            "invalid address {}: the port must be at most 65535",
            self.address
        );
        let tls = self.tls_ca_path.is_some() || self.tls_cert_path.is_some();
        let scheme = if tls { "https" } else { "http" };
        let mut endpoint = Endpoint::from_shared(format!("{scheme}://{}", self.address))
            .with_context(|| {
                format!(
                    "invalid address {}: expected HOST:PORT, such as 127.0.0.1:7233",
                    self.address
                )
            })?
            .connect_timeout(Duration::from_secs(5))
            .tcp_nodelay(true);
        if tls {
            endpoint = endpoint.tls_config(self.tls()?).context(
                "cannot load the files given by --tls-ca-path, --tls-cert-path and --tls-key-path",
            )?;
        }
        let unreachable = |error: &(dyn std::error::Error + 'static)| {
            Unreachable::new(&self.address, tls, self.tls_cert_path.is_some(), error)
        };
        let channel = endpoint.connect().await.map_err(|e| unreachable(&e))?;
        let server = Server {
            channel,
            address: self.address.clone(),
            metadata: self.metadata()?,
        };
        // A connection that opened may still be refused, by TLS in its last step or by a port that expects TLS, and is
        // then told best here, where the address is known. What the server itself says is for the command.
        let hello = GetSystemInfoRequest {};
        match server.workflow().get_system_info(hello).await {
            Err(status) if Unreachable::is_transport(&status) => Err(unreachable(&status).into()),
            _ => Ok(server),
        }
    }

    /// The same for the frontend of another cluster.
    pub(crate) fn at(&self, address: &str) -> Self {
        Self {
            address: address.to_owned(),
            // That is the name of the server at the first address.
            tls_server_name: None,
            ..self.clone()
        }
    }

    /// Says with every call who makes it, and why.
    fn metadata(&self) -> anyhow::Result<MetadataMap> {
        let mut metadata = MetadataMap::new();
        if let Some(key) = &self.api_key {
            let token = format!("Bearer {key}").parse();
            let mut token: AsciiMetadataValue =
                token.context("--api-key contains characters that are not allowed in a header")?;
            token.set_sensitive(true);
            let header = self.api_key_header.to_ascii_lowercase();
            let header = header.parse::<AsciiMetadataKey>();
            metadata.insert(
                header.context("--api-key-header is not a valid header name")?,
                token,
            );
        }
        let identity = match self.identity.is_empty() {
            true => inside::user(),
            false => self.identity.clone(),
        };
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

    fn tls(&self) -> anyhow::Result<ClientTlsConfig> {
        let read = |path: &PathBuf| {
            std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
        };
        let mut tls = ClientTlsConfig::new();
        if let Some(ca) = &self.tls_ca_path {
            tls = tls.ca_certificate(Certificate::from_pem(read(ca)?));
        }
        match (&self.tls_cert_path, &self.tls_key_path) {
            (Some(cert), Some(key)) => {
                tls = tls.identity(Identity::from_pem(read(cert)?, read(key)?))
            }
            (None, None) => {}
            _ => anyhow::bail!("--tls-cert-path and --tls-key-path must be given together"),
        }
        if let Some(name) = &self.tls_server_name {
            tls = tls.domain_name(name);
        }
        Ok(tls)
    }
}

impl Server {
    /// Error context that names the failed action and this server's address.
    pub(crate) fn cannot(&self, action: &str) -> String {
        format!("cannot {action} (server {})", self.address)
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

    pub(crate) fn replication(&self) -> ReplicationExtensionServiceClient {
        ReplicationExtensionServiceClient::new(self.channel.clone())
            .metadata(self.metadata.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
    }
}

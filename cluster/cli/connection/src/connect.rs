//! Opens a connection and verifies that the server responds. No step waits without a deadline.

use std::{error::Error, time::Duration};

use anyhow::{Context, ensure};
use proto_messages::temporal::api::workflowservice::v1::GetSystemInfoRequest;
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use tonic::{
    metadata::MetadataMap,
    transport::{Channel, Endpoint},
};

use crate::{Profile, Unreachable, profile::Transport, warn};

const TCP_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the time from the start of a connection attempt to the first response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pings detect a server that freezes during a call, without limiting calls that take long. Temporal
/// disconnects clients that ping more often than every 10 s.
const PING_INTERVAL: Duration = Duration::from_secs(15);

/// A connection to a server that has responded.
pub struct Connection {
    /// Reconnects with the same transport if the connection breaks.
    pub channel: Channel,
    /// The headers to send with every call.
    pub metadata: MetadataMap,
    uses_tls: bool,
}

impl Profile {
    /// Connects to a frontend. No credentials are sent before the transport is chosen.
    ///
    /// # Errors
    ///
    /// Returns [`Unreachable`] if the server does not respond, and other errors for invalid options.
    pub async fn connect(&self, address: &str) -> anyhow::Result<Connection> {
        if self.transport == Transport::Plaintext {
            return self.open_plaintext(address).await;
        }
        let failure = match self.open(self.tls_endpoint(address)?, address).await {
            Ok(connection) => return Ok(connection),
            Err(failure) => failure,
        };
        if self.transport == Transport::Tls || !failure.suggests_plaintext() {
            return Err(failure.into());
        }
        self.open_plaintext(address).await
    }

    async fn open_plaintext(&self, address: &str) -> anyhow::Result<Connection> {
        let mut connection = self.open(plaintext_endpoint(address)?, address).await?;
        if let Some(metadata) = self.without_foreign_key(address) {
            connection.metadata = metadata;
            warn(&format!(
                "the profile's API key is not sent, because {address} is not the profile's address \
                 and does not use TLS. Pass --tls=false to send it in plaintext"
            ));
        } else if self.transport == Transport::TlsFirst {
            warn(&format!(
                "{address} does not use TLS, so the API key is sent in plaintext. Pass --tls to \
                 require TLS, or --tls=false to accept plaintext"
            ));
        }
        Ok(connection)
    }

    /// Returns an endpoint for another frontend of the same cluster, with the same transport.
    ///
    /// # Errors
    ///
    /// Fails if the address or a TLS option is invalid.
    pub fn endpoint_like(&self, first: &Connection, address: &str) -> anyhow::Result<Endpoint> {
        match first.uses_tls {
            true => self.tls_endpoint(address),
            false => plaintext_endpoint(address),
        }
    }

    fn tls_endpoint(&self, address: &str) -> anyhow::Result<Endpoint> {
        self.tls.apply(endpoint("https", address)?)
    }

    async fn open(&self, endpoint: Endpoint, address: &str) -> Result<Connection, Unreachable> {
        let uses_tls = endpoint.uri().scheme_str() == Some("https");
        let unreachable = |error: &(dyn Error + 'static)| {
            Unreachable::new(address, uses_tls, self.tls.cert.is_some(), error)
        };
        let open = async {
            let connected = endpoint.connect().await;
            let channel = connected.map_err(|error| unreachable(&error).in_handshake(&error))?;
            // A rejected client certificate, or a port that expects TLS, shows only in the first
            // call. Any status from the server proves that the connection works.
            match probe(&channel).await {
                Err(status) if Unreachable::is_transport(&status) => Err(unreachable(&status)),
                _ => Ok(Connection {
                    channel,
                    metadata: self.metadata.clone(),
                    uses_tls,
                }),
            }
        };
        let opened = tokio::time::timeout(RESPONSE_TIMEOUT, open).await;
        opened.unwrap_or_else(|_| Err(Unreachable::silent(address, RESPONSE_TIMEOUT)))
    }
}

/// Makes a first call. The HTTP/2 client can leave a call pending for good if the server closes the
/// connection in the same instant, so a call that is slow gets a second one beside it.
async fn probe(channel: &Channel) -> Result<(), tonic::Status> {
    const SECOND_CALL_AFTER: Duration = Duration::from_secs(2);
    let call = || async {
        let mut client = WorkflowServiceClient::new(channel.clone());
        let response = client.get_system_info(GetSystemInfoRequest {}).await;
        response.map(drop)
    };
    let second = async {
        tokio::time::sleep(SECOND_CALL_AFTER).await;
        call().await
    };
    tokio::select! {
        biased;
        result = call() => result,
        result = second => result,
    }
}

fn plaintext_endpoint(address: &str) -> anyhow::Result<Endpoint> {
    endpoint("http", address)
}

fn endpoint(scheme: &str, address: &str) -> anyhow::Result<Endpoint> {
    // gRPC's names for resolvers, which the `temporal` CLI accepts.
    let address = address
        .trim_start_matches("dns:///")
        .trim_start_matches("passthrough:///");
    let port = address.rsplit_once(':').map(|(_, port)| port);
    ensure!(
        !port.is_some_and(|p| p.parse::<u64>().is_ok_and(|p| p > u16::MAX.into())),
        "invalid address {address}: the port must be at most 65535"
    );
    let endpoint = Endpoint::from_shared(format!("{scheme}://{address}")).with_context(|| {
        format!("invalid address {address}: expected HOST:PORT, such as 127.0.0.1:7233")
    })?;
    Ok(endpoint
        .connect_timeout(TCP_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(RESPONSE_TIMEOUT))
}

//! The `global.tls` section of the configuration file.

use std::{collections::BTreeMap, path::PathBuf};

use serde::Deserialize;

use super::Unused;
use crate::secret::Secret;

/// TLS, by who talks to whom.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Tls {
    /// How often certificate files are checked for changes. `0s` disables reloading.
    pub refresh_interval: Option<String>,
    /// TLS between the services of this cluster.
    pub internode: Option<TlsGroup>,
    /// TLS on the frontend's public port.
    pub frontend: Option<TlsGroup>,
    /// TLS on the frontend's `peerPort`, which other clusters use.
    pub peer: Option<TlsGroup>,
    /// TLS on the metrics and health port (`global.metrics.prometheus`).
    pub metrics: Option<TlsServer>,
    /// TLS for connections to other clusters. NAME is the remote host, or `*` for all other hosts.
    pub remote_clusters: BTreeMap<String, TlsGroup>,
    /// Hosts of other clusters that are called without TLS, although `remoteClusters` has entries.
    /// Use it for a Temporal cluster without TLS, during a migration.
    pub plaintext_remote_clusters: Vec<String>,
    /// How system workers dial the frontend; here they are no clients.
    pub system_worker: Unused,
    /// Log messages about expiring certificates. The metric `meridian_certificate_seconds_left` is
    /// always exported.
    pub expiration_checks: Option<ExpirationChecks>,
}

/// When the log tells of certificates that end. The metric `meridian_certificate_seconds_left` tells always.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ExpirationChecks {
    /// How long before a certificate expires the server logs warnings.
    pub warning_window: Option<String>,
    /// How long before a certificate expires the server logs errors.
    pub error_window: Option<String>,
    /// How often the message is repeated. `0s` disables it.
    pub check_interval: Option<String>,
}

/// One direction of TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TlsGroup {
    /// Settings for accepting connections.
    pub server: TlsServer,
    /// Settings for opening connections.
    pub client: TlsClient,
    /// Frontend only: other server certificates. NAME is the server name that the client requests
    /// (SNI).
    pub host_overrides: BTreeMap<String, TlsServer>,
}

/// The serving side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TlsServer {
    /// PEM file of the certificate chain.
    pub cert_file: PathBuf,
    /// PEM file of the private key.
    pub key_file: PathBuf,
    /// PEM files of the CAs that verify client certificates.
    pub client_ca_files: Vec<PathBuf>,
    /// Whether clients must present a certificate.
    pub require_client_auth: bool,
    /// PEM files of revocation lists for client certificates.
    pub crl_files: Vec<PathBuf>,
    /// Base64-encoded PEM, instead of `certFile`.
    pub cert_data: String,
    /// Base64-encoded PEM, instead of `keyFile`.
    pub key_data: Secret,
    /// Base64-encoded PEM, instead of `clientCaFiles`.
    pub client_ca_data: Vec<String>,
}

/// The dialling side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TlsClient {
    /// Name expected in the server's certificate. If unset, the host of the address.
    pub server_name: String,
    /// PEM files of the CAs that verify the server's certificate.
    pub root_ca_files: Vec<PathBuf>,
    /// PEM file of the client certificate. If unset, the group's server certificate.
    pub cert_file: PathBuf,
    /// PEM file of the client certificate's private key.
    pub key_file: PathBuf,
    /// Requires TLS. Unlike Temporal, Meridian also requires `rootCaFiles` or `rootCaData`.
    #[serde(rename = "forceTLS")]
    pub force_tls: bool,
    /// Must be false: names are always verified. Set `serverName` to the name in the certificate.
    pub disable_host_verification: bool,
    /// PEM files of revocation lists for server certificates.
    pub crl_files: Vec<PathBuf>,
    /// Base64-encoded PEM, instead of `rootCaFiles`.
    pub root_ca_data: Vec<String>,
    /// Base64-encoded PEM, instead of `certFile`.
    pub cert_data: String,
    /// Base64-encoded PEM, instead of `keyFile`.
    pub key_data: Secret,
}

//! The keys of an Elasticsearch datastore.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{DatabaseTls, Unused};
use crate::secret::Secret;

/// An Elasticsearch or OpenSearch cluster.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Elasticsearch {
    /// The server.
    pub url: Option<ElasticsearchUrl>,
    /// Further servers of the same cluster, which are used when one fails.
    pub urls: Vec<ElasticsearchUrl>,
    /// User for basic authentication.
    pub username: String,
    /// Password for basic authentication.
    pub password: Secret,
    /// Index names, to which Meridian adds the prefix `meridian_`: `visibility`, and optionally
    /// `secondary_visibility` instead of `persistence.secondaryVisibilityStore`.
    pub indices: BTreeMap<String, String>,
    /// Certificates for `https`. The server's certificate and name are always verified.
    pub tls: DatabaseTls,
    /// Request signing for Amazon OpenSearch Service.
    #[serde(rename = "aws-request-signing")]
    pub aws_request_signing: AwsRequestSigning,
    /// All supported versions take the same requests.
    pub version: Unused,
    /// The log level of Temporal's client.
    pub log_level: Unused,
    /// Idle connections close after a fixed time.
    pub close_idle_connections_interval: Unused,
    /// Only the configured servers are used.
    pub enable_sniff: Unused,
    /// A failed request selects the next server.
    pub enable_healthcheck: Unused,
    /// Requests are not compressed.
    pub disable_gzip: Unused,
}

/// A URL, with the fields of Go's type.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ElasticsearchUrl {
    /// `http` or `https`. The default follows `tls.enabled`.
    pub scheme: String,
    /// `host:port`.
    pub host: String,
    /// Path prefix of a reverse proxy.
    pub path: String,
    /// Not part of a base URL.
    pub opaque: Unused,
    /// Not part of a base URL.
    pub user: Unused,
    /// Not part of a base URL.
    pub fragment: Unused,
    /// Not part of a base URL.
    pub rawquery: Unused,
    /// Not part of a base URL.
    pub rawpath: Unused,
    /// Not part of a base URL.
    pub rawfragment: Unused,
    /// Not part of a base URL.
    pub forcequery: Unused,
    /// Not part of a base URL.
    pub omithost: Unused,
}

/// AWS Signature Version 4.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AwsRequestSigning {
    /// Whether requests are signed.
    pub enabled: bool,
    /// The region. If unset, the variable `AWS_REGION` applies.
    pub region: String,
    /// `static`, `environment` (the key in the `AWS_*` variables) or `aws-sdk-default` (that key, or
    /// else the role of a web identity, the container or the instance).
    pub credential_provider: String,
    /// The key of the provider `static`.
    #[serde(rename = "static")]
    pub key: AwsKey,
}

/// An AWS access key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AwsKey {
    /// The key's id.
    #[serde(rename = "accessKeyID")]
    pub access_key_id: String,
    /// The key's secret.
    pub secret_access_key: Secret,
    /// The session token of a temporary key.
    pub token: Secret,
}

impl Elasticsearch {
    /// Returns the name of the index with this role, or an empty string.
    pub(crate) fn index(&self, role: &str) -> &str {
        self.indices.get(role).map_or("", String::as_str)
    }
}

//! Who may call what: the keys under `global.authorization`.

use std::path::PathBuf;

use serde::Deserialize;

use super::TlsClient;

/// Authorization of the frontend's callers.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Authorization {
    /// Where the keys of tokens come from.
    pub jwt_key_provider: JwtKeyProvider,
    /// The claim of a token that lists permissions; `permissions` by default.
    pub permissions_claim_name: Option<String>,
    /// How a permission is written, a pattern with the groups `(?P<namespace>...)` and `(?P<role>...)`; `NAMESPACE:ROLE` by default.
    pub permissions_regex: Option<String>,
    /// `default` for Temporal's rules, `external` for a server with your own; nothing is checked when empty.
    pub authorizer: Option<String>,
    /// `default` for tokens and certificates.
    pub claim_mapper: Option<String>,
    /// The header that has the token; `authorization` by default.
    pub auth_header_name: Option<String>,
    /// Has no meaning for the default claim mapper.
    pub auth_extra_header_name: Option<String>,
    /// Whom tokens must be meant for; anybody when empty.
    pub audience: Option<String>,
    /// Who must have issued tokens (`iss`); whoever has one of the keys when empty.
    pub issuer: Option<String>,
    /// Permissions of callers without a token, by the names in their certificates.
    pub certificates: Vec<CertificatePermissions>,
    /// The server that `authorizer: external` asks (docs/security.md).
    pub external: Option<ExternalAuthorizer>,
    /// How this cluster proves to others who it is, beside a certificate.
    pub remote_cluster_auth: RemoteClusterAuth,
}

/// A server that decides who may call what.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ExternalAuthorizer {
    /// Its address, `host:port`.
    pub address: String,
    /// TLS towards it; plaintext without.
    pub tls: Option<TlsClient>,
    /// How long an answer may take; `1s` by default.
    pub timeout: Option<String>,
    /// How long an answer counts; `10s` by default.
    pub cache_time: Option<String>,
}

/// Tokens for other clusters.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RemoteClusterAuth {
    /// Call no other cluster without a token.
    pub require: bool,
    /// A file with the token, which is read again when it changes. Temporal takes a plugin instead.
    pub token_file: PathBuf,
}

/// What certificates entitle to.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CertificatePermissions {
    /// A pattern of the whole subject (`CN=shop, O=Example`), of its common name, of a DNS name or of a URI such as a SPIFFE id.
    pub name: String,
    /// Permissions as in tokens: `NAMESPACE:ROLE`, with `temporal-system` for the whole cluster.
    pub permissions: Vec<String>,
}

/// Where the keys of tokens come from.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct JwtKeyProvider {
    /// JSON Web Key Sets: `https://`, `http://` or `file:///`.
    #[serde(rename = "keySourceURIs")]
    pub key_source_uris: Vec<String>,
    /// CAs that the certificates of `https://` sources must come from, PEM; those that this machine trusts when empty.
    pub root_ca_files: Vec<PathBuf>,
    /// How often they are read again, such as `1m`. Unknown keys have them read again in any case.
    pub refresh_interval: Option<String>,
}

//! Who may call what: the keys under `global.authorization`.

use std::{collections::BTreeMap, path::PathBuf};

use serde::Deserialize;

use super::TlsClient;

/// Authorization of the frontend's callers.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Authorization {
    /// Source of the keys that verify tokens.
    pub jwt_key_provider: JwtKeyProvider,
    /// Token claim that lists permissions. Default: `permissions`.
    pub permissions_claim_name: Option<String>,
    /// Regular expression that parses a permission, with the groups `(?P<namespace>...)` and
    /// `(?P<role>...)`. If unset, permissions are `NAMESPACE:ROLE`.
    pub permissions_regex: Option<String>,
    /// `default` for Temporal's rules, or `external` for your own authorization server. If unset,
    /// calls are not checked.
    pub authorizer: Option<String>,
    /// `default` reads permissions from tokens and certificates.
    pub claim_mapper: Option<String>,
    /// Header that carries the token. Default: `authorization`.
    pub auth_header_name: Option<String>,
    /// The default claim mapper ignores this key.
    pub auth_extra_header_name: Option<String>,
    /// Required audience of tokens. If unset, any audience is accepted.
    pub audience: Option<String>,
    /// Required issuer (`iss`) of tokens. If unset, any token signed with a known key is accepted.
    pub issuer: Option<String>,
    /// Issuers of tokens, each with its own keys, audience and rules. Reloaded without a restart.
    pub issuers: Vec<TokenIssuer>,
    /// Permissions of callers that have no token, by the names in their certificates.
    pub certificates: Vec<CertificatePermissions>,
    /// Pattern that matches the whole subject of the trusted CAs that issue the certificates of
    /// clusters. If unset, any trusted CA can. Reloaded without a restart.
    pub cluster_issuer: Option<String>,
    /// Server that `authorizer: external` calls.
    pub external: Option<ExternalAuthorizer>,
    /// Token that this cluster presents to other clusters, in addition to its certificate.
    pub remote_cluster_auth: RemoteClusterAuth,
}

/// A server that decides who may call what.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ExternalAuthorizer {
    /// Address of the server, as `host:port`.
    pub address: String,
    /// TLS for connections to the server. If unset, connections are plaintext.
    pub tls: Option<TlsClient>,
    /// Timeout of one request. Default: `1s`.
    pub timeout: Option<String>,
    /// How long a decision is cached. Default: `10s`.
    pub cache_time: Option<String>,
}

/// Tokens for other clusters.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RemoteClusterAuth {
    /// Whether calls to other clusters require a token.
    pub require: bool,
    /// File that contains the token. It is reloaded when it changes. Temporal uses a plugin
    /// instead.
    pub token_file: PathBuf,
}

/// What certificates entitle to.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CertificatePermissions {
    /// Pattern that matches the whole subject (`CN=shop, O=Example`), the common name, a DNS name,
    /// or a URI such as a SPIFFE ID.
    pub name: String,
    /// Pattern that matches the whole subject of the trusted CA that must have issued the
    /// certificate, such as `CN=Example Root CA`. If unset, any trusted CA.
    pub issuer: Option<String>,
    /// Whether the rule applies only while the certificate is that of a registered cluster.
    pub peer: bool,
    /// Permissions as in tokens: `NAMESPACE:ROLE`. The namespace `temporal-system` means the whole
    /// cluster.
    pub permissions: Vec<String>,
}

/// An identity provider, or the service accounts of a Kubernetes cluster.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TokenIssuer {
    /// Unique name of letters, digits, dots, dashes and underscores. Its callers appear as
    /// `NAME/SUBJECT` in the audit log and in history events.
    pub name: String,
    /// The claim `iss` of its tokens. Several entries may have the same.
    pub issuer: String,
    /// Required audience of its tokens.
    pub audience: String,
    /// URIs of its JSON Web Key Sets: `https://`, `http://` or `file:///`. The database keeps the
    /// last response of each server.
    #[serde(rename = "keySourceURIs")]
    pub key_source_uris: Vec<String>,
    /// PEM files of the CAs that verify `https://` sources. If unset, the system's CAs.
    pub root_ca_files: Vec<PathBuf>,
    /// File with a bearer token for `https://` sources, as a Kubernetes API server requires.
    pub token_file: Option<PathBuf>,
    /// How often the keys are reloaded. Default: `1m`.
    pub refresh_interval: Option<String>,
    /// A token has the permissions of every rule that applies to it.
    pub rules: Vec<TokenPermissions>,
}

/// What tokens entitle to.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TokenPermissions {
    /// Patterns by claim, which must all match a whole value or an item of a list. A key that begins
    /// with `/` is the JSON pointer of a nested claim.
    pub claims: BTreeMap<String, String>,
    /// Permissions as `NAMESPACE:ROLE`. The namespace `temporal-system` means the whole cluster.
    pub permissions: Vec<String>,
}

/// Where the keys of tokens come from.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct JwtKeyProvider {
    /// URIs of JSON Web Key Sets: `https://`, `http://` or `file:///`.
    #[serde(rename = "keySourceURIs")]
    pub key_source_uris: Vec<String>,
    /// PEM files of the CAs that verify `https://` sources. If unset, the system's CAs.
    pub root_ca_files: Vec<PathBuf>,
    /// How often the keys are reloaded, such as `1m`. A token with an unknown key also triggers a
    /// reload.
    pub refresh_interval: Option<String>,
}

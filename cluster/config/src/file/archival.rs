//! The keys of `archival` and `namespaceDefaults`.

use serde::Deserialize;

use super::Unused;

/// A section that exists for each kind of archive.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Archival {
    /// Archival of histories.
    pub history: Archive,
    /// Archival of the records that `temporal workflow list --archived` reads.
    pub visibility: Archive,
}

/// One kind of archive.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Archive {
    /// `enabled` lets namespaces archive. Default: `disabled`.
    pub state: String,
    /// Whether the API reads the archive.
    pub enable_read: bool,
    /// URIs at or below which a namespace may choose its own, besides the default URI. Default: any.
    pub allowed_roots: Vec<String>,
    /// The storage behind each URI scheme.
    pub provider: ArchiveProviders,
}

/// Storage by URI scheme.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ArchiveProviders {
    /// Allows `file://` URIs.
    pub filestore: Option<Filestore>,
    /// Allows `s3://` URIs. Credentials come from the `AWS_*` variables or the host's role.
    pub s3store: Option<S3Store>,
    /// Allows `gs://` URIs.
    pub gstorage: Option<GStorage>,
    /// Providers of plugins.
    pub custom_stores: Unused,
}

/// Local or mounted directories.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Filestore {
    /// Octal permissions of files. Default: `0640`.
    pub file_mode: Option<String>,
    /// Octal permissions of directories. Default: `0750`.
    pub dir_mode: Option<String>,
}

/// S3 or a compatible server.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct S3Store {
    /// The buckets' region. Required.
    pub region: String,
    /// URL of a compatible server. Default: AWS.
    pub endpoint: Option<String>,
    /// Whether the bucket is part of the path instead of the host name.
    pub s3_force_path_style: bool,
    /// The log level of Temporal's client.
    pub log_level: Unused,
}

/// Google Cloud Storage.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct GStorage {
    /// Key file of a service account. Default: the application default credentials.
    pub credentials_path: Option<String>,
    /// URL of a private endpoint or an emulator. Default: Google.
    pub endpoint: Option<String>,
}

/// Defaults for namespaces.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NamespaceDefaults {
    /// Archival settings of namespaces that state none.
    pub archival: ArchivalDefaults,
}

/// Defaults for each kind of archive.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ArchivalDefaults {
    /// Defaults of history archival.
    pub history: ArchiveDefaults,
    /// Defaults of visibility archival.
    pub visibility: ArchiveDefaults,
}

/// Defaults for one kind of archive.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ArchiveDefaults {
    /// `enabled` archives new namespaces unless they opt out. Default: `disabled`.
    pub state: String,
    /// The URI of a namespace that enables archival without one.
    #[serde(rename = "URI")]
    pub uri: String,
}

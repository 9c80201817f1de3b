//! The configuration file, with Temporal's YAML keys wherever the feature is the same.
//!
//! An unknown key is an error, a blank value is absent, and a Temporal key without effect is
//! reported. This is a separate crate because its code runs once and needs little optimisation.

mod address;
mod archival;
mod authorization;
mod datastore;
mod dynamic;
mod elasticsearch;
mod encoding;
mod environment;
mod file;
mod image;
mod nearest;
mod node;
mod notices;
mod password;
mod pem;
mod ports;
mod secret;
mod statsd;
mod template;
mod trust;
mod unused_tls;
mod visibility;
mod yaml;

use std::path::{Path, PathBuf};

pub use address::{bracket_ipv6, parse_ip};
pub use archival::{ArchivalConfig, ArchiveConfig};
pub use authorization::ClusterTokenConfig;
pub use datastore::{CassandraConfig, CassandraTls, DatastoreConfig};
pub use dynamic::{DynamicEntry, dynamic_entries};
pub use elasticsearch::{AwsKey, AwsSigning, ElasticsearchConfig};
pub use encoding::read_text;
pub use file::{
    ConfigFile, DcRedirectionPolicyName,
    archival::{ArchiveProviders, Filestore, GStorage, S3Store},
};
pub use image::ImageInputs;
pub use nearest::distance;
pub use node::{
    ClusterConfig, DynamicConfig, Expiration, FileDigest, HttpConfig, MembershipConfig, NodeConfig,
    RedirectionPolicy, RoleAddress, TlsClient, TlsConfig, TlsGroup, TlsServer,
};
pub use proto_ids::parse_duration;
pub use statsd::StatsdConfig;
pub use trust::ANY;
pub use visibility::VisibilityConfig;

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The text is not what a configuration looks like.
    #[error("{path}: {problem}")]
    Parse {
        /// The file.
        path: PathBuf,
        /// Where and what, with the nearest known key for an unknown one.
        problem: String,
    },
    /// A value is missing or cannot be used.
    #[error("{key}: {problem}")]
    Value {
        /// The key, dotted.
        key: String,
        /// The defect and the remedy.
        problem: String,
    },
}

impl ConfigError {
    pub(crate) fn value(key: impl Into<String>, problem: impl Into<String>) -> Self {
        Self::Value {
            key: key.into(),
            problem: problem.into(),
        }
    }
}

/// Reads and validates a configuration file. Relative paths in it are taken from the working directory.
pub fn load(path: &Path) -> Result<NodeConfig, ConfigError> {
    let text = read_text(path).map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })?;
    let mut config = parse(&text, path, &|name| std::env::var(name).ok())?;
    config.origin = Some(FileDigest {
        path: path.to_owned(),
        digest: certs::digest(text.as_bytes()),
    });
    Ok(config)
}

/// Parses and validates a configuration text; `path` is for messages only.
pub fn parse(
    text: &str,
    path: &Path,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<NodeConfig, ConfigError> {
    let wrong = |problem: yaml::Problem| ConfigError::Parse {
        path: path.to_owned(),
        problem: problem.explained(text).to_string(),
    };
    let mut expanded = environment::Expanded::parse(text, environment).map_err(wrong)?;
    authorization::check_restrictions(&expanded.root).map_err(wrong)?;
    visibility::remove_malformed_secondary(&mut expanded);
    let unreferenced = visibility::remove_unreferenced(&mut expanded.root);
    let (archival, unused_archival) = archival::take(&mut expanded);
    let (statsd, unused_statsd) = statsd::take(&mut expanded);
    let read = yaml::read(&expanded.root);
    let ignored = read.as_ref().map_or(&[][..], |(_, ignored)| ignored);
    expanded.check_rendered(ignored).map_err(wrong)?;
    let (file, mut ignored) = read.map_err(|p| wrong(expanded.redact(p)))?;
    ignored.extend(unreferenced);
    ignored.extend(unused_archival);
    ignored.extend(unused_statsd);
    let mut config = NodeConfig::from_file(file, ignored).map_err(|error| match error {
        ConfigError::Value { key, problem } => {
            let line = expanded.root.line_of(&key).unwrap_or(0);
            wrong(expanded.redact(yaml::Problem::new(line, &key, problem)))
        }
        other => other,
    })?;
    config.archival = archival;
    config.statsd = statsd;
    config.notices.extend(expanded.notices);
    Ok(config)
}

#[cfg(test)]
mod input_tests;
#[cfg(test)]
mod postgres_tests;
#[cfg(test)]
mod release_tests;
#[cfg(test)]
mod temporal_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod visibility_tests;

//! The shape of `global.metrics.statsd`.

use serde::Deserialize;

use super::Unused;

/// A StatsD server.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Statsd {
    /// UDP address of the server, as `host:port`.
    pub host_port: String,
    /// Prefix of every metric name.
    pub prefix: String,
    /// How often metrics are sent. 0 means the default. Default: `1s`.
    pub flush_interval: Option<String>,
    /// Maximum size of a datagram. 0 means the default. Default: `1432`.
    pub flush_bytes: Option<u16>,
    /// The format of labels.
    pub reporter: StatsdReporter,
    /// The library that Temporal uses.
    pub framework: Unused,
}

/// The format of labels.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct StatsdReporter {
    /// With `,`, labels are sent as `name,key=value`. If unset, as `name.key.value`.
    pub tag_separator: String,
}

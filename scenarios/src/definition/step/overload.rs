//! The keys of the step `overload`.

use serde::Deserialize;

use crate::definition::Span;

/// The load, and the limits that the cluster must meet under it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OverloadStep {
    /// Cluster to call.
    pub cluster: String,
    /// How long the peak throughput is measured first.
    pub measure: Span,
    /// Start rate during the overload, as a multiple of the peak.
    pub times: u32,
    /// Number of activities per workflow.
    pub activities: u32,
    /// Duration of the overload.
    #[serde(rename = "for")]
    pub length: Span,
    /// Minimum completion rate during the overload, in percent of the peak.
    /// The peak is scaled down if the machine has less CPU capacity during the overload.
    pub goodput_min_percent: u32,
    /// Maximum memory of the cluster's processes, in MB.
    pub memory_max_mb: u64,
}

//! The keys of the step `buffered_signals`.

use serde::Deserialize;

use crate::definition::Span;

/// The signals, and the move that they must survive.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BufferedSignalsStep {
    /// The cluster that becomes active.
    pub to: String,
    /// Maximum write pause, as in `switchover`. If unset, the active cluster is killed five
    /// seconds after the last signal, and the failover is forced.
    #[serde(default)]
    pub max_pause: Option<Span>,
    /// The active cluster, whose processes are killed.
    pub kill: String,
    /// Number of workflow tasks to hold open.
    pub workflows: usize,
    /// Number of signals per workflow.
    pub signals: usize,
}

//! The period whose writes a standby may be missing.

use std::time::Duration;

use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::LossWindow;
use serde::Serialize;

use crate::output;

#[derive(Debug, Serialize)]
pub(crate) struct Window {
    complete_through: String,
    last_heard: String,
    /// From `complete_through` until the forecast.
    pub length_ms: u64,
    writes_per_second: f64,
    /// If the active cluster stopped when it fell silent.
    pub estimated_writes: i64,
}

impl From<LossWindow> for Window {
    fn from(window: LossWindow) -> Self {
        Self {
            complete_through: output::moment(window.complete_through.as_ref()).unwrap_or_default(),
            last_heard: output::moment(window.last_heard.as_ref()).unwrap_or_default(),
            length_ms: output::wire_millis(window.length.as_ref()).unwrap_or_default(),
            writes_per_second: window.writes_per_second,
            estimated_writes: window.estimated_writes,
        }
    }
}

impl Window {
    pub(crate) fn lines(&self, from: &str, to: &str) -> Vec<String> {
        let length = output::span(Duration::from_millis(self.length_ms));
        vec![
            format!(
                "{to} has every write up to {} (loss window {length}); last contact with {from}: {}",
                self.complete_through, self.last_heard
            ),
            format!(
                "about {} may be missing if {from} stopped then, and {:.1} more for each second that it kept running",
                counted(self.estimated_writes, "write"),
                self.writes_per_second
            ),
        ]
    }
}

//! Namespaces and clusters in a few words, for the audit log.

use crate::{ClusterInfo, Namespace};

impl Namespace {
    /// Where it is active, where it lives, and the numbers that rise with each change.
    pub fn brief(&self) -> String {
        let mut parts = Vec::new();
        if self.is_global {
            let clusters: Vec<_> = self.clusters.iter().map(|c| c.as_str()).collect();
            parts.push(format!(
                "active in {} of {} (version {})",
                self.active_cluster,
                clusters.join(", "),
                self.failover_version
            ));
        } else {
            parts.push("local".to_owned());
        }
        if self.pause.is_on() {
            parts.push("held".to_owned());
        }
        let days = self.retention.as_secs_f64() / 86_400.0;
        parts.push(format!("{} days kept", (days * 10.0).round() / 10.0));
        parts.push(self.api_state().as_str_name().to_owned());
        parts.push(format!("settings {}", self.config_version));
        let kept = self.nexus_endpoints.values();
        match kept.filter(|kept| kept.spec.is_some()).count() {
            0 => {}
            count => parts.push(format!("Nexus endpoints {count}")),
        }
        parts.join("; ")
    }
}

impl ClusterInfo {
    /// Where it is, and what passes between it and this one.
    pub fn brief(&self) -> String {
        let flow = match (self.connection_enabled, self.replication_enabled) {
            (false, _) => "not connected",
            (true, false) => "connected, not replicated with",
            (true, true) => "connected and replicated with",
        };
        format!("{} at {}, {flow}", self.name, self.address)
    }
}

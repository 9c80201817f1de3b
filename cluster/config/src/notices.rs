//! Notices of keys without effect. Each is named once, at start and by `--check`.

use crate::{
    datastore::{is_ignored_attribute, is_ignored_lifetime},
    file::{ConfigFile, TlsClient},
    node::INTERNAL_FRONTEND,
};

const M3_ROUTE: &str = "Meridian sends no metrics to M3 itself. Set \
    global.metrics.prometheus.listenAddress, scrape it with Prometheus, and point Prometheus's \
    remote_write at http://M3_COORDINATOR:7201/api/v1/prom/remote/write";

impl ConfigFile {
    /// Lines for the operator. `unused` lists the keys of type `Unused` that the file sets.
    pub(super) fn notices(&self, mut unused: Vec<String>) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(index) = unused.iter().position(|key| key == "global.metrics.m3") {
            lines.push(format!("{}: {M3_ROUTE}", unused.remove(index)));
        }
        unused.extend(self.keys_without_effect());
        if !unused.is_empty() {
            lines.push(format!(
                "ignoring Temporal keys that do not apply to Meridian: {}",
                unused.join(", ")
            ));
        }
        let current = &self.cluster_metadata.current_cluster_name;
        let current = current.as_deref().unwrap_or("active");
        for other in self.cluster_metadata.cluster_information.keys() {
            if other != current {
                lines.push(format!(
                    "clusterMetadata.clusterInformation.{other}: entries for other clusters are ignored; \
                     connect the cluster with `meridian cluster upsert`"
                ));
            }
        }
        lines
    }

    /// The dotted keys that have no effect although their type is checked.
    fn keys_without_effect(&self) -> Vec<String> {
        let mut found = Vec::new();
        if let Some(tls) = &self.global.tls {
            // Only Temporal's system workers use these client settings.
            for (name, group) in [("frontend", &tls.frontend), ("peer", &tls.peer)] {
                if group
                    .as_ref()
                    .is_some_and(|g| g.client != TlsClient::default())
                {
                    found.push(format!("global.tls.{name}.client"));
                }
            }
        }
        let authorization = self.global.authorization.as_ref();
        if authorization.is_some_and(|a| a.auth_extra_header_name.is_some()) {
            found.push("global.authorization.authExtraHeaderName".to_owned());
        }
        if self.services.contains_key(INTERNAL_FRONTEND) {
            found.push(format!("services.{INTERNAL_FRONTEND}"));
        }
        for (name, store) in &self.persistence.datastores {
            let Some(sql) = &store.sql else { continue };
            let prefix = format!("persistence.datastores.{name}.sql");
            if is_ignored_lifetime(sql) {
                found.push(format!("{prefix}.maxConnLifetime"));
            }
            let attributes = sql.connect_attributes.keys();
            let ignored = attributes.filter(|name| is_ignored_attribute(sql, name));
            found.extend(ignored.map(|name| format!("{prefix}.connectAttributes.{name}")));
        }
        found
    }
}

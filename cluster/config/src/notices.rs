//! Notices of keys without effect. Each is named once, at start and by `--check`.

use crate::{
    datastore::{is_ignored_attribute, is_ignored_lifetime},
    file::{ConfigFile, Unused},
};

impl ConfigFile {
    /// Lines for the operator.
    pub(super) fn notices(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let unused = self.unused();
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

    /// Dotted keys that were given.
    fn unused(&self) -> Vec<String> {
        let (global, persistence) = (&self.global, &self.persistence);
        let mut found = Vec::new();
        let mut add = |prefix: &str, keys: &[(&str, Unused)]| {
            let given = keys.iter().filter(|(_, value)| value.is_some());
            found.extend(given.map(|(name, _)| format!("{prefix}{name}")));
        };
        add(
            "",
            &[
                ("archival", self.archival),
                ("namespaceDefaults", self.namespace_defaults),
                ("publicClient", self.public_client),
                ("otel", self.otel),
                ("log.stdout", self.log.stdout),
                ("log.outputFile", self.log.output_file),
                ("log.development", self.log.development),
                ("dcRedirectionPolicy.toDC", self.dc_redirection_policy.to_dc),
            ],
        );
        add(
            "persistence.",
            &[
                (
                    "secondaryVisibilityStore",
                    persistence.secondary_visibility_store,
                ),
                (
                    "advancedVisibilityStore",
                    persistence.advanced_visibility_store,
                ),
                (
                    "namespaceReplicationQueueStore",
                    persistence.namespace_replication_queue_store,
                ),
            ],
        );
        add(
            "global.",
            &[
                ("pprof", global.pprof),
                ("enableGlobalNamespace", global.enable_global_namespace),
                ("enableRemoteAdmin", global.enable_remote_admin),
            ],
        );
        if let Some(tls) = &global.tls {
            add("global.tls.", &[("systemWorker", tls.system_worker)]);
            for (name, group) in [("frontend", &tls.frontend), ("peer", &tls.peer)] {
                // System workers are no clients here.
                let dials = group
                    .as_ref()
                    .filter(|g| !g.client.authorities().is_empty());
                add(
                    "global.tls.",
                    &[(
                        &format!("{name}.client"),
                        dials.map(|_| serde::de::IgnoredAny),
                    )],
                );
            }
        }
        if let Some(metrics) = &global.metrics {
            add(
                "global.metrics.",
                &[
                    ("statsd", metrics.statsd),
                    ("tags", metrics.tags),
                    ("excludeTags", metrics.exclude_tags),
                    ("prefix", metrics.prefix),
                    (
                        "perUnitHistogramBoundaries",
                        metrics.per_unit_histogram_boundaries,
                    ),
                ],
            );
            if let Some(prometheus) = &metrics.prometheus {
                add(
                    "global.metrics.prometheus.",
                    &[
                        ("timerType", prometheus.timer_type),
                        ("framework", prometheus.framework),
                        ("handlerPath", prometheus.handler_path),
                        ("listenNetwork", prometheus.listen_network),
                        ("loggerRPS", prometheus.logger_rps),
                        ("sanitizeOptions", prometheus.sanitize_options),
                    ],
                );
            }
        }
        for (name, service) in &self.services {
            let rpc = &service.rpc;
            add(
                &format!("services.{name}.rpc."),
                &[
                    ("keepAliveServerConfig", rpc.keep_alive_server_config),
                    ("clientConnectionConfig", rpc.client_connection_config),
                ],
            );
        }
        for (name, cluster) in &self.cluster_metadata.cluster_information {
            add(
                &format!("clusterMetadata.clusterInformation.{name}."),
                &[
                    ("rpcName", cluster.rpc_name),
                    ("clusterId", cluster.cluster_id),
                    ("tags", cluster.tags),
                ],
            );
        }
        for (name, store) in &persistence.datastores {
            let prefix = format!("persistence.datastores.{name}.");
            add(
                &prefix,
                &[
                    ("cassandra", store.cassandra),
                    ("elasticsearch", store.elasticsearch),
                    ("customDatastore", store.custom_datastore),
                    ("faultInjection", store.fault_injection),
                ],
            );
            if let Some(sql) = &store.sql {
                let attributes = sql.connect_attributes.keys();
                for name in attributes.filter(|name| is_ignored_attribute(sql, name)) {
                    let given = Some(serde::de::IgnoredAny);
                    add(&format!("{prefix}sql.connectAttributes."), &[(name, given)]);
                }
                add(
                    &format!("{prefix}sql."),
                    &[
                        ("maxIdleConns", sql.max_idle_conns),
                        (
                            "maxConnLifetime",
                            is_ignored_lifetime(sql).then_some(serde::de::IgnoredAny),
                        ),
                        ("taskScanPartitions", sql.task_scan_partitions),
                        ("authPlugin", sql.auth_plugin),
                    ],
                );
            }
        }
        found
    }
}

//! What a node has before its store: live settings, metrics, certificates, and the port that tells of them.

use std::net::SocketAddr;

use cluster_runtime::{Metrics, Settings, SharedNetwork, Tasks};

use super::Health;
use crate::{config::NodeConfig, dynamic, metrics_endpoint::Endpoint, tls::Certificates};

pub(super) struct Ground {
    pub(super) settings: Settings,
    pub(super) metrics: Metrics,
    pub(super) certificates: Certificates,
}

impl Ground {
    pub(super) async fn lay(config: &NodeConfig, tasks: &Tasks) -> anyhow::Result<Self> {
        let metrics = Metrics::of_cluster(&config.cluster.name);
        tasks.count_restarts(&metrics);
        let settings = Settings::new();
        if let Some(file) = &config.dynamic {
            dynamic::follow(file.clone(), settings.clone(), tasks).await?;
        }
        Ok(Self {
            certificates: Certificates::load(&config.tls, tasks, &metrics).await?,
            settings,
            metrics,
        })
    }

    /// Serves metrics and health; returns the address that was bound.
    pub(super) async fn tell(
        &self,
        network: &SharedNetwork,
        at: SocketAddr,
        health: &Health,
        tasks: &Tasks,
    ) -> anyhow::Result<SocketAddr> {
        let endpoint = Endpoint {
            metrics: self.metrics.clone(),
            exporter: crate::legacy_metrics::Exporter::new(self.metrics.clone()),
            health: health.clone(),
            certificates: self.certificates.in_use.clone(),
        };
        let tls = self.certificates.metrics.clone();
        endpoint
            .serve(network, at, tls, &self.settings, tasks)
            .await
    }
}

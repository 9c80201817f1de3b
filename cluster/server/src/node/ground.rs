//! What a node has before its store: live settings, metrics, certificates, and the port that tells of them.

use std::net::SocketAddr;

use cluster_rpc::web::{Proxies, WebClient};
use cluster_runtime::{Env, Metrics, Settings, SharedNetwork, Tasks};
use tokio::sync::watch;

use super::{Health, memory::MemoryBudget};
use crate::{
    active_health::ActiveHealth,
    config::{FileDigest, NodeConfig},
    dynamic,
    metrics_endpoint::Endpoint,
    tls::Certificates,
};

pub(super) struct Ground {
    pub(super) settings: Settings,
    pub(super) settings_file: Option<watch::Receiver<FileDigest>>,
    pub(super) metrics: Metrics,
    pub(super) certificates: Certificates,
    pub(super) memory: MemoryBudget,
    pub(super) web: WebClient,
}

impl Ground {
    pub(super) async fn lay(env: &Env, config: &NodeConfig, tasks: &Tasks) -> anyhow::Result<Self> {
        let metrics = Metrics::of_cluster(&config.cluster.name);
        tasks.count_restarts(&metrics);
        let settings = Settings::new();
        let settings_file = match &config.dynamic {
            Some(file) => Some(dynamic::follow(file.clone(), settings.clone(), tasks).await?),
            None => None,
        };
        // A simulation must not depend on the machine that runs it.
        let web = WebClient::new(env.network.clone());
        let (memory, web) = match env.is_simulated {
            true => (MemoryBudget::default(), web),
            false => (
                MemoryBudget::detect(config.memory_budget_mib),
                web.with_proxies(Proxies::from_variables(|name| std::env::var(name).ok()))
                    .pooled(),
            ),
        };
        Ok(Self {
            memory,
            web,
            certificates: Certificates::load(&config.tls, tasks, &metrics).await?,
            settings,
            settings_file,
            metrics,
        })
    }

    /// Serves metrics and health; returns the address that was bound.
    pub(super) async fn tell(
        &self,
        network: &SharedNetwork,
        at: SocketAddr,
        health: &Health,
        active: &ActiveHealth,
        tasks: &Tasks,
    ) -> anyhow::Result<SocketAddr> {
        let endpoint = Endpoint {
            metrics: self.metrics.clone(),
            exporter: crate::legacy_metrics::Exporter::new(self.metrics.clone()),
            health: health.clone(),
            active: active.clone(),
            certificates: self.certificates.in_use.clone(),
        };
        let tls = self.certificates.metrics.clone();
        endpoint
            .serve(
                network,
                at,
                tls,
                self.memory.public_port(),
                &self.settings,
                tasks,
            )
            .await
    }
}

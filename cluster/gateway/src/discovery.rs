//! The state that the watchers of all frontends share.

mod addresses;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use certs::Store;
use cluster_rpc::ClusterToken;
use cluster_runtime::helm_values::DIGEST_KEY;
use proto_failover::meridian::failover::v1::{GatewayReport, LoadedFile};

use crate::{
    proxy::Proxy,
    routes::{Contact, Routes},
};

/// What the watchers share.
pub(crate) struct Discovery {
    pub gateway: String,
    pub token: ClusterToken,
    pub certificates: Vec<Store>,
    pub values_digest: Option<String>,
    pub proxy: Arc<Proxy>,
}

impl Discovery {
    /// Describes this gateway to the clusters.
    pub(crate) fn report(&self) -> GatewayReport {
        let mut files = BTreeSet::from_iter(self.certificates.iter().flat_map(Store::digests));
        files.extend((self.values_digest.clone()).map(|digest| (DIGEST_KEY.into(), digest)));
        let files = files.into_iter().map(|(path, digest)| LoadedFile {
            path: path.display().to_string(),
            digest,
            ..LoadedFile::default()
        });
        let ends = self
            .certificates
            .iter()
            .filter_map(|store| store.expiries().iter().map(|it| it.not_after).min());
        GatewayReport {
            release: self.proxy.env.release.to_string(),
            files: files.collect(),
            certificate_expiry_time: ends
                .min()
                .map(|seconds| prost_types::Timestamp { seconds, nanos: 0 }),
            is_stopping: self.proxy.stopping.is_cancelled(),
        }
    }

    /// Applies a change, which returns whether open calls have to see it, and reports the result.
    pub(crate) fn change_routes(&self, change: impl FnOnce(&mut Routes) -> bool) {
        self.proxy.routes.send_if_modified(|routes| {
            let known = routes.name_conflicts().clone();
            let listed = Vec::from_iter(routes.frontends().iter().map(|it| it.listed.clone()));
            if !change(routes) {
                return false;
            }
            let metrics = &self.proxy.metrics;
            for conflict in routes.name_conflicts().difference(&known) {
                tracing::warn!(conflict, "two namespaces have the same name");
            }
            metrics
                .name_conflicts
                .set(routes.name_conflicts().len() as i64);
            let mut up = BTreeMap::<_, bool>::new();
            for frontend in routes
                .frontends()
                .iter()
                .filter(|it| it.contact != Contact::Replaced)
            {
                *up.entry(frontend.listed.clone()).or_default() |= frontend.contact == Contact::Up;
            }
            for gone in listed.iter().filter(|it| !up.contains_key(*it)) {
                // It fails only if the series does not exist.
                let _ = metrics.cluster_up.remove_label_values(&[gone]);
            }
            for (listed, is_up) in up {
                metrics
                    .cluster_up
                    .with_label_values(&[&listed])
                    .set(is_up.into());
            }
            true
        });
    }
}

//! Follows the list of clusters and the addresses of its names, and runs a watcher for each frontend.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use certs::Store;
use cluster_rpc::{ClusterToken, channel::Address};
use cluster_runtime::{CancellationToken, TaskKind, Tasks};
use futures::future::join_all;
use proto_failover::meridian::failover::v1::{GatewayReport, LoadedFile};
use proto_ids::maps::HashMap;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    proxy::Proxy,
    routes::{Contact, Routes},
    watcher::Watcher,
};

const REFRESH_EVERY: Duration = Duration::from_secs(2);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

/// What the watchers share.
pub(crate) struct Discovery {
    pub gateway: String,
    pub token: ClusterToken,
    pub certificates: Vec<Store>,
    pub proxy: Arc<Proxy>,
}

/// Each configured `host:port`, with its addresses.
type Addresses = Vec<(Arc<str>, Vec<Address>)>;

impl Discovery {
    pub(crate) async fn run(self: Arc<Self>, clusters: watch::Receiver<Vec<String>>, tasks: Tasks) {
        let mut addresses = Addresses::new();
        let mut watchers = HashMap::<Address, CancellationToken>::default();
        loop {
            let listed = clusters.borrow().clone();
            let next = join_all(listed.iter().map(|name| self.resolve(name, &addresses))).await;
            addresses = next;
            self.change_routes(|routes| routes.set_addresses(&addresses));
            self.update_watchers(&mut watchers, &tasks);
            sleep(REFRESH_EVERY).await;
        }
    }

    /// Describes this gateway to the clusters.
    pub(crate) fn report(&self) -> GatewayReport {
        let files = BTreeSet::from_iter(self.certificates.iter().flat_map(Store::digests));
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

    /// Reports the stop to each frontend. The clusters would otherwise report a failed gateway.
    pub(crate) async fn announce_stop(self: Arc<Self>) {
        self.proxy.stopping.cancelled().await;
        let watchers = {
            let routes = self.proxy.routes.borrow();
            let up = routes
                .frontends()
                .iter()
                .filter(|it| it.contact == Contact::Up);
            Vec::from_iter(up.map(|frontend| Watcher {
                discovery: self.clone(),
                address: frontend.address.clone(),
            }))
        };
        // A failure only costs that report.
        let _ = timeout(
            ANNOUNCE_TIMEOUT,
            join_all(watchers.iter().map(|it| it.poll(None))),
        )
        .await;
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

    /// A name that cannot be resolved keeps its addresses.
    async fn resolve(&self, name: &str, earlier: &Addresses) -> (Arc<str>, Vec<Address>) {
        let listed = Arc::<str>::from(name);
        let resolved = timeout(RESOLVE_TIMEOUT, self.proxy.env.network.resolve(name)).await;
        let addresses = match (resolved, earlier.iter().find(|(it, _)| *it == listed)) {
            (Ok(Ok(sockets)), _) => frontends_of(&listed, sockets),
            (_, Some((_, addresses))) => addresses.clone(),
            (_, None) => vec![name.into()],
        };
        (listed, addresses)
    }

    fn update_watchers(
        self: &Arc<Self>,
        watchers: &mut HashMap<Address, CancellationToken>,
        tasks: &Tasks,
    ) {
        let wanted = {
            let routes = self.proxy.routes.borrow();
            let watched = routes
                .frontends()
                .iter()
                .filter(|it| it.contact != Contact::Replaced);
            Vec::from_iter(watched.map(|it| it.address.clone()))
        };
        for (address, stop) in watchers.extract_if(|address, _| !wanted.contains(address)) {
            tracing::info!(%address, "the gateway no longer uses an address");
            stop.cancel();
            self.proxy.channels.forget(address);
        }
        for address in wanted {
            watchers.entry(address).or_insert_with_key(|address| {
                let watcher = Watcher {
                    discovery: self.clone(),
                    address: address.clone(),
                };
                let stop = CancellationToken::new();
                let stopped = stop.clone();
                tasks.spawn_restarting(TaskKind::Background, "routes", move || {
                    let watching = stopped
                        .clone()
                        .run_until_cancelled_owned(watcher.clone().run());
                    async { watching.await.unwrap_or_default() }
                });
                stop
            });
        }
    }
}

/// One IPv4 and one IPv6 address are one machine, of which a connection tries both.
fn frontends_of(name: &Arc<str>, mut sockets: Vec<SocketAddr>) -> Vec<Address> {
    sockets.sort();
    sockets.dedup();
    if sockets
        .windows(2)
        .all(|pair| pair[0].is_ipv4() != pair[1].is_ipv4())
    {
        return vec![(&**name).into()];
    }
    let resolved = |socket| Address::Resolved(name.clone(), socket);
    sockets.into_iter().map(resolved).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_split_only_if_it_has_several_machines() {
        let frontends = |ips: &[&str]| {
            let sockets = ips.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 1));
            let found = frontends_of(&"west:1".into(), sockets.collect());
            Vec::from_iter(found.iter().map(Address::to_string))
        };
        assert_eq!(frontends(&["::1", "127.0.0.1", "127.0.0.1"]), ["west:1"]);
        assert_eq!(
            frontends(&["10.0.0.2", "10.0.0.1"]),
            ["west:1 (10.0.0.1)", "west:1 (10.0.0.2)"]
        );
    }
}

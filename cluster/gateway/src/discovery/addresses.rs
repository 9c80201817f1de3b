//! Follows the list of clusters and the addresses of its names, and runs a watcher for each frontend.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use cluster_rpc::channel::Address;
use cluster_runtime::{CancellationToken, TaskKind, Tasks};
use futures::future::join_all;
use proto_ids::maps::HashMap;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::Discovery;
use crate::{routes::Contact, watcher::Watcher};

const REFRESH_EVERY: Duration = Duration::from_secs(2);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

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

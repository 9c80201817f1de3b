//! The current addresses of the configured hosts. The driver's own allow list resolves names once.

use std::{collections::BTreeSet, future::Future, io, net::SocketAddr, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

type Addresses = BTreeSet<SocketAddr>;

pub(crate) struct ListedHosts(Vec<(String, Mutex<Addresses>)>);

impl ListedHosts {
    /// Contains no address until the first [`Self::resolve`].
    pub(crate) fn new(hosts: &[String]) -> Self {
        let unresolved = |host: &String| (host.clone(), Mutex::default());
        Self(hosts.iter().map(unresolved).collect())
    }

    pub(crate) fn contains(&self, address: &SocketAddr) -> bool {
        let mut hosts = self.0.iter();
        hosts.any(|(_, addresses)| addresses.lock().contains(address))
    }

    /// Resolves every host, and returns whether an address has changed. A host whose lookup fails
    /// keeps its addresses, so an outage of DNS disconnects no node.
    ///
    /// # Errors
    ///
    /// Fails if a host has never been resolved.
    pub(crate) async fn resolve<F, I>(&self, lookup: impl Fn(String) -> F) -> io::Result<bool>
    where
        F: Future<Output = io::Result<I>>,
        I: IntoIterator<Item = SocketAddr>,
    {
        let lookup = |host: &String| tokio::time::timeout(LOOKUP_TIMEOUT, lookup(host.clone()));
        let lookups: Vec<_> = self.0.iter().map(|(host, _)| lookup(host)).collect();
        let mut has_changed = false;
        for (found, (_, addresses)) in join_all(lookups).await.into_iter().zip(&self.0) {
            let mut addresses = addresses.lock();
            match found.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(found) => {
                    let found = Addresses::from_iter(found);
                    has_changed |= *addresses != found;
                    *addresses = found;
                }
                Err(error) if addresses.is_empty() => return Err(error),
                Err(_) => {}
            }
        }
        Ok(has_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_host_follows_its_name_and_survives_a_failed_lookup() {
        let [old, new] = [1, 2].map(|last| SocketAddr::from(([127, 0, 0, last], 9042)));
        let hosts = ListedHosts::new(&["node:9042".to_owned()]);
        for (found, result, expected) in [
            (None, None, [false, false]),
            (Some(old), Some(true), [true, false]),
            (Some(old), Some(false), [true, false]),
            (None, Some(false), [true, false]),
            (Some(new), Some(true), [false, true]),
        ] {
            let lookup = |_| {
                let found = found.map(|address| [address]);
                std::future::ready(found.ok_or_else(|| io::Error::other("no such name")))
            };
            assert_eq!(hosts.resolve(lookup).await.ok(), result);
            assert_eq!([old, new].map(|at| hosts.contains(&at)), expected);
        }
    }
}

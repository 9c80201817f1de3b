//! The links to the other hosts of a cluster.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::RwLock;
use proto_ids::maps::HashMap;
use proto_services::Caller;
use tokio::time::Instant;
use tonic::{Code, Status, metadata::MetadataMap};

use crate::{
    channel::{Channels, Traffic},
    multiplex::{self, Multiplexer},
};

/// The minimum time between two attempts to open a link for unary calls.
const REOPEN_AFTER: Duration = Duration::from_secs(1);

/// A host, and the number of a connection to it.
type LinkKey = (SocketAddr, usize);

/// One link on each connection to a host, opened on demand. Calls and streams use them in turn.
pub(crate) struct Links {
    channels: Channels,
    traffic: Traffic,
    open: RwLock<HashMap<LinkKey, (Instant, Arc<Multiplexer>)>>,
    turn: AtomicUsize,
}

impl Links {
    pub(crate) fn new(channels: Channels, traffic: Traffic) -> Self {
        Self {
            channels,
            traffic,
            open: RwLock::default(),
            turn: AtomicUsize::new(0),
        }
    }

    /// Returns the link to a host if it is open. Otherwise the caller uses a channel, as it always
    /// does for hosts before release 0.5.0.
    pub(crate) fn established(&self, host: SocketAddr) -> Option<Arc<Multiplexer>> {
        let key = self.next_key(host);
        if let Some((since, link)) = self.open.read().get(&key) {
            if link.accepts_calls() {
                return (link.opened() == Some(Code::Ok)).then(|| link.clone());
            }
            if since.elapsed() < REOPEN_AFTER {
                return None;
            }
        }
        self.connect(key).ok();
        None
    }

    /// Returns the link to a host, which may still be opening.
    pub(crate) fn get(&self, host: SocketAddr) -> Result<Arc<Multiplexer>, Status> {
        self.connect(self.next_key(host))
    }

    fn next_key(&self, host: SocketAddr) -> LinkKey {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        (host, turn % self.channels.connections())
    }

    fn connect(&self, key: LinkKey) -> Result<Arc<Multiplexer>, Status> {
        let mut open = self.open.write();
        if let Some((_, link)) = open.get(&key).filter(|(_, link)| link.accepts_calls()) {
            return Ok(link.clone());
        }
        open.retain(|_, (since, link)| link.accepts_calls() || since.elapsed() < REOPEN_AFTER);
        let lease = self.channels.nth(key.0.into(), self.traffic, key.1)?;
        let caller = Caller::new(lease.channel());
        let link = Multiplexer::connect(caller, multiplex::PATH, MetadataMap::new());
        let link = Arc::new(link);
        open.insert(key, (Instant::now(), link.clone()));
        Ok(link)
    }

    /// Makes later calls to a host open new links.
    pub(crate) fn forget(&self, host: SocketAddr) {
        self.open.write().retain(|(to, _), _| *to != host);
    }
}

#[cfg(test)]
mod tests {
    use cluster_runtime::network::SystemNetwork;

    use super::*;
    use crate::channel::{ChannelOptions, Security};

    #[tokio::test]
    async fn streams_use_the_connections_in_turn() {
        let options = ChannelOptions {
            connections: 2,
            ..ChannelOptions::within_cluster()
        };
        let channels = Channels::new(SystemNetwork::shared(), Security::Plain, options);
        let links = Links::new(channels.clone(), Traffic::Streams);
        // The test never yields, so nothing connects.
        let host = ([127, 0, 0, 1], 1).into();
        let [first, second, third] = [(); 3].map(|()| links.get(host).unwrap());
        assert!(!Arc::ptr_eq(&first, &second) && Arc::ptr_eq(&first, &third));
        assert_eq!(format!("{channels:?}"), "Channels(2 open)");
    }
}

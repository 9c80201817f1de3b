//! The links to the other hosts of a cluster.

use std::{net::SocketAddr, sync::Arc, time::Duration};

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

/// One link to each host, opened on demand.
pub(crate) struct Links {
    channels: Channels,
    traffic: Traffic,
    open: RwLock<HashMap<SocketAddr, (Instant, Arc<Multiplexer>)>>,
}

impl Links {
    pub(crate) fn new(channels: Channels, traffic: Traffic) -> Self {
        Self {
            channels,
            traffic,
            open: RwLock::default(),
        }
    }

    /// Returns the link to a host if it is open. Otherwise the caller uses a channel, as it always
    /// does for hosts before release 0.5.0.
    pub(crate) fn established(&self, host: SocketAddr) -> Option<Arc<Multiplexer>> {
        if let Some((since, link)) = self.open.read().get(&host) {
            if link.accepts_calls() {
                return (link.opened() == Some(Code::Ok)).then(|| link.clone());
            }
            if since.elapsed() < REOPEN_AFTER {
                return None;
            }
        }
        self.get(host).ok();
        None
    }

    /// Returns the link to a host, which may still be opening.
    pub(crate) fn get(&self, host: SocketAddr) -> Result<Arc<Multiplexer>, Status> {
        let mut open = self.open.write();
        if let Some((_, link)) = open.get(&host).filter(|(_, link)| link.accepts_calls()) {
            return Ok(link.clone());
        }
        open.retain(|_, (since, link)| link.accepts_calls() || since.elapsed() < REOPEN_AFTER);
        let caller = Caller::new(self.channels.lease(host, self.traffic)?.channel());
        let link = Multiplexer::connect(caller, multiplex::PATH, MetadataMap::new());
        let link = Arc::new(link);
        open.insert(host, (Instant::now(), link.clone()));
        Ok(link)
    }

    /// Makes later calls to a host open a new link.
    pub(crate) fn forget(&self, host: SocketAddr) {
        self.open.write().remove(&host);
    }
}

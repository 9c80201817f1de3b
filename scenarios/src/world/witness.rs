//! The witness of a simulated drill, and each cluster's link to it.

use std::net::SocketAddr;

use super::{
    machine::{Machine, only_simulated},
    proxy::{Link, Mode},
};
use crate::definition::WitnessFault;

pub(crate) struct Witness {
    server: scenarios_sim::Witness,
    pub(crate) links: Vec<Link>,
}

impl Witness {
    pub(super) async fn start(machine: &Machine, clusters: &[String]) -> anyhow::Result<Self> {
        let simulation = machine
            .simulation()
            .ok_or_else(|| only_simulated("a witness"))?;
        let (server, mut links) = (simulation.witness().await?, Vec::new());
        for cluster in clusters {
            links.push(Link::open(machine, cluster, "witness", server.address).await?);
        }
        Ok(Self { server, links })
    }

    /// The address at which `cluster` reaches the witness.
    pub(super) fn address_for(&self, cluster: &str) -> Option<SocketAddr> {
        let link = self.links.iter().find(|link| link.from == cluster);
        link.map(|link| link.address)
    }

    pub(crate) async fn hurt(
        &mut self,
        fault: WitnessFault,
        cluster: Option<&str>,
    ) -> anyhow::Result<()> {
        let links = (self.links.iter()).filter(|link| cluster.is_none_or(|name| link.from == name));
        match fault {
            WitnessFault::Cut => links.for_each(|link| link.set(Mode::Cut)),
            WitnessFault::LoseResponses => {
                links.for_each(|link| link.set_ways([Mode::Pass, Mode::Cut]))
            }
            WitnessFault::Reconnect => links.for_each(|link| link.set(Mode::Pass)),
            WitnessFault::Empty => self.server.empty().await?,
            WitnessFault::Backup => self.server.back_up(),
            WitnessFault::Restore => self.server.restore().await?,
        }
        Ok(())
    }
}

//! The witness of a drill, and each cluster's link to it.

use std::{net::SocketAddr, path::Path, process::Command};

use anyhow::Context;
use scenarios_launcher::Process;

use super::{
    machine::{Machine, only_simulated},
    proxy::{Link, Mode},
};
use crate::definition::WitnessFault;

pub(crate) struct Witness {
    server: Server,
    pub(crate) links: Vec<Link>,
}

enum Server {
    /// `meridian witness` without TLS. It is killed when this is dropped.
    Real {
        _process: Process,
    },
    Simulated(scenarios_sim::Witness),
}

impl Witness {
    pub(super) async fn start(
        machine: &Machine,
        clusters: &[String],
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let (address, server) = match machine.simulation() {
            Some(simulation) => {
                let witness = simulation.witness().await?;
                (witness.address, Server::Simulated(witness))
            }
            None => {
                let address = SocketAddr::from(([127, 0, 0, 1], machine.free_port()?));
                let mut command = Command::new(machine.binary()?);
                command
                    .args(["witness", "--no-tls", "--listen", &address.to_string()])
                    .current_dir(dir);
                let process = Process::spawn_with_log(&mut command, &dir.join("witness.log"));
                let _process = process.context("cannot start the witness")?;
                (address, Server::Real { _process })
            }
        };
        let mut links = Vec::new();
        for cluster in clusters {
            links.push(Link::open(machine, cluster, "witness", address).await?);
        }
        Ok(Self { server, links })
    }

    /// The address at which `cluster` reaches the witness.
    pub(super) fn address_for(&self, cluster: &str) -> Option<SocketAddr> {
        let link = self.links.iter().find(|link| link.from == cluster);
        link.map(|link| link.address)
    }

    /// Returns every key with its value, without a call.
    pub(crate) async fn contents(&self) -> anyhow::Result<Vec<(String, serde_json::Value)>> {
        let Server::Simulated(server) = &self.server else {
            return Err(only_simulated("reading the witness's store"));
        };
        let records = server.records().await?.into_iter();
        records
            .map(|(key, value)| Ok((key, serde_json::from_slice(&value)?)))
            .collect()
    }

    pub(crate) async fn hurt(
        &mut self,
        fault: WitnessFault,
        cluster: Option<&str>,
    ) -> anyhow::Result<()> {
        let Server::Simulated(server) = &mut self.server else {
            return Err(only_simulated("a fault of the witness"));
        };
        let links = (self.links.iter()).filter(|link| cluster.is_none_or(|name| link.from == name));
        match fault {
            WitnessFault::Cut => links.for_each(|link| link.set(Mode::Cut)),
            WitnessFault::LoseResponses => {
                links.for_each(|link| link.set_ways([Mode::Pass, Mode::Cut]))
            }
            WitnessFault::Reconnect => links.for_each(|link| link.set(Mode::Pass)),
            WitnessFault::Empty => server.empty().await?,
            WitnessFault::Backup => server.back_up(),
            WitnessFault::Restore => server.restore().await?,
        }
        Ok(())
    }
}

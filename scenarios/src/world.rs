//! The clusters of a drill as real processes of this same binary, with everything they need: ports,
//! configuration files, certificates, a database server where asked for, and between clusters links
//! that can be cut.

pub(crate) mod backup;
mod cassandra;
mod certificates;
mod cluster;
mod config;
mod machine;
mod mysql;
pub(crate) mod pause;
mod postgres;
mod process;
mod proxy;
mod setup;
mod tables;
mod tokens;
mod witness;

use std::path::Path;

use anyhow::Context;
use scenarios_launcher::Postgres;

pub(crate) use backup::{BACKUP_RETENTION, BACKUP_URI, BackupStorage};
pub(crate) use certificates::Certificates;
pub(crate) use cluster::Cluster;
pub(crate) use config::{VERSION_INCREMENT, live_settings};
pub(crate) use machine::{Machine, not_simulated, only_simulated};
pub(crate) use proxy::{Link, Mode};
pub(crate) use setup::{
    add_endpoint, add_endpoint_in, add_keyword, describe, fail_over, named, update_namespace,
    wait_until_whole,
};
pub(crate) use tables::{Place, Value};

use crate::{
    definition,
    definition::{Drill, Store},
    giant::Giant,
    workload::Side,
};
use cassandra::Cassandra;
use mysql::Mysql;
use tokens::Tokens;
use witness::Witness;

/// The namespace of every drill that starts its own clusters.
pub(crate) const NAMESPACE: &str = "drill";

/// A drill that cannot run here at all, which is not the same as one that fails.
#[derive(Debug)]
pub(crate) struct Skipped(pub(crate) String);

impl std::fmt::Display for Skipped {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "skipped: {}", self.0)
    }
}

impl std::error::Error for Skipped {}

/// Everything that runs for a drill. Dropping it ends all processes.
pub(crate) struct World {
    pub(crate) machine: Machine,
    pub(crate) clusters: Vec<Cluster>,
    /// The user's clusters, in a live drill. `clusters` and `links` are then empty.
    pub(crate) live: Vec<Side>,
    pub(crate) links: Vec<Link>,
    pub(crate) witness: Option<Witness>,
    pub(crate) backup: Option<BackupStorage>,
    pub(crate) certificates: Option<Certificates>,
    pub(crate) tokens: Option<Tokens>,
    /// The damage that a step did, for the one that mends it.
    pub(crate) poisoned: Option<Poisoned>,
    /// The run with a very long history, once a step has started it.
    pub(crate) giant: Giant,
    postgres: Option<Postgres>,
    mysql: Option<Mysql>,
}

/// Rows as they were before they were spoilt.
pub(crate) struct Poisoned {
    /// Tasks of the source.
    pub(crate) tasks: Vec<Value>,
    /// Runs of the source.
    pub(crate) source_runs: Vec<Value>,
    /// Runs of the target.
    pub(crate) target_runs: Vec<Value>,
    /// More workflows whose copies cannot be read.
    pub(crate) crowd: Vec<String>,
    /// Workflows that nobody works on.
    pub(crate) ended: Vec<String>,
}

impl World {
    /// Prepares everything and starts all processes.
    pub(crate) async fn start(machine: Machine, drill: &Drill, dir: &Path) -> anyhow::Result<Self> {
        let is_real = machine.simulation().is_none();
        let cassandra = match drill.world.uses(Store::Cassandra) {
            true if is_real => Some(Cassandra::from_environment()?),
            _ => None,
        };
        let postgres = match drill.world.uses(Store::Postgres) || cassandra.is_some() {
            true if is_real => Some(postgres::start(dir).await?),
            _ => None,
        };
        let mysql = match drill.world.uses(Store::Mysql) {
            true if is_real => Some(Mysql::start(dir, &drill.world.clusters).await?),
            _ => None,
        };
        let certificates = match drill.world.tls {
            // Simulated processes speak plaintext.
            true if is_real => Some(Certificates::new(&dir.join("tls"), &drill.world.clusters)?),
            _ => None,
        };
        let tokens = (drill.world.tokens && is_real)
            .then(|| Tokens::new(&dir.join("tokens"), &drill.world.clusters));
        let tokens = tokens.transpose()?;
        let witness = match drill.world.witness {
            true => Some(Witness::start(&machine, &drill.world.clusters, dir).await?),
            false => None,
        };
        let backup = if drill.world.backup {
            Some(BackupStorage::start(&machine, &drill.world, dir).await?)
        } else {
            None
        };
        let mut clusters = Vec::new();
        for (index, name) in drill.world.clusters.iter().enumerate() {
            let store = drill.world.store_of(name);
            let keyspace = cassandra.as_ref().filter(|_| store == Store::Cassandra);
            let database = match (store, &postgres, &mysql) {
                (Store::Postgres | Store::Cassandra, Some(postgres), _) => {
                    Some(postgres::create_database(postgres, name).await?)
                }
                (Store::Mysql, _, Some(mysql)) => Some(mysql.database(name)),
                _ => None,
            };
            clusters.push(Cluster::prepare(cluster::Plan {
                machine: &machine,
                world: &drill.world,
                dir: dir.join(name),
                name,
                index,
                database,
                keyspace: keyspace.map(Cassandra::keyspace),
                tls: certificates.as_ref().map(|c| c.files(name)),
                authorization: tokens.as_ref().map(|t| t.configuration(name)),
                client_tls: certificates.as_ref().map(Certificates::client),
                witness: witness.as_ref().and_then(|w| w.address_for(name)),
                archival: backup.as_ref().map(BackupStorage::configuration),
            })?);
        }
        let mut links = Vec::new();
        for from in &clusters {
            for to in clusters.iter().filter(|c| c.name != from.name) {
                links.push(Link::open(&machine, &from.name, &to.name, to.frontend()).await?);
            }
        }
        let mut world = Self {
            machine,
            clusters,
            live: Vec::new(),
            links,
            witness,
            backup,
            certificates,
            tokens,
            poisoned: None,
            giant: Giant::default(),
            postgres,
            mysql,
        };
        for cluster in &mut world.clusters {
            if drill.world.store_of(&cluster.name) != Store::Sqlite {
                cluster.set_up_schema().await?;
            }
            cluster.start()?;
        }
        for cluster in &mut world.clusters {
            cluster.wait_ready().await?;
        }
        Ok(world)
    }

    /// Starts one process on a copy of a simulated cluster's database. It reaches only the storage
    /// of the backup.
    pub(crate) async fn start_copy(&self, name: &str, step: usize) -> anyhow::Result<Cluster> {
        let storage = (self.backup.as_ref()).context("this step requires world.backup")?;
        let index = self.clusters.iter().position(|it| it.name == name);
        let index = index.with_context(|| format!("there is no cluster {name:?}"))?;
        let mut copy = Cluster::prepare(cluster::Plan {
            machine: &self.machine,
            world: &definition::World {
                processes: vec!["all".to_owned()],
                ..storage.world.clone()
            },
            dir: storage.dir.join(format!("{name}-copy-{}", step + 1)),
            name,
            index,
            database: None,
            keyspace: None,
            tls: None,
            authorization: None,
            client_tls: None,
            witness: self.witness.as_ref().and_then(|it| it.address_for(name)),
            archival: Some(storage.configuration()),
        })?;
        if let Some((copy, original)) = copy.disk().zip(self.clusters[index].disk()) {
            copy.copy_from(original);
        }
        let ports = vec![storage.port(), copy.frontend().port()];
        copy.processes[0].confine(ports);
        copy.start()?;
        copy.wait_ready().await?;
        Ok(copy)
    }

    /// Returns the world of a live drill. It has no process, link or database that a step could reach.
    pub(crate) fn of_live(machine: Machine, sides: Vec<Side>) -> Self {
        Self {
            machine,
            clusters: Vec::new(),
            live: sides,
            links: Vec::new(),
            witness: None,
            backup: None,
            certificates: None,
            tokens: None,
            poisoned: None,
            giant: Giant::default(),
            postgres: None,
            mysql: None,
        }
    }

    /// A cluster by its name.
    pub(crate) fn cluster(&self, name: &str) -> anyhow::Result<&Cluster> {
        self.clusters
            .iter()
            .find(|c| c.name == name)
            .with_context(|| format!("there is no cluster {name:?}"))
    }

    /// A cluster by its name, to change it.
    pub(crate) fn cluster_mut(&mut self, name: &str) -> anyhow::Result<&mut Cluster> {
        self.clusters
            .iter_mut()
            .find(|c| c.name == name)
            .with_context(|| format!("there is no cluster {name:?}"))
    }

    /// Ends the database server as a crash would, or starts it again.
    pub(crate) async fn stop_store(&mut self, is_stopped: bool) -> anyhow::Result<()> {
        if self.machine.simulation().is_some() {
            for cluster in &mut self.clusters {
                // A process that ends could not start again.
                cluster.is_struck = is_stopped;
                cluster
                    .disk()
                    .iter()
                    .for_each(|disk| disk.set_down(is_stopped));
            }
            return Ok(());
        }
        anyhow::ensure!(
            self.postgres.is_some() || self.mysql.is_some(),
            "this step requires a separate database server: set store = \"postgres\" or \"mysql\""
        );
        if let Some(postgres) = &mut self.postgres {
            match is_stopped {
                true => postgres.crash().await?,
                false => postgres.start().await?,
            }
        }
        if let Some(mysql) = &mut self.mysql {
            match is_stopped {
                true => mysql.kill().await?,
                false => mysql.launch().await?,
            }
        }
        Ok(())
    }

    /// The lines of the servers' logs that hold a text, each with its cluster where there is a log for each.
    pub(crate) fn logged(&self, text: &str) -> Vec<String> {
        if let Machine::Simulated { log, .. } = &self.machine {
            let log = std::fs::read_to_string(log).unwrap_or_default();
            let found = log.lines().filter(|line| line.contains(text));
            return found.map(str::to_owned).collect();
        }
        let of_each = self.clusters.iter().flat_map(|cluster| {
            let lines = cluster.logged(text).into_iter();
            lines.map(|line| format!("{}: {line}", cluster.name))
        });
        of_each.collect()
    }

    /// Cuts what one cluster sends, what is sent to one, or both; all links when neither is named.
    /// With `both_ways` also what goes in the other direction.
    pub(crate) fn cut(&self, from: Option<&str>, to: Option<&str>, both_ways: bool) {
        let is_named = |sender: &str, receiver: &str| {
            from.is_none_or(|from| from == sender) && to.is_none_or(|to| to == receiver)
        };
        for link in &self.links {
            // Whoever calls, both send.
            let mode = |sender: &str, receiver: &str| {
                let is_meant =
                    is_named(sender, receiver) || (both_ways && is_named(receiver, sender));
                if is_meant { Mode::Cut } else { Mode::Pass }
            };
            link.set_ways([mode(&link.from, &link.to), mode(&link.to, &link.from)]);
        }
    }

    /// The links between clusters, and then those to the witness.
    pub(crate) fn all_links(&self) -> impl Iterator<Item = &Link> {
        let to_witness = self.witness.iter().flat_map(|witness| &witness.links);
        self.links.iter().chain(to_witness)
    }

    /// Sets all links.
    pub(crate) fn links(&self, mode: Mode) {
        self.all_links().for_each(|link| link.set(mode));
    }

    /// Ends all processes in order, giving them time to drain.
    pub(crate) async fn stop(mut self) {
        for cluster in &mut self.clusters {
            cluster.stop().await;
        }
    }
}

//! One cluster of a drill: its processes, their files and ports, and how clients reach it.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::Context;
use proto_messages::temporal::api::workflowservice::v1::GetSystemInfoRequest;
use scenarios_launcher::{
    config::{SERVICES, ServicePorts},
    http_get,
};
use scenarios_load::{
    client::Client,
    connect::{Connections, Target, Tls, timed},
};
use scenarios_sim::{Disk, Simulation};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    NAMESPACE, certificates::Files, config, machine::Machine, process::Process, tables::Tables,
};
use crate::{definition, workload::QUEUE};

/// How long a cluster may take until its frontends answer.
const READY: Duration = Duration::from_secs(60);

/// How long a process may take to tell its metrics.
const METRICS_WITHIN: Duration = Duration::from_secs(5);

/// The file of a store that needs no server; others beside it begin with the same name.
const DATABASE: &str = "meridian.db";

/// The file of its live settings.
const LIVE_SETTINGS: &str = "live.yaml";

/// The folder of its backup.
const BACKUP: &str = "backup";

/// A cluster and its processes.
pub(crate) struct Cluster {
    pub(crate) name: String,
    pub(crate) processes: Vec<Process>,
    /// Whether a step of the drill has ended or stopped some of its processes.
    pub(crate) is_struck: bool,
    /// Whether a step of the drill lets its store fail.
    pub(crate) is_hurt: bool,
    dir: PathBuf,
    frontend: SocketAddr,
    /// Where its first process tells its metrics.
    metrics: SocketAddr,
    connections: Connections,
    /// What simulated processes store on.
    disk: Option<Disk>,
}

/// The parameters of a cluster.
pub(super) struct Plan<'a> {
    pub(super) machine: &'a Machine,
    pub(super) world: &'a definition::World,
    pub(super) dir: PathBuf,
    pub(super) name: &'a str,
    pub(super) index: usize,
    /// Its database on a server; a file of its own when absent.
    pub(super) database: Option<Value>,
    /// Its Cassandra keyspace. `database` then holds only visibility.
    pub(super) keyspace: Option<Value>,
    pub(super) tls: Option<Files>,
    pub(super) authorization: Option<Value>,
    /// The certificate of the drill's own clients.
    pub(super) client_tls: Option<Tls>,
    pub(super) witness: Option<SocketAddr>,
    pub(super) archival: Option<Value>,
}

impl Cluster {
    /// Chooses ports and writes the files; nothing runs yet.
    pub(super) fn prepare(plan: Plan<'_>) -> anyhow::Result<Self> {
        std::fs::create_dir_all(&plan.dir)
            .with_context(|| format!("cannot create {}", plan.dir.display()))?;
        let store = plan.database.clone().unwrap_or_else(
            || json!({ "pluginName": "sqlite", "databaseName": plan.dir.join(DATABASE) }),
        );
        let mut settings = plan.world.settings.clone();
        let witness = plan.witness.map(|at| at.to_string().into());
        settings.extend(witness.map(|at| ("system.witnessAddress".to_owned(), at)));
        if plan.world.backup {
            // The check of restores gives a run relatives in another namespace.
            settings.insert(
                "system.enableCrossNamespaceCommands".to_owned(),
                true.into(),
            );
        }
        let live_settings = (!settings.is_empty()).then(|| plan.dir.join(LIVE_SETTINGS));
        if let Some(path) = &live_settings {
            std::fs::write(path, config::live_settings(&settings))?;
        }
        let layouts: Vec<Vec<String>> = plan.world.processes.iter().map(|p| services(p)).collect();
        let mut ports_of = Vec::new();
        for layout in &layouts {
            let mut ports = Vec::new();
            for service in layout {
                ports.push(ServicePorts {
                    service: service.clone(),
                    grpc: plan.machine.free_port()?,
                    membership: plan.machine.free_port()?,
                });
            }
            ports_of.push(ports);
        }
        let frontends: Vec<SocketAddr> = ports_of
            .iter()
            .flatten()
            .filter(|p| p.service == "frontend")
            .map(|p| SocketAddr::from(([127, 0, 0, 1], p.grpc)))
            .collect();
        let frontend = *frontends
            .first()
            .with_context(|| format!("cluster {} has no frontend", plan.name))?;
        let disk = plan.machine.simulation().map(Simulation::disk);
        let mut processes = Vec::new();
        let mut metrics = Vec::new();
        for (n, ports) in ports_of.iter().enumerate() {
            let told_at = SocketAddr::from(([127, 0, 0, 1], plan.machine.free_port()?));
            metrics.push(told_at);
            let whole = ports.len() == SERVICES.len();
            let stem = if whole {
                format!("all-{n}")
            } else {
                format!("{}-{n}", ports[0].service)
            };
            let path = plan.dir.join(format!("{stem}.yaml"));
            let text = config::text(&config::Settings {
                cluster: plan.name,
                index: plan.index,
                shards: plan.world.shards_of(plan.name),
                store: store.clone(),
                keyspace: plan.keyspace.as_ref(),
                tls: plan.tls.as_ref(),
                authorization: plan.authorization.clone(),
                archival: plan.archival.clone(),
                services: ports,
                frontend,
                metrics: told_at,
                live_settings: live_settings.as_deref(),
            });
            std::fs::write(&path, text)
                .with_context(|| format!("cannot write {}", path.display()))?;
            let services = if whole && ports_of.len() == 1 {
                Vec::new()
            } else {
                ports.iter().map(|p| p.service.clone()).collect()
            };
            let log = plan.dir.join(format!("{stem}.log"));
            processes.push(Process::new(
                plan.machine,
                disk.as_ref(),
                &format!("{} {stem}", plan.name),
                services,
                path,
                log,
            ));
        }
        let connections = Connections::open(Target {
            addresses: frontends.iter().map(SocketAddr::to_string).collect(),
            tls: plan.client_tls,
            connections: 2 * frontends.len(),
            network: plan.machine.network(),
        })?;
        Ok(Self {
            name: plan.name.to_owned(),
            dir: plan.dir,
            processes,
            is_struck: false,
            is_hurt: false,
            frontend,
            metrics: metrics
                .first()
                .copied()
                .context("the cluster has no process")?,
            connections,
            disk,
        })
    }

    /// A frontend's address.
    pub(crate) fn frontend(&self) -> SocketAddr {
        self.frontend
    }

    /// The connections that clients, workers and observers of this cluster share.
    pub(crate) fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// Returns a client of the drill's namespace.
    pub(crate) fn client(&self) -> Client {
        Client::new(self.connections(), NAMESPACE, QUEUE)
    }

    /// Creates the schema in a database several processes share; an embedded one does it by itself.
    pub(super) async fn set_up_schema(&self) -> anyhow::Result<()> {
        let first = self
            .processes
            .first()
            .context("the cluster has no process")?;
        first.set_up_schema().await
    }

    /// Changes the key of its processes while they run.
    pub(crate) async fn change_gossip_key(&self) -> anyhow::Result<()> {
        let first = self
            .processes
            .first()
            .context("the cluster has no process")?;
        first.change_gossip_key().await
    }

    /// Starts every process that is not running.
    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        for process in &mut self.processes {
            if !process.running() {
                process.start()?;
            }
        }
        Ok(())
    }

    /// Waits until each simulated process serves or has ended.
    pub(crate) async fn wait_started(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let is_starting = |process: &&Process| process.simulated().is_some_and(|s| s.is_starting());
        while let Some(process) = self.processes.iter().find(is_starting) {
            anyhow::ensure!(
                begun.elapsed() < READY,
                "process {} did not start within {READY:?}",
                process.name
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Waits until a frontend answers; an error when a process died instead.
    pub(crate) async fn wait_ready(&mut self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let mut last = None;
        while begun.elapsed() < READY {
            if let Some(dead) = self.processes.iter_mut().find_map(|p| {
                let running = p.running();
                (!running).then_some(&*p)
            }) {
                anyhow::bail!(
                    "process {} exited during startup; {}",
                    dead.name,
                    dead.last_words()
                );
            }
            let asked = self
                .connections
                .api()
                .get_system_info(timed(GetSystemInfoRequest {}, Duration::from_secs(2)))
                .await;
            match asked {
                Ok(_) => return Ok(()),
                Err(status) => last = Some(status),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        anyhow::bail!(
            "cluster {} did not respond within {READY:?}: {last:?}; {}",
            self.name,
            self.processes[0].last_words()
        )
    }

    /// kill -9 of some or all processes; the names of those killed.
    pub(crate) async fn kill(
        &mut self,
        service: Option<&str>,
        count: Option<usize>,
    ) -> Vec<String> {
        let mut killed = Vec::new();
        for process in &mut self.processes {
            // One that is stopped is as good as gone already.
            let meant = match count {
                Some(count) => killed.len() < count && process.working(),
                None => process.running(),
            };
            if meant && service.is_none_or(|s| process.serves(s)) {
                process.kill().await;
                killed.push(process.name.clone());
            }
        }
        killed
    }

    /// The running processes.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Process::pid).collect()
    }

    /// How many warnings its processes have logged.
    pub(crate) fn warnings(&self) -> usize {
        self.processes.iter().map(Process::warnings).sum()
    }

    /// Deletes what the cluster stored in files of its own. Its processes do not run.
    pub(crate) fn delete_data(&self) -> anyhow::Result<()> {
        if let Some(disk) = &self.disk {
            disk.wipe();
            return Ok(());
        }
        let entries = std::fs::read_dir(&self.dir)
            .with_context(|| format!("cannot list {}", self.dir.display()))?;
        for entry in entries {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(DATABASE) {
                std::fs::remove_file(&path)
                    .with_context(|| format!("cannot delete {}", path.display()))?;
            }
        }
        Ok(())
    }

    /// What its processes store on, where they are simulated.
    pub(crate) fn disk(&self) -> Option<&Disk> {
        self.disk.as_ref()
    }

    /// The tables of an embedded store: those of lists, or all others.
    pub(crate) async fn tables(&self, of_lists: bool) -> anyhow::Result<Tables> {
        if let Some(disk) = &self.disk {
            return Ok(Tables::Simulated(disk.rows()));
        }
        let file = match of_lists {
            true => format!("{DATABASE}-visibility"),
            false => DATABASE.to_owned(),
        };
        Tables::open(&self.dir.join(file)).await
    }

    /// The metrics of the first process, in Prometheus' form.
    pub(crate) async fn metrics(&self) -> anyhow::Result<String> {
        if let Some(server) = self.processes.first().and_then(Process::simulated) {
            return server
                .metrics()
                .with_context(|| format!("{} is not running", self.name));
        }
        let asked = http_get(self.metrics, "/metrics");
        let answer = tokio::time::timeout(METRICS_WITHIN, asked).await;
        answer
            .context("the metrics request timed out")?
            .with_context(|| format!("cannot read the metrics of {}", self.name))
    }

    /// The lines of all its processes' logs that hold a text.
    pub(crate) fn logged(&self, text: &str) -> Vec<String> {
        let logs = self.processes.iter().map(Process::log);
        let read = logs.filter_map(|path| std::fs::read_to_string(path).ok());
        let lines = |log: String| {
            let found = log.lines().filter(|line| line.contains(text));
            found.map(str::to_owned).collect::<Vec<_>>()
        };
        read.flat_map(lines).collect()
    }

    /// Stops all processes where they are, or the last one that runs a service, or lets them go on.
    pub(crate) async fn pause(&mut self, service: Option<&str>, is_paused: bool) {
        let count = service.map_or(self.processes.len(), |_| 1);
        let all = self.processes.iter_mut().rev();
        let meant = all.filter(|p| service.is_none_or(|service| p.serves(service)));
        for process in meant.take(count) {
            process.pause(is_paused).await;
        }
    }

    /// Drains and starts one process after the other.
    pub(crate) async fn restart(&mut self) -> anyhow::Result<()> {
        for nth in 0..self.processes.len() {
            self.processes[nth].stop().await;
            self.processes[nth].start()?;
            self.wait_ready().await?;
        }
        Ok(())
    }

    /// Copies what is stored while processes run; replaces an earlier copy.
    pub(crate) async fn back_up(&mut self) -> anyhow::Result<()> {
        if let Some(disk) = &self.disk {
            disk.back_up();
            return Ok(());
        }
        let first = self
            .processes
            .first()
            .context("the cluster has no process")?;
        let folder = self.dir.join(BACKUP);
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        first.back_up(&folder).await
    }

    /// Puts the copy in the place of what is stored. Its processes do not run.
    pub(crate) fn restore(&self) -> anyhow::Result<()> {
        if let Some(disk) = &self.disk {
            return match disk.restore() {
                true => Ok(()),
                false => anyhow::bail!("no earlier step has backed up {}", self.name),
            };
        }
        self.delete_data()?;
        let folder = self.dir.join(BACKUP);
        let entries = std::fs::read_dir(&folder);
        for entry in entries.with_context(|| format!("cannot list {}", folder.display()))? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default();
            std::fs::copy(&path, self.dir.join(name))
                .with_context(|| format!("cannot restore {}", path.display()))?;
        }
        Ok(())
    }

    /// Says that what is stored was put back from a copy. Its processes do not run.
    pub(crate) async fn declare_restored(&self) -> anyhow::Result<()> {
        if let Some(disk) = &self.disk {
            return disk.declare_restored(&self.name).await;
        }
        let first = self
            .processes
            .first()
            .context("the cluster has no process")?;
        first.run_tool(&["schema", "restored"]).await
    }

    /// Replaces the file of its live settings at once.
    pub(crate) fn replace_settings(
        &self,
        by: &BTreeMap<String, toml::Value>,
    ) -> anyhow::Result<()> {
        let path = self.dir.join(LIVE_SETTINGS);
        anyhow::ensure!(path.exists(), "this step requires world.settings");
        let new = path.with_extension("new");
        std::fs::write(&new, config::live_settings(by))?;
        std::fs::rename(&new, &path).context("cannot replace the dynamic configuration")
    }

    /// Replaces the cluster's name in the configuration of its processes.
    pub(crate) fn configure_name(&self, from: &str, to: &str) -> anyhow::Result<()> {
        for path in self.processes.iter().map(Process::config) {
            let text = std::fs::read_to_string(path)?;
            std::fs::write(path, config::renamed(&text, from, to))?;
        }
        Ok(())
    }

    /// Drains all processes.
    pub(crate) async fn stop(&mut self) {
        for process in &mut self.processes {
            process.pause(false).await;
            process.stop().await;
        }
    }
}

fn services(process: &str) -> Vec<String> {
    match process {
        "all" => SERVICES.map(str::to_owned).to_vec(),
        some => some.split('+').map(|s| s.trim().to_owned()).collect(),
    }
}

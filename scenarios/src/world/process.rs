//! One server process, real or simulated: started, killed, frozen and thawed. A real one writes its output to a file.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::Context;
use scenarios_launcher::{Host, Program};
use scenarios_sim::{Disk, Server, ServerPlan};

use super::machine::Machine;

/// How long a process may take to drain.
const DRAIN: Duration = Duration::from_secs(10);

/// A process that may or may not be running.
pub(crate) struct Process {
    /// Its name in messages and the stem of its files.
    pub(crate) name: String,
    /// The services it runs; all when empty.
    pub(crate) services: Vec<String>,
    config: PathBuf,
    log: PathBuf,
    body: Body,
    /// Whether it is stopped where it is.
    is_paused: bool,
}

enum Body {
    Program(Host),
    Simulated(Server),
}

impl Process {
    /// Where it writes.
    pub(super) fn log(&self) -> &Path {
        &self.log
    }

    /// Its configuration file.
    pub(super) fn config(&self) -> &Path {
        &self.config
    }

    /// A process on a machine; `disk` is what simulated ones store on.
    pub(super) fn new(
        machine: &Machine,
        disk: Option<&Disk>,
        name: &str,
        services: Vec<String>,
        config: PathBuf,
        log: PathBuf,
    ) -> Self {
        let body = match machine {
            Machine::Real { binary } => {
                let binary = binary.clone();
                let program = Program::new(move || Command::new(&binary));
                let host = Host::new(program, config.clone(), log.clone(), services.clone());
                Body::Program(host)
            }
            Machine::Simulated { simulation, .. } => {
                let plan = ServerPlan {
                    name: name.to_owned(),
                    config: config.clone(),
                    services: services.clone(),
                };
                let disk = disk.cloned().unwrap_or_else(|| simulation.disk());
                Body::Simulated(simulation.server(plan, &disk))
            }
        };
        Self {
            name: name.to_owned(),
            services,
            config,
            log,
            body,
            is_paused: false,
        }
    }

    /// Whether it runs a service.
    pub(crate) fn serves(&self, service: &str) -> bool {
        self.services.is_empty() || self.services.iter().any(|s| s == service)
    }

    /// Whether it is running.
    pub(crate) fn running(&mut self) -> bool {
        match &mut self.body {
            Body::Program(host) => host.is_running(),
            Body::Simulated(server) => server.is_running(),
        }
    }

    /// Lets a simulated process connect only to these ports.
    pub(super) fn confine(&mut self, ports: Vec<u16>) {
        if let Body::Simulated(server) = &mut self.body {
            server.confine(ports);
        }
    }

    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        self.is_paused = false;
        match &mut self.body {
            Body::Program(host) => host
                .start()
                .with_context(|| format!("cannot start {}", self.name)),
            Body::Simulated(server) => server.start(),
        }
    }

    /// Creates the schema in the database its configuration names; simulated stores have none.
    pub(super) async fn set_up_schema(&self) -> anyhow::Result<()> {
        self.run_tool(&["schema", "setup"]).await
    }

    /// Changes the key of the cluster's processes, in the database that its configuration names.
    pub(super) async fn change_gossip_key(&self) -> anyhow::Result<()> {
        match &self.body {
            Body::Program(_) => self.run_tool(&["schema", "change-key"]).await,
            Body::Simulated(_) => Err(super::not_simulated("gossip key rotation")),
        }
    }

    /// Runs another command of the program with the process's configuration.
    pub(super) async fn run_tool(&self, words: &[&str]) -> anyhow::Result<()> {
        match &self.body {
            Body::Program(host) => host.run_tool(words).await,
            Body::Simulated(_) => Ok(()),
        }
    }

    /// kill -9.
    pub(crate) async fn kill(&mut self) {
        match &mut self.body {
            Body::Program(host) => host.kill().await,
            Body::Simulated(server) => server.kill().await,
        }
    }

    /// Asks it to drain, and kills it when it takes too long.
    pub(super) async fn stop(&mut self) {
        self.stop_within(DRAIN).await;
    }

    /// The same with less patience.
    pub(crate) async fn stop_within(&mut self, within: Duration) {
        let stopped = match &mut self.body {
            Body::Program(host) if host.process().is_none() => return,
            Body::Program(host) => host.stop("TERM", within).await.map(drop),
            Body::Simulated(server) => server.stop(within).await,
        };
        if let Err(error) = stopped {
            tracing::warn!(
                process = self.name,
                error = format!("{error:#}"),
                "process did not drain"
            );
        }
    }

    /// Whether it is running and not stopped.
    pub(crate) fn working(&mut self) -> bool {
        !self.is_paused && self.running()
    }

    /// Copies the files of its embedded store into a folder while it runs.
    pub(super) async fn back_up(&self, to: &Path) -> anyhow::Result<()> {
        self.run_tool(&["backup", "--to", &to.to_string_lossy()])
            .await
    }

    /// Stops it where it is, or lets it go on.
    pub(crate) async fn pause(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        match &self.body {
            Body::Program(host) => {
                let signal = if is_paused { "STOP" } else { "CONT" };
                if let Some(process) = host.process()
                    && let Err(error) = process.signal(signal)
                {
                    tracing::warn!(%error, process = self.name, "cannot send a signal to the process");
                }
            }
            Body::Simulated(server) => server.pause(is_paused),
        }
    }

    /// The simulated process that it is, if it is one.
    pub(crate) fn simulated(&self) -> Option<&Server> {
        match &self.body {
            Body::Simulated(server) => Some(server),
            Body::Program(_) => None,
        }
    }

    /// The process, while it runs.
    pub(super) fn pid(&self) -> Option<u32> {
        match &self.body {
            Body::Program(host) => Some(host.process()?.id()),
            Body::Simulated(_) => None,
        }
    }

    /// How many warnings it has logged.
    pub(super) fn warnings(&self) -> usize {
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        text.lines().filter(|l| l.contains("WARN")).count()
    }

    /// The end of its output, for messages about its death.
    pub(super) fn last_words(&self) -> String {
        if let Body::Simulated(server) = &self.body {
            return server.last_words();
        }
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().rev().take(15).collect();
        let lines: Vec<&str> = lines.into_iter().rev().collect();
        format!(
            "last lines of {}:\n{}",
            self.log.display(),
            lines.join("\n")
        )
    }
}

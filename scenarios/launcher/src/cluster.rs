//! A cluster of one or more hosts: its ports, its files, and the commands that are sent to it.

use std::{
    net::SocketAddr,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    config::{self, HostConfig, SERVICES, ServicePorts},
    host::Host,
    ports::free_port,
    program::{Output, Program},
};

/// How long one command may take on a busy machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a failing command is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The parameters of a cluster. The master cluster is always `west`.
pub struct ClusterPlan<'a> {
    /// The cluster's name.
    pub name: &'a str,
    /// The initial failover version, which must differ between connected clusters.
    pub initial_version: usize,
    /// The number of history shards.
    pub shards: u32,
    /// The `sql` section of the datastore. The default is the SQLite file `NAME.db`.
    pub store: Option<Value>,
    /// The service of each host. If this is empty, one host runs all services.
    pub hosts: &'a [&'a str],
    /// Keys that are merged into each host's configuration. A null removes a key.
    pub overrides: Value,
}

/// A cluster, running or not. Dropping it kills its hosts.
pub struct Cluster {
    /// The cluster's name.
    pub name: String,
    /// The hosts, in the order of the plan.
    pub hosts: Vec<Host>,
    /// The address of each host's metrics and health checks, in the same order.
    pub metrics: Vec<SocketAddr>,
    /// The gRPC address of each frontend. There is at least one.
    pub frontends: Vec<SocketAddr>,
    program: Program,
}

impl<'a> ClusterPlan<'a> {
    /// Returns the plan of one host with two shards on SQLite.
    pub fn new(name: &'a str, initial_version: usize) -> Self {
        Self {
            name,
            initial_version,
            shards: 2,
            store: None,
            hosts: &[],
            overrides: json!({}),
        }
    }

    /// Chooses the ports of each host's services.
    fn choose_ports(&self) -> anyhow::Result<Vec<Vec<ServicePorts>>> {
        let choose = |service: &&str| {
            anyhow::Ok(ServicePorts {
                service: (*service).to_owned(),
                grpc: free_port()?,
                membership: free_port()?,
            })
        };
        if self.hosts.is_empty() {
            let all = SERVICES.iter().map(choose).collect::<Result<_, _>>()?;
            return Ok(vec![all]);
        }
        self.hosts
            .iter()
            .map(|service| Ok(vec![choose(service)?]))
            .collect()
    }
}

impl Cluster {
    /// Chooses ports and writes the configurations, but starts nothing. `dir` is an absolute path,
    /// which also gets the logs. Several clusters can share it.
    pub fn create(program: Program, dir: &Path, plan: ClusterPlan<'_>) -> anyhow::Result<Self> {
        let name = plan.name;
        let ports = plan.choose_ports()?;
        let frontends: Vec<_> = ports
            .iter()
            .flatten()
            .filter(|ports| ports.service == "frontend")
            .map(|ports| loopback(ports.grpc))
            .collect();
        ensure!(!frontends.is_empty(), "cluster {name} has no frontend");
        let database = dir.join(format!("{name}.db"));
        let sqlite = json!({ "pluginName": "sqlite", "databaseName": database.to_string_lossy() });
        let mut hosts = Vec::new();
        let mut metrics = Vec::new();
        for (index, services) in ports.iter().enumerate() {
            let config = HostConfig {
                cluster: name,
                master: "west",
                initial_version: plan.initial_version,
                shards: plan.shards,
                store: plan.store.as_ref().unwrap_or(&sqlite),
                services,
                frontend: frontends[0],
                metrics: loopback(free_port()?),
            };
            let mut document = config.document();
            config::merge(&mut document, &plan.overrides);
            let (stem, selected) = match plan.hosts.get(index) {
                Some(&service) => (
                    format!("{name}-{service}-{index}"),
                    vec![service.to_owned()],
                ),
                None => (name.to_owned(), Vec::new()),
            };
            let file = dir.join(format!("{stem}.yaml"));
            std::fs::write(&file, document.to_string())
                .with_context(|| format!("cannot write {}", file.display()))?;
            let log = file.with_extension("log");
            hosts.push(Host::new(program.clone(), file, log, selected));
            metrics.push(config.metrics);
        }
        Ok(Self {
            name: name.to_owned(),
            hosts,
            metrics,
            frontends,
            program,
        })
    }

    /// Runs `meridian schema ACTION`. A database server needs `setup` or `upgrade` before the first
    /// start; SQLite does not.
    pub async fn run_schema(&self, action: &str) -> anyhow::Result<()> {
        tokio::time::timeout(COMMAND_TIMEOUT, self.hosts[0].run_tool(&["schema", action]))
            .await
            .with_context(|| format!("`schema {action}` timed out"))?
    }

    /// Starts all hosts, and does not wait until they serve.
    pub fn start(&mut self) -> anyhow::Result<()> {
        self.hosts.iter_mut().try_for_each(Host::start)
    }

    /// Kills all hosts with SIGKILL.
    pub async fn kill(&mut self) {
        for host in &mut self.hosts {
            host.kill().await;
        }
    }

    /// Returns the address of the first frontend.
    pub fn address(&self) -> SocketAddr {
        self.frontends[0]
    }

    /// Adds each cluster to the other's directory, as soon as both serve.
    pub async fn connect(&self, other: &Self) -> anyhow::Result<()> {
        for (from, to) in [(self, other), (other, self)] {
            let line = format!("cluster upsert --frontend-address {}", to.address());
            from.retry_cli(&line).await?;
        }
        Ok(())
    }

    /// Runs `meridian LINE` against the first frontend. No argument may contain a space.
    pub async fn cli(&self, line: &str) -> anyhow::Result<Output> {
        let line = format!("{line} --address {}", self.address());
        let words = Vec::from_iter(line.split_whitespace());
        tokio::time::timeout(COMMAND_TIMEOUT, self.program.run(&words))
            .await
            .with_context(|| format!("`{line}` timed out"))?
    }

    /// Repeats [`Self::cli`] until the command succeeds.
    pub async fn retry_cli(&self, line: &str) -> anyhow::Result<Output> {
        let started = Instant::now();
        loop {
            let output = self.cli(line).await?;
            if output.is_success() {
                return Ok(output);
            }
            ensure!(
                started.elapsed() < RETRY_TIMEOUT,
                "`{line}` keeps failing: {}",
                output.text()
            );
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Sends a GET to a host's metrics port. Returns the response with its status line and
    /// headers, or an empty string if the host is down.
    pub async fn get(&self, host: usize, path: &str) -> String {
        http_get(self.metrics[host], path).await.unwrap_or_default()
    }
}

/// Sends a plaintext GET, and returns the response with its status line and headers.
pub async fn http_get(address: SocketAddr, path: &str) -> std::io::Result<String> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

//! `meridian up`: complete clusters on one machine, each on its own SQLite file, connected both ways with mutual TLS from
//! a development CA. The first ten minutes of a user, and what drills and demos start from.
//!
//! The clusters run in this process, or each in one of its own (`--processes`), so that one can be killed. Either way they
//! are made known to each other over their own APIs, as an operator would.

mod durability;
mod gateway;
mod join;
mod processes;
mod welcome;
mod witness;
mod world;

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    process::ExitCode,
};

use anyhow::Context;
use clap::Args;
use cluster_membership::Role;
use cluster_runtime::{
    Env, Tasks,
    telemetry::{LogFormat, init_logs},
};
use futures::future::LocalBoxFuture;

use crate::{Node, NodeStore, commands::StopSignal, config::NodeConfig};

/// The namespace everybody expects.
pub const DEFAULT_NAMESPACE: &str = "default";

/// Complete clusters on this machine.
#[derive(Clone, Debug, Args)]
pub struct UpArgs {
    /// Number of clusters. 1 starts a development server without replication.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub clusters: u8,
    /// Directory for databases and certificates.
    #[arg(long, default_value = "data")]
    pub data: PathBuf,
    /// Frontend port of the first cluster. Each further cluster's port is 100 higher, and the
    /// gateway's is 7 higher.
    #[arg(long, default_value_t = 7233)]
    pub port_base: u16,
    /// IP address that the frontends listen on. A non-loopback address exposes them to other
    /// machines without TLS.
    #[arg(long, default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    pub bind: IpAddr,
    /// Run each cluster in its own process, so that you can kill and restart one.
    #[arg(long)]
    pub processes: bool,
    /// Run only this cluster, to restart it after it was killed. Pass the same other options as
    /// before.
    #[arg(long, value_parser = world::NAMES, conflicts_with = "processes")]
    pub only: Option<String>,
    /// Run a small workload in the default namespace, so that the console has something to show.
    #[arg(long, conflicts_with = "only")]
    pub demo: bool,
    /// Stop when standard input is closed. Used by the parent process of `--processes`.
    #[arg(long, hide = true)]
    pub until_input_ends: bool,
    /// Connect the clusters without TLS.
    #[arg(long)]
    pub no_tls: bool,
    /// Keep all data in memory and discard it on exit.
    #[arg(long)]
    pub ephemeral: bool,
    /// Number of history shards per cluster. Cannot be changed after the first start.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(i32).range(1..=512))]
    pub shards: i32,
    /// Serve Prometheus metrics on this port for the first cluster, and on the following ports for
    /// the others.
    #[arg(long)]
    pub metrics_port: Option<u16>,
    /// Dynamic configuration file for all clusters, in Temporal's format.
    #[arg(long, value_name = "FILE")]
    pub settings: Option<PathBuf>,
    /// Log filter, such as `info` or `debug`.
    #[arg(long, env = "RUST_LOG", default_value = "warn")]
    pub log: String,
}

/// [`UpArgs`], and the options of the default namespace.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct UpOptions {
    /// The clusters.
    #[command(flatten)]
    pub world: UpArgs,
    /// When a write to the default namespace is acknowledged: with sync, only once the standby has
    /// stored it too. The namespace keeps its durability for later starts.
    #[arg(long, value_parser = ["async", "sync"], conflicts_with = "only")]
    pub durability: Option<String>,
    /// Also run a witness, make the default namespace synchronous, and fail it over automatically.
    /// Pass it at every start.
    #[arg(long)]
    pub witness: bool,
}

impl UpArgs {
    /// The addresses at which clients on this machine reach the clusters.
    pub fn frontends(&self) -> Vec<SocketAddr> {
        world::frontends(self)
    }
}

/// Starts the clusters and runs until Ctrl-C.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn up(args: UpArgs, env: Env) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    let options = UpOptions {
        world: args,
        durability: None,
        witness: false,
    };
    up_with(options, env)
}

/// [`up`] with more options.
pub fn up_with(options: UpOptions, env: Env) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_up(options, env))
}

async fn run_up(mut options: UpOptions, env: Env) -> anyhow::Result<ExitCode> {
    if options.witness {
        let durability = options.durability.get_or_insert_with(|| "sync".to_owned());
        anyhow::ensure!(durability == "sync", "--witness needs --durability sync");
    }
    let args = &options.world;
    anyhow::ensure!(
        options.durability.as_deref() != Some("sync") || 1 < args.clusters,
        "--durability sync and --witness need at least two clusters"
    );
    init_logs(LogFormat::Pretty, &args.log).context("cannot set up logging")?;
    world::check_data(args)?;
    let configs = world::configs(args)?;
    if let Some(name) = &args.only {
        return only(&options, name, configs, env).await;
    }
    let _witness = match options.witness {
        true => Some(witness::start(args, &env).await?),
        false => None,
    };
    if args.processes {
        return processes::up(&options, &configs, &env).await;
    }
    let mut nodes = Vec::new();
    for config in configs.clone() {
        nodes.push(start(&options, config, env.clone()).await?);
    }
    let joined = join::join(&options, &configs).await?;
    let gateway_tasks = Tasks::new("gateway");
    let gateway = gateway::start(args, &env, &gateway_tasks).await;
    let mut stop_signal = StopSignal::catch()?;
    println!("{}", welcome::welcome(args, &configs, &joined, gateway));
    let broken = tokio::select! {
        biased;
        () = stop_signal.came() => None,
        failure = any_failed(&nodes) => Some(failure),
    };
    gateway_tasks.kill().await;
    stop(nodes, broken).await
}

/// One of the clusters; that they know each other is settled already, or by the parent.
async fn only(
    options: &UpOptions,
    name: &str,
    configs: Vec<NodeConfig>,
    env: Env,
) -> anyhow::Result<ExitCode> {
    let args = &options.world;
    let config = configs.into_iter().find(|c| c.cluster.name == name);
    let config = config.with_context(|| {
        format!(
            "--only {name} is not one of the first {} clusters; pass the same --clusters as in \
             the original command",
            args.clusters
        )
    })?;
    let node = start(options, config, env).await?;
    let mut stop_signal = StopSignal::catch()?;
    if !args.until_input_ends {
        let address = node.address(Role::Frontend).map(|a| a.to_string());
        println!(
            "{name} serves on {}; Ctrl-C drains and stops",
            address.unwrap_or_default()
        );
    }
    let broken = tokio::select! {
        biased;
        () = stop_signal.came() => None,
        () = input_ends(), if args.until_input_ends => None,
        failure = node.failed() => Some(failure),
    };
    stop(vec![node], broken).await
}

async fn start(options: &UpOptions, config: NodeConfig, env: Env) -> anyhow::Result<Node> {
    let name = config.cluster.name.clone();
    let roles: BTreeSet<Role> = Role::ALL.into_iter().collect();
    let witness = options.witness.then(|| witness::address(&options.world));
    let node = Node::start_with_witness(env, NodeStore::Configured, config, &roles, witness).await;
    node.with_context(|| format!("cannot start cluster {name}"))
}

async fn stop(nodes: Vec<Node>, broken: Option<anyhow::Error>) -> anyhow::Result<ExitCode> {
    eprintln!("stopping: draining requests and saving state");
    for stopped in futures::future::join_all(nodes.into_iter().map(Node::stop)).await {
        stopped?;
    }
    match broken {
        Some(failure) => Err(failure),
        None => Ok(ExitCode::SUCCESS),
    }
}

async fn any_failed(nodes: &[Node]) -> anyhow::Error {
    let failures: Vec<_> = nodes.iter().map(|n| Box::pin(n.failed())).collect();
    futures::future::select_all(failures).await.0
}

/// Returns when the other end of standard input is closed, also by the death of the process that held it.
async fn input_ends() {
    let (ending, ended) = tokio::sync::oneshot::channel();
    // A thread of its own, which the end of the process does not wait for: a read cannot be called off.
    std::thread::spawn(move || {
        let ended = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
        ending.send(ended.is_ok())
    });
    // Whether it ended well or not, nobody is there any more.
    let _ = ended.await;
}

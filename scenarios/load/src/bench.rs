//! `meridian bench`: drives any Temporal-compatible frontend and reports throughput, latency of each
//! step, CPU, memory and, where the server tells, commits, fsyncs and log bytes per workflow.
//!
//! Closed loop keeps a number of workflows in flight; open loop starts them on a fixed schedule and
//! counts latency from the *intended* start, so that a slow server cannot hide by slowing its client.

mod args;
mod beside;
mod drive;
pub mod failover;
mod metrics;
mod observe;
mod process;
mod replication;
mod report;

use std::{process::ExitCode, sync::Arc, time::Duration};

use anyhow::Context;
use cluster_cli_connection::{Environment, Profile};
use cluster_runtime::terminal;
use futures::future::LocalBoxFuture;

pub use args::{BenchArgs, Output, Workload};
use report::Section;

use crate::{client::Client, connect::Connections, measure::Recorder};

/// Runs the workloads asked for, one after the other, and prints what was measured.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn run(args: BenchArgs) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_bench(args))
}

async fn run_bench(mut args: BenchArgs) -> anyhow::Result<ExitCode> {
    args.check()?;
    let profile = Profile::load(&args.client, &Environment::of_process())?;
    profile.resolve_namespace(&mut args.namespace);
    for address in &mut args.address {
        address.fall_back_to(&profile.address);
    }
    let connections = connect(&args, &profile, &args.addresses()).await?;
    let mut sections = Vec::with_capacity(args.workload.len());
    for workload in &args.workload {
        let queue = format!("bench-{}", uuid::Uuid::new_v4().simple());
        let client = Client::new(connections.clone(), &args.namespace, &queue);
        client.namespace_required().await?;
        sections.push(measured(&args, &profile, *workload, client, &queue).await?);
    }
    let failed = sections.iter().any(|s| s.workflows == 0);
    report::print(&args, &sections)?;
    Ok(if failed {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

/// Connects to the frontends of one cluster. The first must respond, and decides on the transport.
async fn connect(
    args: &BenchArgs,
    profile: &Profile,
    addresses: &[String],
) -> anyhow::Result<Connections> {
    let first = addresses.first().context("no frontend address given")?;
    let first = profile.connect(first).await?;
    let endpoints = addresses.iter().map(|at| profile.endpoint_like(&first, at));
    let endpoints = endpoints.collect::<anyhow::Result<_>>()?;
    Connections::open_endpoints(endpoints, args.connections, first.metadata)
}

/// One workload: warm up, measure, drain.
async fn measured(
    args: &BenchArgs,
    profile: &Profile,
    workload: Workload,
    client: Client,
    queue: &str,
) -> anyhow::Result<Section> {
    let recorder = Arc::new(Recorder::new()?);
    let window = Window::new(args, workload, recorder.clone());
    if workload == Workload::ReplicationLag {
        let standby = args
            .standby_address
            .clone()
            .context("workload R1 requires --standby-address, a frontend of the standby cluster")?;
        let standby = connect(args, profile, &[standby]).await?;
        let observed = Client::new(standby, &args.namespace, queue);
        let described = observed
            .namespace_required()
            .await
            .context("cannot query the cluster at --standby-address")?;
        let active = described.replication_config.unwrap_or_default();
        let answers = observed.cluster_name().await?;
        // The active side has its own writes at once, which is no lag.
        anyhow::ensure!(
            answers != active.active_cluster_name,
            "--standby-address points at {answers}, where namespace {} is active; point it at a \
             standby cluster",
            args.namespace
        );
        replication::drive(args, window, client, observed).await
    } else {
        drive::drive(args, workload, window, client, queue).await
    }
}

/// The measured part of a run: what is sampled at its two ends.
struct Window {
    created: std::time::Instant,
    recorder: Arc<Recorder>,
    progress: indicatif::ProgressBar,
    warmup: Duration,
    duration: Duration,
    workload: Workload,
    pids: Vec<u32>,
    metrics_url: Option<String>,
}

/// Counters at one end of the window.
struct Sample {
    at: std::time::Instant,
    processes: Vec<process::Usage>,
    own_cpu_seconds: f64,
    server: metrics::Counters,
}

impl Window {
    fn new(args: &BenchArgs, workload: Workload, recorder: Arc<Recorder>) -> Self {
        let progress = report::progress_bar(workload, args);
        Self {
            created: std::time::Instant::now(),
            recorder,
            progress,
            warmup: args.warmup,
            duration: args.duration,
            workload,
            pids: args.pid.clone(),
            metrics_url: args.metrics_url.clone(),
        }
    }

    async fn sample(&self) -> Sample {
        let server = match &self.metrics_url {
            Some(url) => metrics::scrape(url).await.unwrap_or_else(|error| {
                let error = terminal::escape(&format!("{error:#}"));
                self.progress
                    .suspend(|| eprintln!("cannot read metrics: {error}"));
                metrics::Counters::default()
            }),
            None => metrics::Counters::default(),
        };
        Sample {
            at: std::time::Instant::now(),
            processes: self.pids.iter().map(|pid| process::usage(*pid)).collect(),
            own_cpu_seconds: process::own_cpu_seconds(),
            server,
        }
    }

    /// Lets the warm-up pass, then records until the time is over or `enough` workflows ended.
    async fn watch(&self, enough: Option<u64>) -> (Sample, Sample) {
        self.tick_until(self.warmup, None, "warming up").await;
        let before = self.sample().await;
        self.recorder.begin();
        self.tick_until(self.duration, enough, "measuring").await;
        self.recorder.end();
        (before, self.sample().await)
    }

    async fn tick_until(&self, length: Duration, enough: Option<u64>, what: &str) {
        let begun = std::time::Instant::now();
        self.progress.set_length(length.as_millis() as u64);
        let mut every = tokio::time::interval(Duration::from_millis(50));
        while begun.elapsed() < length {
            every.tick().await;
            let done = self.recorder.completed_count();
            self.progress
                .set_position(begun.elapsed().as_millis() as u64);
            let rate = done as f64 / begun.elapsed().as_secs_f64();
            self.progress
                .set_message(format!("{what}: {done} done, {rate:.0}/s"));
            if enough.is_some_and(|enough| done >= enough) {
                return;
            }
        }
    }
}

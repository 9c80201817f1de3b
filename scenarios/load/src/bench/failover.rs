//! `meridian bench-failover`: times the operator's commands as the number of open runs grows.
//!
//! The benchmark starts its own pair of clusters, because it moves their namespace. Each command runs
//! as a process of this binary, so a time includes starting the process and connecting.

mod pair;
mod progress;
mod results;

use std::{
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use futures::{StreamExt, future::LocalBoxFuture, stream};
use serde_json::Value;
use tonic::Code;

use super::{Output, process};
use crate::{
    client::Client,
    connect::{Connections, Target},
    script::Script,
};
use pair::{Cluster, NAMESPACE, Pair};
use progress::Progress;
use results::{FailoverBench, SizeResult, Timing};

/// Concurrent start requests. They fill the server's commit batches.
const CONCURRENT_STARTS: usize = 256;
const CONNECTIONS: usize = 4;
const DRY_RUN: &str = "namespace failover --to east --dry-run";
/// The interval between polls for a verification result.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a start is retried while the server is overloaded.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const START_BACKOFF: Duration = Duration::from_millis(100);

/// The arguments of `meridian bench-failover`.
#[derive(Clone, Debug, clap::Args)]
pub struct FailoverBenchArgs {
    /// Comma-separated numbers of open runs, in ascending order. Each size adds to the runs of the
    /// previous one.
    #[arg(long, value_delimiter = ',', default_value = "20000")]
    pub runs: Vec<u64>,
    /// How often each command is timed at each size.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub repeat: u32,
    /// Duration of the measurement of CPU use at rest.
    #[arg(long, default_value = "60s", value_parser = proto_ids::duration_argument)]
    pub rest: Duration,
    /// Time between the last start and the measurement of CPU use. A standby rewrites each waiting
    /// task once, two minutes after it was created.
    #[arg(long, default_value = "150s", value_parser = proto_ids::duration_argument)]
    pub settle: Duration,
    /// Longest wait for replication to catch up, and for a verification result.
    #[arg(long, default_value = "1h", value_parser = proto_ids::duration_argument)]
    pub wait: Duration,
    /// Time the commands as soon as replication has caught up, without a verification result.
    #[arg(long)]
    pub skip_verification: bool,
    /// Number of history shards per cluster.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=512))]
    pub shards: u16,
    /// Frontend port of the first cluster. The clusters use ports up to 110 higher.
    #[arg(long, default_value_t = 27233, value_parser = clap::value_parser!(u16).range(1..=65000))]
    pub port_base: u16,
    /// Directory in which the temporary databases are created. Defaults to the system's temporary
    /// directory.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Output format. Progress goes to standard error.
    #[arg(long, short, value_enum, default_value = "table")]
    pub output: Output,
}

/// Runs the benchmark. After a failure, prints the sizes that were measured and returns the error.
pub fn run(args: FailoverBenchArgs) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(async move {
        ensure!(
            args.runs.is_sorted_by(|a, b| a < b),
            "--runs must be in ascending order"
        );
        ensure!(!args.rest.is_zero(), "--rest must be greater than 0");
        let mut results = FailoverBench {
            shards: args.shards,
            verified: !args.skip_verification,
            sizes: Vec::new(),
        };
        // Dropping the measurement stops the clusters and deletes their databases.
        let measured = tokio::select! {
            measured = measure(&args, &mut results.sizes) => measured,
            _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("interrupted")),
        };
        if !results.sizes.is_empty() {
            results.print(args.output)?;
        }
        measured?;
        Ok(match results.sizes.iter().all(SizeResult::succeeded) {
            true => ExitCode::SUCCESS,
            false => ExitCode::FAILURE,
        })
    })
}

async fn measure(args: &FailoverBenchArgs, sizes: &mut Vec<SizeResult>) -> anyhow::Result<()> {
    let mut pair = Pair::start(args).await?;
    let mut opened = 0;
    for &runs in &args.runs {
        let started = Instant::now();
        open_runs(&pair.west, opened, runs).await?;
        opened = opened.max(runs);
        let open_seconds = started.elapsed().as_secs_f64();
        let started = Instant::now();
        wait_until_ready(args, &pair.west).await?;
        let waited = started.elapsed();
        let progress = Progress::new("waiting for the clusters to settle".to_owned());
        tokio::time::sleep(args.settle.saturating_sub(waited)).await;
        drop(progress);
        sizes.push(SizeResult {
            open_runs: runs,
            open_seconds,
            wait_seconds: waited.as_secs_f64(),
            rest_cpu_percent: rest_cpu_percent(&pair, args.rest).await,
            commands: Vec::new(),
        });
        let last = sizes.len() - 1;
        time_commands(args, &pair, &mut sizes[last].commands).await?;
        time_after_restart(args, &mut pair, &mut sizes[last].commands).await?;
        time_after_crash(args, &mut pair, &mut opened, &mut sizes[last].commands).await?;
    }
    Ok(())
}

async fn open_runs(active: &Cluster, first: u64, end: u64) -> anyhow::Result<()> {
    let connections = Connections::open(Target {
        connections: CONNECTIONS,
        ..Target::plain(&active.address)
    })?;
    let client = &Client::new(connections, NAMESPACE, "bench-failover");
    let input = &Script::default().input(256);
    let mut starts = stream::iter(first..end)
        .map(|n| async move {
            // The id is also the request id, so a retry does not start a second run.
            let (id, deadline) = (format!("run-{n}"), Instant::now() + START_TIMEOUT);
            loop {
                let Err(status) = client.start(&id, &id, input).await else {
                    return Ok(());
                };
                let is_transient = matches!(
                    status.code(),
                    Code::ResourceExhausted
                        | Code::Unavailable
                        | Code::DeadlineExceeded
                        | Code::Cancelled
                );
                // The server closes old connections, which fails a call with a transport error.
                let is_transport_error = std::error::Error::source(&status).is_some();
                if !(is_transient || is_transport_error) || Instant::now() >= deadline {
                    return Err(status).with_context(|| format!("cannot start workflow {id}"));
                }
                tokio::time::sleep(START_BACKOFF).await;
            }
        })
        .buffer_unordered(CONCURRENT_STARTS);
    let mut progress = Progress::new(format!("opening {end} runs"));
    let mut opened = first;
    while let Some(started) = starts.next().await {
        started?;
        opened += 1;
        progress.update(|| format!("{opened} open"));
    }
    Ok(())
}

async fn wait_until_replicated(args: &FailoverBenchArgs, active: &Cluster) -> anyhow::Result<()> {
    let is_caught_up = |status: &Value| {
        let standby = &status["remotes"][0];
        let is_all = |field: &str| standby[field].is_u64() && standby[field] == standby["shards"];
        is_all("connected_shards") && is_all("caught_up_shards")
    };
    let status = "replication status --streams-only";
    wait_for(active, "replication", status, args.wait, is_caught_up).await
}

/// Waits until the standby has caught up, and every direction is verified beyond that time.
async fn wait_until_ready(args: &FailoverBenchArgs, active: &Cluster) -> anyhow::Result<()> {
    wait_until_replicated(args, active).await?;
    if args.skip_verification {
        return Ok(());
    }
    let caught_up = Instant::now();
    let is_recent = |report: &Value| {
        let mut directions = report["verifications"].as_array().into_iter().flatten();
        directions.all(|direction| {
            let age = direction["age_ms"].as_u64();
            age.is_some_and(|age| Duration::from_millis(age) <= caught_up.elapsed())
        })
    };
    wait_for(active, "verification", "verify", args.wait, is_recent).await
}

/// Repeats a command until it succeeds with output that satisfies `is_ready`.
async fn wait_for(
    cluster: &Cluster,
    subject: &str,
    command: &str,
    limit: Duration,
    is_ready: impl Fn(&Value) -> bool,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut progress = Progress::new(format!("waiting for {subject}"));
    loop {
        let outcome = cluster.run(command).await?;
        if outcome.exit_code == Some(0) && is_ready(&outcome.json) {
            return Ok(());
        }
        if started.elapsed() >= limit {
            bail!(
                "{subject} did not finish within --wait; `meridian {command}` printed: {}",
                outcome.text
            );
        }
        progress.update(|| format!("{} s", started.elapsed().as_secs()));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The CPU use of the active and the standby cluster, in percent of one core.
async fn rest_cpu_percent(pair: &Pair, duration: Duration) -> results::RestCpu {
    let _progress = Progress::new(format!("measuring CPU at rest for {duration:?}"));
    let cpu = || [&pair.west, &pair.east].map(|c| process::usage(c.pid()).cpu_seconds);
    let (before, started) = (cpu(), Instant::now());
    tokio::time::sleep(duration).await;
    let (after, seconds) = (cpu(), started.elapsed().as_secs_f64());
    let percent = |at: usize| Some((after[at]? - before[at]?) / seconds * 100.0);
    results::RestCpu {
        active: percent(0),
        standby: percent(1),
    }
}

/// Appends a timing for each command. West is active before and afterwards.
async fn time_commands(
    args: &FailoverBenchArgs,
    pair: &Pair,
    timings: &mut Vec<Timing>,
) -> anyhow::Result<()> {
    let (west, east) = (&pair.west, &pair.east);
    let read_only = [
        ("replication status", west, "replication status"),
        (
            "replication status, on the standby",
            east,
            "replication status",
        ),
        ("preflight", east, "preflight --to east"),
        ("failover --dry-run", east, DRY_RUN),
    ];
    let mut progress = Progress::new("timing commands".to_owned());
    for (name, cluster, command) in read_only {
        let mut timing = Timing::new(name);
        for _ in 0..args.repeat {
            progress.update(|| name.to_owned());
            timing.add(&cluster.run(command).await?);
        }
        timings.push(timing);
    }
    drop(progress);
    let first = timings.len();
    timings.extend(["switchover", "switchover back"].map(Timing::new));
    for _ in 0..args.repeat {
        for (at, from, to) in [(first, west, east), (first + 1, east, west)] {
            switch_over(args, from, to, &mut timings[at]).await?;
        }
    }
    Ok(())
}

/// Appends a timing for each command as the first one after both clusters have restarted.
async fn time_after_restart(
    args: &FailoverBenchArgs,
    pair: &mut Pair,
    timings: &mut Vec<Timing>,
) -> anyhow::Result<()> {
    let _progress = Progress::new("timing commands after restarts".to_owned());
    let first = timings.len();
    let names = [
        "replication status, after a restart",
        "failover --dry-run, after a restart",
        "switchover, after a restart",
    ];
    timings.extend(names.map(Timing::new));
    for _ in 0..args.repeat {
        pair.restart(args).await?;
        timings[first].add(&pair.west.run("replication status").await?);
        pair.restart(args).await?;
        timings[first + 1].add(&pair.east.run(DRY_RUN).await?);
        pair.restart(args).await?;
        switch_over(args, &pair.west, &pair.east, &mut timings[first + 2]).await?;
        switch_over(args, &pair.east, &pair.west, &mut Timing::new("back")).await?;
    }
    Ok(())
}

/// Appends the timings of a preflight after each cluster was killed just after new starts.
async fn time_after_crash(
    args: &FailoverBenchArgs,
    pair: &mut Pair,
    opened: &mut u64,
    timings: &mut Vec<Timing>,
) -> anyhow::Result<()> {
    let names = [
        ("west", "preflight, after a crash of the active cluster"),
        ("east", "preflight, after a crash of the standby"),
    ];
    for (cluster, name) in names {
        let mut timing = Timing::new(name);
        for _ in 0..args.repeat {
            let first = *opened;
            *opened += opened.div_ceil(1_000);
            open_runs(&pair.west, first, *opened).await?;
            pair.crash(args, cluster).await?;
            wait_until_replicated(args, &pair.west).await?;
            timing.add(&pair.east.run("preflight --to east").await?);
            wait_until_ready(args, &pair.west).await?;
        }
        timings.push(timing);
    }
    Ok(())
}

/// Times a switchover, and waits until the clusters are ready again.
async fn switch_over(
    args: &FailoverBenchArgs,
    from: &Cluster,
    to: &Cluster,
    timing: &mut Timing,
) -> anyhow::Result<()> {
    let command = format!("namespace switchover --to {}", to.name);
    let outcome = from.run(&command).await?;
    timing.add(&outcome);
    ensure!(
        outcome.exit_code == Some(0),
        "`meridian {command}` failed: {}",
        outcome.text
    );
    wait_until_ready(args, to).await
}

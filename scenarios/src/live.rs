//! Live drills: the usual runner, on a canary namespace in two of the user's own clusters.
//!
//! Once the canary may exist, every path leads through its removal, including errors and signals.

mod canary;
mod pair;
mod plan;

use anyhow::{Context, anyhow};
use clap::Args;
use cluster_cli::ConnectArgs;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    check::{Checker, Judgement},
    definition::Drill,
    report::{LiveRun, Report, Verdict},
    runner::{self, Options, Recording},
    timeline::Kind,
    world::{Machine, World},
};
use canary::Canary;
use pair::Pair;
pub(crate) use plan::LivePlan;

/// The flags of `drill run --live`.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Live drills")]
pub(crate) struct LiveArgs {
    /// Run on your own two clusters, in a temporary canary namespace. The cluster at --address
    /// starts as the active one. Steps that could affect anything else are rejected.
    #[arg(long, conflicts_with_all = ["simulate", "store", "keep", "worker"])]
    pub(crate) live: bool,
    /// Frontend of the second cluster, as HOST:PORT. It gets the same connection options, except
    /// for the server name.
    #[arg(long, requires = "live", value_name = "ADDRESS")]
    also: Option<String>,
    /// Profile with the address, credentials and TLS options of the second cluster. Other flags and
    /// variables do not override it, except --also.
    #[arg(long, requires = "live", value_name = "PROFILE")]
    also_profile: Option<String>,
    /// Check the drills and the connections, print what would be done, and change nothing.
    #[arg(long, requires = "live")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) connect: ConnectArgs,
}

/// SIGINT and SIGTERM. A signal that arrives between two waits ends the next one.
struct Interrupts([Signal; 2]);

impl LiveArgs {
    /// Rejects drills and flags that cannot run live, without calling a cluster.
    pub(crate) fn check(&self, drills: &[Drill]) -> anyhow::Result<()> {
        for drill in drills {
            let checked = drill.check_live();
            checked.with_context(|| format!("drill {} cannot run with --live", drill.name))?;
        }
        self.second().map(drop)
    }

    fn second(&self) -> anyhow::Result<ConnectArgs> {
        match (&self.also_profile, self.also.as_deref()) {
            (Some(profile), address) => Ok(self.connect.with_profile(profile, address)),
            (None, Some(address)) => Ok(self.connect.at(address)),
            (None, None) => Err(anyhow!(
                "--live needs a second cluster; pass --also HOST:PORT or --also-profile NAME"
            )),
        }
    }

    /// Returns what [`Self::run`] would do. It only reads from the clusters.
    pub(crate) async fn plan(
        &self,
        drills: &[Drill],
        short: bool,
    ) -> anyhow::Result<Vec<LivePlan>> {
        let pair = Pair::connect([self.connect.clone(), self.second()?]).await?;
        let plan = |drill| Ok(LivePlan::new(&bind(drill, &pair, short)?, &pair));
        drills.iter().map(plan).collect()
    }

    /// Runs the drills in order, and stops after one that could not run.
    pub(crate) async fn run(&self, drills: &[Drill], options: &Options) -> Vec<Report> {
        let mut reports = Vec::new();
        for drill in drills {
            let report = self.run_one(drill, options).await.unwrap_or_else(|error| {
                Report::could_not_run(drill, options.short, format!("{error:#}"))
            });
            let must_stop = report.verdict == Verdict::CouldNotRun;
            reports.push(report);
            if must_stop {
                break;
            }
        }
        reports
    }

    async fn run_one(&self, drill: &Drill, options: &Options) -> anyhow::Result<Report> {
        let mut interrupts = Interrupts::listen()?;
        let connected = Pair::connect([self.connect.clone(), self.second()?]);
        let pair = interrupts.or(connected).await?;
        let (drill, machine) = (bind(drill, &pair, options.short)?, Machine::real()?);
        let canary = Canary::new(&drill, &pair);
        let recording = Recording::begin(&machine, &drill, &canary.name, options)?;
        let Recording {
            progress,
            timeline,
            dir,
            ..
        } = &recording;

        progress.say(&format!("creating namespace {}", canary.name));
        let outcome = async {
            // Not interrupted, so that the removal cannot overtake the registration.
            canary.register(drill.world.retention).await?;
            interrupts.or(canary.wait_until_replicated()).await?;
            timeline.mark(Kind::Note, None, "the canary namespace is ready");
            let mut world = World::of_live(machine, canary.sides.clone());
            interrupts
                .or(runner::conduct(&mut world, &drill, &recording, options))
                .await
        };
        let mut report = outcome.await.unwrap_or_else(|error| {
            progress.say(&format!("stopped: {error:#}"));
            Report::could_not_run(&drill, options.short, format!("{error:#}"))
        });

        progress.say(&format!("deleting namespace {}", canary.name));
        let mut actors = Vec::new();
        let removal = interrupts.or(async {
            actors = canary.actors().await;
            canary.remove().await
        });
        let left_behind = removal.await.err().map(|error| canary.explain(&error));
        let cleanup = left_behind
            .as_deref()
            .unwrap_or("the canary namespace is deleted");
        progress.say(cleanup);
        timeline.mark(Kind::Note, None, cleanup);
        add_cleanup_check(&mut report, left_behind.as_deref());
        report.begun_unix_seconds = timeline.clock().begun_unix_seconds();
        report.timeline = timeline.entries();
        report.live = Some(LiveRun {
            operator: self.connect.caller(),
            actors,
            reason: self.connect.reason.clone(),
            namespace: canary.name,
            clusters: pair.clusters(),
            left_behind,
        });
        report.write(dir)?;
        progress.finish(&report, dir);
        Ok(report)
    }
}

impl Interrupts {
    fn listen() -> anyhow::Result<Self> {
        let listen = |kind| signal(kind).context("cannot handle signals");
        Ok(Self([
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
        ]))
    }

    /// Runs `work`, unless a signal arrives first.
    async fn or<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! {
            biased;
            _ = interrupt.recv() => Err(anyhow!("interrupted by SIGINT")),
            _ = terminate.recv() => Err(anyhow!("interrupted by SIGTERM")),
            outcome = Box::pin(work) => outcome,
        }
    }
}

fn bind(drill: &Drill, pair: &Pair, short: bool) -> anyhow::Result<Drill> {
    let names: Vec<_> = pair.clusters().into_iter().map(|c| c.name).collect();
    let drill = drill.clone().on_clusters(&names)?;
    Ok(if short { drill.shortened() } else { drill })
}

fn add_cleanup_check(report: &mut Report, left_behind: Option<&str>) {
    report.judgements.push(Judgement {
        rule: "the canary namespace is deleted".to_owned(),
        passed: left_behind.is_none(),
        finding: left_behind.unwrap_or("neither cluster has it").to_owned(),
        evidence: Vec::new(),
        checker: Checker::Step,
    });
    if left_behind.is_some() {
        report.verdict = report.verdict.max(Verdict::Fail);
    }
}

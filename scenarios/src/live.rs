//! Live drills: the usual runner, on a canary namespace in two of the user's own clusters.
//!
//! Once the canary may exist, every path leads through its removal, including errors, signals
//! and harm to other namespaces.

mod canary;
mod dead_letters;
mod harm;
mod interrupts;
mod pair;
mod plan;
mod readiness;
mod scope;

use anyhow::{Context, anyhow};
use clap::Args;
use cluster_cli::ConnectArgs;

use crate::{
    check::{Checker, Judgement},
    definition::Drill,
    report::{LiveRun, Report, Verdict},
    runner::{self, Options, Recording},
    timeline::Kind,
    world::{Machine, World},
};
use canary::Canary;
use harm::HarmWatch;
use interrupts::Interrupts;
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
        let (mut reports, mut interrupts) = (Vec::new(), Interrupts::listen());
        for drill in drills {
            let outcome = match &mut interrupts {
                Ok(interrupts) => self.run_one(drill, options, interrupts).await,
                Err(error) => Err(anyhow!("{error:#}")),
            };
            let report = outcome.unwrap_or_else(|error| {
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

    async fn run_one(
        &self,
        drill: &Drill,
        options: &Options,
        interrupts: &mut Interrupts,
    ) -> anyhow::Result<Report> {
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

        let mut namespaces = None;
        let outcome = async {
            progress.say("the counts include the calls of workers, which repeat those that fail");
            progress.say("reading the readiness of your namespaces");
            namespaces = Some(interrupts.or(readiness::read(&canary.sides)).await?);
            let watch = interrupts.or(HarmWatch::begin(&canary.sides[0])).await?;
            progress.say(&format!("creating namespace {}", canary.name));
            // Not interrupted, so that the removal cannot overtake the registration.
            canary.register(drill.world.retention).await?;
            interrupts.or(canary.wait_until_replicated()).await?;
            timeline.mark(Kind::Note, None, "the canary namespace is ready");
            let mut world = World::of_live(machine, canary.sides.clone());
            let run = runner::conduct(&mut world, &drill, &recording, options);
            interrupts.or(watch.guard(&recording.oracle, run)).await
        };
        let mut report = outcome.await.unwrap_or_else(|error| {
            progress.say(&format!("the drill ends early: {error:#}"));
            Report::could_not_run(&drill, options.short, format!("{error:#}"))
        });

        progress.say(&format!("deleting namespace {}", canary.name));
        let actors = canary.actors().await;
        let left_behind = clean_up(&canary, interrupts, &mut report).await;
        let cleanup = left_behind
            .as_deref()
            .unwrap_or("the canary namespace is deleted");
        progress.say(cleanup);
        timeline.mark(Kind::Note, None, cleanup);
        scope::keep_one_loss_figure(&mut report);
        report.begun_unix_seconds = timeline.clock().begun_unix_seconds();
        report.timeline = timeline.entries();
        report.live = Some(LiveRun {
            operator: self.connect.caller(),
            actors,
            reason: self.connect.reason.clone(),
            namespace: canary.name,
            clusters: pair.clusters(),
            left_behind,
            namespaces,
            not_tested: scope::not_tested(&drill),
        });
        report.write(dir)?;
        progress.finish(&report, dir);
        Ok(report)
    }
}

fn bind(drill: &Drill, pair: &Pair, short: bool) -> anyhow::Result<Drill> {
    let names: Vec<_> = pair.clusters().into_iter().map(|c| c.name).collect();
    let drill = drill.clone().on_clusters(&names)?;
    Ok(if short { drill.shortened() } else { drill })
}

/// Removes the canary and its dead letters, and adds a check for each to the report. Returns what
/// is left behind.
async fn clean_up(
    canary: &Canary,
    interrupts: &mut Interrupts,
    report: &mut Report,
) -> Option<String> {
    let removed = interrupts.or_unless_hangup(canary.remove()).await;
    let removed = removed.map_err(|error| canary.explain(&error));
    let finding = removed.clone().map(|_| "neither cluster has it".to_owned());
    add_check(report, "the canary namespace is deleted", finding);
    let id = match removed {
        Ok(id) => id?,
        Err(left_behind) => return Some(left_behind),
    };
    let purge = dead_letters::purge(&canary.sides, &id);
    let purged = interrupts.or_unless_hangup(purge).await.map_err(|error| {
        format!(
            "dead letters of the canary (namespace id {id}) may remain: {error:#}. Inspect them \
             with `meridian dlq read`, and see docs/runbooks/dead-letters.md"
        )
    });
    let finding = purged.clone().map(|count| format!("{count} purged"));
    add_check(report, "the canary leaves no dead letters", finding);
    purged.err()
}

fn add_check(report: &mut Report, rule: &str, finding: Result<String, String>) {
    if finding.is_err() {
        report.verdict = report.verdict.max(Verdict::Fail);
    }
    report.judgements.push(Judgement {
        rule: rule.to_owned(),
        passed: finding.is_ok(),
        finding: finding.unwrap_or_else(|left_behind| left_behind),
        evidence: Vec::new(),
        checker: Checker::Step,
    });
}

//! Runs one drill from start to verdict: build the world, put load on it, do the steps, let everything
//! finish, read what both sides hold, judge, report.

mod backups;
mod cost;
mod destroyed;
mod inspect;
mod ledger;
mod lists;
mod loss_window;
mod measure;
mod mistakes;
mod progress;
mod settle;
mod state;
mod verification;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use cluster_runtime::Random;
use proto_ids::mutant::Mutant;

use crate::{
    check::{self, Case, Checker, Judgement, within},
    definition::{Action, Drill, Loss, Span},
    fault::{Done, Hands, troubles::Trouble},
    oracle::Oracle,
    report::{Report, Verdict},
    timeline::{Kind, RunClock, Timeline},
    workload::{FEATURE_SETTINGS, Side, Workload},
    world::{self, Machine, Skipped, World},
};
use inspect::Inspection;
use measure::Faults;
use progress::Progress;

/// How a drill is run.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) short: bool,
    pub(crate) out: PathBuf,
    /// Tell nothing while it runs.
    pub(crate) quiet: bool,
    /// What is left to chance comes from it, where it is set.
    pub(crate) seed: Option<u64>,
    /// What goes wrong beside the drill's own steps.
    pub(crate) troubles: Vec<Trouble>,
    /// The deliberate defect of simulated processes.
    #[cfg_attr(not(debug_assertions), expect(dead_code))]
    pub(crate) mutant: Option<Mutant>,
    pub(crate) keep: bool,
    /// A worker program instead of the one the drill asks for.
    pub(crate) worker: Option<String>,
}

/// How long clients may take to finish what they began, and workflows to end.
const WIND_DOWN: Duration = Duration::from_secs(60);

/// Longest stretch before a fault in which an acknowledged write may not have been replicated, when a
/// drill sets no limit of its own.
const RPO_DEFAULT: Span = Span::seconds(5);

impl Options {
    /// The options of a simulation that prints nothing, and keeps only the reports of failures.
    pub(crate) fn quiet_simulation(out: PathBuf) -> Self {
        Self {
            short: true,
            out,
            quiet: true,
            seed: None,
            troubles: Vec::new(),
            mutant: None,
            keep: false,
            worker: None,
        }
    }
}

/// Runs a drill; an error when it could not be run.
pub(crate) async fn run(
    machine: Machine,
    mut drill: Drill,
    options: &Options,
) -> anyhow::Result<Report> {
    if options.short {
        drill = drill.shortened();
    }
    if let Some(program) = &options.worker {
        drill.workload.worker_command = vec![program.clone()];
    }
    if drill.workload.all_rpcs {
        for name in FEATURE_SETTINGS {
            let setting = drill.world.settings.entry(name.to_owned());
            setting.or_insert(toml::Value::Boolean(true));
        }
    }
    let recording = Recording::begin(&machine, &drill, &drill.name, options)?;
    let (dir, progress) = (&recording.dir, &recording.progress);
    progress.say(&format!("starting {}", drill.world.clusters.join(" and ")));
    let mut world = World::start(machine, &drill, dir).await?;
    world.set_up(&drill.world).await?;
    let report = conduct(&mut world, &drill, &recording, options).await?;
    world.stop().await;
    report.write(dir)?;
    if !options.keep {
        remove_data(dir, &drill);
    }
    progress.finish(&report, dir);
    Ok(report)
}

/// The folder, records and progress display of one run.
pub(crate) struct Recording {
    pub(crate) dir: PathBuf,
    pub(crate) timeline: Timeline,
    pub(crate) progress: Progress,
    pub(crate) oracle: Oracle,
}

impl Recording {
    /// Starts the run's clock, and empties the folder `name` below `options.out`.
    pub(crate) fn begin(
        machine: &Machine,
        drill: &Drill,
        name: &str,
        options: &Options,
    ) -> anyhow::Result<Self> {
        let dir = folder(&options.out, name)?;
        let clock = RunClock::start(machine.wall());
        let oracle = Oracle::new(clock, &dir.join("calls.jsonl"))?;
        Ok(Self {
            progress: Progress::new(drill, clock, oracle.clone(), options.quiet),
            timeline: Timeline::new(clock),
            dir,
            oracle,
        })
    }
}

/// Runs the workload, the steps and the checkers in a world whose namespace exists.
pub(crate) async fn conduct(
    world: &mut World,
    drill: &Drill,
    recording: &Recording,
    options: &Options,
) -> anyhow::Result<Report> {
    let dir = &recording.dir;
    let mut course = Course {
        sides: Side::all(world),
        drill,
        oracle: recording.oracle.clone(),
        timeline: recording.timeline.clone(),
        progress: &recording.progress,
        faults: Faults::default(),
        judgements: Vec::new(),
        restored_versions: Vec::new(),
        backup_snapshots: Vec::new(),
        troubles: options.troubles.clone(),
        chance: match options.seed {
            Some(seed) => Random::seeded(seed),
            None => Random::system(),
        },
        inspection: Inspection::begin(world, drill, recording.timeline.clock()),
    };
    let case = course.through(world).await?;
    course.progress.say("running the checkers");
    let lists = lists::judge(&course.sides, &case).await;
    course.judgements.push(lists);
    if let Some(inspection) = &course.inspection {
        let judgement = inspection.end(world, &course.sides).await;
        course.judgements.push(judgement);
        course.judgements.extend(inspection.check_intact(&case)?);
    }
    course.check_ledger(&case).await;
    course.check_ledger_after_restores().await;
    course.check_final_state(&case).await;
    course.check_verification(&case).await;
    course.check_replaced_runs().await;
    save_metrics(world, dir).await?;
    // Last, because the copies have tasks that never drain.
    course.check_backups(&case).await;
    course.judge_branches(world);
    let open = check::open_runs(&case);
    if !open.is_empty() {
        std::fs::write(dir.join("open-runs.txt"), open)
            .context("cannot write the list of open runs")?;
    }
    Ok(course.report(case, options.short))
}

/// One run under way.
struct Course<'a> {
    drill: &'a Drill,
    sides: Vec<Side>,
    oracle: Oracle,
    timeline: Timeline,
    progress: &'a Progress,
    faults: Faults,
    judgements: Vec<Judgement>,
    /// The failover versions that a forced failover ended after their cluster was restored.
    restored_versions: Vec<i64>,
    /// The URIs of the backup as it was after each step.
    backup_snapshots: Vec<String>,
    troubles: Vec<Trouble>,
    chance: Random,
    /// `None` for real clusters.
    inspection: Option<Inspection>,
}

impl Course<'_> {
    /// Load, steps, end, reading.
    async fn through(&mut self, world: &mut World) -> anyhow::Result<Case> {
        self.progress.say("starting workers, clients and probes");
        let mut workload = Workload::start(self.drill, world, &self.oracle, &self.timeline).await?;
        self.faults.load_from_ms = self.timeline.clock().now_ms();
        let mut before_last = None;
        for (n, step) in self.drill.steps.iter().enumerate() {
            before_last = self.read_counters(world);
            let label = format!(
                "step {} of {}: {}",
                n + 1,
                self.drill.steps.len(),
                step.describe()
            );
            self.progress.say(&label);
            if let Err(error) = self.step(world, n, &step.action, &step.describe()).await {
                // Nothing is wrong with the servers.
                if error.is::<Skipped>() {
                    return Err(error);
                }
                // If the clusters cannot be inspected afterwards, there is no report to show it.
                self.progress.say(&format!("the step failed: {error:#}"));
                self.judge_step(&step.describe(), false, format!("{error:#}"));
                break;
            }
            let snapshot = world.backup.as_ref().map(|backup| backup.snapshot(n));
            self.backup_snapshots.extend(snapshot);
        }
        self.report_cost(world, before_last);
        self.faults.load_until_ms = self.timeline.clock().now_ms();
        if self.troubles.is_empty() {
            self.judgements.extend(within(
                "other namespaces are unaffected",
                Some(millis(workload.neighbours_pause())),
                self.drill.limits.neighbours_pause,
            ));
        }
        self.progress.say("waiting for workflows to finish");
        world.links(world::Mode::Pass);
        if self.faults.paused_ms.take().is_some() {
            world::pause::set_end(&self.sides, world.machine.wall()).await?;
        }
        if !workload.wind_down(WIND_DOWN).await {
            let text = format!(
                "clients are still retrying calls after {} s",
                WIND_DOWN.as_secs()
            );
            self.judge_step("clients finish their calls", false, text);
        }
        let steps = &self.drill.steps;
        (self.sides).retain(|side| !destroyed::never_returns(steps, &side.cluster));
        let ended = self.settle().await?;
        workload.stop_workers().await;
        self.oracle.flush()?;
        Ok(ended)
    }

    async fn step(
        &mut self,
        world: &mut World,
        nth: usize,
        action: &Action,
        label: &str,
    ) -> anyhow::Result<()> {
        let from_ms = self.timeline.clock().now_ms();
        let kind = if action.is_fault() {
            Kind::Fault
        } else {
            Kind::Action
        };
        if let Action::Failover { to, .. } = action {
            self.before_failover(nth, to).await?;
        }
        if let Some(inspection) = &mut self.inspection {
            inspection.before(action)?;
        }
        let mut hands = Hands {
            world,
            sides: &self.sides,
            oracle: &self.oracle,
            timeline: &self.timeline,
            troubles: &self.troubles,
            chance: &self.chance,
            step: nth,
        };
        let acted_ms = self.timeline.clock().now_ms();
        let done = hands.act(action).await;
        match action {
            Action::PauseReplication { .. } => self.faults.paused_ms = Some(from_ms),
            Action::ResumeReplication {} => self.faults.paused_ms = None,
            Action::Failover { to, .. } => self.after_failover(to, acted_ms).await,
            Action::Backup { cluster, .. } => {
                self.faults.backup_ms.insert(cluster.clone(), acted_ms);
            }
            Action::Restore { cluster } => {
                self.excuse_unreplicated_settings(cluster, acted_ms).await
            }
            _ => {}
        }
        if action.is_fault() {
            // From the fault's own end, so that a slow kill does not count as recovery time.
            self.faults.struck(self.timeline.clock().now_ms());
        }
        if matches!(
            action,
            Action::Start { .. } | Action::Heal {} | Action::Thaw { .. }
        ) {
            self.faults.mended(from_ms);
        }
        self.timeline
            .span(from_ms, kind, action.clusters().first().copied(), label);
        if let Done::Expected(held, text) = done? {
            self.progress.say(&format!("  {text}"));
            self.judge_step(label, held, text);
        }
        Ok(())
    }

    /// The part that the new active side lacks now.
    async fn before_failover(&mut self, nth: usize, to: &str) -> anyhow::Result<()> {
        let side = self
            .sides
            .iter()
            .find(|s| s.cluster == to)
            .with_context(|| format!("there is no cluster {to:?}"))?;
        let (old, version) = match world::describe(&side.client).await {
            Ok(d) => (
                d.replication_config.unwrap_or_default().active_cluster_name,
                d.failover_version,
            ),
            Err(status) => anyhow::bail!("{to} is not responding before the failover: {status}"),
        };
        if ledger::is_restored_while_active(&self.drill.steps[..nth], &old) {
            self.restored_versions.push(version);
        }
        let rpo = self.drill.limits.rpo.unwrap_or(RPO_DEFAULT);
        let now = self.timeline.clock().now_ms();
        let fault = self.faults.last_struck().unwrap_or(now);
        let from_ms =
            fault.saturating_sub(u64::try_from(rpo.get().as_millis()).unwrap_or(u64::MAX));
        self.faults.forced(old.clone(), to, fault);
        let calls = self.oracle.calls();
        let (side, from_ms) = (side.clone(), from_ms.saturating_sub(10_000));
        self.faults.rpo = Some(measure::lacking(&side, &calls, from_ms, fault).await);
        if self.drill.limits.loss_window {
            self.check_loss_window(&side).await?;
        }
        self.excuse_destroyed_tail(nth, &old, from_ms).await;
        Ok(())
    }

    /// Measures a failover that began at `start_ms` while the old active cluster kept serving. With
    /// replication paused, the target is still missing every write that it missed then.
    async fn after_failover(&mut self, to: &str, start_ms: u64) {
        let Some(side) = self.sides.iter().find(|side| side.cluster == to) else {
            return;
        };
        let is_rehearsal = side.is_live || self.faults.paused_ms.is_some();
        if !is_rehearsal || self.faults.last_struck().is_some() {
            return;
        }
        let end_ms = self.timeline.clock().now_ms();
        if self.faults.is_first_failover() {
            self.faults.rehearsed_ms = Some((start_ms, end_ms));
        }
        if self.faults.paused_ms.is_some() {
            self.faults.rpo = Some(measure::lacking(side, &self.oracle.calls(), 0, end_ms).await);
        }
    }

    /// The log line of a server that discards a branch that it had written to.
    fn judge_branches(&mut self, world: &World) {
        if !self.drill.limits.no_branches {
            return;
        }
        const SAYS: &str = "another branch of a run's history wins";
        let found = world.logged(SAYS);
        self.judgements.push(Judgement {
            rule: "no history branch was discarded".to_owned(),
            passed: found.is_empty(),
            finding: format!("{} times", found.len()),
            evidence: found.into_iter().take(10).collect(),
            checker: Checker::NoBranches,
        });
    }

    fn judge_step(&mut self, label: &str, held: bool, text: String) {
        // A command's conclusion is its last line; what led to it is the evidence.
        let mut evidence: Vec<String> = text.trim_end().lines().map(str::to_owned).collect();
        let finding = evidence.pop().unwrap_or_default();
        self.judgements.push(Judgement {
            rule: format!("step: {label}"),
            passed: held,
            finding,
            evidence,
            checker: Checker::Step,
        });
    }

    fn report(&mut self, case: Case, short: bool) -> Report {
        let limits = &self.drill.limits;
        let lag = self.timeline.lag_samples();
        let mut measured = self.faults.measured(&case, &lag);
        let mut judgements = check::judge(&case);
        if case.loss == Loss::None {
            measured.planned(&judgements);
        }
        // Troubles take their own time.
        if self.troubles.is_empty() {
            judgements.extend(check::time_limits(limits, &measured, &case));
        }
        if limits.no_failed_calls {
            judgements.push(check::no_failed_calls(&case.calls));
        }
        if self.sides.iter().any(|side| side.is_live) {
            judgements.push(check::few_failed_calls(&case.calls));
        }
        judgements.append(&mut self.judgements);
        let verdict = if judgements.iter().all(|j| j.passed) {
            Verdict::Pass
        } else {
            Verdict::Fail
        };
        Report::new(
            self.drill,
            short,
            verdict,
            measured,
            judgements,
            &case,
            &self.timeline,
        )
    }
}

/// Writes the final metrics of each cluster's first process beside its logs.
async fn save_metrics(world: &World, dir: &Path) -> anyhow::Result<()> {
    for cluster in &world.clusters {
        // A drill may leave the first process stopped.
        if let Ok(metrics) = cluster.metrics().await {
            let path = dir.join(&cluster.name).join("metrics.txt");
            std::fs::write(&path, metrics)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    Ok(())
}

fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

/// An empty folder for this run; what an earlier run left is removed.
fn folder(out: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let out = std::path::absolute(out)?;
    let dir = out.join(name);
    if dir.exists() {
        std::fs::remove_dir_all(&dir).with_context(|| format!("cannot empty {}", dir.display()))?;
    }
    std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}

/// Databases go; logs, configuration and records stay.
fn remove_data(dir: &Path, drill: &Drill) {
    for cluster in &drill.world.clusters {
        for file in ["meridian.db", "meridian.db-wal", "meridian.db-shm"] {
            let _ = std::fs::remove_file(dir.join(cluster).join(file));
        }
    }
}

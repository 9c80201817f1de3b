//! Drills in simulated time, one run per seed. Seeds run beside one another, each in a thread of its own. A seed that
//! fails is run again with fewer troubles, less load and less time, until nothing more can be left out.

#[cfg(test)]
mod coverage;
#[cfg(debug_assertions)]
pub(crate) mod mutants;
pub(crate) mod random;
mod variant;

use std::{
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc,
    time::{Duration, Instant},
};

use anyhow::anyhow;
use cluster_runtime::terminal::{escape, shell_word};
use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use scenarios_sim::{BusyLoop, Simulation, TraceDigest};
use serde::Serialize;

use crate::{
    check::{Checker, Judgement},
    definition::{Action, Drill},
    report::{Report, Verdict},
    runner::{self, Options},
    world::{Machine, Skipped},
};

pub(crate) use variant::Reduction;

/// CPU time that a run may use while simulated time stands still.
const STANDSTILL_CPU_MAX: Duration = Duration::from_secs(30);

/// The end of one run.
#[derive(Serialize)]
struct Ended {
    seed: u64,
    #[serde(flatten)]
    less: Reduction,
    report: Report,
    /// How much time passed in it.
    #[serde(skip)]
    simulated: Duration,
    /// How much time of the machine it took, on one processor.
    #[serde(skip)]
    took: Duration,
    #[serde(skip)]
    trace: Option<TraceDigest>,
    #[serde(skip)]
    busy_loop: Option<BusyLoop>,
}

impl Ended {
    /// The failure of a run that the watchdog ended. No other checker has run.
    fn of_busy_loop(
        drill: &Drill,
        (seed, less): (u64, Reduction),
        busy: BusyLoop,
        took: Duration,
    ) -> Self {
        let mut report = Report::blank(drill, true, Verdict::Fail);
        report.judgements.push(Judgement {
            rule: "simulated time advances".to_owned(),
            passed: false,
            finding: busy.to_string(),
            evidence: Vec::new(),
            checker: Checker::Watchdog,
        });
        Self {
            seed,
            less,
            report,
            simulated: busy.at,
            took,
            trace: None,
            busy_loop: Some(busy),
        }
    }

    /// Returns the command that reproduces this run.
    fn command(&self, file: &Path) -> String {
        let (file, seed, less) = (shell_word(&file.to_string_lossy()), self.seed, &self.less);
        format!("meridian drill run {file} --simulate --seed {seed}{less}")
    }

    fn is_fail(&self) -> bool {
        self.report.verdict == Verdict::Fail
    }

    fn broken(&self) -> Option<&Judgement> {
        self.report.judgements.iter().find(|j| !j.passed)
    }

    /// The first rule that was broken, or why it could not run.
    fn why(&self) -> String {
        match (self.broken(), &self.report.reason) {
            (Some(broken), _) => format!("{}: {}", broken.rule, broken.finding),
            (None, reason) => reason.clone().unwrap_or_default(),
        }
    }
}

/// Runs each file with each seed.
pub(crate) fn run(
    files: &[PathBuf],
    options: &Options,
    seeds: RangeInclusive<u64>,
    less: &Reduction,
    as_json: bool,
) -> anyhow::Result<ExitCode> {
    let drills: Vec<Drill> = files
        .iter()
        .map(|file| Drill::read(file))
        .collect::<anyhow::Result<_>>()?;
    let is_single = seeds.start() == seeds.end();
    let mut worst = Verdict::Pass;
    let mut runs = Vec::new();
    let mut tell = |nth: usize, mut ended: Vec<Ended>| {
        let (file, drill) = (&files[nth], &drills[nth]);
        for run in &mut ended {
            worst = worst.max(run.report.verdict);
            if is_single && !as_json {
                println!("{}", run.report.text());
                if run.busy_loop.is_some() {
                    println!("  to reproduce: {}", run.command(file));
                }
            } else if !is_single && run.is_fail() && run.busy_loop.is_none() {
                shrink(drill, options, run);
            }
        }
        match as_json {
            true => runs.append(&mut ended),
            false => println!("{}", summary(file, drill, &ended)),
        }
    };
    if is_single {
        for (nth, drill) in drills.iter().enumerate() {
            tell(nth, vec![one(drill, options, *seeds.start(), less.clone())]);
        }
    } else {
        all(&drills, options, |_| seeds.clone(), tell);
    }
    if as_json {
        println!("{}", serde_json::to_string_pretty(&runs)?);
    }
    Ok(worst.exit_code())
}

/// Runs a drill with the first seed.
pub(crate) fn first_seed(drill: &Drill, options: &Options) -> Report {
    let options = Options {
        short: true,
        ..options.clone()
    };
    one(drill, &options, 1, Reduction::default()).report
}

/// Keeps all processors busy with the seeds of one drill after the other. `tell` gets the runs of each drill when they
/// have ended, in the order of the drills and of the seeds. `seeds` must return equally many for each drill.
fn all(
    drills: &[Drill],
    options: &Options,
    seeds: impl Fn(usize) -> RangeInclusive<u64> + Sync,
    mut tell: impl FnMut(usize, Vec<Ended>),
) {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let each = seeds(0).count();
    let seeds_of = |nth| seeds(nth).map(move |seed| (nth, seed));
    let waiting = Mutex::new((0..drills.len()).flat_map(seeds_of));
    let next = || waiting.lock().next();
    let options = &quiet(options);
    let progress = ProgressBar::new((each * drills.len()) as u64);
    if let Ok(style) =
        ProgressStyle::with_template("{bar:30} {pos} of {len} seeds, {eta} left: {msg}")
    {
        progress.set_style(style);
    }
    std::thread::scope(|scope| {
        let (ends, arriving) = mpsc::channel();
        for ends in vec![ends; threads] {
            scope.spawn(move || {
                while let Some((nth, seed)) = next() {
                    let run = one(&drills[nth], options, seed, Reduction::default());
                    // An abandoned thread keeps this worker's core busy until the process exits.
                    let is_core_lost = run.busy_loop.is_some_and(|busy| busy.is_abandoned);
                    if ends.send((nth, run)).is_err() || is_core_lost {
                        break;
                    }
                }
            });
        }
        let mut ended: Vec<Vec<Ended>> = drills.iter().map(|_| Vec::new()).collect();
        for (nth, drill) in drills.iter().enumerate() {
            progress.set_message(escape(&drill.name));
            while ended[nth].len() < each
                && let Ok((of, run)) = arriving.recv()
            {
                ended[of].push(run);
                progress.inc(1);
            }
            ended[nth].sort_by_key(|run| run.seed);
            progress.suspend(|| tell(nth, std::mem::take(&mut ended[nth])));
        }
    });
    progress.finish_and_clear();
    if next().is_some() {
        eprintln!("the remaining seeds were not run: busy loops occupy every core");
    }
}

fn quiet(options: &Options) -> Options {
    Options {
        quiet: true,
        ..options.clone()
    }
}

/// Replaces a failed run by the smallest one that breaks the same rule.
fn shrink(drill: &Drill, options: &Options, run: &mut Ended) {
    let options = quiet(options);
    let (_, troubles) = variant::of_seed(drill, run.seed, &run.less);
    let rule = |run: &Ended| run.broken().map(|broken| broken.rule.clone());
    variant::shrink(troubles.len(), |less| {
        let smaller = one(drill, &options, run.seed, less.clone());
        let still_fails = rule(&smaller) == rule(run);
        if still_fails {
            *run = smaller;
        }
        still_fails
    });
}

/// One run, whatever comes of it. A panic of any simulated process fails it.
fn one(drill: &Drill, options: &Options, seed: u64, less: Reduction) -> Ended {
    let begun = Instant::now();
    let (drill, troubles) = variant::of_seed(drill, seed, &less);
    let options = Options {
        seed: Some(seed),
        troubles,
        ..options.clone()
    };
    // What goes wrong here is told when the trace cannot be written.
    let _ = std::fs::create_dir_all(&options.out);
    let inputs = (drill.clone(), options.clone());
    let simulate = move || {
        let (drill, options) = inputs;
        #[cfg(debug_assertions)]
        proto_ids::mutant::Mutant::set_for_thread(options.mutant);
        let ran = catch_unwind(AssertUnwindSafe(|| simulated(&drill, &options, seed)));
        (ran, scenarios_sim::panics())
    };
    // A thread of its own: a runtime cannot be started within another one.
    let ran = match scenarios_sim::watched(STANDSTILL_CPU_MAX, simulate) {
        Ok(ran) => ran,
        Err(busy) => return Ended::of_busy_loop(&drill, (seed, less), busy, begun.elapsed()),
    };
    let (ran, panics) = ran.unwrap_or_else(|panic| (Err(panic), Vec::new()));
    let (report, simulated, trace) = match ran {
        Ok(Ok((report, simulated, trace))) => (report, simulated, Some(trace)),
        Ok(Err(error)) => (Err(error), Duration::ZERO, None),
        Err(_) => (
            Err(anyhow!("the drill itself panicked")),
            Duration::ZERO,
            None,
        ),
    };
    let mut report = report.unwrap_or_else(|error| {
        let why = match error.downcast_ref::<Skipped>() {
            Some(skipped) => skipped.to_string(),
            None => format!("{error:#}"),
        };
        Report::could_not_run(&drill, options.short, why)
    });
    if let Some(first) = panics.first() {
        report.verdict = Verdict::Fail;
        report.judgements.push(Judgement {
            rule: "no panics".to_owned(),
            passed: false,
            finding: first.replace('\n', " "),
            evidence: panics,
            checker: Checker::Panic,
        });
    }
    if options.quiet && report.verdict == Verdict::Pass {
        let _ = std::fs::remove_dir_all(options.out.join(&drill.name));
        let _ = std::fs::remove_file(options.out.join(format!("{}.log", drill.name)));
    }
    Ended {
        seed,
        less,
        report,
        simulated,
        took: begun.elapsed(),
        trace,
        busy_loop: None,
    }
}

/// The report, if the drill could run; how much time passed in it; what happened.
type Ran = (anyhow::Result<Report>, Duration, TraceDigest);

fn simulated(drill: &Drill, options: &Options, seed: u64) -> anyhow::Result<Ran> {
    let run = scenarios_sim::run(seed, async {
        let begun = tokio::time::Instant::now();
        let name = format!("{}.trace", drill.name);
        let trace = (!options.quiet).then(|| options.out.join(name));
        let log = options.out.join(format!("{}.log", drill.name));
        let filter = std::env::var("RUST_LOG");
        // A step must see the same log whether one seed runs or many.
        let mut actions = drill.steps.iter().map(|step| &step.action);
        let reads_log = actions.any(|action| matches!(action, Action::ExpectLogged { .. }));
        let least = match options.quiet && !reads_log {
            true => "warn",
            false => "info",
        };
        let _logging = scenarios_sim::log_to(&log, filter.as_deref().unwrap_or(least))?;
        let simulation = Simulation::new(seed, trace.as_deref())?;
        let machine = Machine::Simulated {
            simulation: simulation.clone(),
            log,
        };
        let report = Box::pin(runner::run(machine, drill.clone(), options)).await;
        anyhow::Ok((report, begun.elapsed(), simulation.trace()))
    });
    run.map_err(anyhow::Error::from).flatten()
}

/// A line for all seeds, and two for each that did not pass.
fn summary(file: &Path, drill: &Drill, ended: &[Ended]) -> String {
    let took: Duration = ended.iter().map(|run| run.took).sum();
    let simulated: Duration = ended.iter().map(|run| run.simulated).sum();
    let bad: Vec<_> = ended
        .iter()
        .filter(|run| run.report.verdict != Verdict::Pass)
        .collect();
    let mut text = format!(
        "{}: {} of {} seeds passed, {:.0} simulated seconds in {:.1} s of real time",
        escape(&drill.name),
        ended.len() - bad.len(),
        ended.len(),
        simulated.as_secs_f64(),
        took.as_secs_f64(),
    );
    if let [run] = ended
        && let Some(trace) = run.trace
    {
        let TraceDigest { lines, digest } = trace;
        text.push_str(&format!("\n  trace: {lines} lines, digest {digest:016x}"));
    }
    for run in bad {
        let (word, why, command) = (
            run.report.verdict.word(),
            escape(&run.why()),
            run.command(file),
        );
        text.push_str(&format!("\n  {word}: {why}\n    {command}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use proto_ids::mutant::Mutant;

    use super::*;

    /// Two clusters, a switchover, and what the seed adds.
    const DRILL: &str = r#"
        name = "small"
        title = "A small drill"
        summary = "A switchover under a little load."
        [limits]
        loss = "none"
        [world]
        clusters = ["west", "east"]
        shards = 2
        store = "sqlite"
        [workload]
        orders_per_second = 2.0
        order_timers = ["200ms"]
        carts = 1
        cart_signals_per_second = 1.0
        workflow_pollers = 2
        activity_pollers = 1
        [short]
        time = 1.0
        rate = 1.0
        [[steps]]
        do = "run"
        for = "3s"
        [[steps]]
        do = "switchover"
        to = "east"
        max_pause = "5s"
        [[steps]]
        do = "run"
        for = "1s"
    "#;

    #[test]
    #[cfg(debug_assertions)]
    fn a_deliberate_defect_is_caught() {
        let dir = tempfile::tempdir().expect("a folder");
        let drill = Drill::parse(DRILL).expect("a drill");
        let ended = one(
            &drill,
            &options(dir.path(), Some(Mutant::TimerEarly)),
            2,
            Reduction::default(),
        );
        // Early timeouts can fail other checkers as well, and those may come first.
        let mut failed = ended.report.judgements.iter().filter(|j| !j.passed);
        assert!(
            ended.is_fail() && failed.any(|j| j.checker == crate::check::Checker::Timers),
            "{}",
            ended.why()
        );
    }

    pub(super) fn options(out: &Path, mutant: Option<Mutant>) -> Options {
        Options {
            mutant,
            ..Options::quiet_simulation(out.to_owned())
        }
    }

    #[test]
    fn a_seed_does_the_same_again_and_another_one_does_not() {
        let dir = tempfile::tempdir().expect("a folder");
        let drill = Drill::parse(DRILL).expect("a drill");
        let options = options(dir.path(), None);
        let traces = [2, 2, 3].map(|seed| {
            let run = one(&drill, &options, seed, Reduction::default());
            let report = &run.report;
            assert_eq!(report.verdict, Verdict::Pass, "{}", report.text());
            run.trace
        });
        assert!(traces[0].is_some_and(|trace| trace.lines > 1_000));
        // Without it tokio's own randomness cannot be set; see .cargo/config.toml.
        if cfg!(tokio_unstable) {
            assert_eq!(traces[0], traces[1]);
        }
        assert_ne!(traces[0], traces[2]);
    }

    #[test]
    fn a_busy_loop_fails_the_seed_and_prints_its_command() {
        let spin = async {
            loop {
                tokio::task::yield_now().await;
            }
        };
        let limit = Duration::from_millis(100);
        let stopped = scenarios_sim::watched(limit, || scenarios_sim::run::<()>(7, spin));
        let busy = stopped.expect_err("the watchdog fires");
        let drill = Drill::parse(DRILL).expect("a drill");
        let ended = Ended::of_busy_loop(&drill, (7, Reduction::default()), busy, limit);
        assert!(ended.is_fail() && ended.report.text().contains("busy loop"));
        let text = summary(Path::new("small.toml"), &drill, &[ended]);
        assert!(text.contains("busy loop"), "{text}");
        let command = "meridian drill run small.toml --simulate --seed 7";
        assert!(text.ends_with(command), "{text}");
    }

    #[test]
    fn interrupt_switchover_kills_the_cluster_at_the_given_step() {
        let text = r#"
            name = "interrupted"
            title = "t"
            summary = "s"
            limits = { loss = "none" }
            world = { shards = 1 }
            workload = { orders_per_second = 1.0, carts = 0, mix = ["echo"] }
            steps = [
              { do = "delay", by = "250ms" },
              { do = "interrupt_switchover", to = "east", max_pause = "5s", kill = "west", at = "hold" },
              { do = "start", cluster = "west" },
              { do = "expect_active", cluster = "west", within = "15s" },
              { do = "interrupt_switchover", to = "east", max_pause = "5s", kill = "west", at = "flip" },
              { do = "start", cluster = "west" },
              { do = "expect_active", cluster = "east", within = "15s" },
            ]
        "#;
        let unknown = text.replace("kill = \"west\"", "kill = \"north\"");
        assert!(Drill::parse(&unknown).is_err());
        let dir = tempfile::tempdir().expect("a folder");
        let drill = Drill::parse(text).expect("a drill");
        assert!(drill.steps[1].action.is_fault());
        let report = first_seed(&drill, &options(dir.path(), None));
        assert_eq!(report.verdict, Verdict::Pass, "{}", report.text());
        let kills = report
            .timeline
            .iter()
            .filter(|e| e.what.starts_with("killed"));
        assert_eq!(kills.count(), 2);
    }
}

//! `meridian drill mutants`: verifies that drills detect the deliberate defects of the server.
//!
//! A mutant is caught when the expected checker fails with the defect, and the control run (the
//! same drill and seed without the defect) passes.

mod outcome;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::atomic::{AtomicUsize, Ordering},
};

use anyhow::Context;
use parking_lot::Mutex;
use proto_ids::mutant::Mutant;
use serde::Deserialize;

use super::{Reduction, one, quiet};
use crate::{check::Checker, definition::Drill, report::Verdict, runner::Options};
use outcome::{Attempt, Outcome, Status};

/// The arguments of the command.
pub(crate) struct Request {
    /// The drills to search. If empty, each mutant runs the drill that `known` names.
    pub(crate) drills: Vec<PathBuf>,
    /// The mutants file.
    pub(crate) known: PathBuf,
    /// The names of the mutants to run; all if empty.
    pub(crate) mutants: Vec<String>,
    /// Seeds 1 to `seeds` are tried.
    pub(crate) seeds: u64,
    /// Continue after the first catch, to measure how many seeds catch the mutant.
    pub(crate) all_seeds: bool,
    pub(crate) as_json: bool,
}

/// One entry of the mutants file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    /// Relative to the mutants file.
    drill: PathBuf,
    /// The checker that must fail; any checker if absent.
    checker: Option<Checker>,
    /// A seed to try before the others.
    seed: Option<u64>,
}

type Drills = BTreeMap<PathBuf, Drill>;

/// One mutant, its remaining runs and its results so far.
struct Trial {
    mutant: Mutant,
    remaining: Box<dyn Iterator<Item = (PathBuf, u64)>>,
    outcome: Outcome,
}

/// Runs the mutants and prints the results. Exits with 1 unless every mutant is caught.
pub(crate) fn run(request: &Request, options: &Options) -> anyhow::Result<ExitCode> {
    let outcomes = evaluate(request, options)?;
    if request.as_json {
        println!("{}", serde_json::to_string_pretty(&outcomes)?);
    } else {
        for outcome in &outcomes {
            match request.drills.is_empty() {
                true => println!("{}", cluster_runtime::terminal::escape(&outcome.text())),
                false => println!("{}", outcome.file_entry()),
            }
        }
    }
    let is_caught = |outcome: &Outcome| outcome.status == Status::Caught;
    Ok(ExitCode::from(u8::from(!outcomes.iter().all(is_caught))))
}

fn evaluate(request: &Request, options: &Options) -> anyhow::Result<Vec<Outcome>> {
    let (mut trials, drills) = plan(request)?;
    run_with_defects(&mut trials, &drills, request.all_seeds, options);
    let mut outcomes: Vec<Outcome> = trials.into_iter().map(|trial| trial.outcome).collect();
    run_controls(&mut outcomes, &drills, options);
    Ok(outcomes)
}

/// Reads every file before the first run, so that a mistake is reported immediately.
fn plan(request: &Request) -> anyhow::Result<(Vec<Trial>, Drills)> {
    let mutants: Vec<Mutant> = match request.mutants.as_slice() {
        [] => Mutant::ALL.to_vec(),
        names => {
            let names: BTreeSet<&String> = names.iter().collect();
            let found = names.into_iter().map(|name| find(name));
            found.collect::<Result<_, _>>()?
        }
    };
    let known = match request.drills.is_empty() {
        true => read_entries(&request.known)?,
        false => BTreeMap::new(),
    };
    let (mut trials, mut drills) = (Vec::new(), Drills::new());
    for mutant in mutants {
        let entry = known.get(mutant.name());
        let files = entry.map_or_else(|| request.drills.clone(), |e| vec![e.drill.clone()]);
        for file in &files {
            if !drills.contains_key(file) {
                drills.insert(file.clone(), Drill::read(file)?);
            }
        }
        let first = entry.and_then(|entry| entry.seed);
        let others = (1..=request.seeds).filter(move |seed| Some(*seed) != first);
        let runs = move |seed| files.clone().into_iter().map(move |file| (file, seed));
        trials.push(Trial {
            mutant,
            remaining: Box::new(first.into_iter().chain(others).flat_map(runs)),
            outcome: Outcome::new(mutant, entry.and_then(|entry| entry.checker)),
        });
    }
    Ok((trials, drills))
}

fn read_entries(file: &Path) -> anyhow::Result<BTreeMap<String, Entry>> {
    let context = || format!("read {}", file.display());
    let text = std::fs::read_to_string(file).with_context(context)?;
    let mut entries: BTreeMap<String, Entry> = toml::from_str(&text).with_context(context)?;
    let folder = file.parent().unwrap_or(Path::new(""));
    for (name, entry) in &mut entries {
        find(name).with_context(context)?;
        entry.drill = folder.join(&entry.drill);
    }
    Ok(entries)
}

/// Runs in rounds. Each round tries the next seeds of every mutant that is not caught yet.
fn run_with_defects(trials: &mut [Trial], drills: &Drills, all_seeds: bool, options: &Options) {
    let is_open = |trial: &Trial| all_seeds || trial.outcome.status != Status::Caught;
    loop {
        let open = trials.iter().filter(|trial| is_open(trial)).count();
        let runs_per_trial = threads().div_ceil(open.max(1));
        let mut jobs = Vec::new();
        for (nth, trial) in trials.iter_mut().enumerate() {
            if is_open(trial) {
                let runs = trial.remaining.by_ref().take(runs_per_trial);
                jobs.extend(runs.map(|run| (nth, trial.mutant, run)));
            }
        }
        if jobs.is_empty() {
            return;
        }
        let attempts = in_parallel(&jobs, |(_, mutant, (file, seed))| {
            attempt(Some(*mutant), (file, &drills[file]), *seed, options)
        });
        for ((nth, ..), attempt) in jobs.iter().zip(attempts) {
            // Runs after the first catch are dropped, so the number of cores changes no result.
            if is_open(&trials[*nth]) {
                trials[*nth].outcome.record(attempt);
            }
        }
    }
}

/// Repeats every catching run without the defect. Mutants that share a drill and a seed share the
/// control run.
fn run_controls(outcomes: &mut [Outcome], drills: &Drills, options: &Options) {
    let catches = outcomes.iter().flat_map(Outcome::catches);
    let jobs: BTreeSet<(PathBuf, u64)> = catches.map(|run| (run.drill.clone(), run.seed)).collect();
    let controls = in_parallel(&Vec::from_iter(jobs), |(file, seed)| {
        attempt(None, (file, &drills[file]), *seed, options)
    });
    for control in controls.iter().filter(|run| run.verdict != Verdict::Pass) {
        for outcome in outcomes.iter_mut() {
            outcome.record_failed_control(control);
        }
    }
}

/// Runs one seed and prints a progress line. Each mutant has its own output folder, because
/// concurrent runs of one drill and seed would overwrite each other's logs.
fn attempt(
    mutant: Option<Mutant>,
    (file, drill): (&Path, &Drill),
    seed: u64,
    options: &Options,
) -> Attempt {
    let label = mutant.map_or("control", Mutant::name);
    let options = Options {
        mutant,
        out: options.out.join(label),
        ..quiet(options)
    };
    let ended = one(drill, &options, seed, Reduction::default());
    let attempt = Attempt::new(file, seed, ended.report);
    let (name, seconds) = (&drill.name, ended.took.as_secs_f64());
    eprintln!(
        "{label}: {name} --seed {seed}: {} ({seconds:.1} s)",
        attempt.summary()
    );
    attempt
}

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Runs the jobs in one thread per core, and returns the results in the order of the jobs.
fn in_parallel<J: Sync, T: Send>(jobs: &[J], run: impl Fn(&J) -> T + Sync) -> Vec<T> {
    let (next, done) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    std::thread::scope(|scope| {
        for _ in 0..threads() {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(job) = jobs.get(at) else { return };
                    let ended = run(job);
                    done.lock().insert(at, ended);
                }
            });
        }
    });
    done.into_inner().into_values().collect()
}

fn find(name: &str) -> anyhow::Result<Mutant> {
    let found = Mutant::ALL.iter().find(|mutant| mutant.name() == name);
    found.copied().with_context(|| {
        let known: Vec<_> = Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
        format!(
            "unknown mutant {name:?}; the mutants are {}",
            known.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::{super::tests::options, *};

    /// One cluster and a few workflows with timers.
    const DRILL: &str = r#"
        name = "timers"
        title = "t"
        summary = "s"
        limits = {}
        world = { clusters = ["west"], shards = 1 }
        workload = { orders_per_second = 4.0, order_timers = ["1s"], carts = 0, mix = ["echo"] }
        short = { time = 1.0, rate = 1.0 }
        [[steps]]
        do = "start_timers"
        cluster = "west"
        count = 3
        shortest = "1s"
        longest = "2s"
    "#;

    /// Runs the mutant `timer-early` on one seed, with this entry in the mutants file.
    fn check(drill: &str, entry: &str) -> anyhow::Result<Outcome> {
        let dir = tempfile::tempdir()?;
        std::fs::write(dir.path().join("timers.toml"), drill)?;
        let known = dir.path().join("mutants.toml");
        std::fs::write(&known, entry)?;
        let request = Request {
            drills: Vec::new(),
            known,
            mutants: vec!["timer-early".to_owned()],
            seeds: 1,
            all_seeds: false,
            as_json: false,
        };
        Ok(evaluate(&request, &options(dir.path(), None))?.remove(0))
    }

    fn expecting(checker: &str) -> String {
        format!("timer-early = {{ drill = 'timers.toml', checker = '{checker}' }}")
    }

    #[test]
    fn only_the_expected_checker_catches_a_mutant() {
        let caught = check(DRILL, &expecting("timers")).expect("runs");
        assert_eq!(caught.status, Status::Caught, "{}", caught.text());
        let missed = check(DRILL, &expecting("queries")).expect("runs");
        assert_eq!(missed.status, Status::Missed);
        assert!(missed.text().contains("failed instead: timers"));
    }

    #[test]
    fn a_drill_that_also_fails_without_the_defect_catches_nothing() {
        let failing = format!("{DRILL}\n[[steps]]\ndo = 'expect_logged'\ntext = 'never logged'");
        let outcome = check(&failing, &expecting("timers")).expect("runs");
        assert_eq!(outcome.status, Status::ControlFailed);
        assert!(outcome.text().contains("timers.toml --simulate --seed 1"));
    }

    #[test]
    fn an_entry_with_a_seed_and_no_checker_tries_that_seed_first() {
        let entry = "timer-early = { drill = 'timers.toml', seed = 54 }";
        let outcome = check(DRILL, entry).expect("runs");
        assert_eq!(outcome.status, Status::Caught);
        assert_eq!(outcome.catches().next().map(|run| run.seed), Some(54));
    }

    #[test]
    fn a_missing_entry_is_a_miss_and_an_unknown_checker_is_an_error() {
        assert_eq!(check(DRILL, "").expect("runs").status, Status::Missed);
        let error = check(DRILL, &expecting("timer")).expect_err("rejected");
        assert!(format!("{error:#}").contains("`timers`"), "{error:#}");
    }

    #[test]
    fn every_mutant_has_a_drill_and_a_checker() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("mutants.toml");
        let entries = read_entries(&file).expect("the mutants file");
        for (name, entry) in &entries {
            Drill::read(&entry.drill).expect("a drill");
            assert!(entry.checker.is_some(), "{name} names no checker");
            assert_eq!(entry.seed, None, "{name} must not depend on one seed");
        }
        assert_eq!(entries.len(), Mutant::ALL.len());
    }
}

//! `meridian drill random`: runs the drill that each seed draws, and shrinks those that fail.
//!
//! Every run parses the text that a failure prints, so the printed file reproduces the failure.

mod automatic;
mod grey;
mod moves;
mod outline;

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context;
use cluster_runtime::terminal::escape;
use serde::Serialize;

use super::{Ended, Reduction, all, one};
use crate::{
    definition::Drill,
    report::{Report, Verdict},
    runner::Options,
};
use outline::{MOVE_SEEDS, Outline};

/// A property that only some random drills have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Shape {
    /// Two synchronous clusters with automatic failover.
    Witness,
    /// The same, with faults that leave a cluster running but partly broken.
    Grey,
    /// Three clusters.
    ThreeClusters,
    /// A namespace with a continuous backup.
    Backup,
    /// A task queue with concurrency limits.
    Limits,
    /// Four clusters, and interrupted moves between two pairs of them.
    Move,
}

/// The result of one seed.
#[derive(Serialize)]
struct SeedResult {
    seed: u64,
    /// Of the shrunk drill, if the seed failed.
    report: Report,
    /// Unset if the seed passed.
    failure: Option<Failure>,
}

#[derive(Serialize)]
struct Failure {
    /// The first failed check, or why the drill could not run.
    reason: String,
    /// The text of the shrunk drill.
    drill: String,
    /// Where that text is saved.
    file: PathBuf,
    /// The command that reproduces the failure.
    command: String,
}

/// Returns the drill file that a seed draws.
pub(crate) fn drill_file(seed: u64) -> String {
    Outline::draw(seed).text()
}

/// Returns the seeds from `first` on whose drills have the shape, or all of them.
pub(crate) fn seeds_from(first: u64, shape: Option<Shape>) -> impl Iterator<Item = u64> {
    let first = match shape {
        Some(Shape::Move) => first | MOVE_SEEDS,
        _ => first,
    };
    (first..=u64::MAX).filter(move |seed| shape.is_none_or(|shape| Outline::draw(*seed).has(shape)))
}

/// Runs the drill of each seed, and prints the results.
pub(crate) fn run(seeds: &[u64], options: &Options, as_json: bool) -> anyhow::Result<ExitCode> {
    let out = &options.out;
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let drills = seeds.iter().map(|seed| Drill::parse(&drill_file(*seed)));
    let drills = drills.collect::<anyhow::Result<Vec<_>>>()?;
    let mut results = Vec::new();
    let conclude = |nth: usize, runs: Vec<Ended>| {
        for run in runs {
            let (seed, verdict, count) = (run.seed, run.report.verdict.word(), seeds.len());
            eprintln!("[{}/{count}] seed {seed}: {verdict}", nth + 1);
            let result = SeedResult::of(Outline::draw(seed), run, options);
            if let (false, Ok(Some(failure))) = (as_json, result.as_ref().map(|r| &r.failure)) {
                let (reason, drill) = (escape(&failure.reason), &failure.drill);
                println!("{drill}\n{verdict}: {reason}\n    {}\n", failure.command);
            }
            results.push(result);
        }
    };
    all(&drills, options, |nth| seeds[nth]..=seeds[nth], conclude);
    let results = results.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    if as_json {
        println!("{}", serde_json::to_string_pretty(&results)?);
    } else {
        let passed = results.iter().filter(|r| r.failure.is_none()).count();
        println!("{passed} of {} random drills passed", seeds.len());
    }
    let worst = results.iter().map(|result| result.report.verdict).max();
    Ok(worst.unwrap_or(Verdict::CouldNotRun).exit_code())
}

impl SeedResult {
    /// Shrinks and saves the drill of a run that did not pass.
    fn of(outline: Outline, mut run: Ended, options: &Options) -> anyhow::Result<Self> {
        let (seed, mut failure) = (run.seed, None);
        if run.report.verdict != Verdict::Pass {
            let drill = shrink(outline, &mut run, options).text();
            let file = options.out.join(format!("random-{seed}.toml"));
            std::fs::write(&file, &drill)
                .with_context(|| format!("cannot write {}", file.display()))?;
            failure = Some(Failure {
                reason: run.why(),
                command: run.command(&file),
                drill,
                file,
            });
        }
        Ok(Self {
            seed,
            report: run.report,
            failure,
        })
    }
}

/// Returns the smallest outline that fails the same check first, and replaces `run` by its run.
fn shrink(outline: Outline, run: &mut Ended, options: &Options) -> Outline {
    // Each repetition of a busy loop could occupy a core for good.
    let broken = run.broken().filter(|_| run.busy_loop.is_none());
    let Some(rule) = broken.map(|broken| broken.rule.clone()) else {
        return outline;
    };
    let (seed, mut attempts) = (run.seed, 0);
    // The reports of the attempts must not replace the report of the original failure.
    let options = Options {
        out: options.out.join(format!("random-{seed}-shrinking")),
        ..options.clone()
    };
    let smallest = outline.shrink(|smaller| {
        let Ok(drill) = Drill::parse(&smaller.text()) else {
            return false;
        };
        attempts += 1;
        let steps = drill.steps.len();
        eprintln!("  shrinking seed {seed}: attempt {attempts}, with {steps} steps");
        let attempt = one(&drill, &options, seed, Reduction::default());
        let still_fails = attempt.broken().is_some_and(|broken| broken.rule == rule);
        if still_fails {
            *run = attempt;
        }
        still_fails
    });
    // Ignore the error: a leftover folder does not change the result.
    let _ = std::fs::remove_dir_all(&options.out);
    smallest
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use proto_ids::mutant::Mutant;

    use super::{super::tests::options, *};

    #[test]
    fn the_saved_file_reproduces_the_failure() {
        let dir = tempfile::tempdir().expect("a folder");
        let options = options(dir.path(), Some(Mutant::TimerEarly));
        let run = |drill: &Drill| one(drill, &options, 2, Reduction::default());
        let outline = Outline::draw(2).shrink(|_| true);
        let first = run(&Drill::parse(&outline.text()).expect("a drill"));
        let result = SeedResult::of(outline, first, &options).expect("a result");
        let failure = result.failure.expect("the defect is detected");
        assert!(failure.command.ends_with(" --simulate --seed 2"));
        let again = run(&Drill::read(&failure.file).expect("a drill"));
        assert!(again.is_fail());
        if cfg!(tokio_unstable) {
            assert_eq!(again.why(), failure.reason);
        }
    }
}

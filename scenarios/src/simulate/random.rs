//! `meridian drill random`: runs the drill that each seed draws, and shrinks those that fail.
//!
//! Every run parses the text that a failure prints, so the printed file reproduces the failure.

mod outline;

use std::{ops::RangeInclusive, path::PathBuf, process::ExitCode};

use anyhow::Context;
use cluster_runtime::terminal::escape;
use serde::Serialize;

use super::{Ended, Reduction, all, one};
use crate::{
    definition::Drill,
    report::{Report, Verdict},
    runner::Options,
};
use outline::Outline;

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

/// Runs the drill of each seed, and prints the results.
pub(crate) fn run(
    seeds: RangeInclusive<u64>,
    options: &Options,
    as_json: bool,
) -> anyhow::Result<ExitCode> {
    let out = &options.out;
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let seeds: Vec<_> = seeds.collect();
    let drills = seeds.iter().map(|seed| Drill::parse(&drill_file(*seed)));
    let drills = drills.collect::<anyhow::Result<Vec<_>>>()?;
    let mut results = Vec::new();
    let conclude = |nth: usize, runs: Vec<Ended>| {
        for run in runs {
            let (seed, verdict, count) = (run.seed, run.report.verdict.word(), seeds.len());
            eprintln!("[{}/{count}] seed {seed}: {verdict}", nth + 1);
            let result = SeedResult::of(run, options);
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
    fn of(mut run: Ended, options: &Options) -> anyhow::Result<Self> {
        let (seed, mut failure) = (run.seed, None);
        if run.report.verdict != Verdict::Pass {
            let drill = shrink(&mut run, options)?.text();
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

/// Reduces the drill of `run` until every further reduction passes the check that `run` failed.
/// Replaces `run` by the run of the returned outline.
fn shrink(run: &mut Ended, options: &Options) -> anyhow::Result<Outline> {
    let (seed, mut smallest) = (run.seed, Outline::draw(run.seed));
    // Each repetition of a busy loop could occupy a core for good.
    let broken = run.broken().filter(|_| run.busy_loop.is_none());
    let Some(rule) = broken.map(|broken| broken.rule.clone()) else {
        return Ok(smallest);
    };
    // The reports of the attempts must not replace the report of the original failure.
    let options = Options {
        out: options.out.join(format!("random-{seed}-shrinking")),
        ..options.clone()
    };
    let mut reductions = smallest.reductions();
    let (mut next, mut untried) = (0, reductions.len());
    while untried > 0 {
        next %= reductions.len();
        let drill = Drill::parse(&reductions[next].text())?;
        let steps = drill.steps.len();
        eprintln!(
            "  shrinking seed {seed}: trying {steps} steps; {untried} reductions are untried"
        );
        let attempt = one(&drill, &options, seed, Reduction::default());
        if attempt.broken().is_some_and(|broken| broken.rule == rule) {
            (*run, smallest) = (attempt, reductions.swap_remove(next));
            reductions = smallest.reductions();
            untried = reductions.len();
        } else {
            (next, untried) = (next + 1, untried - 1);
        }
    }
    // Ignore the error: a leftover folder does not change the result.
    let _ = std::fs::remove_dir_all(&options.out);
    Ok(smallest)
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use proto_ids::mutant::Mutant;

    use super::{super::tests::options, *};

    #[test]
    fn a_failure_shrinks_to_a_file_that_reproduces_it() {
        let dir = tempfile::tempdir().expect("a folder");
        let options = options(dir.path(), Some(Mutant::TimerEarly));
        let seed = (1..100).min_by_key(|seed| Outline::draw(*seed).reductions().len());
        let seed = seed.expect("a seed");
        let run = |drill: &Drill| one(drill, &options, seed, Reduction::default());
        let original = Drill::parse(&drill_file(seed)).expect("a drill");
        let result = SeedResult::of(run(&original), &options).expect("a result");
        let failure = result.failure.expect("the defect is detected");
        let shrunk = Drill::read(&failure.file).expect("a drill");
        assert!(shrunk.steps.len() < original.steps.len());
        let again = run(&shrunk);
        assert!(again.is_fail());
        if cfg!(tokio_unstable) {
            assert_eq!(again.why(), failure.reason);
        }
    }
}

//! `cargo xtask soak`: runs new seeds over random drills and all drills that can be simulated, on a
//! build with debug assertions.
//!
//! The first seed is the current time in microseconds since the Unix epoch, and the others follow
//! it. A run takes far longer than a microsecond, so a later soak starts beyond every seed of an
//! earlier one. The seed alone selects the drill, so `--first-seed` repeats a soak.
//!
//! Each run is a process of its own, so a crash or a busy loop affects no other run.

use std::{
    collections::BTreeSet,
    num::NonZero,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Output},
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::Context;
use clap::{Parser, ValueEnum};
use serde::{Deserialize, Serialize};

/// The folders below `scenarios` that contain drills.
const DRILL_FOLDERS: [&str; 3] = ["drills", "simulated", "field"];

/// Stands for `meridian drill random` in a list of drill files.
const RANDOM: &str = "random";

/// A soak over all drills runs one random drill after this many files.
const FILES_PER_RANDOM: usize = 3;

/// Run new seeds over random drills and all drills that can be simulated.
///
/// Builds the `simulation` profile, unless MERIDIAN_BIN names a binary with debug assertions.
/// Exit code 0: all runs passed, 1: a run did not pass, 2: the soak could not start.
#[derive(Debug, Parser)]
#[command(name = "soak", bin_name = "cargo xtask soak")]
pub struct Arguments {
    /// The total number of runs. By default, a quarter of them are random drills.
    #[arg(long)]
    seeds: NonZero<u64>,
    /// The first seed, to repeat an earlier soak. The default is the current time in microseconds.
    #[arg(long)]
    first_seed: Option<u64>,
    /// The number of concurrent runs. The default is the number of cores.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// The folder for the reports, logs and traces of failed runs.
    #[arg(long, default_value = "drill-reports/soak")]
    out: PathBuf,
    /// The format of the result. Progress goes to standard error.
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
    /// Run only these drill files. The word `random` stands for a random drill.
    drills: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// Text.
    Table,
    /// One JSON document.
    Json,
}

#[derive(Debug, Serialize)]
struct Summary {
    first_seed: u64,
    runs: u64,
    passed: u64,
    /// How many drills the runs were spread over.
    drills: usize,
    failures: Vec<Failure>,
}

#[derive(Debug, Serialize)]
struct Failure {
    drill: PathBuf,
    seed: u64,
    reason: String,
    /// The shell command that repeats the run.
    command: String,
    /// The folder with the report and the log, and the trace or the shrunk random drill.
    out: PathBuf,
}

/// An element of the output of `meridian drill list --output json`.
#[derive(Deserialize)]
struct ListedDrill {
    file: PathBuf,
    can_simulate: bool,
}

/// Runs the soak and prints its result.
pub fn run(root: &Path, arguments: &Arguments) -> ExitCode {
    let printed = soak(root, arguments).and_then(|summary| {
        match arguments.output {
            Format::Table => println!("{}", summary.text()),
            Format::Json => println!("{}", serde_json::to_string_pretty(&summary)?),
        }
        Ok(ExitCode::from(u8::from(!summary.failures.is_empty())))
    });
    printed.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn soak(root: &Path, arguments: &Arguments) -> anyhow::Result<Summary> {
    for drill in &arguments.drills {
        let exists = drill == Path::new(RANDOM) || drill.is_file();
        anyhow::ensure!(exists, "{} is not a file", drill.display());
    }
    let binary = match std::env::var_os("MERIDIAN_BIN") {
        Some(binary) => PathBuf::from(binary),
        None => build(root)?,
    };
    require_assertions(&binary)?;
    let drills = match arguments.drills.is_empty() {
        true => with_random(&list_drills(root, &binary)?),
        false => arguments.drills.clone(),
    };
    let first_seed = match arguments.first_seed {
        Some(seed) => seed,
        None => u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_micros())?,
    };
    let runs = arguments.seeds.get();
    anyhow::ensure!(
        first_seed.checked_add(runs - 1).is_some(),
        "the last seed would be greater than {}; lower --first-seed",
        u64::MAX
    );
    let out = &arguments.out;
    std::fs::create_dir_all(out).with_context(|| format!("create {}", out.display()))?;
    let count = drills.iter().collect::<BTreeSet<_>>().len();
    eprintln!("{runs} runs over {count} drills; to repeat them, add --first-seed {first_seed}");
    let failures = run_seeds(&binary, &drills, first_seed, arguments);
    Ok(Summary {
        first_seed,
        runs,
        passed: runs - failures.len() as u64,
        drills: count,
        failures,
    })
}

/// Builds the `simulation` profile and returns the path of the binary.
fn build(root: &Path) -> anyhow::Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let status = Command::new(cargo)
        .args(["build", "--profile", "simulation", "--package", "meridian"])
        .current_dir(root)
        .status()
        .context("run cargo")?;
    anyhow::ensure!(
        status.success(),
        "the build of the simulation profile failed"
    );
    let mut metadata = cargo_metadata::MetadataCommand::new();
    let target = metadata
        .current_dir(root)
        .no_deps()
        .exec()?
        .target_directory;
    Ok(target.join("simulation/meridian").into())
}

fn execute(command: &mut Command) -> anyhow::Result<Output> {
    let output = command.output();
    output.with_context(|| format!("run {}", command.get_program().display()))
}

/// Only a build with debug assertions has the command `drill mutants`.
fn require_assertions(binary: &Path) -> anyhow::Result<()> {
    let help = execute(Command::new(binary).args(["drill", "mutants", "--help"]))?;
    anyhow::ensure!(
        help.status.success(),
        "{} was built without debug assertions (it has no `drill mutants` command). \
         Unset MERIDIAN_BIN, or point it to the result of `cargo build --profile simulation`",
        binary.display()
    );
    Ok(())
}

fn list_drills(root: &Path, binary: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let current = std::env::current_dir()?;
    let mut drills = Vec::new();
    for folder in DRILL_FOLDERS {
        let folder = root.join("scenarios").join(folder);
        let folder = folder.strip_prefix(&current).unwrap_or(&folder);
        let mut list = Command::new(binary);
        let list = execute(list.args(["drill", "list", "--output", "json"]).arg(folder))?;
        anyhow::ensure!(
            list.status.success(),
            "{} cannot list the drills in {}; it may be older than this checkout: {}",
            binary.display(),
            folder.display(),
            String::from_utf8_lossy(&[list.stderr, list.stdout].concat()).trim()
        );
        let listed: Vec<ListedDrill> = serde_json::from_slice(&list.stdout)?;
        let simulated = listed.into_iter().filter(|drill| drill.can_simulate);
        drills.extend(simulated.map(|drill| drill.file));
    }
    anyhow::ensure!(!drills.is_empty(), "no drill can be simulated");
    Ok(drills)
}

fn with_random(files: &[PathBuf]) -> Vec<PathBuf> {
    let groups = files.chunks(FILES_PER_RANDOM);
    groups
        .flat_map(|files| files.iter().cloned().chain([RANDOM.into()]))
        .collect()
}

/// Runs the seeds concurrently, prints a progress line for each, and returns the failures.
fn run_seeds(
    binary: &Path,
    drills: &[PathBuf],
    first_seed: u64,
    arguments: &Arguments,
) -> Vec<Failure> {
    let cores = || std::thread::available_parallelism().ok();
    let jobs = arguments.jobs.or_else(cores).map_or(1, usize::from);
    let (runs, next, started) = (arguments.seeds.get(), &AtomicU64::new(0), Instant::now());
    let mut failures = Vec::new();
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for sender in vec![sender; jobs] {
            scope.spawn(move || {
                let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                for seed in indexes.take_while(|n| *n < runs).map(|n| first_seed + n) {
                    let drill = &drills[(seed % drills.len() as u64) as usize];
                    let failure = run_seed(binary, drill, seed, &arguments.out);
                    // The receiver lives until every sender is dropped.
                    let _ = sender.send((drill, seed, failure));
                }
            });
        }
        for (done, (drill, seed, failure)) in (1u64..).zip(results) {
            let minutes_left =
                started.elapsed().as_secs_f64() / 60.0 / done as f64 * (runs - done) as f64;
            let progress = format!("[{done}/{runs}, {minutes_left:.0} min left]");
            match &failure {
                None => eprintln!("{progress} PASS {} --seed {seed}", drill.display()),
                Some(failure) => eprintln!("{progress} {}", failure.text()),
            }
            failures.extend(failure);
        }
    });
    failures.sort_by_key(|failure| failure.seed);
    failures
}

/// Runs one seed. The output folder is kept only if the run does not pass.
fn run_seed(binary: &Path, drill: &Path, seed: u64, out: &Path) -> Option<Failure> {
    let out = out.join(seed.to_string());
    let mut command = Command::new(binary);
    match drill == Path::new(RANDOM) {
        true => command.args(["drill", "random"]),
        false => command.args(["drill", "run"]).arg(drill).arg("--simulate"),
    };
    command.args(["--seed", &seed.to_string()]);
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<String> = words.map(|word| quote(&word.to_string_lossy())).collect();
    let reason = match execute(command.args(["--output", "json", "--out"]).arg(&out)) {
        Ok(output) if output.status.success() => {
            // A leftover folder does not change the result.
            let _ = std::fs::remove_dir_all(&out);
            return None;
        }
        Ok(output) => reported_reason(&output.stdout).unwrap_or_else(|| crash_reason(&output)),
        Err(error) => format!("{error:#}"),
    };
    Some(Failure {
        drill: drill.to_owned(),
        seed,
        reason,
        command: words.join(" "),
        out,
    })
}

/// Returns the first failed checker of the report, or the reason why the drill could not run.
fn reported_reason(stdout: &[u8]) -> Option<String> {
    let runs: serde_json::Value = serde_json::from_slice(stdout).ok()?;
    let report = &runs[0]["report"];
    let mut results = report["judgements"].as_array()?.iter();
    Some(match results.find(|result| result["passed"] == false) {
        Some(failed) => {
            let (rule, finding) = (failed["rule"].as_str()?, failed["finding"].as_str()?);
            format!("{rule}: {finding}")
        }
        None => format!("could not run: {}", report["reason"].as_str()?),
    })
}

fn crash_reason(output: &Output) -> String {
    let printed = [output.stderr.as_slice(), &output.stdout].concat();
    let printed = String::from_utf8_lossy(&printed);
    let lines: Vec<&str> = printed.lines().map(str::trim).collect();
    let last = lines[lines.len().saturating_sub(5)..].join(" ");
    format!("no report ({}): {last}", output.status)
}

/// Quotes a word for a POSIX shell if it needs it.
fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    match word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

impl Summary {
    fn text(&self) -> String {
        let mut lines: Vec<String> = self.failures.iter().map(Failure::text).collect();
        lines.push(format!(
            "{} of {} runs passed; the first seed was {}",
            self.passed, self.runs, self.first_seed
        ));
        lines.join("\n")
    }
}

impl Failure {
    fn text(&self) -> String {
        format!("FAIL {}\n    {}", self.reason, self.command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_without_the_mutants_command_is_refused() {
        let error = require_assertions(Path::new("false")).expect_err("refused");
        assert!(error.to_string().contains("without debug assertions"));
    }

    #[test]
    fn every_fourth_seed_runs_a_random_drill() {
        let arguments = Arguments::parse_from(["soak", "--seeds", "4"]);
        let drills = with_random(&["a.toml", "b.toml", "c.toml"].map(PathBuf::from));
        let failures = run_seeds(Path::new("false"), &drills, 100, &arguments);
        assert!(failures[2].command.contains("c.toml"));
        assert_eq!(failures[3].command, "false drill random --seed 103");
    }

    #[test]
    fn each_seed_runs_once_and_each_failure_has_a_command() {
        let arguments = Arguments::parse_from(["soak", "--seeds", "5", "--jobs", "3"]);
        let drills = ["a.toml", "it's b.toml"].map(PathBuf::from);
        // Every run of `false` ends without a report, like a crash.
        let failures = run_seeds(Path::new("false"), &drills, 101, &arguments);
        let commands: Vec<&str> = failures.iter().map(|f| f.command.as_str()).collect();
        assert_eq!(
            commands,
            [
                r"false drill run 'it'\''s b.toml' --simulate --seed 101",
                "false drill run a.toml --simulate --seed 102",
                r"false drill run 'it'\''s b.toml' --simulate --seed 103",
                "false drill run a.toml --simulate --seed 104",
                r"false drill run 'it'\''s b.toml' --simulate --seed 105",
            ]
        );
        assert!(failures[0].reason.contains("exit status: 1"));
    }
}

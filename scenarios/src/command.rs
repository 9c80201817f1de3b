//! `meridian drill`: runs drill files, lists them, checks them.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context;
use clap::{Args, Subcommand, ValueEnum};
use cluster_runtime::terminal::{escape, escape_block};
use futures::future::LocalBoxFuture;

use crate::{
    definition::{Drill, Store, built_in},
    live::LiveArgs,
    report::{Report, Verdict},
    runner::{self, Options},
    simulate,
    world::{Machine, Skipped},
};

/// Disaster-recovery drills on real processes of this same binary.
#[derive(Args, Clone, Debug)]
pub struct DrillArgs {
    #[command(subcommand)]
    verb: Verb,
}

impl DrillArgs {
    /// Whether it reads files and prints, and starts nothing.
    pub fn only_reads(&self) -> bool {
        matches!(
            self.verb,
            Verb::List { .. } | Verb::Check { .. } | Verb::Random { print: true, .. }
        )
    }
}

#[derive(Subcommand, Clone, Debug)]
enum Verb {
    /// Run drills in order. Exits with 0 if all passed, 1 if one failed, and 2 if one could not
    /// run.
    Run {
        /// Drill files, or names from `meridian drill list`.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Run the short form: the same steps and checks, with less time and less load.
        #[arg(long)]
        short: bool,
        /// Run every cluster on this database instead of the one in the drill file.
        #[arg(long, value_enum, conflicts_with = "simulate")]
        store: Option<Store>,
        /// Directory for reports, logs and recorded calls. Each drill gets a subdirectory.
        #[arg(long, default_value = "drill-reports")]
        out: PathBuf,
        /// Output format. Progress goes to standard error.
        #[arg(long, short, value_enum, default_value = "table")]
        output: Output,
        /// Run the short form in a deterministic simulation. It takes seconds instead of minutes,
        /// and a seed determines every random choice.
        #[arg(long)]
        simulate: bool,
        /// With `--simulate`: number of consecutive seeds to run, starting at `--seed`.
        #[arg(long, requires = "simulate", default_value_t = 1)]
        seeds: u64,
        /// With `--simulate`: seed to run. The same seed reproduces the same run, unless the command
        /// warns that this build cannot.
        #[arg(long, requires = "simulate", default_value_t = 1)]
        seed: u64,
        /// With `--seed`: comma-separated numbers of injected faults to skip.
        #[arg(
            long,
            requires = "seed",
            conflicts_with = "seeds",
            value_delimiter = ','
        )]
        without: Vec<usize>,
        /// With `--seed`: fraction of the load to apply, such as 0.5.
        #[arg(long, requires = "seed", conflicts_with = "seeds", default_value_t = 1.0, value_parser = part)]
        load: f64,
        /// With `--seed`: fraction of each `run` step's duration to use, such as 0.5.
        #[arg(long, requires = "seed", conflicts_with = "seeds", default_value_t = 1.0, value_parser = part)]
        time: f64,
        /// Keep the clusters' data files.
        #[arg(long)]
        keep: bool,
        /// Worker program to run for each cluster instead of the built-in worker.
        #[arg(long)]
        worker: Option<String>,
        #[command(flatten)]
        live: Box<LiveArgs>,
    },
    /// Let your test workers replay a copy of a namespace's open runs, in the standby.
    ///
    /// The copy is a new namespace, in which no activity, timer, child workflow, callback, Nexus
    /// call or schedule runs. Start the workers for it when the command names it. The report lists
    /// the runs that replayed or failed, and the task queues without a worker. The copy is then
    /// removed, also after an interruption.
    ///
    /// Exits with 0 if every run replayed, 1 if one failed or had no worker, and 2 if the rehearsal
    /// could not run or had nothing to replay. See docs/guides/rehearse.md.
    ///
    /// Example: `meridian drill rehearse --address east:7233 --namespace orders`
    Rehearse(Box<cluster_cli::RehearseArgs>),
    /// Generate drills from seeds, and run them in simulation.
    ///
    /// A seed determines the clusters, the workload, and a sequence of partitions, kills, restores,
    /// switchovers and forced failovers. A drill that fails is shrunk, printed and saved. The exit
    /// codes are those of `drill run`.
    Random {
        /// First seed.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Number of consecutive seeds to run.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100_000))]
        seeds: u64,
        /// Skip the seeds that draw another kind of drill. They do not count towards `--seeds`.
        #[arg(long, value_enum, value_name = "KIND")]
        only: Option<simulate::random::Shape>,
        /// Print the drill file of `--seed` instead of running it.
        #[arg(long, conflicts_with_all = ["seeds", "only", "out", "output"])]
        print: bool,
        /// Directory for the files of the drills that fail.
        #[arg(long, default_value = "drill-reports")]
        out: PathBuf,
        /// Output format. Progress goes to standard error.
        #[arg(long, short, value_enum, default_value = "table")]
        output: Output,
    },
    /// Verify that simulated drills detect deliberately injected server bugs (mutants). Only
    /// builds with debug assertions have this command.
    ///
    /// A mutant is caught if the expected checker fails with the bug, and the same drill and seed
    /// pass without it. Exits with 1 unless every mutant is caught.
    #[cfg(debug_assertions)]
    Mutants {
        /// Drills to search for seeds that detect the mutants. Without any, runs the drills in
        /// --known.
        drills: Vec<PathBuf>,
        /// File that lists, for each mutant, the drill that detects it and the checker that must fail.
        #[arg(long, default_value = "scenarios/mutants.toml")]
        known: PathBuf,
        /// Mutant to run. Can be repeated. Defaults to all mutants.
        #[arg(long = "mutant")]
        mutants: Vec<String>,
        /// Number of seeds to try for each mutant.
        #[arg(long, default_value_t = 10)]
        seeds: u64,
        /// Continue after the first catch, to measure how many of the seeds catch each mutant.
        #[arg(long)]
        all_seeds: bool,
        /// Output format. Progress goes to standard error.
        #[arg(long, short, value_enum, default_value = "table")]
        output: Output,
        /// Directory for reports and logs.
        #[arg(long, default_value = "drill-reports")]
        out: PathBuf,
    },
    /// List the drills in a directory.
    List {
        /// Directory of drill files. Outside the source tree, the default lists the built-in drills.
        #[arg(default_value = built_in::FOLDER)]
        folder: PathBuf,
        /// Output format.
        #[arg(long, short, value_enum, default_value = "table")]
        output: Output,
    },
    /// Validate drill files without running them.
    Check {
        /// Drill files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Output format.
        #[arg(long, short, value_enum, default_value = "table")]
        output: Output,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Human-readable text.
    #[value(alias = "text")]
    Table,
    /// One JSON array.
    Json,
}

fn part(text: &str) -> Result<f64, &'static str> {
    let part = text.parse().ok().filter(|part| (0.01..=1.0).contains(part));
    part.ok_or("expected a number from 0.01 to 1")
}

/// Does what the command line says.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn run(args: DrillArgs) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_drills(args))
}

async fn run_drills(args: DrillArgs) -> anyhow::Result<ExitCode> {
    match args.verb {
        Verb::Run {
            files,
            short,
            store,
            out,
            output,
            simulate,
            seeds,
            seed,
            without,
            load,
            time,
            keep,
            worker,
            live,
        } => {
            let options = Options {
                short: short || simulate,
                out,
                quiet: false,
                seed: None,
                troubles: Vec::new(),
                mutant: None,
                keep,
                worker,
            };
            if live.live {
                return run_live(&files, &live, &options, output).await;
            }
            anyhow::ensure!(
                !live.connect.has_address(),
                "--address requires --live; without it, a drill starts its own clusters"
            );
            if simulate {
                warn_if_not_deterministic();
                let seeds = seed..=seed.saturating_add(seeds.max(1) - 1);
                let without = without.into_iter().collect();
                let less = simulate::Reduction {
                    without,
                    load,
                    time,
                };
                return simulate::run(&files, &options, seeds, &less, output == Output::Json);
            }
            let all = run_all(&files, store, &options, output);
            tokio::select! {
                code = all => code,
                _ = tokio::signal::ctrl_c() => {
                    eprintln!("interrupted; stopping all processes of the drill");
                    Ok(ExitCode::from(2))
                }
            }
        }
        Verb::Rehearse(args) => Ok(cluster_cli::rehearse(*args).await),
        Verb::Random {
            seed, print: true, ..
        } => {
            print!("{}", simulate::random::drill_file(seed));
            Ok(ExitCode::SUCCESS)
        }
        Verb::Random {
            seed,
            seeds,
            only,
            out,
            output,
            ..
        } => {
            warn_if_not_deterministic();
            let seeds = simulate::random::seeds_from(seed, only).take(usize::try_from(seeds)?);
            simulate::random::run(
                &Vec::from_iter(seeds),
                &Options::quiet_simulation(out),
                output == Output::Json,
            )
        }
        #[cfg(debug_assertions)]
        Verb::Mutants {
            drills,
            known,
            mutants,
            seeds,
            all_seeds,
            output,
            out,
        } => {
            let options = Options::quiet_simulation(out);
            let request = simulate::mutants::Request {
                drills,
                known,
                mutants,
                seeds,
                all_seeds,
                as_json: output == Output::Json,
            };
            simulate::mutants::run(&request, &options)
        }
        Verb::List { folder, output } => list(&folder, output),
        Verb::Check { files, output } => check(&files, output),
    }
}

fn check(files: &[PathBuf], output: Output) -> anyhow::Result<ExitCode> {
    let mut code = ExitCode::SUCCESS;
    let mut results = Vec::new();
    for path in files {
        let file = path.to_string_lossy();
        let steps = Drill::read(path).and_then(|drill| {
            let invalid = || format!("invalid drill file {file}");
            drill.check_settings().with_context(invalid)?;
            Ok(drill.steps.len())
        });
        if steps.is_err() {
            code = ExitCode::from(2);
        }
        match (output, steps.map_err(|error| format!("{error:#}"))) {
            (Output::Table, Ok(steps)) => println!("{}: {steps} steps, good", escape(&file)),
            (Output::Table, Err(error)) => eprintln!("{}", escape_block(&error)),
            (Output::Json, steps) => results.push(serde_json::json!({
                "file": file,
                "steps": steps.as_ref().ok(),
                "error": steps.as_ref().err(),
            })),
        }
    }
    if output == Output::Json {
        println!("{}", serde_json::to_string_pretty(&results)?);
    }
    Ok(code)
}

fn warn_if_not_deterministic() {
    if !cfg!(tokio_unstable) {
        eprintln!(
            "warning: in this build, a seed repeats the faults but not the order of tasks; for \
             identical runs, install with RUSTFLAGS=\"--cfg tokio_unstable\""
        );
    }
}

async fn run_all(
    files: &[PathBuf],
    store: Option<Store>,
    options: &Options,
    output: Output,
) -> anyhow::Result<ExitCode> {
    // All files are read first: a mistake in the last one must not show after half an hour.
    let mut drills: Vec<Drill> = files
        .iter()
        .map(|f| Drill::read(f))
        .collect::<Result<_, _>>()?;
    if let Some(store) = store {
        for drill in &mut drills {
            let changed = drill.set_store(store);
            changed.with_context(|| format!("cannot use --store with drill {}", drill.name))?;
        }
    }
    let mut reports: Vec<Report> = Vec::new();
    for drill in drills {
        if drill.is_simulated_only() {
            eprintln!(
                "{}: running in simulation, because the drill has steps that cannot run on real processes",
                escape(&drill.name)
            );
            let report = simulate::first_seed(&drill, options);
            if output == Output::Table {
                println!("{}", report.text());
            }
            reports.push(report);
            continue;
        }
        let report = match runner::run(Machine::real()?, drill.clone(), options).await {
            Ok(report) => report,
            Err(error) => {
                let why = match error.downcast_ref::<Skipped>() {
                    Some(skipped) => skipped.to_string(),
                    None => format!("{error:#}"),
                };
                eprintln!(
                    "{}: could not run: {}",
                    escape(&drill.name),
                    escape_block(&why)
                );
                Report::could_not_run(&drill, options.short, why)
            }
        };
        if output == Output::Table {
            println!("{}", report.text());
        }
        reports.push(report);
    }
    conclude(&reports, output)
}

async fn run_live(
    files: &[PathBuf],
    live: &LiveArgs,
    options: &Options,
    output: Output,
) -> anyhow::Result<ExitCode> {
    let drills = files.iter().map(|file| Drill::read(file));
    let drills = drills.collect::<Result<Vec<_>, _>>()?;
    live.check(&drills)?;
    if live.dry_run {
        let plans = live.plan(&drills, options.short).await?;
        match output {
            Output::Json => println!("{}", serde_json::to_string_pretty(&plans)?),
            Output::Table => plans.iter().for_each(|plan| println!("{}", plan.text())),
        }
        return Ok(ExitCode::SUCCESS);
    }
    let reports = live.run(&drills, options).await;
    if output == Output::Table {
        reports
            .iter()
            .for_each(|report| println!("{}", report.text()));
    }
    conclude(&reports, output)
}

/// Prints the reports if JSON is wanted, and returns the exit code of the worst verdict.
fn conclude(reports: &[Report], output: Output) -> anyhow::Result<ExitCode> {
    if output == Output::Json {
        println!("{}", serde_json::to_string_pretty(reports)?);
    }
    let worst = reports
        .iter()
        .map(|r| r.verdict)
        .max()
        .unwrap_or(Verdict::CouldNotRun);
    Ok(worst.exit_code())
}

fn list(folder: &Path, output: Output) -> anyhow::Result<ExitCode> {
    let mut listed = Vec::new();
    for path in drill_files(folder)? {
        let drill = Drill::read(&path)?;
        if output == Output::Table {
            println!("{:<28} {}", escape(&drill.name), escape(&drill.title));
        }
        let mut actions = drill.steps.iter().map(|step| &step.action);
        let needs_processes = !drill.workload.worker_command.is_empty()
            || actions.any(|action| action.needs_processes(&drill.world));
        listed.push(serde_json::json!({
            "name": drill.name,
            "title": drill.title,
            "file": path.to_string_lossy(),
            "can_simulate": !needs_processes,
        }));
    }
    if output == Output::Json {
        println!("{}", serde_json::to_string_pretty(&listed)?);
    }
    Ok(ExitCode::SUCCESS)
}

fn drill_files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if folder == Path::new(built_in::FOLDER) && !folder.exists() {
        return Ok(built_in::names());
    }
    let entries = std::fs::read_dir(folder).with_context(|| {
        format!(
            "cannot list drills in {}; pass a directory of drill files, or none for the built-in drills",
            folder.display()
        )
    })?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|e| Some(e.ok()?.path()))
        .filter(|p| {
            p.extension()
                .is_some_and(|e| e.eq_ignore_ascii_case("toml"))
        })
        .collect();
    files.sort();
    Ok(files)
}

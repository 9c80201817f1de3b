//! Which drill catches which deliberate defect, and with how many seeds. A table of known catches is a file; with it the
//! same can be shown again in a fraction of the time.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
};

use anyhow::Context;
use parking_lot::Mutex;
use proto_ids::mutant::Mutant;
use serde::Deserialize;

use super::{Ended, Reduction, one, quiet};
use crate::{definition::Drill, runner::Options};

/// The seed with which a drill catches a defect.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Catch {
    drill: PathBuf,
    seed: u64,
}

/// Runs in one thread per processor; returns the outcomes in order of the jobs.
fn beside_one_another<J: Sync, T: Send>(jobs: &[J], run: impl Fn(&J) -> T + Sync) -> Vec<T> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (next, done) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    std::thread::scope(|scope| {
        for _ in 0..threads {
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

fn with(options: &Options, mutant: Mutant) -> Options {
    Options {
        mutant: Some(mutant),
        ..quiet(options)
    }
}

/// The first catch of a defect among several tries.
struct First<'a> {
    seed: u64,
    file: &'a Path,
    ended: Ended,
    /// How many tries were made.
    runs: usize,
}

/// Tries the drills with seeds from 1 on until one of them fails.
fn hunt<'a>(
    mutant: Mutant,
    drills: &'a [(PathBuf, Drill)],
    seeds: u64,
    options: &Options,
) -> Option<First<'a>> {
    let seeds = (1..=seeds).flat_map(|seed| drills.iter().map(move |drill| (seed, drill)));
    let jobs: Vec<_> = seeds.collect();
    let (is_caught, options) = (AtomicBool::new(false), with(options, mutant));
    let ended = beside_one_another(&jobs, |(seed, (_, drill))| {
        if is_caught.load(Ordering::Relaxed) {
            return None;
        }
        let ended = one(drill, &options, *seed, Reduction::default());
        is_caught.fetch_or(ended.is_fail(), Ordering::Relaxed);
        Some(ended)
    });
    let runs = ended.iter().flatten().count();
    let mut tried = jobs.into_iter().zip(ended);
    tried.find_map(|((seed, (file, _)), ended)| {
        let ended = ended.filter(Ended::is_fail)?;
        Some(First {
            seed,
            file,
            ended,
            runs,
        })
    })
}

/// Shows that each defect of the file is caught by the drill and the seed it names. Drills are named relative to it. A
/// change of the server changes what a seed does, so others are tried when that one lets its defect pass.
pub(crate) fn check_known(file: &Path, seeds: u64, options: &Options) -> anyhow::Result<ExitCode> {
    let text = std::fs::read_to_string(file);
    let text = text.with_context(|| format!("read {}", file.display()))?;
    let known: BTreeMap<String, Catch> =
        toml::from_str(&text).with_context(|| format!("read {}", file.display()))?;
    let folder = file.parent().unwrap_or(Path::new(""));
    let mut jobs = Vec::new();
    for (name, catch) in known {
        let drill = Drill::read(&folder.join(&catch.drill))?;
        jobs.push((find(&name)?, catch.seed, (catch.drill, drill)));
    }
    let ended = beside_one_another(&jobs, |(mutant, seed, (_, drill))| {
        one(drill, &with(options, *mutant), *seed, Reduction::default())
    });
    let mut escaped = 0;
    for ((mutant, seed, drill), ended) in jobs.iter().zip(ended) {
        let first = match ended.is_fail() {
            true => Some((*seed, ended)),
            false => hunt(*mutant, std::slice::from_ref(drill), seeds, options)
                .map(|first| (first.seed, first.ended)),
        };
        let name = mutant.name();
        match first {
            Some((by, ended)) => {
                println!(
                    "caught  {name:<26} {} --seed {by}: {}",
                    drill.1.name,
                    ended.why()
                );
            }
            None => {
                escaped += 1;
                println!("ESCAPED {name:<26} {} --seeds {seeds}", drill.1.name);
            }
        }
    }
    let is_known = |mutant: &Mutant| jobs.iter().any(|(known, ..)| known == mutant);
    for mutant in Mutant::ALL.iter().filter(|mutant| !is_known(mutant)) {
        escaped += 1;
        println!("ESCAPED {:<26} no drill is known", mutant.name());
    }
    Ok(ExitCode::from(u8::from(escaped > 0)))
}

/// Looks for the first seed with which one of the drills catches each defect; prints lines for the file.
pub(crate) fn search(
    names: &[String],
    drills: &[PathBuf],
    seeds: u64,
    options: &Options,
) -> anyhow::Result<ExitCode> {
    let drills = drills
        .iter()
        .map(|file| Ok((file.clone(), Drill::read(file)?)));
    let drills: Vec<(PathBuf, Drill)> = drills.collect::<anyhow::Result<_>>()?;
    let wanted: Vec<Mutant> = match names {
        [] => Mutant::ALL.to_vec(),
        names => names
            .iter()
            .map(|name| find(name))
            .collect::<Result<_, _>>()?,
    };
    let mut escaped = 0;
    for mutant in wanted {
        let (name, summary) = (mutant.name(), mutant.summary());
        match hunt(mutant, &drills, seeds, options) {
            Some(first) => println!(
                "# {summary} Run {}: {}\n{name} = {{ drill = {:?}, seed = {} }}",
                first.runs,
                first.ended.why(),
                first.file.display().to_string(),
                first.seed,
            ),
            None => {
                escaped += 1;
                println!("# {name} escaped {seeds} seeds of each drill");
            }
        }
    }
    Ok(ExitCode::from(u8::from(escaped > 0)))
}

fn find(name: &str) -> anyhow::Result<Mutant> {
    let found = Mutant::ALL.iter().find(|mutant| mutant.name() == name);
    let names = || Mutant::ALL.iter().map(|mutant| mutant.name());
    found.copied().with_context(|| {
        let known: Vec<_> = names().collect();
        format!(
            "no defect is called {name:?}; there are {}",
            known.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_defect_has_a_drill_that_catches_it() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(folder.join("mutants.toml")).expect("known catches");
        let known: BTreeMap<String, Catch> = toml::from_str(&text).expect("catches");
        for (name, catch) in &known {
            find(name).expect("a defect");
            Drill::read(&folder.join(&catch.drill)).expect("a drill");
        }
        assert_eq!(known.len(), Mutant::ALL.len());
    }
}

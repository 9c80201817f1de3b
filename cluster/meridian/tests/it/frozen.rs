//! Opens the databases in `tests/samples/frozen` with today's binary and runs their work to
//! completion. A released binary wrote each of them, and was killed with work of every kind pending.
//!
//! `scenarios/frozen/freeze.py` writes a sample: the dumps of two connected clusters, and
//! `steps.json` with the calls to make and the responses to expect. Samples are never edited.
//! From format 5, a sample also has the dump of a witness, and from format 6 a namespace's backup.

mod attributes;
mod clusters;
mod rpc;
mod steps;
mod storage;
mod witness;

use std::path::{Path, PathBuf};

use scenarios_launcher::Postgres;
use serde_json::Value;

use self::clusters::Clusters;

/// Tables that may be empty in a dump. A SQLite cluster is one process, so it has no member rows.
const MAY_BE_EMPTY: [&str; 1] = ["member"];

/// One folder of `tests/samples/frozen`.
struct Sample {
    folder: PathBuf,
    manifest: Value,
}

impl Sample {
    fn open(name: &str) -> Self {
        let folder = samples_folder().join(name);
        let manifest = std::fs::read(folder.join("steps.json")).expect("read steps.json");
        let manifest = serde_json::from_slice(&manifest).expect("parse steps.json");
        Self { folder, manifest }
    }

    fn format(&self) -> u64 {
        self.manifest["format"].as_u64().expect("a format level")
    }

    fn steps(&self, phase: &str) -> &[Value] {
        let steps = self.manifest[phase].as_array().expect("a list of steps");
        assert!(!steps.is_empty(), "the sample has no {phase} steps");
        steps
    }

    /// Returns the name and content of every file whose name starts with `prefix`.
    fn files(&self, prefix: &str) -> Vec<(String, String)> {
        let names = file_names(&self.folder).into_iter();
        let read = |name: String| {
            let text = std::fs::read_to_string(self.folder.join(&name)).expect("read a file");
            (name, text)
        };
        names.filter(|n| n.starts_with(prefix)).map(read).collect()
    }
}

fn samples_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/frozen")
}

fn file_names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).expect("list a folder");
    let name = |entry: std::io::Result<std::fs::DirEntry>| {
        let entry = entry.expect("read a folder");
        entry.file_name().to_string_lossy().into_owned()
    };
    let mut names: Vec<_> = entries.map(name).collect();
    names.sort();
    names
}

async fn run_to_completion(name: &str, postgres: Option<&Postgres>) {
    let sample = Sample::open(name);
    let mut clusters = Clusters::load(&sample, postgres).await;
    clusters.start().await;
    steps::run(&clusters, sample.steps("stored")).await;
    if sample.format() == 1 {
        attributes::register_and_search(&clusters).await;
    }
    steps::run(&clusters, sample.steps("work")).await;
    steps::run(&clusters, sample.steps("finished")).await;

    // Records that mix both versions' writes must load as well.
    clusters.kill().await;
    clusters.start().await;
    steps::run(&clusters, sample.steps("finished")).await;
    if let Some(witness) = &clusters.witness {
        steps::run(&clusters, sample.steps("before_takeover")).await;
        clusters.fail_west().await;
        steps::run(&clusters, sample.steps("after_takeover")).await;
        clusters.kill().await;
        witness.assert_taken_over().await;
    } else {
        clusters.kill().await;
    }
}

/// Defines the two tests of each format, and the list of all samples that have a test.
macro_rules! formats {
    ($($module:ident: $format:literal),* $(,)?) => {
        const TESTED: &[&str] = &[$(concat!($format, "-postgres"), concat!($format, "-sqlite")),*];

        $(mod $module {
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn sqlite_database_runs_to_completion() {
                super::run_to_completion(concat!($format, "-sqlite"), None).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "slow"]
            async fn postgres_database_runs_to_completion() {
                if let Some(postgres) = crate::postgres::start().await {
                    super::run_to_completion(concat!($format, "-postgres"), Some(&postgres)).await;
                }
            }
        })*
    };
}

formats! {
    format_1: "format-1",
    format_2: "format-2",
    format_3: "format-3",
    format_4: "format-4",
    format_5: "format-5",
    format_6: "format-6",
}

#[test]
fn every_sample_has_a_test() {
    assert_eq!(file_names(&samples_folder()), TESTED);
}

#[test]
fn every_table_has_rows() {
    for name in TESTED {
        let dumps = Sample::open(name).files("west").into_iter();
        let dump: String = dumps.map(|(_, text)| text).collect();
        let tables = |statement: &str| -> Vec<String> {
            let rests = dump.lines().filter_map(|line| line.strip_prefix(statement));
            let names = rests.filter_map(|rest| rest.split([' ', '(']).next());
            names.map(|name| name.replace('"', "")).collect()
        };
        let (created, filled) = (tables("CREATE TABLE "), tables("INSERT INTO "));
        assert!(created.len() > 10, "{name}: {created:?}");
        for table in created {
            let is_excused = MAY_BE_EMPTY.contains(&table.as_str());
            let has_rows = filled.contains(&table);
            assert!(has_rows || is_excused, "{name}: {table} has no rows");
        }
    }
}

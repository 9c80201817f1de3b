//! Compares the table of background jobs in ARCHITECTURE.md with the jobs in the source code.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Context;

use crate::tidy::collect;

const PAGE: &str = "ARCHITECTURE.md";
const HEADING: &str = "\n## Background jobs\n";

/// Returns a sentence for each job that only the table or only the code has.
pub fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let listed = listed_jobs(root)?;
    let defined = defined_jobs(root)?;
    let missing = defined
        .difference(&listed)
        .map(|job| format!("{PAGE}: the table of background jobs is missing {job}"));
    let unknown = listed
        .difference(&defined)
        .map(|job| format!("{PAGE}: no background job is called {job}"));
    Ok(missing.chain(unknown).collect())
}

/// Reads the second column of the table.
fn listed_jobs(root: &Path) -> anyhow::Result<BTreeSet<String>> {
    let page = fs::read_to_string(root.join(PAGE)).with_context(|| format!("read {PAGE}"))?;
    let (_, section) = page.split_once(HEADING).context("find the table of jobs")?;
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let names = lines.filter_map(|row| row.split('|').nth(2)?.split('`').nth(1));
    Ok(names.map(str::to_owned).collect())
}

/// Reads `NAME` in each implementation of `Job` or `KeyedJob` outside the tests.
fn defined_jobs(root: &Path) -> anyhow::Result<BTreeSet<String>> {
    let mut files = Vec::new();
    for folder in ["cluster", "namespaces", "replication"] {
        collect(&root.join(folder), &["rs"], &mut files)?;
    }
    files.retain(|file| !file.ends_with("tests.rs"));
    let mut names = BTreeSet::new();
    for file in files {
        let text = fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
        let headers = ["\nimpl Job for ", "\nimpl KeyedJob for "];
        for implementation in headers.iter().flat_map(|header| text.split(header).skip(1)) {
            let name = implementation
                .split_once("const NAME")
                .and_then(|(_, rest)| rest.split('"').nth(1))
                .with_context(|| format!("find the name of the job in {}", file.display()))?;
            names.insert(name.to_owned());
        }
    }
    Ok(names)
}

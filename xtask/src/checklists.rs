//! The checklists of behaviours name the tests that show each line. A name that leads nowhere is a promise that nobody keeps.

use std::{collections::HashSet, path::Path};

use anyhow::Context;

use crate::tidy::collect;

/// Pages with tables whose rows begin with a number and end with names of tests in back-ticks.
const PAGES: [&str; 2] = [
    "docs/internals/behaviours.md",
    "docs/internals/replication-behaviours.md",
];

/// Looks up every test that a checklist names; each finding is a sentence.
pub fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let known = names(root)?;
    let mut found = Vec::new();
    for page in PAGES {
        let text =
            std::fs::read_to_string(root.join(page)).with_context(|| format!("read {page}"))?;
        for (number, line) in text.lines().enumerate() {
            for name in shown_by(line).filter(|name| !known.contains(*name)) {
                found.push(format!(
                    "{page}:{}: no test, case or drill is called {name}",
                    number + 1
                ));
            }
        }
    }
    Ok(found)
}

fn shown_by(line: &str) -> impl Iterator<Item = &str> {
    let row = line
        .strip_prefix("| ")
        .filter(|row| row.starts_with(|c: char| c.is_ascii_digit()));
    let last = row.and_then(|row| row.rsplit('|').nth(1));
    last.unwrap_or_default().split('`').skip(1).step_by(2)
}

/// Functions of Rust and Python, and drills.
fn names(root: &Path) -> anyhow::Result<HashSet<String>> {
    let mut files = Vec::new();
    collect(root, &["rs", "py", "toml"], &mut files)?;
    let mut names = HashSet::new();
    for file in files {
        if file.extension().is_some_and(|ending| ending == "toml") {
            names.extend(
                file.file_stem()
                    .map(|name| name.to_string_lossy().into_owned()),
            );
            continue;
        }
        let text =
            std::fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
        for after in text.split("fn ").skip(1).chain(text.split("def ").skip(1)) {
            names.extend(after.split(['(', '<', '\n']).next().map(str::to_owned));
        }
    }
    Ok(names)
}

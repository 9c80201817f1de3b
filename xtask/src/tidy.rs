//! How files look: module docs, length, nothing unfinished.

use std::path::{Path, PathBuf};

use anyhow::Context;

/// Longest file that is not a test.
const LINES_MAX: usize = 500;

/// Files that were longer when the rule came. The list may only shrink.
const LONGER: &[&str] = &[];

/// Crates that run simulated. What `clippy.toml` refuses is refused there, and the branches of `select!` are looked at
/// in their order, since chance would differ from run to run.
const SIMULATED: &[&str] = &[
    "cluster/audit",
    "cluster/authorization",
    "cluster/core",
    "cluster/frontend",
    "cluster/gateway",
    "cluster/history",
    "cluster/jobs",
    "cluster/matching",
    "cluster/membership",
    "cluster/probe",
    "cluster/rpc",
    "cluster/server",
    "cluster/shard",
    "cluster/shard/state",
    "cluster/worker",
    "namespaces",
    "replication",
    "replication/backup",
    "replication/backup/log",
    "replication/ndc",
    "replication/peer",
    "replication/verify",
    "replication/failover",
    "schema/store",
];

/// How a crate asks for what `clippy.toml` refuses.
const ASKS: &str = "#![cfg_attr(not(test), warn(clippy::disallowed_methods))]";

/// What keeps a simulated crate from doing the same again.
fn left_to_chance(name: &str, text: &str) -> Vec<String> {
    let Some(krate) = SIMULATED
        .iter()
        .find(|krate| name.starts_with(&format!("{krate}/src/")))
    else {
        return Vec::new();
    };
    let mut found = Vec::new();
    if name == format!("{krate}/src/lib.rs") && !text.contains(ASKS) {
        found.push(format!(
            "{name}: the crate runs simulated: open it with {ASKS}"
        ));
    }
    let lines: Vec<&str> = text.lines().collect();
    for (number, pair) in lines.windows(2).enumerate() {
        if pair[0].contains("select! {") && pair[1].trim() != "biased;" {
            found.push(format!(
                "{name}:{}: chance chooses among the branches: begin the select! with `biased;` and order them so \
                 that none starves",
                number + 1
            ));
        }
    }
    found
}

/// Checks every Rust file of the workspace; each finding is a sentence.
pub fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut files = Vec::new();
    collect(root, &["rs"], &mut files)?;
    let mut found = Vec::new();
    for file in files {
        let text =
            std::fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
        let name = file
            .strip_prefix(root)
            .unwrap_or(&file)
            .display()
            .to_string();
        let is_test =
            name.contains("tests") || name.contains("/examples/") || name.ends_with("_test.rs");
        if file.file_name().is_some_and(|n| n == "mod.rs") {
            found.push(format!(
                "{name}: name the file after its module instead of mod.rs"
            ));
        }
        if !is_test && !text.trim_start().starts_with("//!") {
            found.push(format!("{name}: open it with a doc paragraph: its job, its invariant, what it leaves to others"));
        }
        let code = text.lines().take_while(|l| *l != "#[cfg(test)]").count();
        if code > LINES_MAX && !is_test && !LONGER.contains(&name.as_str()) {
            found.push(format!(
                "{name}: {code} lines; split it by noun (at most {LINES_MAX})"
            ));
        }
        found.extend(left_to_chance(&name, &text));
        for (number, line) in text.lines().enumerate() {
            if ["todo!(", "unimplemented!(", "dbg!("]
                .iter()
                .any(|u| line.trim_start().starts_with(u))
            {
                found.push(format!(
                    "{name}:{}: unfinished: {}",
                    number + 1,
                    line.trim()
                ));
            }
        }
    }
    Ok(found)
}

/// The files below a folder that have one of these endings.
pub(crate) fn collect(dir: &Path, endings: &[&str], into: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let path = entry?.path();
        let name = path
            .file_name()
            .and_then(|n| n.to_str())
            .unwrap_or_default();
        if path.is_dir() {
            if !name.starts_with('.')
                && name != "target"
                && name != "data"
                && name != "node_modules"
            {
                collect(&path, endings, into)?;
            }
        } else if name
            .rsplit_once('.')
            .is_some_and(|(_, ending)| endings.contains(&ending))
        {
            into.push(path);
        }
    }
    Ok(())
}

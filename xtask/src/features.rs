//! Checks that `cargo build`, `cargo test -p X` and `cargo test --workspace` select the same
//! features, so that they share their compiled dependencies.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::Context;
use cargo_metadata::MetadataCommand;

const UNIFIER: &str = "xtask-features";

/// These members run during the build. Cargo would select the features of their development
/// dependencies for all build scripts, but only with `--workspace`.
const BUILD_DEPENDENCIES: [&str; 3] = ["proto-async-impl", "proto-codegen", "proto-rpcs"];

/// Returns one sentence for each cause of a repeated build.
pub fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let metadata = MetadataCommand::new()
        .current_dir(root)
        .no_deps()
        .exec()
        .context("read the manifests")?;
    let mut found = Vec::new();
    for member in &metadata.packages {
        let name = member.name.as_str();
        let is_exempt = name == UNIFIER || BUILD_DEPENDENCIES.contains(&name);
        if !is_exempt && member.dependencies.iter().all(|used| used.name != UNIFIER) {
            found.push(format!(
                "{name} needs {UNIFIER} as a development dependency"
            ));
        }
    }
    let tested = third_party_builds(root, &["--workspace"])?;
    let unified = third_party_builds(root, &["--package", UNIFIER])?;
    found.extend(tested.difference(&unified).map(|build| {
        format!("only some members select {build}; select it in xtask/features/Cargo.toml")
    }));
    let shipped = third_party_builds(root, &["--edges", "no-dev"])?;
    found.extend(
        shipped
            .difference(&tested)
            .map(|build| format!("tests add features to {build}; select them for the binary too")),
    );
    Ok(found)
}

/// Returns the name, version and features of each package outside the workspace.
fn third_party_builds(root: &Path, selection: &[&str]) -> anyhow::Result<BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .current_dir(root)
        .args([
            "tree",
            "--color",
            "never",
            "--prefix",
            "none",
            "--format",
            "{p} [{f}]",
        ])
        // Without a target, a build dependency with the same features hides its twin's dependencies.
        .args(["--target", "host-tuple"])
        .args(selection)
        .output()
        .context("run cargo tree")?;
    anyhow::ensure!(
        output.status.success(),
        "cargo tree failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let (tree, root) = (String::from_utf8(output.stdout)?, root.to_string_lossy());
    let builds = tree
        .lines()
        .filter(|line| line.ends_with(']') && !line.contains(&*root));
    Ok(builds.map(str::to_owned).collect())
}

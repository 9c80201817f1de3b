//! Records the commit that the binary is built from and its optimisation level, and sets the number
//! of concurrent tests.
//!
//! Only this crate depends on the commit, so a new commit recompiles nothing else. A build outside
//! a git checkout takes the commit from `MERIDIAN_COMMIT`.

use std::{env, path::Path, process::Command, thread};

/// This crate's tests mostly wait for processes, so with one test for each core, two cores are idle
/// for half of the time.
const TEST_THREADS_MIN: usize = 4;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn from_checkout() -> Option<String> {
    // A source archive that is unpacked inside another repository must not report that commit.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo treats a missing file as changed on every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}

/// Cargo also sets a build script's variables when it runs the crate's tests. That is the only way
/// to choose their number for one crate without replacing the test harness.
fn set_test_threads() {
    println!("cargo::rerun-if-env-changed=RUST_TEST_THREADS");
    let cores = thread::available_parallelism().map_or(1, usize::from);
    if cores < TEST_THREADS_MIN && env::var_os("RUST_TEST_THREADS").is_none() {
        println!("cargo::rustc-env=RUST_TEST_THREADS={TEST_THREADS_MIN}");
    }
}

fn main() {
    set_test_threads();
    println!("cargo::rerun-if-env-changed=MERIDIAN_COMMIT");
    let commit = env::var("MERIDIAN_COMMIT").ok().or_else(from_checkout);
    let commit = commit.unwrap_or_default();
    println!("cargo::rustc-env=MERIDIAN_BUILD_COMMIT={commit}");
    let level = env::var("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=MERIDIAN_BUILD_OPT_LEVEL={level}");
}

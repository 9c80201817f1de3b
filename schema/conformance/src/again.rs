//! Tests of what is built on a store, run on more than one kind of it.

use std::process::Command;

use schema_store::{Capabilities, memory::MemoryStore};

/// Names what the memory store of tests can do: `weakest`, or everything when it is not set.
const VARIABLE: &str = "MERIDIAN_TEST_STORE";
const WEAKEST: &str = "weakest";

/// The memory store for tests above this crate.
pub fn memory_store() -> MemoryStore {
    match std::env::var(VARIABLE).as_deref() {
        Ok(WEAKEST) => MemoryStore::with(Capabilities::WEAKEST),
        _ => MemoryStore::new(),
    }
}

/// Runs the test program that calls it once more, where [`memory_store`] does no more than every store has to. Left out are
/// the test that asks for it and those that count on more.
pub fn run_again_on_the_weakest_store(without: &[&str]) {
    if std::env::var_os(VARIABLE).is_some() {
        return;
    }
    let program = std::env::current_exe().expect("the test program");
    let again = Command::new(program)
        .args(without.iter().flat_map(|name| ["--skip", name]))
        .env(VARIABLE, WEAKEST)
        .output()
        .expect("run the tests again");
    assert!(
        again.status.success(),
        "{VARIABLE}={WEAKEST}:\n{}{}",
        String::from_utf8_lossy(&again.stdout),
        String::from_utf8_lossy(&again.stderr)
    );
}

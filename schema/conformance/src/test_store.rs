//! Selects the memory store of the tests in higher crates. CI runs them once on each kind.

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

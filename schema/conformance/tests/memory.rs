//! The memory store is the reference, so it passes the suite with any capabilities.

use schema_conformance::Area;
use schema_store::{Capabilities, Store, memory::MemoryStore};

async fn with_timeline(capabilities: Capabilities) -> Store {
    let memory = MemoryStore::with(capabilities);
    memory.start_timeline();
    memory.store()
}

#[tokio::test]
async fn conforms() {
    schema_conformance::run(|| with_timeline(Capabilities::SQL)).await;
}

#[tokio::test]
async fn conforms_at_its_weakest() {
    schema_conformance::run(|| with_timeline(Capabilities::WEAKEST)).await;
}

#[tokio::test]
async fn visibility_conforms_on_its_own() {
    schema_conformance::run_visibility(async || MemoryStore::new().store().visibility).await;
}

#[tokio::test]
#[should_panic(expected = "the_timeline_is_reported_and_stable")]
async fn a_store_without_a_timeline_fails() {
    let fresh = async || MemoryStore::new().store();
    schema_conformance::run_areas(|area| area == Area::Rollback, fresh).await;
}

//! The memory store is the reference, so it passes the suite with any capabilities.

use schema_store::{Capabilities, memory::MemoryStore};

#[tokio::test]
async fn conforms() {
    schema_conformance::run(async || MemoryStore::new().store()).await;
}

#[tokio::test]
async fn conforms_at_its_weakest() {
    let weakest = async || MemoryStore::with(Capabilities::WEAKEST).store();
    schema_conformance::run(weakest).await;
}

//! The kernel over the memory store, with faults injected between them.

mod attribute_backfill;
mod change_log;
mod commits;
mod dlq;
mod late_rows;
mod ownership;
mod queues;
mod recovery;
mod regeneration;
mod rollback;
mod scopes;
mod spill;
mod timers;
mod world;

#[test]
fn everything_holds_on_the_weakest_store() {
    schema_conformance::run_again_on_the_weakest_store(&["everything_holds_on_the_weakest_store"]);
}

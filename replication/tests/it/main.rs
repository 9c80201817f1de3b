//! The parts of replication against each other, over real connections.

mod completeness;
mod dlq;
mod faults;
mod foreign;
mod forms;
mod laws;
mod pulling;
mod reapplying;
mod resets;
mod rows;
mod setbacks;
mod standalone;
mod two_clusters;
mod verification;
mod world;

#[test]
fn everything_holds_on_the_weakest_store() {
    schema_store::conformance::run_again_on_the_weakest_store(&[
        "everything_holds_on_the_weakest_store",
    ]);
}

//! The parts of replication against each other, over real connections.

mod closed_activities;
mod completeness;
mod deletions;
mod divergence;
mod dlq;
mod foreign;
mod forms;
mod laws;
mod listing;
mod losing_side;
mod newer_fields;
mod pulling;
mod reapply_task;
mod reapplying;
mod refill;
mod resets;
mod rows;
mod scrub;
mod setbacks;
mod standalone;
mod two_clusters;
mod unwritten;
mod verification;
mod world;

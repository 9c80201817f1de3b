//! Clusters as clients, operators and peer clusters see them: real nodes on real sockets, each over a store in memory.

mod across_namespaces;
mod admin;
mod attributes;
mod audit;
mod authorization;
mod authorizer;
mod batches;
mod calls;
mod cluster;
mod completion_pages;
mod deletion;
mod failing_over;
mod history_hosts;
mod hostile_peer;
mod http;
mod impostor;
mod monitoring;
mod operating;
mod partitions;
mod peers;
mod quotas;
mod schedules;
mod switches;
mod two_sides;
mod workers;
mod workflow_rules;

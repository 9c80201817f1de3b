//! Replication between clusters: sending, receiving, applying, and reporting progress.
//!
//! The wire protocol is Temporal's own, so that a cluster of Temporal Server can be at the other end. Here
//! are the parts, by where they run; [`range`], [`watermark`] and [`keyed_queue`]
//! are the small machines under them.
//!
//! - **History hosts**: [`service::ReplicationHost`], on the history port. It streams a shard's replication
//!   queue ([`sender`]), applies what other clusters wrote ([`apply`]), serves raw history and the rest of
//!   the shard-bound admin RPCs, and tells how far others are. In its own process it is made known to the
//!   [`cluster_rpc::ReplicationClient`] by `set_local(host.clone(), host)`.
//! - **Worker hosts**: [`puller::Pullers::start`] opens streams to other clusters and has tasks applied;
//!   [`namespaces::start`] pulls namespace changes; [`recovery::start`] recovers from a database that went back in
//!   time. Each works on what the worker ring gives it.
//! - **Frontends**: [`edge`] serves the dead-letter RPCs of the admin service. Whatever is bound to a shard goes
//!   through the client above.
//!
//! All of them call other clusters through [`replication_peer`]. Comparing clusters is the job of
//! `replication-verify`, and switchover that of `replication-failover`.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod apply;
mod audit;
pub mod confirmed_list;
mod copy;
pub mod edge;
pub mod keyed_queue;
mod metrics;
pub mod namespaces;
pub mod puller;
pub mod range;
pub mod recovery;
mod resend;
pub mod sender;
pub mod service;
pub mod watermark;

/// The live settings that replication obeys.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] = &[
    &sender::IDLE_MESSAGE_EVERY,
    &sender::ACK_EVERY,
    &sender::TASKS_PER_SECOND,
    &sender::LOW_TASKS_PER_SECOND,
    &sender::TIERED,
    &sender::MULTIPLE_BATCHES,
    &sender::BATCH_INTERVAL,
    &sender::COLLECTION_MIN_RATE,
    &sender::COLLECTION_WINDOW,
    &sender::BY_STATE,
    &sender::STUCK_AFTER,
    &recovery::peer_check::TIMEOUT,
    &puller::COMPRESSION,
    &puller::LIFETIME,
    &puller::MULTIPLEXING,
    &puller::RETRY_EVERY,
    &puller::OUTSTANDING_MAX,
    &puller::APPLY_AT_ONCE,
    &puller::APPLY_TIMEOUT,
    &puller::APPLY_ATTEMPTS_MAX,
];

//! The live settings of failovers.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key};

pub(crate) static PROBE_TIMEOUT: Key<Duration> = Key::new(
    "frontend.preflightProbeTimeout",
    Duration::from_millis(1_500),
    "How long preflight and forced failover wait for another cluster before they consider it down. 0 means the default.",
)
.default_if_zero();

pub(crate) static FAILURE_TIMEOUT: Key<Duration> = Key::new(
    "frontend.automaticFailoverTimeout",
    proto_ids::timeouts::FAILURE_DETECTION,
    "How long the other cluster must be silent, both in the witness and to direct calls, before automatic failover considers it down. 0 means the default.",
)
.default_if_zero();

pub(crate) static WORKERS_FOLLOW: Key<bool> = Key::new(
    "frontend.workersFollowActiveCluster",
    false,
    "Declares that a load balancer moves all workers to the active cluster, so readiness and preflight expect none at a standby.",
)
.per_namespace();

pub(crate) static RECORD_RETENTION: Key<Duration> = Key::new(
    "system.failoverRecordRetention",
    Duration::ZERO,
    "How long finished failover operations, plans and complete ledgers are kept. 0 keeps them forever.",
);

pub(crate) static WEBHOOK_URL: Key<String> = Key::new(
    "worker.failoverWebhookUrl",
    String::new(),
    "URL that receives a signed POST request when a namespace becomes active in this cluster. Empty disables the webhook.",
).per_namespace();

pub(crate) static WEBHOOK_SECRET_FILE: Key<String> = Key::new(
    "worker.failoverWebhookSecretFile",
    String::new(),
    "File on the worker hosts with the secret that signs the failover webhook. The webhook requires it.",
).per_namespace();

/// The live settings of this crate.
pub static SETTINGS: &[&dyn AnyKey] = &[
    &PROBE_TIMEOUT,
    &FAILURE_TIMEOUT,
    &WORKERS_FOLLOW,
    &RECORD_RETENTION,
    &WEBHOOK_URL,
    &WEBHOOK_SECRET_FILE,
];

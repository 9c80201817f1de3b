//! Namespaces and the clusters they live in: the registry every host reads them from, the directory of
//! clusters, and the manager that changes both.
//!
//! [`rules`] are pure: a namespace, the directory and a request go in, a changed namespace or a refusal
//! comes out. [`Manager`] turns that into one compare-and-set write that carries the message to other
//! clusters. Shards, queues, workflows and transport are unknown here.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod again;
mod automatic;
mod backup;
mod brief;
mod callback_keys;
pub mod clusters;
mod concurrency;
mod copy;
mod deployment_records;
mod deployment_store;
mod durability;
mod error;
mod fences;
pub mod limits;
mod manager;
mod message;
mod moving;
mod namespace;
mod pause;
mod receipts;
mod reconnect_timeout;
mod reconnected_workers;
mod record;
mod registry;
pub mod replication_pause;
pub mod rules;
mod suspect_versions;
mod write_right;

pub use automatic::{Revoker, overrides_witness};
pub use backup::{
    BACKUP_CURSOR_COLLECTION, BACKUP_REQUEST_COLLECTION, BACKUP_STATUS_COLLECTION,
    FINAL_BACKUP_WITHIN,
};
pub use callback_keys::CallbackKeys;
pub use clusters::{ClusterInfo, Clusters};
pub use concurrency::{CONCURRENCY_LIMITS_FROM, ConcurrencyLimits};
pub use copy::{COPY_PROGRESS_COLLECTION, CopyPurpose, CopySource, CopyStage, NamespaceCopy};
pub use deployment_records::DeploymentRecords;
pub use durability::Synchronous;
pub use error::Refusal;
pub use fences::Fences;
pub use manager::{ChangeNote, Changed, Manager, ManagerOptions, PeerVersions};
pub use message::{MessageError, Outbox, QUEUE};
pub use namespace::{Archival, Deletion, Namespace, TaskQueueConfigs};
pub use namespaces_keys::{
    AUTOMATIC_FAILOVER_KEY, BACKUP_KEY, Backup, CALLBACK_KEYS_KEY, DURABILITY_KEY, DatabasePair,
    DurabilityRequest, KeyLimitSetting, KeyRequest, KeyRoles, MOVE_KEY, Move, MoveStage,
    PhaseRecord, Policy, RECONNECT_TIMEOUT_KEY, REPLICATION_PAUSE_KEY, SHORTER_RETENTION_AFTER,
    SYNC_PHASE_KEY, Setting, SyncPair, SyncPhase,
};
pub use pause::Pause;
pub use receipts::Receipts;
pub use reconnect_timeout::{ReconnectTimeout, ReconnectWindow};
pub use reconnected_workers::{ReconnectedWorkers, WorkerState};
pub use record::RecordError;
pub use registry::{PacedWatch, REFRESH_INTERVAL, Registry};
pub use suspect_versions::SuspectVersions;
pub use write_right::{HostView, WriteRight};

/// The live settings that the registry and the directory obey.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] = &[
    &clusters::REFRESH_INTERVAL,
    &callback_keys::ACCEPT_UNSIGNED,
    &registry::REFRESH_INTERVAL,
];

/// The name of the namespace that belongs to the server itself.
pub const SYSTEM_NAMESPACE: &str = "temporal-system";

/// The id of the namespace that belongs to the server itself; the same in every cluster.
pub const SYSTEM_NAMESPACE_ID: &str = "32049b68-7872-4094-8e63-d0dd59896a83";

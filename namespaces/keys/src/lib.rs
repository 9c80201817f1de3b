//! Meridian's keys in a namespace's data, and their values as types. Pure.
//!
//! Temporal's API has no fields for these settings, so they travel in the data, where they replicate
//! and merge like any other setting. Only this crate knows their text. The server, the commands and
//! the console all use its types.

mod backup;
mod callback_keys;
mod durability;
mod key_limit;
mod moving;
mod phase;
mod policy;
mod reconnect_timeout;

pub use backup::{
    BACKUP_KEY, BACKUP_RETENTION, Backup, BackupSetting, InvalidBackup, SHORTER_RETENTION_AFTER,
};
pub use callback_keys::{CALLBACK_KEYS_KEY, KeyRequest, KeyRoles};
pub use durability::{DURABILITY_KEY, DurabilityRequest, SyncPair};
pub use key_limit::{InvalidKeyLimit, KEY_LIMIT_PREFIX, KeyLimitSetting};
pub use moving::{InvalidMove, MOVE_KEY, Move, MoveStage};
pub use phase::{DatabasePair, PhaseRecord, SYNC_PHASE_KEY, SyncPhase};
pub use policy::{AUTOMATIC_FAILOVER_KEY, InvalidSetting, Policy, Setting};
pub use reconnect_timeout::{InvalidTimeout, RECONNECT_TIMEOUT_KEY, ReconnectSetting};

/// A namespace's data: as stored, as described, or as an update adds it.
pub type Data = std::collections::HashMap<String, String>;

/// The key whose value is the time, in RFC 3339, until which the namespace's replication is paused.
/// Only cluster admins may set it.
pub const REPLICATION_PAUSE_KEY: &str = "meridian.replicationPausedUntil";

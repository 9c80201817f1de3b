//! The live settings of backups.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key};

pub(crate) static BASE_INTERVAL: Key<Duration> = Key::new(
    "worker.backupBaseInterval",
    Duration::from_secs(86_400),
    "Time from the end of one base of a namespace's backup to the start of the next, at most half of its retention. A longer interval stores fewer copies of each run, and makes restores read more changes. 0 means the default.",
)
.per_namespace()
.default_if_zero();

pub(crate) static KEY_FILE: Key<String> = Key::new(
    "system.backupKeyFile",
    String::new(),
    "File on the frontend and worker hosts with the keys that encrypt backups, one on each line. The first key encrypts, and all decrypt. If unset, backups are not encrypted.",
);

/// The live settings of this crate.
pub static SETTINGS: &[&dyn AnyKey] = &[&BASE_INTERVAL, &KEY_FILE];

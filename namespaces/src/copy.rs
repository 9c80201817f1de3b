//! A local namespace that has the runs of another one as of a time.

use prost::Message;
use proto_ids::{NamespaceId, NamespaceName, Timestamp};
use proto_messages::temporal::api::namespace::v1::{NamespaceConfig, NamespaceInfo};
use proto_replication::meridian::replication::v1::CopiedSettings;

use crate::{namespace::Namespace, rules::authority::PROTECTED_KEYS};

/// The record collection with the progress of each copy, by the copy's id.
pub const COPY_PROGRESS_COLLECTION: &str = "copy-progress";

/// What a copy was made of, and how far it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceCopy {
    /// The original.
    pub source: CopySource,
    /// The histories are cut at this time.
    pub time: Timestamp,
    /// Why it was made.
    pub purpose: CopyPurpose,
    /// How far it is.
    pub stage: CopyStage,
}

/// The namespace whose runs are copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopySource {
    /// Its id.
    pub namespace_id: NamespaceId,
    /// Its name, as its events have it.
    pub name: NamespaceName,
    /// The backup that is read. `None` if this cluster's store is read.
    pub backup_uri: Option<String>,
}

/// Why a copy was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyPurpose {
    /// To take the place of the original.
    Restore,
    /// For test workers to replay. It is never resumed.
    Rehearsal,
}

/// The stages of a copy, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyStage {
    /// Runs are being imported. Clients cannot write, and no task is executed.
    Filling,
    /// It has all its runs, and clients can write. A restore executes only the tasks of an
    /// operator's clean-up, and a rehearsal only workflow tasks.
    Filled,
    /// It is an ordinary namespace.
    Resumed,
}

impl Namespace {
    /// Whether it is a copy that does not have all its runs yet.
    pub fn is_filling(&self) -> bool {
        (self.copy.as_ref()).is_some_and(|copy| copy.stage == CopyStage::Filling)
    }

    /// Whether it is a copy whose runs must have no effect outside it.
    pub fn is_inert_copy(&self) -> bool {
        (self.copy.as_ref()).is_some_and(|copy| copy.stage < CopyStage::Resumed)
    }

    /// Whether it is the copy of a rehearsal.
    pub fn is_rehearsal(&self) -> bool {
        (self.copy.as_ref()).is_some_and(|copy| copy.purpose == CopyPurpose::Rehearsal)
    }

    /// Whether its workers must get no task, because it is a copy that is filling or paused.
    pub fn holds_tasks(&self) -> bool {
        self.is_filling() || (self.is_inert_copy() && !self.is_rehearsal())
    }

    /// Returns the settings that a copy takes. Meridian's own keys and archival are left out, so
    /// that the copy writes neither to the original's backup nor to its archive.
    pub fn copied_settings(&self) -> CopiedSettings {
        let mut data = self.data.clone();
        data.retain(|key, _| !PROTECTED_KEYS.contains(&key.as_str()));
        let config = self.config();
        CopiedSettings {
            info: Some(NamespaceInfo {
                data,
                ..self.info()
            }),
            config: Some(NamespaceConfig {
                workflow_execution_retention_ttl: config.workflow_execution_retention_ttl,
                bad_binaries: config.bad_binaries,
                custom_search_attribute_aliases: config.custom_search_attribute_aliases,
                ..NamespaceConfig::default()
            }),
            task_queues: Some(self.task_queues_message()),
            workflow_rules: self.workflow_rules.clone(),
        }
    }
}

/// The form of a [`NamespaceCopy`] in its namespace's row.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CopyRow {
    #[prost(string, tag = "1")]
    source_id: String,
    #[prost(string, tag = "2")]
    source_name: String,
    #[prost(string, optional, tag = "3")]
    backup_uri: Option<String>,
    /// Nanoseconds since the epoch.
    #[prost(int64, tag = "4")]
    time: i64,
    #[prost(bool, tag = "5")]
    is_rehearsal: bool,
    #[prost(bool, tag = "6")]
    is_filled: bool,
    #[prost(bool, tag = "7")]
    is_resumed: bool,
}

impl From<&NamespaceCopy> for CopyRow {
    fn from(copy: &NamespaceCopy) -> Self {
        Self {
            source_id: copy.source.namespace_id.to_string(),
            source_name: copy.source.name.to_string(),
            backup_uri: copy.source.backup_uri.clone(),
            time: copy.time.nanos(),
            is_rehearsal: copy.purpose == CopyPurpose::Rehearsal,
            is_filled: CopyStage::Filled <= copy.stage,
            is_resumed: copy.stage == CopyStage::Resumed,
        }
    }
}

impl From<CopyRow> for NamespaceCopy {
    fn from(row: CopyRow) -> Self {
        Self {
            source: CopySource {
                namespace_id: row.source_id.into(),
                name: row.source_name.into(),
                backup_uri: row.backup_uri,
            },
            time: Timestamp::from_nanos(row.time),
            purpose: if row.is_rehearsal {
                CopyPurpose::Rehearsal
            } else {
                CopyPurpose::Restore
            },
            stage: match (row.is_filled, row.is_resumed) {
                (false, _) => CopyStage::Filling,
                (true, false) => CopyStage::Filled,
                (true, true) => CopyStage::Resumed,
            },
        }
    }
}

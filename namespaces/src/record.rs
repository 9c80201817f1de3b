//! How a namespace is stored: a message of our own around the public API's messages, so that a field the
//! API gains is kept without a change here.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use proto_ids::{ClusterName, FailoverVersion, Timestamp};
use proto_messages::{
    meridian::record::v1::{ConfiguredTaskQueues, KeptEndpoint, SettingStamps},
    temporal::api::{
        namespace::v1::{BadBinaries, NamespaceConfig, NamespaceInfo},
        rules::v1::WorkflowRule,
    },
    time,
};
use schema_store::namespace::NamespaceRecord;

use crate::{
    copy::{CopyRow, NamespaceCopy},
    deployment_records::{DeploymentRecords, RecordId},
    fences::Fences,
    namespace::{Archival, Deletion, Namespace},
    pause::StoredPause,
    rules::{ReplicatedDeletion, ShadowedEndpoints, settings, task_queue},
};

/// A row that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the stored namespace {name}")]
pub struct RecordError {
    name: String,
    #[source]
    source: prost::DecodeError,
}

#[derive(Clone, PartialEq, Message)]
struct Row {
    #[prost(message, optional, tag = "1")]
    info: Option<NamespaceInfo>,
    #[prost(message, optional, tag = "2")]
    config: Option<NamespaceConfig>,
    #[prost(bool, tag = "3")]
    is_global: bool,
    #[prost(string, tag = "4")]
    active_cluster: String,
    #[prost(string, repeated, tag = "5")]
    clusters: Vec<String>,
    #[prost(int64, tag = "6")]
    failover_version: i64,
    #[prost(int64, tag = "7")]
    config_version: i64,
    #[prost(int64, tag = "8")]
    failover_notification_version: i64,
    #[prost(bool, tag = "9")]
    handover: bool,
    #[prost(message, repeated, tag = "10")]
    failover_history: Vec<Failover>,
    /// Nanoseconds since the epoch.
    #[prost(int64, tag = "11")]
    handover_until: i64,
    #[prost(message, optional, tag = "12")]
    deletion: Option<DeletionRow>,
    #[prost(message, optional, tag = "13")]
    task_queues: Option<ConfiguredTaskQueues>,
    #[prost(message, repeated, tag = "14")]
    workflow_rules: Vec<WorkflowRule>,
    #[prost(btree_map = "string, message", tag = "15")]
    nexus_endpoints: BTreeMap<String, KeptEndpoint>,
    #[prost(string, optional, tag = "16")]
    lacks_past_of: Option<String>,
    #[prost(string, repeated, tag = "17")]
    endpoints_shadowed_by_name: Vec<String>,
    #[prost(string, repeated, tag = "18")]
    endpoints_shadowed_by_id: Vec<String>,
    #[prost(bytes = "bytes", repeated, tag = "19")]
    callback_keys: Vec<Bytes>,
    #[prost(message, optional, tag = "20")]
    setting_stamps: Option<SettingStamps>,
    /// Nanoseconds since the epoch.
    #[prost(int64, tag = "21")]
    deposed_at: i64,
    #[prost(message, repeated, tag = "22")]
    replicated_deletions: Vec<ReplicatedDeletion>,
    #[prost(bool, tag = "23")]
    held_by_rollback: bool,
    #[prost(btree_map = "string, int64", tag = "30")]
    suspect_versions: BTreeMap<String, i64>,
    #[prost(int64, tag = "31")]
    rewind_version: i64,
    #[prost(btree_map = "string, message", tag = "32")]
    deployment_records: BTreeMap<String, RecordId>,
    /// Not packed, because 0.6.0 reads and writes a single version.
    #[prost(int64, repeated, packed = "false", tag = "33")]
    fenced_versions: Vec<i64>,
    #[prost(message, optional, tag = "34")]
    copy: Option<CopyRow>,
    #[prost(message, repeated, tag = "35")]
    receipts: Vec<proto_messages::meridian::record::v1::NamespaceReceipt>,
    #[prost(int64, optional, tag = "36")]
    lossless_since: Option<i64>,
}

/// Times in nanoseconds since the epoch.
#[derive(Clone, Copy, PartialEq, Message)]
struct DeletionRow {
    #[prost(int64, tag = "1")]
    since: i64,
    #[prost(message, optional, tag = "2")]
    delay: Option<prost_types::Duration>,
    #[prost(int64, tag = "3")]
    wiped: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Failover {
    #[prost(message, optional, tag = "1")]
    time: Option<prost_types::Timestamp>,
    #[prost(int64, tag = "2")]
    version: i64,
}

impl Namespace {
    /// The namespace's public description, without capabilities and limits.
    pub fn info(&self) -> NamespaceInfo {
        NamespaceInfo {
            name: self.name.to_string(),
            state: self.state,
            description: self.description.clone(),
            owner_email: self.owner_email.clone(),
            data: self.data.clone(),
            id: self.id.to_string(),
            ..Default::default()
        }
    }

    /// The namespace's public settings.
    pub fn config(&self) -> NamespaceConfig {
        NamespaceConfig {
            workflow_execution_retention_ttl: Some(time::duration_to_proto(self.retention)),
            bad_binaries: Some(BadBinaries {
                binaries: self.bad_binaries.clone(),
            }),
            history_archival_state: self.archival.history_state,
            history_archival_uri: self.archival.history_uri.clone(),
            visibility_archival_state: self.archival.visibility_state,
            visibility_archival_uri: self.archival.visibility_uri.clone(),
            custom_search_attribute_aliases: self.custom_search_attribute_aliases.clone().into(),
        }
    }

    /// Takes over the description.
    pub(crate) fn set_info(&mut self, info: NamespaceInfo) {
        self.id = info.id.into();
        self.name = info.name.into();
        self.state = info.state;
        self.description = info.description;
        self.owner_email = info.owner_email;
        self.data = info.data;
    }

    /// Takes over the settings.
    pub(crate) fn set_config(&mut self, config: NamespaceConfig) {
        self.retention =
            time::duration_from_proto(config.workflow_execution_retention_ttl.as_ref());
        self.bad_binaries = config.bad_binaries.unwrap_or_default().binaries;
        self.archival = Archival {
            history_state: config.history_archival_state,
            history_uri: config.history_archival_uri,
            visibility_state: config.visibility_archival_state,
            visibility_uri: config.visibility_archival_uri,
        };
        self.custom_search_attribute_aliases = config.custom_search_attribute_aliases.into();
    }

    /// The row to store.
    pub fn to_record(&self) -> NamespaceRecord {
        let pause = StoredPause::from(self.pause);
        let deployments = self.deployment_records.without_record(&self.deployments);
        let row = Row {
            info: Some(self.info()),
            config: Some(self.config()),
            is_global: self.is_global,
            active_cluster: self.active_cluster.to_string(),
            clusters: self.clusters.iter().map(ToString::to_string).collect(),
            failover_version: self.failover_version.get(),
            config_version: self.config_version,
            failover_notification_version: self.failover_notification_version,
            handover: pause.handover,
            handover_until: pause.handover_until.nanos(),
            held_by_rollback: pause.held_by_rollback,
            suspect_versions: self.suspect_versions.to_wire(),
            rewind_version: self.rewind_version.get(),
            fenced_versions: self.fences.to_wire(),
            lossless_since: self.fences.lossless_since_to_wire(),
            receipts: self.receipts.to_wire(),
            copy: self.copy.as_ref().map(CopyRow::from),
            deployment_records: self.deployment_records.to_row(),
            task_queues: Some(task_queue::to_message(self, deployments))
                .filter(|all| *all != Default::default()),
            workflow_rules: self.workflow_rules.clone(),
            nexus_endpoints: self.nexus_endpoints.clone(),
            endpoints_shadowed_by_name: Vec::from_iter(self.shadowed_endpoints.by_name.clone()),
            endpoints_shadowed_by_id: Vec::from_iter(self.shadowed_endpoints.by_id.clone()),
            callback_keys: self.callback_keys.as_slice().to_vec(),
            lacks_past_of: self.lacks_past_of.as_ref().map(ToString::to_string),
            setting_stamps: self.setting_stamps.clone(),
            deposed_at: self.deposed_at.nanos(),
            replicated_deletions: self.replicated_deletions.clone(),
            deletion: self.deletion.map(|deletion| DeletionRow {
                since: deletion.since.nanos(),
                delay: Some(time::duration_to_proto(deletion.delay)),
                wiped: deletion.wiped.nanos(),
            }),
            failover_history: self
                .failover_history
                .iter()
                .map(|(at, version)| Failover {
                    time: Some(time::to_proto(*at)),
                    version: version.get(),
                })
                .collect(),
        };
        NamespaceRecord {
            id: self.id.clone(),
            name: self.name.clone(),
            data: Bytes::from(row.encode_to_vec()),
            notification_version: self.notification_version,
        }
    }

    /// The namespace of a stored row. Id, name and row version are the row's own.
    ///
    /// Deployments with records of their own are missing from the result; the registry loads them.
    pub fn from_record(record: &NamespaceRecord) -> Result<Self, RecordError> {
        let row = Row::decode(record.data.clone()).map_err(|source| RecordError {
            name: record.name.to_string(),
            source,
        })?;
        let mut task_queues = row.task_queues.unwrap_or_default();
        let mut namespace = Self {
            is_global: row.is_global,
            active_cluster: row.active_cluster.into(),
            clusters: row.clusters.into_iter().map(ClusterName::from).collect(),
            failover_version: FailoverVersion::new(row.failover_version),
            config_version: row.config_version,
            failover_notification_version: row.failover_notification_version,
            notification_version: record.notification_version,
            pause: StoredPause {
                handover: row.handover,
                handover_until: Timestamp::from_nanos(row.handover_until),
                held_by_rollback: row.held_by_rollback,
            }
            .into(),
            suspect_versions: row.suspect_versions.into_iter().collect(),
            rewind_version: FailoverVersion::new(row.rewind_version),
            fences: Fences::from_wire(row.fenced_versions, row.lossless_since),
            receipts: row.receipts.into(),
            copy: row.copy.map(NamespaceCopy::from),
            worker_versioning: std::mem::take(&mut task_queues.versioning),
            deployments: std::mem::take(&mut task_queues.deployments).into(),
            deployment_records: DeploymentRecords::from_row(row.deployment_records),
            task_queues: task_queue::from_message(task_queues),
            workflow_rules: row.workflow_rules,
            nexus_endpoints: row.nexus_endpoints,
            shadowed_endpoints: ShadowedEndpoints {
                by_name: row.endpoints_shadowed_by_name.into_iter().collect(),
                by_id: row.endpoints_shadowed_by_id.into_iter().collect(),
            },
            callback_keys: row.callback_keys.into_iter().collect(),
            lacks_past_of: row.lacks_past_of.map(ClusterName::from),
            setting_stamps: row.setting_stamps,
            deposed_at: Timestamp::from_nanos(row.deposed_at),
            replicated_deletions: row.replicated_deletions,
            deletion: row.deletion.map(|deletion| Deletion {
                since: Timestamp::from_nanos(deletion.since),
                delay: time::duration_from_proto(deletion.delay.as_ref()),
                wiped: Timestamp::from_nanos(deletion.wiped),
            }),
            failover_history: row
                .failover_history
                .iter()
                .map(|f| {
                    let at = f.time.as_ref().map(time::from_proto).unwrap_or_default();
                    (at, FailoverVersion::new(f.version))
                })
                .collect(),
            ..Self::default()
        };
        namespace.set_info(row.info.unwrap_or_default());
        namespace.set_config(row.config.unwrap_or_default());
        settings::mark_tagged_attributes(&mut namespace);
        namespace.id = record.id.clone();
        namespace.name = record.name.clone();
        Ok(namespace)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_row_keeps_everything() {
        let namespace = Namespace {
            id: "3f".into(),
            name: "orders".into(),
            state: 1,
            description: "d".into(),
            owner_email: "o".into(),
            data: [("k".to_owned(), "v".to_owned())].into(),
            retention: Duration::from_secs(86_400),
            archival: Archival {
                history_state: 2,
                history_uri: "file:///a".into(),
                ..Default::default()
            },
            bad_binaries: [("sum".to_owned(), Default::default())].into(),
            custom_search_attribute_aliases: [("Keyword01".to_owned(), "Region".to_owned())]
                .into_iter()
                .collect(),
            is_global: true,
            active_cluster: "west".into(),
            clusters: vec!["west".into(), "east".into()],
            failover_version: FailoverVersion::new(102),
            config_version: 3,
            failover_notification_version: 7,
            notification_version: 9,
            pause: crate::Pause::Handover {
                until: Timestamp::from_millis(5),
            },
            suspect_versions: [("west".to_owned(), 101)].into_iter().collect(),
            rewind_version: FailoverVersion::new(102),
            fences: Fences::from_wire([1, 101], Some(0)),
            receipts: vec![Default::default()].into(),
            failover_history: vec![(Timestamp::from_millis(1_234), FailoverVersion::new(102))],
            task_queues: [(("q".to_owned(), 2), Default::default())].into(),
            worker_versioning: [("q".to_owned(), Default::default())].into(),
            deployments: BTreeMap::from([("shop".to_owned(), Default::default())]).into(),
            deployment_records: DeploymentRecords::from_row(
                [("bank".to_owned(), RecordId::default())].into(),
            ),
            workflow_rules: vec![WorkflowRule::default()],
            nexus_endpoints: [("e".to_owned(), KeptEndpoint::default())].into(),
            shadowed_endpoints: ShadowedEndpoints {
                by_name: ["e".to_owned()].into(),
                by_id: ["f".to_owned()].into(),
            },
            callback_keys: [Bytes::from_static(&[7; 32])].into_iter().collect(),
            lacks_past_of: Some("north".into()),
            setting_stamps: Some(SettingStamps {
                base_version: 2,
                ..Default::default()
            }),
            deposed_at: Timestamp::from_millis(4),
            replicated_deletions: vec![ReplicatedDeletion::default()],
            copy: Some(NamespaceCopy {
                source: crate::CopySource {
                    namespace_id: "2e".into(),
                    name: "sales".into(),
                    backup_uri: Some("s3://backups/sales".to_owned()),
                },
                time: Timestamp::from_millis(3),
                purpose: crate::CopyPurpose::Rehearsal,
                stage: crate::CopyStage::Filled,
            }),
            deletion: Some(Deletion {
                since: Timestamp::from_millis(6),
                delay: Duration::from_secs(60),
                wiped: Timestamp::from_millis(7),
            }),
        };
        let read = Namespace::from_record(&namespace.to_record()).unwrap();
        assert_eq!(read, namespace);
    }
}

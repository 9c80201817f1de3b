//! The message about a namespace to other clusters, and the durable queue they pull it from.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use proto_ids::{ClusterName, FormatLevel, Release, Timestamp};
use proto_messages::{
    Wire,
    meridian::record::v1::{ConfiguredTaskQueues, KeptEndpoints, SettingStamps, WorkflowRules},
    temporal::{
        api::{
            enums::v1::ReplicationState,
            replication::v1::{
                ClusterReplicationConfig, FailoverStatus, NamespaceReplicationConfig,
            },
        },
        server::api::enums::v1::{NamespaceOperation, ReplicationTaskType},
    },
    time,
};
use proto_replication::temporal::server::api::replication::v1::{
    NamespaceTaskAttributes, ReplicationMessages, ReplicationTask, replication_task::Attributes,
};
use schema_store::{StoreError, namespace::QueueMessage, queue::QueueStore};

use crate::{
    clusters::{ClusterInfo, Clusters},
    namespace::Namespace,
    registry::Registry,
    rules::task_queue,
};

mod long_poll;

/// The durable queue's name.
pub const QUEUE: &str = "namespace-replication";

/// A queue without messages. Its positions record which databases of each cluster have pulled.
const DATABASES: &str = "namespace-replication-databases";

/// Messages of one answer.
const BATCH: usize = 100;

/// A response ends with the message that exceeds this size.
const BATCH_BYTES: usize = 16 << 20;

/// On the wire: no position.
const UNKNOWN: i64 = -1;

/// A message could not be read or kept.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    /// The store did not answer.
    #[error("cannot read the namespace replication queue")]
    Store(#[from] StoreError),
    /// A stored message cannot be read.
    #[error("cannot read message {id} of the namespace replication queue")]
    Corrupt {
        /// Its position.
        id: i64,
        /// Why.
        source: prost::DecodeError,
    },
    /// The acknowledgement of the consumer is impossible.
    #[error("{0}")]
    Refused(String),
}

/// The queue that other clusters pull.
#[derive(Clone)]
pub struct Outbox {
    store: Arc<dyn QueueStore>,
    clusters: Clusters,
    registry: Registry,
    state: Arc<Mutex<State>>,
}

/// The state of this handle.
#[derive(Default)]
struct State {
    /// The acknowledgement that was stored last: consumers repeat themselves while nothing happens, and a
    /// repetition must not cost a write.
    noted: HashMap<ClusterName, (String, i64)>,
    /// The database that each consumer pulled with last, and its [`Outbox::replaced_at`].
    replaced_at: HashMap<ClusterName, (String, i64)>,
    /// The highest id that the queue is known to have given.
    end: i64,
}

/// The namespace as it is sent to other clusters. Handover stays a matter of this cluster.
fn attributes(
    namespace: &Namespace,
    operation: NamespaceOperation,
    task_queues: ConfiguredTaskQueues,
) -> NamespaceTaskAttributes {
    if namespace.is_deleted()
        && let Some(deletion) = namespace.replicated_deletions.first()
    {
        return deletion.to_message();
    }
    NamespaceTaskAttributes {
        namespace_operation: operation as i32,
        id: namespace.id.to_string(),
        info: Some(namespace.info()),
        config: Some(namespace.config()),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: namespace.active_cluster.to_string(),
            clusters: cluster_configs(namespace),
            state: if namespace.pause.is_on() {
                ReplicationState::Unspecified as i32
            } else {
                ReplicationState::Normal as i32
            },
        }),
        config_version: namespace.config_version,
        failover_version: namespace.failover_version.get(),
        failover_history: namespace.failover_statuses(),
        task_queues: Some(task_queues),
        workflow_rules: Some(namespace.workflow_rules_message()),
        nexus_endpoints: Some(namespace.nexus_endpoints_message()),
        setting_stamps: namespace.setting_stamps_message(),
        suspect_versions: namespace.suspect_versions.to_wire(),
        rewind_version: Some(namespace.rewind_version.get()),
        fenced_versions: namespace.fences.to_wire(),
        lossless_since: namespace.fences.lossless_since_to_wire(),
        receipts: namespace.receipts.to_wire(),
        deleted_at: None,
    }
}

pub(crate) fn encode(
    namespace: &Namespace,
    operation: NamespaceOperation,
    task_queues: ConfiguredTaskQueues,
    now: Timestamp,
) -> QueueMessage {
    let attributes = attributes(namespace, operation, task_queues);
    let task = ReplicationTask {
        task_type: ReplicationTaskType::NamespaceTask as i32,
        attributes: Some(Attributes::NamespaceTaskAttributes(attributes)),
        visibility_time: Some(time::to_proto(now)),
        ..Default::default()
    };
    QueueMessage {
        queue: QUEUE.to_owned(),
        data: task.to_wire(),
    }
}

/// Every peer pulls every message, but only the namespace's own clusters may have its keys.
fn hide_foreign_keys(task: &mut ReplicationTask, consumer: &ClusterName) {
    let Some(Attributes::NamespaceTaskAttributes(namespace)) = &mut task.attributes else {
        return;
    };
    let mut clusters = namespace
        .replication_config
        .iter()
        .flat_map(|config| &config.clusters);
    if !clusters.any(|cluster| cluster.cluster_name == consumer.as_str())
        && let Some(nexus) = &mut namespace.nexus_endpoints
    {
        nexus.callback_keys.clear();
    }
}

/// A registration promises that streams bring every run. An update marks the replica as partial.
fn turn_into_update(task: &mut ReplicationTask) {
    if let Some(Attributes::NamespaceTaskAttributes(namespace)) = &mut task.attributes
        && namespace.namespace_operation() == NamespaceOperation::Create
    {
        namespace.set_namespace_operation(NamespaceOperation::Update);
    }
}

/// Temporal and releases before 0.3.0 would move a deletion to their dead-letter queue.
fn can_apply(consumer: &ClusterInfo, task: &ReplicationTask) -> bool {
    let Some(Attributes::NamespaceTaskAttributes(namespace)) = &task.attributes else {
        return true;
    };
    let applies_deletions = |release: &Release| {
        release.format_level >= FormatLevel::V3
            || *release != Release::unannounced(release.format_level)
    };
    namespace.deleted_at.is_none() || consumer.release.as_ref().is_some_and(applies_deletions)
}

fn cluster_configs(namespace: &Namespace) -> Vec<ClusterReplicationConfig> {
    let names = namespace.clusters.iter();
    names
        .map(|c| ClusterReplicationConfig {
            cluster_name: c.to_string(),
            ..Default::default()
        })
        .collect()
}

impl Namespace {
    /// The namespace as an update for another cluster.
    pub fn update_message(&self) -> NamespaceTaskAttributes {
        attributes(self, NamespaceOperation::Update, self.task_queues_message())
    }

    /// The configuration of its task queues and all its deployments, for other clusters.
    pub fn task_queues_message(&self) -> ConfiguredTaskQueues {
        task_queue::to_message(self, self.deployments.to_wire())
    }

    /// Its workflow rules, for other clusters.
    pub fn workflow_rules_message(&self) -> WorkflowRules {
        let rules = self.workflow_rules.clone();
        WorkflowRules { rules }
    }

    /// Its Nexus endpoints and secret callback keys, for its other clusters.
    pub fn nexus_endpoints_message(&self) -> KeptEndpoints {
        let keys = self.callback_keys.as_slice();
        KeptEndpoints {
            by_id: self.nexus_endpoints.clone(),
            callback_keys: if self.is_replicated() {
                keys.to_vec()
            } else {
                Vec::new()
            },
        }
    }

    /// The stamps of its settings, for other clusters.
    pub fn setting_stamps_message(&self) -> Option<SettingStamps> {
        let mut stamps = self.setting_stamps.clone()?;
        stamps.unstamped_versions.clear();
        Some(stamps)
    }

    /// Its clusters, in the form of the public API.
    pub fn replication_config(&self) -> NamespaceReplicationConfig {
        let state = match (self.is_global, self.pause.is_on()) {
            (_, true) => ReplicationState::Handover,
            (true, false) => ReplicationState::Normal,
            (false, false) => ReplicationState::Unspecified,
        };
        NamespaceReplicationConfig {
            active_cluster_name: self.active_cluster.to_string(),
            clusters: cluster_configs(self),
            state: state as i32,
        }
    }

    /// Its last failovers, in the form of the public API.
    pub fn failover_statuses(&self) -> Vec<FailoverStatus> {
        let history = self.failover_history.iter();
        history
            .map(|(at, version)| FailoverStatus {
                failover_time: Some(time::to_proto(*at)),
                failover_version: version.get(),
            })
            .collect()
    }
}

impl Outbox {
    /// The queue over the store. A consumer without a past gets `registry`'s namespaces as they are.
    pub fn new(store: Arc<dyn QueueStore>, clusters: Clusters, registry: Registry) -> Self {
        Self {
            store,
            clusters,
            registry,
            state: Arc::default(),
        }
    }

    /// Messages after what `consumer` has retrieved (-1: after what it has acknowledged). What it has
    /// processed (-1: no news) is noted, and what all clusters with a copy have processed is deleted. What a
    /// consumer acknowledged belongs to its store, of which it told the cluster id (none: the directory's); one
    /// with a new store is told of its namespaces once more.
    pub async fn pull(
        &self,
        consumer: &ClusterName,
        store_id: Option<&str>,
        last_retrieved: i64,
        last_processed: i64,
    ) -> Result<ReplicationMessages, MessageError> {
        let known = self.clusters.get(consumer);
        let known =
            known.filter(|c| c.connection_enabled && c.name != self.clusters.current_name());
        let known = known.ok_or_else(|| {
            MessageError::Refused(format!(
                "cluster {consumer} is unknown or disabled in the source cluster; add it there with `meridian cluster upsert`"
            ))
        })?;
        let claimed = store_id.filter(|id| !id.is_empty());
        let store_id = claimed.unwrap_or(&known.cluster_id).to_owned();
        self.check(consumer, last_retrieved).await?;
        self.check(consumer, last_processed).await?;
        if last_processed != UNKNOWN {
            self.note(&known, &store_id, last_processed).await?;
        }
        let acked = match last_retrieved {
            UNKNOWN => self.acked(&known, &store_id).await?,
            claimed => Some(claimed),
        };
        let mut last = acked.unwrap_or(UNKNOWN);
        let messages = self.store.queue_read(QUEUE, last, BATCH).await?;
        let (mut has_more, mut bytes) = (messages.len() == BATCH, 0);
        let mut tasks = match (acked, messages.first()) {
            // Nothing went yet, so the messages tell all.
            (None, Some(first)) if first.id <= 1 => Vec::new(),
            (None, _) => self.all_of(consumer).await?,
            (Some(_), _) => Vec::with_capacity(messages.len()),
        };
        let replaced_at = match claimed {
            Some(store_id) => self.replaced_at(&known, store_id).await?,
            None => 0,
        };
        for message in messages {
            if BATCH_BYTES < bytes {
                has_more = true;
                break;
            }
            bytes += message.data.len();
            let mut task = ReplicationTask::from_wire(message.data).map_err(|source| {
                MessageError::Corrupt {
                    id: message.id,
                    source,
                }
            })?;
            task.source_task_id = message.id;
            hide_foreign_keys(&mut task, consumer);
            if message.id <= replaced_at {
                turn_into_update(&mut task);
            }
            last = message.id;
            tasks.push(task);
        }
        tasks.retain(|task| can_apply(&known, task));
        let mut state = self.state.lock();
        state.end = state.end.max(last);
        drop(state);
        Ok(ReplicationMessages {
            replication_tasks: tasks,
            last_retrieved_message_id: last,
            has_more,
            ..Default::default()
        })
    }

    /// Returns the id of the last message, and the id up to which the consumer with this database
    /// (empty: the directory's) has processed all.
    pub async fn position(
        &self,
        consumer: &ClusterInfo,
        store_id: &str,
    ) -> Result<(i64, i64), MessageError> {
        let last = self.store.queue_last_id(QUEUE).await?;
        let store_id = if store_id.is_empty() {
            &consumer.cluster_id
        } else {
            store_id
        };
        let acked = self.acked(consumer, store_id).await?.unwrap_or(0);
        // A consumer never acknowledges the messages that were deleted before it came.
        let has_next = acked < last && !self.store.queue_read(QUEUE, acked, 1).await?.is_empty();
        Ok((last, if has_next { acked } else { last }))
    }

    /// Returns the id of the last message when this database replaced an earlier one of the consumer,
    /// or 0 if it is the first. The earlier database may have taken runs of the namespaces until then.
    async fn replaced_at(&self, consumer: &ClusterInfo, store_id: &str) -> Result<i64, StoreError> {
        let cached = self.state.lock().replaced_at.get(&consumer.name).cloned();
        if let Some((_, at)) = cached.filter(|(id, _)| id == store_id) {
            return Ok(at);
        }
        let (name, key) = (
            consumer.name.as_str(),
            consumer_key(&consumer.name, store_id),
        );
        // Read first: another host stores it only after the position of the database.
        let has_pulled = self.store.queue_ack_get(DATABASES, name).await?.is_some();
        let at = match self.store.queue_ack_get(DATABASES, &key).await? {
            Some(at) => at,
            None => {
                let at = match has_pulled || store_id != consumer.cluster_id {
                    true => self.store.queue_last_id(QUEUE).await?,
                    false => 0,
                };
                self.store.queue_ack_set(DATABASES, &key, at).await?;
                at
            }
        };
        if !has_pulled {
            self.store.queue_ack_set(DATABASES, name, 0).await?;
        }
        let entry = (store_id.to_owned(), at);
        self.state
            .lock()
            .replaced_at
            .insert(consumer.name.clone(), entry);
        Ok(at)
    }

    /// The namespaces that this cluster shares with a consumer, as if each had changed just now.
    async fn all_of(&self, consumer: &ClusterName) -> Result<Vec<ReplicationTask>, MessageError> {
        self.registry.catch_up().await?;
        let all = self.registry.all();
        // A consumer that was restored from a backup may still have them, under names in use again.
        let deletions = all.iter().flat_map(|n| &n.replicated_deletions);
        let deletions = deletions.filter(|deletion| deletion.concerns(consumer));
        // The consumer would make a dead letter of a namespace that this cluster has left.
        let here = self.clusters.current_name();
        let shared = all.iter().filter(|n| {
            n.is_replicated() && !n.is_deleted() && n.lives_in(consumer) && n.lives_in(&here)
        });
        // A namespace that is missing is created by an update, too.
        let updates = shared.map(|n| n.update_message());
        let messages = deletions.map(|d| d.to_message()).chain(updates);
        let tasks = messages.map(|message| ReplicationTask {
            task_type: ReplicationTaskType::NamespaceTask as i32,
            attributes: Some(Attributes::NamespaceTaskAttributes(message)),
            ..Default::default()
        });
        Ok(tasks.collect())
    }

    /// Checks that an acknowledged position lies within what the queue has given.
    async fn check(&self, consumer: &ClusterName, claimed: i64) -> Result<(), MessageError> {
        if (UNKNOWN..=self.state.lock().end).contains(&claimed) {
            return Ok(());
        }
        let end = self.store.queue_last_id(QUEUE).await?;
        self.state.lock().end = end;
        if (UNKNOWN..=end).contains(&claimed) {
            return Ok(());
        }
        tracing::warn!(remote_cluster = %consumer, claimed, end,
            "rejected an invalid position in the namespace replication queue");
        Err(MessageError::Refused(format!(
            "cluster {consumer} reported position {claimed}, but the namespace replication queue ends at {end}"
        )))
    }

    async fn note(
        &self,
        consumer: &ClusterInfo,
        store_id: &str,
        processed: i64,
    ) -> Result<(), MessageError> {
        let noted = (store_id.to_owned(), processed);
        if self.state.lock().noted.get(&consumer.name) == Some(&noted) {
            return Ok(());
        }
        let key = consumer_key(&consumer.name, store_id);
        self.store.queue_ack_set(QUEUE, &key, processed).await?;
        self.state.lock().noted.insert(consumer.name.clone(), noted);
        self.trim(processed).await
    }

    /// The acknowledged position of a consumer. Earlier releases identified consumers by their name.
    async fn acked(
        &self,
        consumer: &ClusterInfo,
        store_id: &str,
    ) -> Result<Option<i64>, MessageError> {
        let key = consumer_key(&consumer.name, store_id);
        let acked = self.store.queue_ack_get(QUEUE, &key).await?;
        if acked.is_some() || store_id != consumer.cluster_id {
            return Ok(acked);
        }
        let older = self.store.queue_ack_get(QUEUE, consumer.name.as_str());
        Ok(older.await?)
    }

    /// Deletes what every cluster with a copy of a namespace has processed, one that is disabled for now
    /// included; `at_most` is what one of them just has.
    async fn trim(&self, at_most: i64) -> Result<(), MessageError> {
        let mut least = at_most;
        let current = self.clusters.current_name();
        let has_copy = |c: &ClusterInfo| {
            c.connection_enabled
                || (self.registry.all().iter()).any(|n| n.is_replicated() && n.lives_in(&c.name))
        };
        let all = self.clusters.all().into_iter();
        for remote in all.filter(|c| c.name != current && has_copy(c)) {
            let noted = self.state.lock().noted.get(&remote.name).cloned();
            let store_id = noted.map_or(remote.cluster_id.clone(), |(store_id, _)| store_id);
            let acked = self.acked(&remote, &store_id).await?;
            least = least.min(acked.unwrap_or(0));
        }
        if least > 0 {
            self.store.queue_delete(QUEUE, 0, least).await?;
        }
        Ok(())
    }
}

fn consumer_key(cluster: &ClusterName, store_id: &str) -> String {
    format!("{cluster}/{store_id}")
}

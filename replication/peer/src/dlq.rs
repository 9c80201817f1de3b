//! Tasks that could not be applied, in a durable queue per pair of clusters. An entry keeps the payload and the
//! reason, so it can be read and replayed also when its source is gone. Replaying goes through the same
//! applying side as a live stream; an entry leaves the queue only when its effect is durable, or when an
//! operator purges it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_jobs::{Job, Jobs, Next, Run};
use namespaces::Clusters;
use prometheus::IntGaugeVec;
use proto_ids::ClusterName;
use proto_messages::{
    Wire,
    temporal::server::api::{
        common::v1::{HistoryDlqKey, HistoryDlqTask, HistoryDlqTaskMetadata, HistoryTask},
        enums::v1::ReplicationTaskType,
    },
};
use proto_replication::{
    meridian::replication::v1::{DeadLetter, DeadLetterStatus},
    temporal::server::api::{
        adminservice::v1::{
            GetDlqTasksRequest, GetDlqTasksResponse, ListQueuesResponse,
            list_queues_response::QueueInfo,
        },
        replication::v1::ReplicationTask,
    },
};
use schema_store::{
    StoreError,
    queue::{Message as Stored, QueueInfo as Held, QueueStore},
};
use tonic::Status;

use crate::wire;

mod replay;

pub use replay::Replayed;

/// The task category of replication, as the tools number it.
pub const CATEGORY: i32 = 3;

/// The queue of namespace messages that could not be merged.
pub const NAMESPACE_DEAD_LETTERS: &str = "namespace-replication-dead-letters";

/// Entries that are looked through to count them by namespace.
const COUNT_MAX: i64 = 10_000;

/// How often entries are counted without being asked for.
const MEASURE_EVERY: Duration = Duration::from_secs(10);

/// Entries in one page unless fewer are asked for.
pub const PAGE_MAX: usize = 1_000;

/// The dead-letter queues of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct ReplicationDlq {
    queues: Arc<dyn QueueStore>,
    own: ClusterName,
    target: ClusterName,
}

/// An entry of a dead-letter queue, with its id.
#[derive(Clone, Debug)]
pub struct DlqEntry {
    /// Its id in the queue.
    pub id: i64,
    /// The dead letter.
    pub entry: DeadLetter,
}

#[derive(Clone)]
struct EntryCount {
    dlq: ReplicationDlq,
    clusters: Clusters,
    meter: IntGaugeVec,
}

impl Job for EntryCount {
    const NAME: &'static str = "dead-letter-count";

    async fn run(&mut self, run: &Run) -> Next {
        // A list of all queues would count every tombstone.
        let store = &self.dlq.queues;
        let listed = async {
            let mut queues = store.queue_list(&format!("{CATEGORY}_")).await?;
            queues.extend(store.queue_list(NAMESPACE_DEAD_LETTERS).await?);
            Ok::<_, StoreError>(queues)
        };
        match listed.await {
            Ok(queues) => self.dlq.measure(&queues, &self.clusters, &self.meter),
            Err(error) => {
                tracing::warn!(%error, "cannot count the dead-letter queue entries");
                run.failed(error);
            }
        }
        Next::After(MEASURE_EVERY)
    }
}

impl ReplicationDlq {
    /// The queues of tasks to the cluster `own`, in its own store.
    pub fn new(queues: Arc<dyn QueueStore>, own: ClusterName) -> Self {
        let target = own.clone();
        Self {
            queues,
            own,
            target,
        }
    }

    /// The queues of tasks to another cluster, which could not be sent to it.
    pub fn towards(&self, target: ClusterName) -> Self {
        Self {
            queues: self.queues.clone(),
            own: self.own.clone(),
            target,
        }
    }

    /// The queues and the source that a key means: entries to this cluster, or rows that it could not send.
    pub fn of<'a>(&self, key: Option<&'a HistoryDlqKey>) -> Result<(Self, &'a str), Status> {
        let source = source_of(key)?;
        let target = key.map_or("", |key| key.target_cluster.as_str());
        let own = self.own.as_str();
        if target.is_empty() || target == own {
            return Ok((self.clone(), source));
        }
        if source == own {
            return Ok((self.towards(target.into()), source));
        }
        Err(Status::invalid_argument(format!(
            "DLQ entries from {source} to {target} are stored in cluster {target}, not in {own}; send the request to {target}"
        )))
    }

    /// The queues that hold entries from a cluster, for tools that name no target: those to this cluster, or,
    /// from this cluster itself, those to the only other one that lacks something.
    pub async fn from(&self, source: &str) -> Result<Self, Status> {
        if source != self.own.as_str() {
            return Ok(self.clone());
        }
        let prefix = format!("{CATEGORY}_{source}_");
        let queues = self.queues.queue_list(&prefix).await.map_err(unavailable)?;
        let mut targets = BTreeSet::new();
        for queue in queues {
            let first = self.queues.queue_read(&queue.name, 0, 1).await;
            let first = first.map_err(unavailable)?.into_iter().map(entry);
            let keys = first.filter_map(|first| first.entry.key);
            let sent = keys.filter(|key| key.source_cluster == source);
            targets.extend(sent.map(|key| key.target_cluster));
        }
        match (targets.pop_first(), targets.len()) {
            (None, _) => Ok(self.clone()),
            (Some(target), 0) => Ok(self.towards(target.into())),
            (Some(target), _) => Err(Status::invalid_argument(format!(
                "there are DLQs of unsent tasks for several clusters, including {target}; specify the target cluster"
            ))),
        }
    }

    /// The queue of entries from a cluster.
    pub fn queue_name(&self, source: &str) -> String {
        queue_name(source, self.target.as_str())
    }

    /// Enqueues a task.
    pub async fn put(&self, entry: &DeadLetter) -> Result<i64, StoreError> {
        let queue = self.queue_name(&entry.source_cluster);
        let id = self.queues.queue_enqueue(&queue, entry.to_wire()).await?;
        let task = entry.task.as_ref();
        let run = task.map(wire::run_key).unwrap_or_default();
        tracing::error!(
            remote_cluster = entry.source_cluster,
            shard = entry.shard_id,
            namespace_id = %run.namespace_id,
            workflow_id = %run.workflow_id,
            run_id = %run.run_id,
            task_id = task.map(|t| t.source_task_id),
            reason = entry.reason,
            target_cluster = %self.target,
            entry = id,
            "moved a replication task to the dead-letter queue; see `meridian dlq` and docs/runbooks/dead-letters.md"
        );
        Ok(id)
    }

    /// Entries from a cluster above `after`.
    pub async fn read(
        &self,
        source: &str,
        after: i64,
        limit: usize,
    ) -> Result<Vec<DlqEntry>, StoreError> {
        let limit = limit.clamp(1, PAGE_MAX);
        let stored = self
            .queues
            .queue_read(&self.queue_name(source), after, limit)
            .await?;
        Ok(stored.into_iter().map(entry).collect())
    }

    /// Removes one entry.
    pub async fn remove(&self, source: &str, id: i64) -> Result<(), StoreError> {
        let queue = self.queue_name(source);
        self.queues.queue_delete(&queue, id, id).await.map(|_| ())
    }

    /// Removes entries up to and including `through`; returns how many.
    pub async fn purge(&self, source: &str, through: i64) -> Result<i64, StoreError> {
        self.queues
            .queue_delete(&self.queue_name(source), 1, through)
            .await
    }

    /// Removes entries of one shard (0: of all) up to and including `through`.
    pub async fn purge_shard(
        &self,
        source: &str,
        shard: i32,
        through: i64,
    ) -> Result<(), StoreError> {
        if shard == 0 {
            return self.purge(source, through).await.map(|_| ());
        }
        let mut last = 0;
        loop {
            let page = self.read(source, last, PAGE_MAX).await?;
            let is_last = page.len() < PAGE_MAX;
            for DlqEntry { id, entry } in page {
                if id > through {
                    return Ok(());
                }
                last = id;
                if entry.shard_id == shard {
                    self.queues
                        .queue_delete(&self.queue_name(source), id, id)
                        .await?;
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Counts entries of all queues by the clusters between which they are and by namespace; none where there
    /// are too many to be looked through.
    pub async fn count(&self) -> Result<Option<Vec<DeadLetterStatus>>, StoreError> {
        let mut found: BTreeMap<(String, String, String), i64> = BTreeMap::new();
        let queues = self.queues.queue_list(&format!("{CATEGORY}_")).await?;
        if queues.iter().map(|queue| queue.len).sum::<i64>() > COUNT_MAX {
            return Ok(None);
        }
        for queue in queues {
            let mut after = 0;
            loop {
                let page = self.queues.queue_read(&queue.name, after, PAGE_MAX).await?;
                let is_last = page.len() < PAGE_MAX;
                for DlqEntry { id, entry } in page.into_iter().map(entry) {
                    after = id;
                    let key = entry.key.unwrap_or_default();
                    let run = entry.task.as_ref().map(wire::run_key).unwrap_or_default();
                    let namespace = run.namespace_id.to_string();
                    let place = (key.source_cluster, key.target_cluster, namespace);
                    *found.entry(place).or_default() += 1;
                }
                if is_last {
                    break;
                }
            }
        }
        let listed = found
            .into_iter()
            .map(|((source, target, namespace), count)| DeadLetterStatus {
                source_cluster: source,
                target_cluster: target,
                namespace_id: namespace,
                count,
            });
        Ok(Some(listed.collect()))
    }

    /// Starts the job that exports the number of entries from and to each known cluster.
    pub fn export_metrics(&self, clusters: Clusters, meter: IntGaugeVec, jobs: &Jobs) {
        let job = EntryCount {
            dlq: self.clone(),
            clusters,
            meter,
        };
        jobs.spawn(move || job.clone());
    }

    fn measure(&self, queues: &[Held], clusters: &Clusters, meter: &IntGaugeVec) {
        let len = |name: &str| queues.iter().find(|q| q.name == name).map_or(0, |q| q.len);
        let own = self.own.as_str();
        let remotes = clusters.all().into_iter().filter(|c| c.name != self.own);
        for remote in remotes {
            let remote = remote.name.as_str();
            for (source, target) in [(remote, own), (own, remote)] {
                let labels = &["replication", source, target];
                let entries = len(&queue_name(source, target));
                meter.with_label_values(labels).set(entries);
            }
        }
        let entries = len(NAMESPACE_DEAD_LETTERS);
        let labels = &["namespace_replication", "", own];
        meter.with_label_values(labels).set(entries);
    }

    /// All queues with entries, as the tools list them.
    pub async fn list(&self) -> Result<ListQueuesResponse, StoreError> {
        let queues = self.queues.queue_list(&format!("{CATEGORY}_")).await?;
        let queues = queues
            .into_iter()
            .map(|queue| QueueInfo {
                queue_name: queue.name,
                message_count: queue.len,
                last_message_id: queue.last_id,
            })
            .collect();
        Ok(ListQueuesResponse {
            queues,
            next_page_token: Default::default(),
        })
    }

    /// Entries from a cluster in the form of the tools: raw tasks.
    pub async fn get_tasks(
        &self,
        source: &str,
        request: &GetDlqTasksRequest,
    ) -> Result<GetDlqTasksResponse, Status> {
        let after = match request.next_page_token.as_ref() {
            [] => 0,
            token => <[u8; 8]>::try_from(token)
                .map(i64::from_be_bytes)
                .map_err(|_| {
                    Status::invalid_argument("the page token is not valid for this request")
                })?,
        };
        let limit = usize::try_from(request.page_size)
            .unwrap_or(0)
            .clamp(1, PAGE_MAX);
        let entries = self.read(source, after, limit).await.map_err(unavailable)?;
        let token = match entries.last() {
            Some(last) if entries.len() == limit => last.id.to_be_bytes().to_vec(),
            _ => Vec::new(),
        };
        let dlq_tasks = entries
            .into_iter()
            .map(|DlqEntry { id, entry }| {
                let metadata = metadata(id, &entry);
                let raw = entry
                    .task
                    .and_then(|task| task.raw_task_info)
                    .unwrap_or_default();
                HistoryDlqTask {
                    metadata: Some(metadata),
                    payload: Some(HistoryTask {
                        shard_id: entry.source_shard_id,
                        blob: Some(wire::blob(raw.to_wire())),
                    }),
                }
            })
            .collect();
        Ok(GetDlqTasksResponse {
            dlq_tasks,
            next_page_token: token.into(),
        })
    }
}

/// The source cluster a key names; the category has to be replication.
pub fn source_of(key: Option<&HistoryDlqKey>) -> Result<&str, Status> {
    match key {
        Some(key) if key.task_category == CATEGORY && !key.source_cluster.is_empty() => {
            Ok(&key.source_cluster)
        }
        Some(key) => Err(Status::invalid_argument(format!(
            "this DLQ requires task category {CATEGORY} and a source cluster; got category {}",
            key.task_category
        ))),
        None => Err(Status::invalid_argument("DLQ key is not set on request.")),
    }
}

/// The view of an entry for people.
fn metadata(id: i64, entry: &DeadLetter) -> HistoryDlqTaskMetadata {
    let task = entry.task.as_ref();
    let run = task.map(wire::run_key).unwrap_or_default();
    HistoryDlqTaskMetadata {
        message_id: id,
        namespace_id: run.namespace_id.to_string(),
        workflow_id: run.workflow_id.to_string(),
        run_id: run.run_id.to_string(),
        kind: task.map(kind_of).unwrap_or_default(),
        cause: entry.reason.clone(),
        time: entry.time,
        attempts: entry.attempts,
        shard_id: entry.shard_id,
        payload_bytes: (task.map_or(0, Wire::wire_len) + entry.undecoded_task.len()) as i64,
        tried_every_seconds: 0,
    }
}

/// The kind of a task. One that could not be sent is kept as its row in the source's queue.
fn kind_of(task: &ReplicationTask) -> String {
    let row = task.raw_task_info.as_ref();
    let kind = match (task.task_type(), row) {
        (ReplicationTaskType::Unspecified, Some(row)) => row.task_type().as_str_name(),
        (kind, _) => kind.as_str_name(),
    };
    let kind = kind.trim_start_matches("REPLICATION_TASK_TYPE_");
    kind.trim_start_matches("TASK_TYPE_").to_lowercase()
}

/// The status for callers of the tools when the store fails.
pub fn unavailable(error: StoreError) -> Status {
    match error {
        StoreError::Corrupt(text) => Status::data_loss(text),
        other => Status::unavailable(other.to_string()),
    }
}

fn queue_name(source: &str, target: &str) -> String {
    // Cluster names may hold the separator; the hash keeps two pairs apart all the same.
    let hash = farmhash::fingerprint32(format!("{source}\0{target}").as_bytes());
    format!("{CATEGORY}_{source}_{target}_{hash:08x}")
}

/// One that cannot be read is shown as that; it must not hide the others.
fn entry(stored: Stored) -> DlqEntry {
    let entry = DeadLetter::from_wire(stored.data.clone()).unwrap_or_else(|error| DeadLetter {
        reason: format!("cannot decode the stored entry: {error}"),
        undecoded_task: stored.data,
        ..DeadLetter::default()
    });
    DlqEntry {
        id: stored.id,
        entry,
    }
}

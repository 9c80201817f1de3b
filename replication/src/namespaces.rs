//! Namespaces follow their clusters. One task for each remote cluster pulls that cluster's namespace
//! queue and merges its messages. The source keeps the position.
//! A message that cannot be merged becomes a dead letter. [`Refresher`] fetches one namespace at once, when
//! history arrives for a namespace that is not known here or is known in an older version.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Next, Run, changed};
use cluster_runtime::retry;
use namespaces::{Changed, Manager, Outbox, Refusal};
use proto_ids::{ClusterName, NamespaceId};
use proto_messages::Wire;
use proto_messages::temporal::api::enums::v1::{NamespaceState, ReplicationState};
use proto_messages::temporal::server::api::enums::v1::NamespaceOperation;
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        GetNamespaceRequest, GetNamespaceResponse, get_namespace_request::Attributes as By,
    },
    replication::v1::{
        NamespaceTaskAttributes, ReplicationTask, TaskQueueUserDataAttributes,
        replication_task::Attributes,
    },
};
use replication_peer::{
    dlq::NAMESPACE_DEAD_LETTERS,
    remotes::{Remotes, request},
};
use schema_store::{StoreError, queue::QueueStore};
use tonic::{Code, Status};

use self::queue_client::{Pull, UNKNOWN, fetch};
use crate::puller::is_worth_a_line;

mod catch_up;
mod collisions;
mod deployment_gaps;
mod job;
mod queue_client;

pub use job::start;

/// Pause between two pulls of which the first said that there is more.
const PAGE_EVERY: Duration = Duration::from_millis(20);

const MERGE_RETRY: retry::Policy = retry::Policy {
    initial: Duration::from_secs(1),
    max: Duration::from_secs(1),
    multiplier: 1.0,
    jitter: 0.1,
    attempts: Some(30),
    within: None,
};

const FETCH_RETRY: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(200), Duration::from_secs(5));

/// The dependencies of the job.
#[derive(Clone)]
pub struct NamespacePullerDeps {
    /// Clients of remote clusters, and the directory.
    pub remotes: Remotes,
    /// Changes namespaces.
    pub manager: Manager,
    /// Durable queues, for dead letters.
    pub queues: Arc<dyn QueueStore>,
    /// Where the audit logs of remote clusters are copied to.
    pub audit_copies: cluster_audit::Copies,
}

/// A message that could not be merged, and its place in the queue.
#[derive(Clone, Debug)]
pub struct NamespaceDlqEntry {
    /// Its place.
    pub id: i64,
    /// The message; `source_task_id` is its place at the source.
    pub task: ReplicationTask,
}

/// The position in the namespace queue of one remote cluster.
struct QueuePuller {
    next: Pull,
    failures: u32,
    /// The id of this cluster's database at the last pull.
    own_id: String,
}

impl QueuePuller {
    fn new() -> Self {
        Self {
            next: Pull::After(UNKNOWN),
            failures: 0,
            own_id: String::new(),
        }
    }

    async fn round(&mut self, deps: &NamespacePullerDeps, source: &ClusterName, run: &Run) -> Next {
        // The source resends all namespaces to a new database that claims no position.
        let own = deps.remotes.clusters().current();
        if self.own_id != own.cluster_id {
            self.own_id.clone_from(&own.cluster_id);
            self.next = Pull::After(UNKNOWN);
        }
        match pull(deps, source, self.next).await {
            Ok(page) => {
                self.failures = 0;
                // A peer that reports more messages without sending any is polled at the slow pace.
                let has_advanced = self.next.retrieved() < page.last;
                self.next = if has_advanced {
                    Pull::After(page.last)
                } else {
                    Pull::LongPoll(page.last)
                };
                Next::After(if has_advanced && page.has_more {
                    PAGE_EVERY
                } else {
                    Outbox::POLL_INTERVAL
                })
            }
            Err(status) => {
                let error = cluster_rpc::status::summary(&status);
                self.failures += 1;
                if is_worth_a_line(self.failures) {
                    tracing::warn!(remote_cluster = %source, attempts = self.failures, %error, "cannot pull namespace changes from the remote cluster; retrying");
                }
                run.failed(error);
                // Continue from the position that the source has recorded.
                self.next = Pull::After(UNKNOWN);
                Next::Backoff(FETCH_RETRY)
            }
        }
    }
}

struct Page {
    last: i64,
    has_more: bool,
}

async fn pull(
    deps: &NamespacePullerDeps,
    source: &ClusterName,
    next: Pull,
) -> Result<Page, Status> {
    let retrieved = next.retrieved();
    let mut directory = deps.remotes.clusters().watch();
    let messages = tokio::select! {
        biased;
        messages = fetch(&deps.remotes, source, next) => messages?,
        // The source's address or this cluster's id may have changed.
        () = changed(&mut directory), if matches!(next, Pull::LongPoll(_)) => {
            return Ok(Page { last: retrieved, has_more: false });
        }
    };
    let mut last = retrieved.max(messages.last_retrieved_message_id);
    let digests = deployment_gaps::last_digests(&messages.replication_tasks);
    for task in messages.replication_tasks {
        let id = task.source_task_id;
        take(deps, source, task)
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?;
        last = last.max(id);
    }
    // The page is acknowledged only once this cluster has all the deployments that its sender had.
    for (id, digest) in digests {
        if deps.manager.deployments_differ(&id, digest) {
            let refresher = Refresher::new(deps.remotes.clone(), deps.manager.clone());
            if let Err(status) = refresher.refresh(source, &id).await {
                deployment_gaps::ignore_rejection(source, &id, status)?;
            }
        }
    }
    Ok(Page {
        last,
        has_more: messages.has_more,
    })
}

/// Merges a message, or keeps it among the dead letters. After an error, it is pulled again.
async fn take(
    deps: &NamespacePullerDeps,
    source: &ClusterName,
    task: ReplicationTask,
) -> Result<(), StoreError> {
    let attributes = match &task.attributes {
        Some(Attributes::NamespaceTaskAttributes(attributes)) => attributes,
        Some(Attributes::TaskQueueUserDataAttributes(told)) => {
            return take_task_queue(deps, source, told).await;
        }
        _ => return Ok(()),
    };
    let merged = retry::retry(&MERGE_RETRY, is_worth_another_try, || {
        deps.manager.merge(source, attributes)
    })
    .await;
    let Err(refusal) = merged else { return Ok(()) };
    // Only an operator replays a dead letter, and the message may be a failover.
    if is_store_outage(&refusal) {
        return Err(StoreError::Unavailable(refusal.to_string()));
    }
    let id = deps
        .queues
        .queue_enqueue(NAMESPACE_DEAD_LETTERS, task.to_wire())
        .await?;
    tracing::error!(
        remote_cluster = %source,
        namespace_id = attributes.id,
        reason = %refusal,
        entry = id,
        "cannot merge a namespace message; moved it to the dead-letter queue"
    );
    Ok(())
}

/// An error has it pulled again.
async fn take_task_queue(
    deps: &NamespacePullerDeps,
    source: &ClusterName,
    told: &TaskQueueUserDataAttributes,
) -> Result<(), StoreError> {
    match deps.manager.merge_task_queue(source, told).await {
        Err(refusal) if is_worth_another_try(&refusal) => {
            return Err(StoreError::Unavailable(refusal.to_string()));
        }
        Err(reason) => {
            tracing::error!(remote_cluster = %source, task_queue = told.task_queue_name, %reason,
            "cannot apply a replicated task queue configuration")
        }
        Ok(_) => {}
    }
    Ok(())
}

/// Whether the merge failed for a reason that has nothing to do with the message.
fn is_store_outage(refusal: &Refusal) -> bool {
    use StoreError::{Conflict, Unavailable, Unknown};
    matches!(
        refusal,
        Refusal::Store(Unavailable(_) | Unknown(_) | Conflict(_)) | Refusal::Contended
    )
}

fn is_worth_another_try(refusal: &Refusal) -> bool {
    // The queues of several clusters are separate: that a namespace got a new cluster may be told after what that
    // cluster tells.
    matches!(
        refusal,
        Refusal::Store(_) | Refusal::Contended | Refusal::NotShared { .. }
    )
}

/// Messages that could not be merged, above `after`.
pub async fn dlq_entries(
    queues: &dyn QueueStore,
    after: i64,
    limit: usize,
) -> Result<Vec<NamespaceDlqEntry>, StoreError> {
    let stored = queues
        .queue_read(NAMESPACE_DEAD_LETTERS, after, limit)
        .await?;
    stored
        .into_iter()
        .map(|message| {
            let task = ReplicationTask::from_wire(message.data)
                .map_err(|e| StoreError::Corrupt(format!("namespace entry {}: {e}", message.id)))?;
            Ok(NamespaceDlqEntry {
                id: message.id,
                task,
            })
        })
        .collect()
}

/// Removes messages that could not be merged, up to and including `through`.
pub async fn purge(queues: &dyn QueueStore, through: i64) -> Result<i64, StoreError> {
    queues
        .queue_delete(NAMESPACE_DEAD_LETTERS, 1, through)
        .await
}

/// Merges messages that could not be merged before, up to and including `through`, in order; stops at the
/// first that is refused again. Returns how many left the queue.
pub async fn replay(
    queues: &dyn QueueStore,
    manager: &Manager,
    through: i64,
) -> Result<i64, Refusal> {
    let (mut after, mut done) = (0, 0);
    loop {
        let page = dlq_entries(queues, after, 100)
            .await
            .map_err(Refusal::from)?;
        let is_last = page.len() < 100;
        for NamespaceDlqEntry { id, task } in page {
            if id > through {
                return Ok(done);
            }
            if let Some(Attributes::NamespaceTaskAttributes(attributes)) = &task.attributes {
                manager.merge_again(attributes).await?;
            }
            queues
                .queue_delete(NAMESPACE_DEAD_LETTERS, id, id)
                .await
                .map_err(Refusal::from)?;
            (after, done) = (id, done + 1);
        }
        if is_last {
            return Ok(done);
        }
    }
}

/// Fetches single namespaces from other clusters. Cheap to clone.
#[derive(Clone)]
pub struct Refresher {
    remotes: Remotes,
    manager: Manager,
    collisions: Arc<collisions::Collisions>,
}

/// The result of a refresh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refreshed {
    /// The namespace is known here now, as the source knows it or newer.
    Known,
    /// The source does not have it, or it is not for this cluster.
    NotOurs,
}

impl Refresher {
    /// Over the clients of remote clusters.
    pub fn new(remotes: Remotes, manager: Manager) -> Self {
        Self {
            remotes,
            manager,
            collisions: Arc::default(),
        }
    }

    /// Fetches a namespace from a cluster and merges it as if the queue had brought it.
    pub async fn refresh(
        &self,
        source: &ClusterName,
        id: &NamespaceId,
    ) -> Result<Refreshed, Status> {
        match self.fetch_one(source, id).await? {
            Some(task) => self.merge(source, &task).await,
            None => Ok(Refreshed::NotOurs),
        }
    }

    /// Returns `None` if the source has no such global namespace.
    pub(crate) async fn fetch_one(
        &self,
        source: &ClusterName,
        id: &NamespaceId,
    ) -> Result<Option<NamespaceTaskAttributes>, Status> {
        let wanted = GetNamespaceRequest {
            attributes: Some(By::Id(id.to_string())),
        };
        let mut admin = self.remotes.admin(source)?;
        let answer = match admin.get_namespace(request(wanted)).await {
            Ok(answer) => answer.into_inner(),
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            Err(status) => return Err(status),
        };
        let state = answer.info.as_ref().map(|info| info.state());
        let is_shared = answer.is_global_namespace && state != Some(NamespaceState::Deleted);
        Ok(is_shared.then(|| attributes(id, answer)))
    }

    /// UNAVAILABLE means that another attempt may succeed.
    pub(crate) async fn merge(
        &self,
        source: &ClusterName,
        task: &NamespaceTaskAttributes,
    ) -> Result<Refreshed, Status> {
        let merged = self.collisions.merge(&self.manager, source, task).await;
        match merged {
            Ok(Changed::Ignored) => Ok(Refreshed::NotOurs),
            Ok(_) => Ok(Refreshed::Known),
            Err(refusal) if is_worth_another_try(&refusal) => {
                Err(Status::unavailable(refusal.to_string()))
            }
            Err(refusal) => Err(Status::invalid_argument(refusal.to_string())),
        }
    }
}

fn attributes(id: &NamespaceId, mut answer: GetNamespaceResponse) -> NamespaceTaskAttributes {
    // The source's write pause is its own: no message would end it here.
    if let Some(replication) = &mut answer.replication_config {
        replication.set_state(ReplicationState::Normal);
    }
    NamespaceTaskAttributes {
        // A namespace that is missing is created by an update, too.
        namespace_operation: NamespaceOperation::Update as i32,
        id: id.to_string(),
        info: answer.info,
        config: answer.config,
        replication_config: answer.replication_config,
        config_version: answer.config_version,
        failover_version: answer.failover_version,
        failover_history: answer.failover_history,
        task_queues: answer.task_queues,
        workflow_rules: answer.workflow_rules,
        nexus_endpoints: answer.nexus_endpoints,
        setting_stamps: answer.setting_stamps,
        suspect_versions: answer.suspect_versions,
        rewind_version: answer.rewind_version,
        fenced_versions: answer.fenced_versions,
        lossless_since: answer.lossless_since,
        receipts: answer.receipts,
        deleted_at: None,
    }
}

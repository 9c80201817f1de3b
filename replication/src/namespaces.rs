//! Namespaces follow their clusters. One loop per remote cluster, on the worker host that owns it in the
//! ring, pulls that cluster's namespace queue and merges what it tells; the position is kept by the source.
//! Beside it, that cluster's audit log is copied and its tally kept.
//! A message that cannot be merged becomes a dead letter. [`Refresher`] fetches one namespace at once, when
//! history arrives for a namespace that is not known here or is known in an older version.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_runtime::{CancellationToken, TaskKind, Tasks, retry, task::Task};
use namespaces::{Changed, Manager, Outbox, Refusal};
use proto_ids::{ClusterName, NamespaceId, maps::HashMap};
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
use tokio::sync::watch;
use tonic::{Code, Status};

use self::queue_client::{Pull, UNKNOWN, fetch};
use crate::puller::is_worth_a_line;

mod catch_up;
mod collisions;
mod deployment_gaps;
mod queue_client;

/// Pause between two pulls of which the first said that there is more.
const PAGE_EVERY: Duration = Duration::from_millis(20);

/// How often the loops are compared with the directory and the ring, without a reason to.
const RECONCILE_EVERY: Duration = Duration::from_secs(2);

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

/// The dependencies of the loops.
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
    /// The group whose tasks the loops are.
    pub tasks: Tasks,
}

/// A message that could not be merged, and its place in the queue.
#[derive(Clone, Debug)]
pub struct NamespaceDlqEntry {
    /// Its place.
    pub id: i64,
    /// The message; `source_task_id` is its place at the source.
    pub task: ReplicationTask,
}

struct Reconciler {
    deps: NamespacePullerDeps,
    directory: watch::Receiver<u64>,
    running: HashMap<ClusterName, Running>,
}

/// Starts the job that keeps one loop running for each remote cluster that this host owns.
pub fn start(deps: NamespacePullerDeps, jobs: &Jobs) {
    jobs.spawn(move || Reconciler {
        deps: deps.clone(),
        directory: deps.remotes.clusters().watch(),
        running: HashMap::default(),
    });
}

impl Job for Reconciler {
    const NAME: &'static str = "namespace-pullers";
    const WAKES_ON_RING_CHANGE: bool = true;

    async fn run(&mut self, run: &Run) -> Next {
        let Self { deps, running, .. } = self;
        let remotes = deps.remotes.clusters().remotes();
        let wanted: Vec<_> = remotes
            .iter()
            .map(|c| c.name.clone())
            .filter(|name| run.owns(&format!("namespace-replication/{name}")))
            .collect();
        running.retain(|cluster, pulling| wanted.contains(cluster) && !pulling.task.is_finished());
        for cluster in wanted {
            if running.contains_key(&cluster) {
                continue;
            }
            running.insert(cluster.clone(), Running::start(deps, cluster));
        }
        Next::WhenWokenOrAfter(RECONCILE_EVERY)
    }

    async fn woken(&mut self) {
        changed(&mut self.directory).await;
    }
}

/// A loop that pulls from one cluster. It ends when this is dropped.
struct Running {
    cancel: CancellationToken,
    task: Task<()>,
}

impl Running {
    fn start(deps: &NamespacePullerDeps, cluster: ClusterName) -> Self {
        let cancel = CancellationToken::new();
        let (cancelled, deps) = (cancel.clone(), deps.clone());
        let (tasks, name) = (deps.tasks.clone(), format!("pull-namespaces-{cluster}"));
        let task = tasks.spawn_restarting(TaskKind::Background, name, move || {
            let (cancelled, deps, cluster) = (cancelled.clone(), deps.clone(), cluster.clone());
            async move {
                let copying = crate::audit::copy(
                    &deps.remotes,
                    &deps.audit_copies,
                    &cluster,
                    deps.tasks.beat(),
                );
                let counting = replication_peer::tally::keep(&deps.remotes, &cluster);
                let pulling =
                    futures::future::join3(pull_for_ever(&deps, &cluster), copying, counting);
                cancelled.run_until_cancelled(pulling).await;
            }
        });
        Self { cancel, task }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

async fn pull_for_ever(deps: &NamespacePullerDeps, source: &ClusterName) {
    let mut next = Pull::After(UNKNOWN);
    let mut pauses = FETCH_RETRY.pauses();
    let mut failures = 0_u32;
    let mut own_id = String::new();
    loop {
        // The source resends all namespaces to a new database that claims no position.
        let own = deps.remotes.clusters().current();
        if own_id != own.cluster_id {
            own_id.clone_from(&own.cluster_id);
            next = Pull::After(UNKNOWN);
        }
        match pull(deps, source, next).await {
            Ok(page) => {
                pauses.reset();
                failures = 0;
                // More is to be had only where something came; a peer that says so for ever is asked rarely.
                let has_advanced = next.retrieved() < page.last;
                next = if has_advanced {
                    Pull::After(page.last)
                } else {
                    Pull::LongPoll(page.last)
                };
                let pause = if has_advanced && page.has_more {
                    PAGE_EVERY
                } else {
                    Outbox::POLL_INTERVAL
                };
                tokio::time::sleep(pause).await;
            }
            Err(status) => {
                failures += 1;
                if is_worth_a_line(failures) {
                    tracing::warn!(remote_cluster = %source, attempts = failures, error = %cluster_rpc::status::summary(&status), "cannot pull namespace changes from the remote cluster; retrying");
                }
                // Begin again from what the source knows to be done.
                next = Pull::After(UNKNOWN);
                tokio::time::sleep(pauses.next_pause()).await;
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
        receipts: answer.receipts,
        deleted_at: None,
    }
}

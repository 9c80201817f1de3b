//! The dead-letter RPCs of the admin service, for the stock tools and `meridian dlq`: replication tasks that
//! could not be applied here, and this cluster's own tasks that were set aside. The rest of that
//! service is served by the frontend. Merging replays entries in this cluster; a job is done when it is answered, so
//! its token simply holds how it ended.

use std::{sync::Arc, time::Duration};

use ::namespaces::{Clusters, Manager};
use cluster_rpc::ReplicationClient;
use cluster_runtime::Settings;
use cluster_shard::TaskDlq;
use proto_messages::Wire;
use proto_messages::temporal::server::api::{
    common::v1::{HistoryDlqKey, HistoryDlqTaskMetadata},
    enums::v1::{DeadLetterQueueType, DlqOperationState, DlqOperationType},
    persistence::v1 as persistence,
};
use proto_replication::temporal::server::api::{
    adminservice::v1::{list_queues_response::QueueInfo, *},
    replication::v1::{ReplicationTaskInfo, replication_task::Attributes},
};
use proto_services::temporal::server::api::adminservice::v1::admin_service_server::AdminService;
use replication_peer::{
    dlq::{DlqEntry, PAGE_MAX, Replayed, ReplicationDlq, source_of, unavailable},
    remotes,
};
use schema_store::queue::QueueStore;
use tonic::{Request, Response, Status};

use super::task_dlq;
use crate::{namespaces as messages, puller, service};

/// The dependencies of the service.
pub struct DlqServiceDeps {
    /// Durable queues.
    pub queues: Arc<dyn QueueStore>,
    /// This cluster and the ones it knows.
    pub clusters: Clusters,
    /// Applies entries again.
    pub shards: ReplicationClient,
    /// Merges namespace entries again.
    pub manager: Manager,
    /// Live settings.
    pub settings: Settings,
}

/// Serves dead letters. Always in an `Arc`.
pub struct DlqService {
    deps: DlqServiceDeps,
    dlq: ReplicationDlq,
    tasks: TaskDlq,
}

/// Which queue a key means.
enum Queue<'a> {
    /// Replication tasks of this cluster.
    Replication(ReplicationDlq, &'a str),
    /// This cluster's own tasks of a category.
    Tasks(i32),
}

/// Which of the older two queues a request means.
enum Which {
    Replication,
    Namespaces,
}

impl DlqService {
    /// Over the queues of this cluster.
    pub fn new(deps: DlqServiceDeps) -> Arc<Self> {
        let local = deps.clusters.current_name();
        let dlq = ReplicationDlq::new(deps.queues.clone(), local.clone());
        let tasks = TaskDlq::new(deps.queues.clone(), local);
        Arc::new(Self { deps, dlq, tasks })
    }

    /// The queue a key names. One that cannot be there is an error: it would read as empty.
    async fn queue<'a>(&self, key: Option<&'a HistoryDlqKey>) -> Result<Queue<'a>, Status> {
        let key = key.ok_or_else(|| Status::invalid_argument("DLQ key is not set on request."))?;
        let local = self.deps.clusters.current_name();
        let is_other = |name: &str| !name.is_empty() && name != local.as_str();
        if TaskDlq::CATEGORIES.contains(&key.task_category) {
            return match is_other(&key.source_cluster) || is_other(&key.target_cluster) {
                true => Err(Status::invalid_argument(format!(
                    "the source and target of tasks of category {} must be this cluster, {local}; got {} and {}",
                    key.task_category, key.source_cluster, key.target_cluster
                ))),
                false => Ok(Queue::Tasks(key.task_category)),
            };
        }
        let source = source_of(Some(key))?;
        self.known(source).await?;
        let dlq = match key.target_cluster.is_empty() {
            true => self.dlq.from(source).await?,
            false => self.dlq.of(Some(key))?.0,
        };
        Ok(Queue::Replication(dlq, source))
    }

    /// How often a replication task with this cause is tried again without an operator; zero is never.
    fn tried_every(&self, source: &str, cause: &str) -> Duration {
        let DlqServiceDeps {
            clusters, settings, ..
        } = &self.deps;
        match clusters.get(&source.into()) {
            Some(own) if own.name == clusters.current_name() => service::UNSENT_AGAIN_EVERY,
            Some(remote)
                if remotes::may_replicate(&remote, settings) && !puller::was_denied(cause) =>
            {
                settings.get(&puller::RETRY_EVERY)
            }
            _ => Duration::ZERO,
        }
    }

    /// Whether entries can have come from a cluster: it is in the directory, or left entries when it was.
    async fn known(&self, source: &str) -> Result<(), Status> {
        let clusters = &self.deps.clusters;
        if clusters.get(&source.into()).is_some() {
            return Ok(());
        }
        let queue = self.dlq.queue_name(source);
        match self.deps.queues.queue_last_id(&queue).await {
            Ok(0) => Err(Status::invalid_argument(format!(
                "cluster {source} is unknown and has no DLQ entries; `meridian cluster list` shows the known clusters"
            ))),
            Ok(_) => Ok(()),
            Err(error) => Err(unavailable(error)),
        }
    }

    /// A page of entries of a shard (0: of all) up to and including `through`, and the next page's token.
    async fn page(
        &self,
        source: &str,
        shard: i32,
        through: i64,
        after: i64,
        limit: usize,
    ) -> Result<(Vec<DlqEntry>, bytes::Bytes), Status> {
        let dlq = self.dlq.from(source).await?;
        let read = dlq.read(source, after, limit).await;
        let mut page = read.map_err(unavailable)?;
        let token = token(page.last().map(|l| l.id), page.len() == limit);
        page.retain(|l| l.id <= through && (shard == 0 || l.entry.shard_id == shard));
        Ok((page, token))
    }
}

/// The token of a job that has ended.
fn job(
    key: Option<HistoryDlqKey>,
    operation: DlqOperationType,
    through: i64,
    replayed: Replayed,
) -> bytes::Bytes {
    let state = match replayed.failed.is_empty() {
        true => DlqOperationState::Completed,
        false => DlqOperationState::Failed,
    };
    let job = DescribeDlqJobResponse {
        dlq_key: key,
        operation_type: operation as i32,
        operation_state: state as i32,
        max_message_id: through,
        last_processed_message_id: replayed.last_id,
        messages_processed: replayed.done,
        ..DescribeDlqJobResponse::default()
    };
    job.to_wire()
}

fn which(number: i32) -> Result<Which, Status> {
    match DeadLetterQueueType::try_from(number) {
        Ok(DeadLetterQueueType::Replication) => Ok(Which::Replication),
        Ok(DeadLetterQueueType::Namespace) => Ok(Which::Namespaces),
        _ => Err(Status::invalid_argument("The DLQ type is not supported.")),
    }
}

fn after(token: &[u8]) -> Result<i64, Status> {
    if token.is_empty() {
        return Ok(0);
    }
    <[u8; 8]>::try_from(token)
        .map(i64::from_be_bytes)
        .map_err(|_| Status::invalid_argument("Invalid NextPageToken."))
}

fn limit(page_size: i32) -> usize {
    usize::try_from(page_size)
        .ok()
        .filter(|n| *n > 0)
        .unwrap_or(PAGE_MAX)
        .min(PAGE_MAX)
}

/// A missing end means all there is.
fn end(inclusive_end: i64) -> i64 {
    if inclusive_end > 0 {
        inclusive_end
    } else {
        i64::MAX
    }
}

fn token(last: Option<i64>, is_full: bool) -> bytes::Bytes {
    match last {
        Some(id) if is_full => id.to_be_bytes().to_vec().into(),
        _ => bytes::Bytes::new(),
    }
}

fn through(metadata: Option<HistoryDlqTaskMetadata>) -> i64 {
    end(metadata.map_or(0, |m| m.message_id))
}

fn info(raw: persistence::ReplicationTaskInfo) -> ReplicationTaskInfo {
    ReplicationTaskInfo {
        namespace_id: raw.namespace_id,
        workflow_id: raw.workflow_id,
        run_id: raw.run_id,
        task_type: raw.task_type,
        task_id: raw.task_id,
        version: raw.version,
        first_event_id: raw.first_event_id,
        next_event_id: raw.next_event_id,
        scheduled_event_id: raw.scheduled_event_id,
        priority: raw.priority,
    }
}

#[proto_async_impl::async_impl]
impl AdminService for DlqService {
    async fn get_dlq_messages(
        &self,
        request: Request<GetDlqMessagesRequest>,
    ) -> Result<Response<GetDlqMessagesResponse>, Status> {
        let r = request.into_inner();
        let (after, limit, through) = (
            after(&r.next_page_token)?,
            limit(r.maximum_page_size),
            end(r.inclusive_end_message_id),
        );
        let mut answer = GetDlqMessagesResponse {
            r#type: r.r#type,
            ..Default::default()
        };
        match which(r.r#type)? {
            Which::Replication => {
                self.known(&r.source_cluster).await?;
                let found = self.page(&r.source_cluster, r.shard_id, through, after, limit);
                let (page, next) = found.await?;
                answer.next_page_token = next;
                for DlqEntry { id, entry } in page {
                    let mut task = entry.task.unwrap_or_default();
                    // The tools purge and merge by this number.
                    task.source_task_id = id;
                    let raw = task.raw_task_info.clone().unwrap_or_default();
                    answer.replication_tasks_info.push(info(raw));
                    answer.replication_tasks.push(task);
                }
            }
            Which::Namespaces => {
                let page = messages::dlq_entries(self.deps.queues.as_ref(), after, limit).await;
                let page = page.map_err(unavailable)?;
                answer.next_page_token = token(page.last().map(|l| l.id), page.len() == limit);
                let tasks = page.into_iter().filter(|l| l.id <= through).map(|entry| {
                    let mut task = entry.task;
                    task.source_task_id = entry.id;
                    // Operators print these messages, and the keys are secret.
                    if let Some(Attributes::NamespaceTaskAttributes(namespace)) =
                        &mut task.attributes
                        && let Some(nexus) = &mut namespace.nexus_endpoints
                    {
                        nexus.callback_keys.clear();
                    }
                    task
                });
                answer.replication_tasks = tasks.collect();
            }
        }
        Ok(Response::new(answer))
    }

    async fn purge_dlq_messages(
        &self,
        request: Request<PurgeDlqMessagesRequest>,
    ) -> Result<Response<PurgeDlqMessagesResponse>, Status> {
        let r = request.into_inner();
        let through = end(r.inclusive_end_message_id);
        match which(r.r#type)? {
            Which::Replication => {
                self.known(&r.source_cluster).await?;
                let dlq = self.dlq.from(&r.source_cluster).await?;
                dlq.purge_shard(&r.source_cluster, r.shard_id, through)
                    .await
                    .map_err(unavailable)?;
            }
            Which::Namespaces => {
                let purged = messages::purge(self.deps.queues.as_ref(), through).await;
                purged.map_err(unavailable)?;
            }
        }
        Ok(Response::new(PurgeDlqMessagesResponse {}))
    }

    async fn merge_dlq_messages(
        &self,
        request: Request<MergeDlqMessagesRequest>,
    ) -> Result<Response<MergeDlqMessagesResponse>, Status> {
        let r = request.into_inner();
        let through = end(r.inclusive_end_message_id);
        match which(r.r#type)? {
            Which::Replication => {
                self.known(&r.source_cluster).await?;
                let dlq = self.dlq.from(&r.source_cluster).await?;
                let replayed = dlq
                    .replay(&r.source_cluster, r.shard_id, through, &self.deps.shards)
                    .await
                    .map_err(unavailable)?;
                if let Some((id, reason)) = replayed.failed.first() {
                    return Err(Status::failed_precondition(format!(
                        "{} messages merged; message {id} failed again: {reason}",
                        replayed.done
                    )));
                }
            }
            Which::Namespaces => {
                messages::replay(self.deps.queues.as_ref(), &self.deps.manager, through)
                    .await
                    .map_err(|refusal| Status::failed_precondition(refusal.to_string()))?;
            }
        }
        Ok(Response::new(MergeDlqMessagesResponse::default()))
    }

    async fn get_dlq_tasks(
        &self,
        request: Request<GetDlqTasksRequest>,
    ) -> Result<Response<GetDlqTasksResponse>, Status> {
        let r = request.get_ref();
        let category = match self.queue(r.dlq_key.as_ref()).await? {
            Queue::Tasks(category) => category,
            Queue::Replication(dlq, source) => {
                let mut answer = dlq.get_tasks(source, r).await?;
                let letters = answer.dlq_tasks.iter_mut();
                for letter in letters.filter_map(|task| task.metadata.as_mut()) {
                    let every = self.tried_every(source, &letter.cause);
                    letter.tried_every_seconds = every.as_secs_f64().ceil() as i64;
                }
                return Ok(Response::new(answer));
            }
        };
        let (after, limit) = (after(&r.next_page_token)?, limit(r.page_size));
        let page = task_dlq::page(&self.tasks, category, after, limit).await;
        let (mut answer, next) = page.map_err(unavailable)?;
        answer.next_page_token = token(next, next.is_some());
        Ok(Response::new(answer))
    }

    async fn purge_dlq_tasks(
        &self,
        request: Request<PurgeDlqTasksRequest>,
    ) -> Result<Response<PurgeDlqTasksResponse>, Status> {
        let r = request.into_inner();
        let through = through(r.inclusive_max_task_metadata);
        let done = match self.queue(r.dlq_key.as_ref()).await? {
            Queue::Tasks(category) => self.tasks.delete(category, 1, through).await,
            Queue::Replication(dlq, source) => dlq.purge(source, through).await,
        };
        let done = done.map_err(unavailable)?;
        let purged = Replayed {
            done,
            last_id: through,
            ..Replayed::default()
        };
        let job_token = job(r.dlq_key, DlqOperationType::Purge, through, purged);
        Ok(Response::new(PurgeDlqTasksResponse { job_token }))
    }

    async fn merge_dlq_tasks(
        &self,
        request: Request<MergeDlqTasksRequest>,
    ) -> Result<Response<MergeDlqTasksResponse>, Status> {
        let r = request.into_inner();
        let through = through(r.inclusive_max_task_metadata);
        let shards = &self.deps.shards;
        let replayed = match self.queue(r.dlq_key.as_ref()).await? {
            Queue::Tasks(category) => {
                task_dlq::replay(&self.tasks, category, through, shards).await
            }
            Queue::Replication(dlq, source) => dlq.replay(source, 0, through, shards).await,
        };
        let replayed = replayed.map_err(unavailable)?;
        let job_token = job(r.dlq_key, DlqOperationType::Merge, through, replayed);
        Ok(Response::new(MergeDlqTasksResponse { job_token }))
    }

    async fn describe_dlq_job(
        &self,
        request: Request<DescribeDlqJobRequest>,
    ) -> Result<Response<DescribeDlqJobResponse>, Status> {
        let job = DescribeDlqJobResponse::from_wire(request.into_inner().job_token)
            .map_err(|_| Status::invalid_argument("Invalid DLQ job token."))?;
        Ok(Response::new(job))
    }

    async fn cancel_dlq_job(
        &self,
        _: Request<CancelDlqJobRequest>,
    ) -> Result<Response<CancelDlqJobResponse>, Status> {
        // A job has ended by the time its token is known.
        Ok(Response::new(CancelDlqJobResponse { canceled: false }))
    }

    async fn list_queues(
        &self,
        _: Request<ListQueuesRequest>,
    ) -> Result<Response<ListQueuesResponse>, Status> {
        let mut answer = self.dlq.list().await.map_err(unavailable)?;
        for category in TaskDlq::CATEGORIES {
            let name = self.tasks.queue_name(category);
            let found = self.deps.queues.queue_list(&name).await;
            let found = found.map_err(unavailable)?.into_iter();
            answer.queues.extend(found.map(|queue| QueueInfo {
                queue_name: queue.name,
                message_count: queue.len,
                last_message_id: queue.last_id,
            }));
        }
        Ok(Response::new(answer))
    }
}

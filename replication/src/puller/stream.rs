//! One stream as its receiver sees it: what becomes of each task.
//!
//! Invariant: a task counts as done only when its effect is durable here, or it is safe among the dead
//! letters.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::status::summary;
use cluster_runtime::retry;
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, Timestamp, WorkflowId};
use proto_messages::{temporal::server::api::common::v1::HistoryDlqKey, time};
use proto_replication::{
    meridian::replication::v1::{ApplyRequest, ApplyResponse, DeadLetter, Outcome},
    temporal::server::api::replication::v1::ReplicationTask,
};
use replication_peer::{dlq, last_task::LastTask, route::StreamKey, wire};
use tonic::{Code, Request, Status};

use super::{
    context::{PullStatus, PullerDeps},
    failing::Failures,
    lanes::Lane,
    received::{Undecoded, Unusable},
    settings::APPLY_TIMEOUT,
    transport::Transport,
};
use crate::metrics::Received;

/// Attempts, about ten seconds of them, after which a task that still waits is worth a warning.
const TELL_AFTER: u32 = 12;
/// Attempts after which that is repeated.
const TELL_EVERY: u32 = 100;

const DEAD_LETTER_RETRY: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(10));

pub(super) struct PullStream {
    pub cluster: ClusterName,
    pub key: StreamKey,
    pub deps: PullerDeps,
    pub transport: Arc<Transport>,
    pub confirmed_lists: crate::confirmed_list::ConfirmedLists,
    pub status: Arc<Mutex<PullStatus>>,
    pub meters: Received,
    pub failures: Mutex<Failures>,
    pub last_task: Mutex<LastTask>,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("{}", summary(.0))]
    Status(#[from] Status),
    #[error("the sender closed the stream")]
    Closed,
    #[error("timed out waiting for a message from the sender")]
    Silent,
    #[error("the stream was renewed")]
    Recycled,
    #[error(transparent)]
    LaneError(#[from] super::lanes::LaneError),
    #[error(transparent)]
    Unusable(#[from] Unusable),
}

impl Ended {
    /// Whether it ended in good order, by its age or since the shard moved: no reason to look.
    pub(super) fn is_move(&self) -> bool {
        matches!(self, Self::Recycled)
            || matches!(self, Self::Status(s) if cluster_rpc::status::is_shard_ownership_lost(s))
    }
}

pub(super) type WorkflowKey = (NamespaceId, WorkflowId);

/// A task that waits for its turn.
pub(super) struct Waiting {
    pub lane: Lane,
    /// Boxed, so that the empty queues of idle streams stay small.
    pub task: Box<ReplicationTask>,
    pub undecoded: Option<Undecoded>,
    /// Set once the task is in the dead-letter queue.
    pub is_dead_letter: bool,
    /// Set once the task is delayed for the next events of its run.
    pub was_collected: bool,
}

impl Waiting {
    pub fn workflow(&self) -> WorkflowKey {
        let run = wire::run_key(&self.task);
        (run.namespace_id, run.workflow_id)
    }
}

impl PullStream {
    /// One attempt, which says why it failed once that has happened for some time.
    pub async fn attempt(&self, waiting: &Waiting, nth: u32) -> Result<(), Status> {
        if let Some(Undecoded { reason, .. }) = &waiting.undecoded {
            return Err(Status::invalid_argument(format!(
                "cannot decode the task: {reason}"
            )));
        }
        let task = &waiting.task;
        let answer = self.apply(waiting).await;
        if let Err(status) = &answer {
            let (run, status) = (wire::run_key(task), summary(status));
            let (remote_cluster, task) = (&self.cluster, task.source_task_id);
            if nth % TELL_EVERY == TELL_AFTER {
                tracing::warn!(%remote_cluster, task, %run, nth, %status, "cannot apply a replication task yet; retrying");
            } else {
                tracing::debug!(%remote_cluster, task, %run, nth, %status, "cannot apply a replication task");
            }
        }
        let answer = answer?;
        let registry = &self.deps.registry;
        let known = registry.by_id(&wire::namespace_id(task));
        if known.map_or(0, |n| n.failover_version.get()) < answer.failover_version {
            // The task must not be confirmed under an older version.
            registry.catch_up().await.map_err(dlq::unavailable)?;
        }
        self.count(task, answer.outcome());
        Ok(())
    }

    async fn apply(&self, waiting: &Waiting) -> Result<ApplyResponse, Status> {
        let mut request = Request::new(ApplyRequest {
            shard_id: self.key.client.shard.get(),
            source_cluster: self.cluster.to_string(),
            source_shard_id: self.key.server.shard.get(),
            task: Some((*waiting.task).clone()),
            replay: false,
            was_collected: waiting.was_collected,
        });
        let timeout = self.deps.settings.get(&APPLY_TIMEOUT);
        request.set_timeout(timeout);
        let call = self.deps.replication.apply(request);
        match tokio::time::timeout(timeout, call).await {
            Ok(answer) => answer,
            Err(_) => Err(Status::deadline_exceeded("timed out applying the task")),
        }
    }

    fn count(&self, task: &ReplicationTask, outcome: Outcome) {
        let cluster = self.cluster.as_str();
        let counter = match outcome {
            Outcome::Applied => &self.meters.applied,
            Outcome::Duplicate => &self.meters.duplicate,
            _ => &self.meters.skipped,
        };
        let labels = [cluster];
        self.meters.received.with_label_values(&labels).inc();
        counter.with_label_values(&labels).inc();
        if let (Outcome::Applied, Some(made)) = (outcome, &task.visibility_time) {
            let now = Timestamp::from_nanos(self.deps.clock.now_nanos());
            let latency = now.since(time::from_proto(made)).as_secs_f64();
            self.meters
                .latency
                .with_label_values(&[cluster])
                .observe(latency);
        }
    }

    /// Holds the watermark until the entry is safe, however long that takes.
    pub async fn enqueue_dlq(&self, waiting: &Waiting, status: &Status, attempts: u32) {
        let own = self.deps.remotes.clusters().current_name();
        let labels = [self.cluster.as_str()];
        self.meters.received.with_label_values(&labels).inc();
        self.meters.dead.with_label_values(&labels).inc();
        let written = ["replication", self.cluster.as_str()];
        self.meters
            .dead_letters_written
            .with_label_values(&written)
            .inc();
        let entry = DeadLetter {
            source_cluster: self.cluster.to_string(),
            source_shard_id: self.key.server.shard.get(),
            shard_id: self.key.client.shard.get(),
            task: Some((*waiting.task).clone()),
            reason: summary(status),
            time: Some(time::to_proto(Timestamp::from_nanos(
                self.deps.clock.now_nanos(),
            ))),
            attempts: i32::try_from(attempts).unwrap_or(i32::MAX),
            key: Some(HistoryDlqKey {
                task_category: dlq::CATEGORY,
                source_cluster: self.cluster.to_string(),
                target_cluster: own.to_string(),
            }),
            undecoded_task: waiting
                .undecoded
                .as_ref()
                .map_or(Bytes::new(), |task| task.bytes.clone()),
        };
        let put = || async {
            self.deps.dead_letters.put(&entry).await.inspect_err(|error| {
                tracing::error!(remote_cluster = %self.cluster, %error, "cannot write a task to the dead-letter queue");
            })
        };
        // The policy has no end.
        let _ = retry::retry(&DEAD_LETTER_RETRY, |_| true, put).await;
    }
}

/// Whether to try again: an error of the task itself does not get better by waiting.
pub(super) fn is_worth_another_try(status: &Status) -> bool {
    !matches!(
        status.code(),
        Code::InvalidArgument
            | Code::DataLoss
            | Code::Unimplemented
            | Code::OutOfRange
            | Code::PermissionDenied
    )
}

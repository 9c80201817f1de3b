//! One stream's loops, one for each lane. Acknowledgements are read while messages are sent: neither may wait for the
//! other, or a slow receiver would look dead.

use std::{pin::pin, sync::Arc, time::Duration};

use cluster_runtime::{Beat, Settings, SharedClock, retry};
use cluster_shard::QueuedTask;
use futures::{
    future::{join_all, select_all},
    stream::BoxStream,
};
use namespaces::Clusters;
use parking_lot::Mutex;
use proto_ids::{ShardId, TaskId, Timestamp};
use proto_messages::{temporal::server::api::enums::v1::TaskPriority, time};
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        StreamWorkflowReplicationMessagesResponse,
        stream_workflow_replication_messages_response::Attributes,
    },
    replication::v1::{ReplicationTask, WorkflowReplicationMessages},
};
use replication_peer::{remotes, route::StreamKey};
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;

use super::{
    ReaderId, SourceError, TaskSource,
    batch::{Batch, BatchTimer},
    behind::Behind,
    collection::Collection,
    hydrate,
    lane::Lane,
    merge::merge,
    peer::{Inbound, Outbound, Peer},
    settings::{BATCH_INTERVAL, IDLE_MESSAGE_EVERY, MULTIPLE_BATCHES},
};
use crate::{confirmed_list::Versions, metrics::Sending, watermark::Mark};

/// Rows read at once.
const PAGE: usize = 1_000;
/// Rows made into messages at once; they are sent in order all the same.
const HYDRATE_AHEAD: usize = 64;
/// How often marks without tasks are sent while the queue grows.
const MARK_EVERY: Duration = Duration::from_millis(20);

/// A stream is busy while this many workflows write between two of its reads.
const BUSY_WORKFLOWS: usize = 4;

const HYDRATE_RETRY: retry::Policy = retry::Policy {
    initial: Duration::from_millis(100),
    max: Duration::from_secs(3),
    multiplier: 1.5,
    jitter: 0.2,
    attempts: Some(80),
    within: Some(Duration::from_secs(180)),
};

pub(super) struct SendStream {
    pub key: StreamKey,
    pub peer: Peer,
    pub reader: ReaderId,
    pub source: Arc<dyn TaskSource>,
    /// Boxed, because even an idle channel has room for 32 messages.
    pub out: mpsc::Sender<Box<Outbound>>,
    pub clock: SharedClock,
    pub settings: Settings,
    pub clusters: Clusters,
    pub meters: Sending,
    pub beat: Beat,
    pub batch_timer: Arc<BatchTimer>,
    pub collection: Arc<Collection>,
    pub lanes: Vec<Lane>,
    /// The synchronous namespaces that the client confirms on this stream.
    pub confirmed_versions: Mutex<Arc<Versions>>,
}

/// How far a lane is.
struct Sent<'a> {
    lane: &'a Lane,
    /// Everything below was looked at.
    end: TaskId,
    /// The mark that was sent to the client last.
    reported: Option<TaskId>,
    /// When that was.
    at: Instant,
    behind: Behind,
    /// Whether the last page had rows of at least [`BUSY_WORKFLOWS`] workflows.
    is_busy: bool,
}

impl Sent<'_> {
    /// When the next mark is due if no task comes before.
    fn next_mark(&self, beat: Beat, silence: Duration) -> Instant {
        if self.reported == Some(self.end) {
            // The keep-alives of all streams share messages, and so do their acknowledgements.
            beat.next(silence).min(self.at + silence)
        } else {
            self.at + MARK_EVERY
        }
    }
}

/// Why a stream ends.
pub(super) enum End {
    /// The client went away, which is no error of the stream.
    Gone,
    /// By decision of an operator or of the shard's owner: no reason to look.
    Closed(Status),
    Failed(Status),
}

impl SendStream {
    /// Runs until the client goes, or something breaks that opening the stream anew may mend.
    pub async fn run(self, acks: BoxStream<'static, Inbound>) -> Result<(), Status> {
        tracing::debug!(
            shard = %self.key.server.shard,
            remote_cluster = %self.peer.name,
            remote_shard = %self.key.client.shard,
            "replication stream opened"
        );
        let ended = tokio::select! {
            biased;
            end = self.send_all() => end,
            end = self.take_acks(acks) => end,
            end = self.until_disabled() => end,
        };
        match ended {
            End::Gone => {
                // Connections end by age, one stream per shard at a time; the client says so once.
                tracing::debug!(
                    shard = %self.key.server.shard,
                    remote_cluster = %self.peer.name,
                    "replication stream closed by its client"
                );
                Ok(())
            }
            // Shards move, and hosts stop: the client asks the next owner.
            End::Closed(status) => {
                tracing::info!(
                    shard = %self.key.server.shard,
                    remote_cluster = %self.peer.name,
                    reason = status.message(),
                    "replication stream closed"
                );
                Err(status)
            }
            End::Failed(status) => {
                tracing::warn!(
                    shard = %self.key.server.shard,
                    remote_cluster = %self.peer.name,
                    error = %cluster_rpc::status::summary(&status),
                    "replication stream failed"
                );
                Err(status)
            }
        }
    }

    /// Returns when this cluster must not send to the other one any more.
    async fn until_disabled(&self) -> End {
        let mut directory = self.clusters.watch();
        let own_id = self.clusters.current().cluster_id.clone();
        loop {
            // The receiver attributes tasks to the id that it read when the stream opened.
            if self.clusters.current().cluster_id != own_id {
                return End::Closed(Status::unavailable("the source cluster's ID changed"));
            }
            let name = &self.peer.name;
            match self.clusters.get(name) {
                Some(peer) if !remotes::may_replicate(&peer, &self.settings) => {
                    return End::Closed(Status::failed_precondition(format!(
                        "replication with cluster {name} is disabled in the source cluster"
                    )));
                }
                // A cluster with other shards asks for other rows.
                Some(peer) if peer.shard_count == self.peer.shard_count => {}
                _ => {
                    return End::Closed(Status::unavailable(format!(
                        "the cluster metadata of {name} changed"
                    )));
                }
            }
            if directory.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    async fn send_all(&self) -> End {
        // A reader that was never here, or has a new store, begins with the oldest row that is left. What was
        // acknowledged last may have been lost with a crash.
        let reader = self.source.open(&self.reader);
        if reader.complete_since > TaskId::default() {
            tracing::info!(
                shard = %self.key.server.shard,
                remote_cluster = %self.peer.name,
                remote_shard = %self.key.client.shard,
                since = %reader.complete_since,
                needs_resync = reader.needs_resync,
                "tasks were trimmed before the remote cluster read them; it needs a resync"
            );
        }
        // Before anything is acknowledged: a switchover waits for deletions that are in the queue.
        if (reader.needs_resync || reader.acked < reader.complete_since)
            && let Err(error) = Box::pin(self.source.repeat_deletions()).await
        {
            return failed(error);
        }
        let lanes = self.lanes.iter();
        select_all(lanes.map(|lane| Box::pin(self.send_lane(lane, reader.acked))))
            .await
            .0
    }

    async fn send_lane(&self, lane: &Lane, begin: TaskId) -> End {
        let end = self.source.end();
        let mut sent = Sent {
            lane,
            end: begin.min(end),
            reported: None,
            at: Instant::now(),
            behind: Behind::default(),
            is_busy: false,
        };
        if let Err(end) = self.send_range(&mut sent, end).await {
            return end;
        }
        loop {
            let due = sent.next_mark(self.beat, self.settings.get(&IDLE_MESSAGE_EVERY));
            // What always comes to an end goes first, so that a queue which grows all the time holds up neither.
            tokio::select! {
                biased;
                () = self.out.closed() => return End::Gone,
                () = tokio::time::sleep_until(due) => {
                    if let Err(end) = self.send_mark(&mut sent).await {
                        return end;
                    }
                }
                grown = self.source.grown(sent.end) => {
                    if let Err(error) = grown {
                        return failed(error);
                    }
                    self.gather(&sent).await;
                    if let Err(end) = self.send_range(&mut sent, self.source.end()).await {
                        return end;
                    }
                }
            }
        }
    }

    /// Sends what is in the queue up to `end`, and how far that is, unless that was said a moment ago: a
    /// queue that grows by what the client does not need says so at intervals only.
    async fn send_range(&self, sent: &mut Sent<'_>, end: TaskId) -> Result<(), End> {
        loop {
            if sent.end < end {
                // An idle stream does not pay for what a busy one needs.
                Box::pin(self.send_page(sent, end)).await?;
            }
            let is_due = sent.reported.is_none() || sent.at.elapsed() >= MARK_EVERY;
            // A caller may wait for a row that was merged into an earlier one, or for no row at all.
            let is_awaited = || {
                !self.confirmed_versions.lock().is_empty()
                    && sent.reported <= Some(*self.source.last_awaited().borrow())
            };
            if sent.reported != Some(sent.end) && (is_due || is_awaited()) {
                self.send_mark(sent).await?;
            }
            if sent.end >= end {
                return Ok(());
            }
        }
    }

    async fn send_page(&self, sent: &mut Sent<'_>, end: TaskId) -> Result<(), End> {
        let mut rows = self
            .source
            .read(sent.end, end, PAGE)
            .await
            .map_err(failed)?;
        let next = match rows.last() {
            Some(last) if rows.len() == PAGE => last.task_id.next(),
            _ => end,
        };
        let workflows = rows.chunk_by(|a, b| a.run.workflow_id == b.run.workflow_id);
        sent.is_busy = workflows.take(BUSY_WORKFLOWS).count() == BUSY_WORKFLOWS;
        let confirmed = self.confirmed_versions.lock().clone();
        rows.retain(|row| sent.lane.carries(row) && self.is_for_client(row));
        let joins_batches = self.settings.get(&MULTIPLE_BATCHES) && !self.peer.is_temporal;
        if joins_batches {
            rows = merge(rows);
        }
        let mut left = rows.as_slice();
        while let Some(first) = left.first() {
            let (times, most) = ((first.at, self.now()), left.len().min(HYDRATE_AHEAD));
            // A lane sends in order, so a synchronous write waits for the old rows of every namespace.
            let is_awaited = || {
                sent.lane.priority != TaskPriority::Low
                    && self.source.is_awaited(self.peer.name.as_str())
            };
            let count = sent
                .behind
                .turn(&*self.source, times, most, is_awaited)
                .await;
            let rows;
            (rows, left) = left.split_at(count);
            // All are made before one is sent: one that is half made may hold the lock of its workflow, and sending waits for the peer.
            let tasks = join_all(rows.iter().map(|row| self.message(row))).await;
            let mut batch = Batch::default();
            for (row, task) in rows.iter().zip(tasks) {
                let mut task = match task {
                    Ok(Some(task)) => task,
                    Ok(None) => continue,
                    Err(end) => return self.flush(sent, &mut batch).await.and(Err(end)),
                };
                task.set_priority(sent.lane.priority);
                if joins_batches && !confirmed.contains_key(&row.run.namespace_id) {
                    self.collection.offer(&mut task, &self.settings);
                }
                if self.peer.is_temporal || !batch.has_room_for(&task) {
                    self.flush(sent, &mut batch).await?;
                }
                let mut turn = pin!(sent.lane.turn(&self.settings));
                if futures::poll!(&mut turn).is_pending() {
                    self.flush(sent, &mut batch).await?;
                    turn.await;
                }
                batch.push(row, task);
            }
            if left.is_empty() && !self.peer.is_temporal {
                // Saves a message with only the mark, and its acknowledgement.
                batch.extend_to(next);
            }
            self.flush(sent, &mut batch).await?;
        }
        sent.end = next;
        Ok(())
    }

    /// Waits for more rows to share a message. A caller that waits for a confirmation ends that,
    /// unless the stream is busy.
    async fn gather(&self, sent: &Sent<'_>) {
        if self.peer.is_temporal {
            return;
        }
        let interval = self.batch_timer.wait(self.settings.get(&BATCH_INTERVAL));
        if sent.is_busy || self.confirmed_versions.lock().is_empty() {
            return interval.await;
        }
        let mut awaited = self.source.last_awaited();
        tokio::select! {
            biased;
            _ = awaited.wait_for(|id| sent.end <= *id) => {}
            () = interval => {}
        }
    }

    async fn flush(&self, sent: &mut Sent<'_>, batch: &mut Batch) -> Result<(), End> {
        match batch.take() {
            Some((tasks, high)) => self.send(sent, tasks, high).await,
            None => Ok(()),
        }
    }

    async fn send_mark(&self, sent: &mut Sent<'_>) -> Result<(), End> {
        let mark = Mark {
            id: sent.end,
            time: self.now(),
        };
        self.send(sent, Vec::new(), mark).await
    }

    fn is_for_client(&self, row: &QueuedTask) -> bool {
        let run = &row.run;
        ShardId::for_workflow(&run.namespace_id, &run.workflow_id, self.peer.shard_count)
            == self.key.client.shard
    }

    async fn message(&self, row: &QueuedTask) -> Result<Option<ReplicationTask>, End> {
        let task = retry::retry(
            &HYDRATE_RETRY,
            |error| matches!(error, SourceError::Unavailable(_)),
            || self.source.hydrate(row, self.peer.name.as_str()),
        );
        match task.await {
            Ok(task) => Ok(task),
            // One row that cannot be sent must not stop all others, and nobody may think that it was sent.
            Err(SourceError::Stuck(reason)) => {
                self.unsent_rows(row, &reason).await?;
                // A Temporal Server would want the state that goes with it.
                let notice = hydrate::notice(row).filter(|_| !self.peer.is_temporal);
                // A standby must not confirm the row. It dead-letters a task without a type.
                let is_confirmed = self
                    .confirmed_versions
                    .lock()
                    .contains_key(&row.run.namespace_id);
                let placeholder = || hydrate::task(row, Default::default(), None);
                Ok(notice.or_else(|| is_confirmed.then(placeholder)))
            }
            Err(error) => Err(failed(error)),
        }
    }

    async fn unsent_rows(&self, row: &QueuedTask, reason: &str) -> Result<(), End> {
        let (cluster, shard) = (self.peer.name.as_str(), self.key.client.shard);
        self.meters.skipped.with_label_values(&[cluster]).inc();
        let put = || self.source.unsent_rows(row, cluster, shard, reason);
        let is_passing = |error: &SourceError| matches!(error, SourceError::Unavailable(_));
        retry::retry(&HYDRATE_RETRY, is_passing, put)
            .await
            .map_err(failed)
    }

    async fn send(
        &self,
        sent: &mut Sent<'_>,
        tasks: Vec<ReplicationTask>,
        high: Mark,
    ) -> Result<(), End> {
        let messages = WorkflowReplicationMessages {
            replication_tasks: tasks,
            exclusive_high_watermark: high.id.get(),
            exclusive_high_watermark_time: Some(time::to_proto(high.time)),
            priority: sent.lane.priority.into(),
        };
        sent.lane.note_sent(high.id);
        let response = StreamWorkflowReplicationMessagesResponse {
            attributes: Some(Attributes::Messages(messages)),
            ..Default::default()
        };
        self.out
            .send(Box::new(Ok(response)))
            .await
            .map_err(|_| End::Gone)?;
        (sent.reported, sent.at) = (Some(high.id), Instant::now());
        Ok(())
    }

    /// Under what the shard keeps how far this client is.
    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}

fn failed(error: SourceError) -> End {
    match error {
        SourceError::Unavailable(text) => End::Failed(Status::unavailable(text)),
        SourceError::NotOwner { owner } => {
            End::Closed(cluster_rpc::status::shard_ownership_lost(&owner, ""))
        }
        SourceError::Stuck(text) => End::Failed(Status::data_loss(text)),
    }
}

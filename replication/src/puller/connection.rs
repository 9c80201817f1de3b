//! One connection of a stream. One task owns all of it: it reads messages as long as there is room, has their tasks applied, and
//! acknowledges on time whatever applying does.

use std::time::Duration;

use futures::TryStreamExt;
use prost::Message;
use proto_ids::{
    TaskId,
    mutant::{self, Mutant},
};
use proto_replication::{
    meridian::replication::v1::EncodedReplicationMessages,
    temporal::server::api::{
        adminservice::v1::{
            StreamWorkflowReplicationMessagesRequest,
            stream_workflow_replication_messages_request::Attributes as Ack,
        },
        replication::v1::SyncReplicationState,
    },
};
use replication_peer::tally;
use tokio::{
    sync::mpsc,
    time::{Instant, MissedTickBehavior},
};
use tonic::{Status, metadata::MetadataMap};

use super::{
    Lanes,
    confirmations::{Confirmations, Urgency},
    received,
    settings::{LIFETIME, OUTSTANDING_MAX},
    stream::{Ended, PullStream, Waiting},
    transport::{Messages, Opened, Options},
    unstored::Unstored,
};
use crate::{sender, watermark::Reception};

/// How long a connection that is given up waits for its tasks, and then for the sender's end.
pub(super) const DRAINS_WITHIN: Duration = Duration::from_secs(3);
/// Progress is acknowledged at once, but not more often than this.
const PROMPT_ACK_EVERY: Duration = Duration::from_millis(20);
/// Periods between two acknowledgements while no task waits. Senders wait for ten, and hundreds of streams are idle.
const IDLE_ACK_PERIODS: u32 = 4;
/// Idle messages of the sender that may be missed before the stream counts as dead.
const MISSED_MESSAGES_MAX: u32 = 3;

/// One connection's state.
struct Connection<'a, 'b> {
    stream: &'a PullStream,
    lanes: Lanes,
    unstored: &'b mut Unstored<'a>,
    confirmations: Confirmations<'a>,
    /// Boxed, because even an idle channel has room for 32 messages.
    acks: mpsc::Sender<Box<StreamWorkflowReplicationMessagesRequest>>,
    acked: Option<SyncReplicationState>,
    acked_at: Instant,
    has_applied_since_ack: bool,
}

impl PullStream {
    /// Opens the stream and works until it ends.
    pub async fn run<'a>(&'a self, unstored: &mut Unstored<'a>) -> Ended {
        match self.connect_and_work(unstored).await {
            Ok(never) => match never {},
            Err(ended) => {
                if matches!(ended, Ended::Silent) {
                    // The link may lead to a proxy that no longer forwards it.
                    self.transport.forget(&self.cluster);
                }
                ended
            }
        }
    }

    async fn connect_and_work<'a>(
        &'a self,
        unstored: &mut Unstored<'a>,
    ) -> Result<std::convert::Infallible, Ended> {
        let (acks, outbound) = mpsc::channel(8);
        let options = Options::current(&self.deps, &self.cluster);
        let Opened {
            messages,
            driver,
            headers,
        } = unstored
            .store_during(self.connect(options, outbound))
            .await?;
        unstored.clear();
        let confirmations = Confirmations::new(self, &{ headers });
        let rejected = Box::pin(tally::until_rejected(&self.deps.remotes, &self.cluster));
        tokio::select! {
            biased;
            doubt = rejected => {
                unstored.clear();
                Err(Status::from(doubt).into())
            }
            ended = Connection::new(self, unstored, confirmations, acks).work(messages, options) => Err(ended),
            never = driver => match never {},
        }
    }

    /// Opens a connection to a sender that still has every unacknowledged task.
    async fn connect(
        &self,
        options: Options,
        outbound: mpsc::Receiver<Box<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Opened, Ended> {
        let mut headers = MetadataMap::new();
        self.last_task.lock().to_headers(&mut headers);
        let ends = (&self.cluster, &self.key);
        let opening = (self.transport).open(&self.deps, ends, options, headers, outbound);
        let opened = tokio::time::timeout(self.silence_max(), Box::pin(opening)).await;
        let opened = opened.map_err(|_| Ended::Silent)??;
        // An old copy may write a second history under a version of the first. Asked only now, so that it is about who answered.
        let admitted = Box::pin(tally::check_together(&self.deps.remotes, &self.cluster));
        admitted.await.map_err(Status::from)?;
        self.last_task.lock().connect(&opened.headers);
        let last_task = self.last_task.lock().clone();
        if let Some(stored) = Box::pin(last_task.load(&self.deps.remotes, &self.key)).await? {
            // The sender must check this task before an acknowledgement lets it trim.
            self.last_task.lock().receive(stored);
            return Err(Ended::Recycled);
        }
        Ok(opened)
    }

    fn silence_max(&self) -> Duration {
        self.deps.settings.get(&sender::IDLE_MESSAGE_EVERY) * MISSED_MESSAGES_MAX
    }
}

impl<'a, 'b> Connection<'a, 'b> {
    fn new(
        stream: &'a PullStream,
        unstored: &'b mut Unstored<'a>,
        confirmations: Confirmations<'a>,
        acks: mpsc::Sender<Box<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Self {
        Self {
            stream,
            lanes: Lanes::default(),
            unstored,
            confirmations,
            acks,
            acked: None,
            acked_at: Instant::now(),
            has_applied_since_ack: false,
        }
    }

    async fn work(mut self, mut messages: Messages, options: Options) -> Ended {
        match self.pull(&mut messages, options).await {
            Err(Ended::Recycled) => Box::pin(self.recycle(messages)).await,
            Err(ended) => ended,
        }
    }

    async fn pull(
        &mut self,
        messages: &mut Messages,
        options: Options,
    ) -> Result<std::convert::Infallible, Ended> {
        let settings = &self.stream.deps.settings;
        let mut tick = tokio::time::interval(settings.get(&sender::ACK_EVERY));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let opened = Instant::now();
        let mut heard = opened;
        let (mut namespaces, acks) = (self.stream.deps.registry.watch(), self.acks.clone());
        loop {
            self.confirmations.refresh(&self.lanes);
            let is_urgent = self.confirmations.urgency(&self.lanes) == Urgency::Now;
            let lifetime = settings.get(&LIFETIME);
            if !lifetime.is_zero() && opened.elapsed() >= lifetime {
                return Err(Ended::Recycled);
            }
            let has_room = self.lanes.has_room(settings.get(&OUTSTANDING_MAX));
            if !has_room {
                self.unstored.release_all();
            }
            let silence = self.stream.silence_max();
            let prompt = self.prompt_ack_at();
            // Acknowledgements first: messages that keep coming do not hold them up.
            tokio::select! {
                biased;
                _ = tick.tick() => {
                    if Options::current(&self.stream.deps, &self.stream.cluster) != options {
                        return Err(Ended::Recycled);
                    }
                    self.ack()?;
                    if self.unstored.len() == 0 {
                        tick.reset_at(self.stream.transport.next_beat(tick.period() * IDLE_ACK_PERIODS));
                    }
                }
                () = sleep_until(prompt) => self.ack()?,
                () = sleep_until(self.unstored.collecting.next_due()) => self.unstored.collecting.release_due(&mut self.unstored.applying),
                Some(done) = self.unstored.applying.next_done() => {
                    self.finish(&done);
                    self.has_applied_since_ack = true;
                }
                message = messages.try_next(), if has_room => {
                    heard = Instant::now();
                    if let Some(message) = message?.ok_or(Ended::Closed)?.messages {
                        self.receive(message)?;
                    }
                }
                // After the tasks that are done, so that one confirmation covers them all.
                () = has_capacity(&acks), if is_urgent => self.ack()?,
                () = self.confirmations.loaded() => {}
                // This cluster may have become active, and then its writes wait for these tasks.
                Ok(()) = namespaces.changed() => self.unstored.release_all(),
                () = tokio::time::sleep_until(heard + silence), if has_room => {
                    return Err(Ended::Silent);
                }
            }
            if !has_room {
                // Not reading is our own doing; the sender's silence begins when we read again.
                heard = Instant::now();
            }
            self.show();
        }
    }

    /// Ends so that the next connection begins with the first task that was not applied: the sender ends its side when it has read the
    /// last acknowledgement.
    async fn recycle(mut self, mut messages: Messages) -> Ended {
        self.unstored.release_all();
        let until = Instant::now() + DRAINS_WITHIN;
        while let Ok(Some(done)) =
            tokio::time::timeout_at(until, self.unstored.applying.next_done()).await
        {
            self.finish(&done);
        }
        if let Err(ended) = self.ack() {
            return ended;
        }
        drop((self.acks, self.confirmations));
        let closed = async { while let Ok(Some(_)) = messages.try_next().await {} };
        let _ = tokio::time::timeout(DRAINS_WITHIN, self.unstored.store_during(closed)).await;
        Ended::Recycled
    }

    fn receive(&mut self, message: EncodedReplicationMessages) -> Result<(), Ended> {
        let (message, undecoded) = received::decode(message)?;
        let (lane, incoming) = self.lanes.arrive(&message)?;
        if incoming == Reception::Repeated {
            return Ok(());
        }
        if let Some(task) = message.replication_tasks.last() {
            let task_id = TaskId::new(task.source_task_id);
            self.stream.last_task.lock().receive(task_id);
        }
        self.confirmations.receive(&message.replication_tasks);
        let tasks = message.replication_tasks.into_iter().zip(undecoded);
        for (task, undecoded) in tasks {
            if mutant::is(Mutant::AckBeforeDurable) {
                self.lanes.finish(lane, TaskId::new(task.source_task_id));
            }
            let waiting = Waiting {
                lane,
                task: Box::new(task),
                undecoded,
                is_dead_letter: false,
                was_collected: false,
            };
            if let Some(joined) =
                self.unstored
                    .collecting
                    .push(self.stream, waiting, &mut self.unstored.applying)
            {
                self.finish(&joined);
            }
        }
        Ok(())
    }

    fn finish(&mut self, done: &Waiting) {
        self.confirmations.finish(done);
        self.lanes
            .finish(done.lane, TaskId::new(done.task.source_task_id));
    }

    /// When progress that was not acknowledged yet has to be.
    fn prompt_ack_at(&self) -> Option<Instant> {
        // The arrival of a task also moves the watermark, up to that task. Its end follows soon, and
        // one acknowledgement covers both, unless the sender has to pause.
        let outstanding_max = self.stream.deps.settings.get(&OUTSTANDING_MAX);
        let can_wait = self.acked.is_some()
            && !self.has_applied_since_ack
            && (1..=outstanding_max).contains(&self.unstored.len());
        let has_progress = (self.standing() != self.acked && !can_wait)
            || self.confirmations.urgency(&self.lanes) != Urgency::None;
        has_progress.then(|| self.acked_at + PROMPT_ACK_EVERY)
    }

    fn standing(&self) -> Option<SyncReplicationState> {
        self.lanes
            .ack(self.stream.deps.settings.get(&OUTSTANDING_MAX))
    }

    fn ack(&mut self) -> Result<(), Ended> {
        let Some(state) = self.standing() else {
            return Ok(());
        };
        self.confirmations.refresh(&self.lanes);
        let confirmation = self.confirmations.current(&self.lanes);
        let has_confirmation = confirmation.is_some();
        let request = StreamWorkflowReplicationMessagesRequest {
            attributes: Some(Ack::SyncReplicationState(state)),
            confirmation: confirmation
                .map(|c| c.encode_to_vec().into())
                .unwrap_or_default(),
            ..Default::default()
        };
        match self.acks.try_send(Box::new(request)) {
            Ok(()) => {
                self.acked = Some(state);
                self.has_applied_since_ack = false;
                self.confirmations.sent(has_confirmation);
            }
            // The connection is slow; the next acknowledgement says the same and more.
            Err(mpsc::error::TrySendError::Full(_)) => {}
            Err(mpsc::error::TrySendError::Closed(_)) => return Err(Ended::Closed),
        }
        self.acked_at = Instant::now();
        Ok(())
    }

    fn show(&self) {
        let mut status = self.stream.status.lock();
        status.low = self.lanes.low_mark();
        status.high = self.lanes.high_mark();
        status.connected = status.high.is_some();
        status.pending = self.unstored.len();
    }
}

/// Also returns if the channel is closed, which the next acknowledgement reports.
async fn has_capacity<T>(channel: &mpsc::Sender<T>) {
    drop(channel.reserve().await);
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

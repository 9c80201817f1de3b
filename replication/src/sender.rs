//! The sending side of streams, on the history host that owns the shard. A stream belongs to one pair of
//! (client cluster and shard, own shard); a newer one with the same key replaces the older, which a client
//! that lost its connection has forgotten about.
//!
//! A stream sends everything from where the client's acknowledgement stands up to the end of the shard's
//! replication queue, then goes on as the queue grows, and says so now and then when it does not. What the
//! client acknowledges is kept with the shard, so that the queue knows what may go and a new stream knows
//! where to begin. A client that was never here gets what is left of the queue; history before that comes
//! by gaps that the client notices, or by force.
//!
//! Nothing is believed that cannot be true: an acknowledgement counts up to what was sent, and for the store
//! that it was sent to. A row that cannot be sent becomes a dead letter and is logged, not passed over.

use std::sync::Arc;

use cluster_runtime::{CancellationToken, Metrics, Settings, SharedClock, TaskKind, Tasks};
use futures::{Stream, StreamExt, stream::BoxStream};
use namespaces::Clusters;
use parking_lot::Mutex;
use proto_ids::{ClusterName, ShardId, maps::HashMap};
use replication_peer::route::StreamKey;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tracing::Instrument;

use crate::metrics::Sending;

mod acks;
mod aside;
mod batch;
mod behind;
pub(crate) mod by_state;
pub(crate) mod collection;
mod held;
mod hydrate;
mod lane;
mod late_attempt;
mod latest;
mod merge;
mod peer;
mod settings;
mod shard;
mod source;
mod standalone;
mod stream;
mod unwritten;

pub use aside::UnsentRows;
pub(crate) use held::HeldTask;
pub use held::HeldTasks;
pub use peer::{Inbound, Outbound, Peer};
pub use settings::{
    ACK_EVERY, BATCH_INTERVAL, BY_STATE, COLLECTION_MIN_RATE, COLLECTION_WINDOW,
    IDLE_MESSAGE_EVERY, LOW_TASKS_PER_SECOND, MULTIPLE_BATCHES, STUCK_AFTER, TASKS_PER_SECOND,
    TIERED,
};
pub use shard::ShardSource;
pub use source::{ReaderId, SourceError, TaskSource};

/// Missed acknowledgements after which a client counts as gone.
pub const MISSED_ACKS_MAX: u32 = 10;

/// Messages that may wait for a slow connection; behind them the queue waits where it is durable.
const MESSAGES_IN_FLIGHT_MAX: usize = 64;

/// The streams of this host. Cheap to clone.
#[derive(Clone)]
pub struct Senders(Arc<SenderInner>);

struct SenderInner {
    clock: SharedClock,
    settings: Settings,
    clusters: Clusters,
    meters: Sending,
    tasks: Tasks,
    batch_timer: Arc<batch::BatchTimer>,
    collection: Arc<collection::Collection>,
    /// By own shard.
    open: Mutex<HashMap<ShardId, HashMap<StreamKey, Open>>>,
}

struct Open {
    /// Tells this stream from its successor.
    nth: u64,
    peer: ClusterName,
    replaced: CancellationToken,
}

/// Removes the stream from the open ones however it ends, unless its successor is there already.
struct Registered {
    senders: Senders,
    key: StreamKey,
    nth: u64,
}

impl Senders {
    /// No streams yet. Streams run as tasks of `tasks` and end with them.
    pub fn new(
        clock: SharedClock,
        settings: Settings,
        clusters: Clusters,
        metrics: &Metrics,
        tasks: &Tasks,
    ) -> Self {
        Self(Arc::new(SenderInner {
            clock,
            settings,
            clusters,
            meters: Sending::new(metrics),
            tasks: tasks.child("replication-senders"),
            batch_timer: Arc::default(),
            collection: Arc::default(),
            open: Mutex::default(),
        }))
    }

    /// Opens a stream: messages come out as soon as it is polled, without waiting for the client to speak.
    pub fn open(
        &self,
        key: StreamKey,
        peer: Peer,
        source: Arc<dyn TaskSource>,
        acks: impl Stream<Item = Inbound> + Send + 'static,
    ) -> BoxStream<'static, Outbound> {
        let (out, messages) = mpsc::channel(MESSAGES_IN_FLIGHT_MAX);
        let (registered, replaced) = self.register(key, &peer);
        let stream = stream::SendStream {
            key,
            reader: ReaderId {
                name: cluster_shard::reader_name(peer.name.as_str(), key.client.shard),
                incarnation: peer.incarnation.clone(),
            },
            peer,
            source,
            out: out.clone(),
            clock: self.0.clock.clone(),
            settings: self.0.settings.clone(),
            clusters: self.0.clusters.clone(),
            meters: self.0.meters.clone(),
            beat: self.0.tasks.beat(),
            batch_timer: self.0.batch_timer.clone(),
            collection: self.0.collection.clone(),
            lanes: lane::Lane::all(&self.0.settings),
            confirmed_versions: Mutex::default(),
        };
        let name = format!("send-{}-{}", key.server.shard, key.client.cluster);
        let span = tracing::info_span!("send", remote_cluster = %stream.peer.name,
            shard = %key.server.shard, remote_shard = %key.client.shard);
        let sending = async move {
            let ended = tokio::select! {
                biased;
                () = replaced.cancelled() => Ok(()),
                ended = stream.run(acks.boxed()) => ended,
            };
            drop(registered);
            if let Err(status) = ended {
                // The receiver may be gone.
                let _ = out.send(Box::new(Err(status))).await;
            }
        };
        let tasks = &self.0.tasks;
        tasks.spawn(TaskKind::Stream, name, sending.instrument(span));
        ReceiverStream::new(messages)
            .map(|message| *message)
            .boxed()
    }

    /// Remote shards of a cluster with an open stream from this shard.
    pub fn connected(&self, shard: ShardId, cluster: &ClusterName) -> Vec<ShardId> {
        let open = self.0.open.lock();
        let of_shard = open.get(&shard).into_iter().flatten();
        let of_cluster = of_shard.filter(|(_, open)| open.peer == *cluster);
        of_cluster.map(|(key, _)| key.client.shard).collect()
    }

    /// Makes receivers apply each task at once, for long enough to switch over.
    pub(crate) async fn suspend_collection(&self) {
        self.0.collection.suspend().await;
    }

    /// Ends the streams of a shard, which this host has lost.
    pub fn close_shard(&self, shard: ShardId) {
        for (_, open) in self.0.open.lock().get(&shard).into_iter().flatten() {
            open.replaced.cancel();
        }
    }

    fn register(&self, key: StreamKey, peer: &Peer) -> (Registered, CancellationToken) {
        let replaced = CancellationToken::new();
        let mut open = self.0.open.lock();
        let open = open.entry(key.server.shard).or_default();
        let nth = open.get(&key).map_or(0, |before| {
            before.replaced.cancel();
            before.nth + 1
        });
        let entry = Open {
            nth,
            peer: peer.name.clone(),
            replaced: replaced.clone(),
        };
        open.insert(key, entry);
        (
            Registered {
                senders: self.clone(),
                key,
                nth,
            },
            replaced,
        )
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        let mut open = self.senders.0.open.lock();
        let open = open.entry(self.key.server.shard).or_default();
        if open.get(&self.key).is_some_and(|open| open.nth == self.nth) {
            open.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests;

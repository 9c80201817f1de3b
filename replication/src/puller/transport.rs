//! Opens streams. Those to a Meridian cluster share one link from this host. Temporal clusters and
//! earlier releases get a gRPC stream for each.

use std::{convert::Infallible, sync::Arc, time::Duration};

use cluster_rpc::{
    INTERNAL_MESSAGE_BYTES_MAX, Traffic,
    multiplex::{self, Multiplexer},
};
use cluster_runtime::Beat;
use futures::{
    StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use parking_lot::Mutex;
use proto_ids::{ClusterName, FormatLevel, maps::HashMap};
use proto_messages::Wire;
use proto_replication::{
    meridian::replication::v1::EncodedReplicationResponse,
    temporal::server::api::adminservice::v1::StreamWorkflowReplicationMessagesRequest as Ack,
};
use proto_services::{Caller, REPLICATION_STREAM_PATH, stream_encoded_replication_messages};
use replication_peer::{
    remotes::{add_store, add_version_headers},
    route::StreamKey,
};
use tokio::{sync::mpsc, time::Instant};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Code, Extensions, Request, Status,
    codec::CompressionEncoding,
    metadata::{AsciiMetadataValue, MetadataMap},
};

use super::{
    context::PullerDeps,
    settings::{COMPRESSION, LIFETIME, MULTIPLEXING},
};

/// The unread bytes of all streams from one cluster, unless that leaves less than [`WINDOW_MIN`].
const WINDOW_TOTAL: u32 = 16 << 20;
/// Lets one busy shard send 5 MB a second at a round trip of 100 ms.
const WINDOW_MIN: u32 = 512 << 10;
/// How long streams to a cluster are opened separately after it refused a link as unknown.
const REFUSAL_KEPT_FOR: Duration = Duration::from_secs(60);

pub(super) type Messages = BoxStream<'static, Result<EncodedReplicationResponse, Status>>;

/// What is negotiated when a stream opens. A change reopens the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Options {
    accepts_gzip: bool,
    prefers_link: bool,
}

/// An open stream.
pub(super) struct Opened {
    pub headers: MetadataMap,
    pub messages: Messages,
    /// Must be polled for acknowledgements to be sent.
    pub driver: BoxFuture<'static, Infallible>,
}

/// What the streams of this host share.
pub(super) struct Transport {
    links: Mutex<HashMap<ClusterName, Link>>,
    beat: Beat,
}

struct Link {
    multiplexer: Arc<Multiplexer>,
    address: String,
    options: Options,
    since: Instant,
}

impl Options {
    pub fn current(deps: &PullerDeps, cluster: &ClusterName) -> Self {
        let peer = deps.remotes.clusters().get(cluster);
        // At this level, every host of the peer serves links.
        let level = peer.and_then(|peer| Some(peer.release.as_ref()?.format_level));
        Self {
            accepts_gzip: deps.settings.get(&COMPRESSION),
            prefers_link: level >= Some(FormatLevel::V5) && deps.settings.get(&MULTIPLEXING),
        }
    }
}

impl Transport {
    pub fn new() -> Self {
        Self {
            links: Mutex::default(),
            beat: Beat::start(),
        }
    }

    /// Returns the next multiple of `period`. It is the same for all streams, so their periodic
    /// acknowledgements share a message.
    pub fn next_beat(&self, period: Duration) -> Instant {
        self.beat.next(period)
    }

    /// Opens a stream. `headers` are those that differ between the streams to one cluster.
    pub async fn open(
        &self,
        deps: &PullerDeps,
        (cluster, key): (&ClusterName, &StreamKey),
        options: Options,
        headers: MetadataMap,
        acks: mpsc::Receiver<Box<Ack>>,
    ) -> Result<Opened, Status> {
        let mut request = Request::from_parts(headers, Extensions::default(), acks);
        key.to_headers(request.metadata_mut());
        add_store(&mut request, deps.remotes.clusters());
        match self.link(deps, cluster, key, options)? {
            Some((link, window)) => open_on_link(link, window, request).await,
            None => open_separately(deps, cluster, options, request).await,
        }
    }

    /// Makes later streams to the cluster use a new link.
    pub fn forget(&self, cluster: &ClusterName) {
        self.links.lock().remove(cluster);
    }

    /// Closes the links to all other clusters, once their streams have ended.
    pub fn retain(&self, is_wanted: impl Fn(&ClusterName) -> bool) {
        self.links.lock().retain(|cluster, _| is_wanted(cluster));
    }

    /// Returns the link to the cluster and the window of a stream, if streams are multiplexed.
    fn link(
        &self,
        deps: &PullerDeps,
        cluster: &ClusterName,
        key: &StreamKey,
        options: Options,
    ) -> Result<Option<(Arc<Multiplexer>, u32)>, Status> {
        let clusters = deps.remotes.clusters();
        let Some(peer) = clusters.get(cluster).filter(|_| options.prefers_link) else {
            self.forget(cluster);
            return Ok(None);
        };
        let streams = peer.shard_count.max(clusters.current().shard_count).max(1);
        let window = (WINDOW_TOTAL / streams.unsigned_abs()).max(WINDOW_MIN);
        let mut links = self.links.lock();
        let is_current = |link: &&Link| link.address == peer.address && link.options == options;
        if let Some(link) = links.get(cluster).filter(is_current) {
            let (age, lifetime) = (link.since.elapsed(), deps.settings.get(&LIFETIME));
            let opened = link.multiplexer.opened();
            // A proxy that routes by shard, or a database that was restored with an earlier release.
            let is_unknown = matches!(opened, Some(Code::InvalidArgument | Code::Unimplemented));
            if is_unknown && age < REFUSAL_KEPT_FOR {
                return Ok(None);
            }
            if link.multiplexer.accepts_calls() && (lifetime.is_zero() || age < lifetime) {
                return Ok(Some((link.multiplexer.clone(), window)));
            }
        }
        let multiplexer = Arc::new(connect(deps, cluster, key, options)?);
        let link = Link {
            multiplexer: multiplexer.clone(),
            address: peer.address.clone(),
            options,
            since: Instant::now(),
        };
        links.insert(cluster.clone(), link);
        Ok(Some((multiplexer, window)))
    }
}

fn connect(
    deps: &PullerDeps,
    cluster: &ClusterName,
    key: &StreamKey,
    options: Options,
) -> Result<Multiplexer, Status> {
    let mut caller = Caller::new(deps.remotes.lease(cluster, Traffic::Streams)?.channel());
    if options.accepts_gzip {
        caller = caller.accept_compressed(CompressionEncoding::Gzip);
    }
    let mut request = Request::from_parts(deps.remotes.token()?, Extensions::default(), ());
    add_version_headers(&mut request);
    let (mut headers, ..) = request.into_parts();
    key.clusters_to_headers(&mut headers);
    headers.insert(multiplex::HEADER, AsciiMetadataValue::from(1));
    Ok(Multiplexer::connect(
        caller,
        REPLICATION_STREAM_PATH,
        headers,
    ))
}

async fn open_on_link(
    link: Arc<Multiplexer>,
    window: u32,
    request: Request<mpsc::Receiver<Box<Ack>>>,
) -> Result<Opened, Status> {
    let (headers, _, mut acks) = request.into_parts();
    let headers = headers.into_headers();
    let (headers, call) = link.open(REPLICATION_STREAM_PATH, &headers, window).await?;
    let call = Arc::new(call);
    let messages = stream::try_unfold(call.clone(), |call| async move {
        let message = call.message().await?;
        let message = message
            .map(EncodedReplicationResponse::from_wire)
            .transpose();
        let message = message.map_err(|error| Status::internal(error.to_string()))?;
        Ok(message.map(|message| (message, call)))
    });
    let driver = async move {
        while let Some(ack) = acks.recv().await {
            // `messages` reports why the stream ended.
            if call.send(ack.to_wire()).await.is_err() {
                break;
            }
        }
        drop(acks);
        call.finish();
        std::future::pending().await
    };
    Ok(Opened {
        headers: MetadataMap::from_headers(headers),
        messages: messages.boxed(),
        driver: Box::pin(driver),
    })
}

async fn open_separately(
    deps: &PullerDeps,
    cluster: &ClusterName,
    options: Options,
    request: Request<mpsc::Receiver<Box<Ack>>>,
) -> Result<Opened, Status> {
    let lease = deps.remotes.lease(cluster, Traffic::Streams)?;
    let (headers, extensions, acks) = request.into_parts();
    let mut headers = headers.into_headers();
    headers.extend(deps.remotes.token()?.into_headers());
    let headers = MetadataMap::from_headers(headers);
    let unbox = |ack: Box<Ack>| *ack;
    let mut request =
        Request::from_parts(headers, extensions, ReceiverStream::new(acks).map(unbox));
    add_version_headers(&mut request);
    let (channel, bytes_max) = (lease.channel(), INTERNAL_MESSAGE_BYTES_MAX);
    let opened =
        stream_encoded_replication_messages(channel, bytes_max, options.accepts_gzip, request);
    let (headers, messages, _) = opened.await?.into_parts();
    let driver = async move {
        let _lease = lease;
        std::future::pending().await
    };
    Ok(Opened {
        headers,
        messages: messages.boxed(),
        driver: Box::pin(driver),
    })
}

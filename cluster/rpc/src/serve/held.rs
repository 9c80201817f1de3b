//! What the clients of a listener make the process hold: bytes of requests on their way, and of answers that they have
//! not read. Each connection has limits of its own, and all of them have one together: beyond it, those go that hold
//! more than their share.

use std::{
    any::Any,
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use cluster_runtime::Metrics;
use parking_lot::Mutex;
use prometheus::IntGauge;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::Instant,
};
use tonic::Status;

use super::ServeOptions;

/// The first bytes of an HTTP/2 client: the preface, and the head of its settings.
const GREETING_BYTES: usize = 24 + 9;
/// About what a request costs of which only the headers are there.
const REQUEST_BYTES: usize = 8 * 1024;
/// Smaller answers are not counted: as many as a connection has calls do no harm.
const SMALL_BYTES: usize = 1024;
/// How long a connection may hold more than its share when there is too much.
const GREEDY_FOR: Duration = Duration::from_secs(1);
/// The limits of a connection that carries the calls of many clients count this many times. Any
/// caller can claim that, but could as well open this many connections.
const SHARED_SCALE: usize = 32;

/// All connections of a listener together.
#[derive(Debug)]
pub(super) struct Pool {
    held: AtomicUsize,
    held_max: AtomicUsize,
    connections: AtomicUsize,
    is_full: watch::Sender<bool>,
    gauge: IntGauge,
}

impl Pool {
    pub(super) fn new(metrics: &Metrics, listener: &str) -> Arc<Self> {
        let gauge = metrics.gauges(
            "meridian_connection_held_bytes",
            "Bytes of partial requests and unread responses, by listener.",
            &["listener"],
        );
        Arc::new(Self {
            held: AtomicUsize::new(0),
            held_max: AtomicUsize::new(usize::MAX),
            connections: AtomicUsize::new(0),
            is_full: watch::Sender::new(false),
            gauge: gauge.with_label_values(&[listener]),
        })
    }

    fn is_full(&self) -> bool {
        self.held.load(Ordering::Relaxed) > self.held_max.load(Ordering::Relaxed)
    }

    /// Tells the connections when there is too much, and when that is over.
    fn changed(&self, before: usize, now: usize) {
        let limit = self.held_max.load(Ordering::Relaxed);
        if (before > limit) != (now > limit) {
            self.is_full.send_if_modified(|told| {
                let is_full = self.is_full();
                std::mem::replace(told, is_full) != is_full
            });
        }
    }

    fn share(&self) -> usize {
        let connections = self.connections.load(Ordering::Relaxed).max(1);
        self.held_max.load(Ordering::Relaxed) / connections
    }
}

/// State that the calls of one connection share; every request has it among its extensions.
#[derive(Debug)]
pub struct Connection {
    peer: SocketAddr,
    begun: Instant,
    calls: AtomicUsize,
    /// When the last call ended, in milliseconds since `begun`.
    ended_ms: AtomicU64,
    receiving: AtomicUsize,
    receiving_max: usize,
    reads: Arc<Semaphore>,
    reads_max: usize,
    /// Whether it is a gateway's, or a standby's that forwards calls.
    is_shared: AtomicBool,
    unread: AtomicUsize,
    unread_max: usize,
    /// Its part of the pool.
    held: AtomicUsize,
    pool: Arc<Pool>,
    /// When the answers were given that the client has not read yet, in that order.
    answered: Mutex<BTreeMap<u64, Instant>>,
    answers: AtomicU64,
    /// Bytes that the client has sent.
    heard: AtomicUsize,
    /// When it has last sent any, in milliseconds since `begun`.
    heard_ms: AtomicU64,
    attachment: OnceLock<Arc<dyn Any + Send + Sync>>,
    /// Since when the socket takes nothing, in milliseconds since `begun` and at least one; 0 when it does.
    blocked_ms: AtomicU64,
}

/// The permit for an unread answer, under its connection's limits. Put among the extensions of the response, it
/// is given back when the client has taken the answer.
#[derive(Clone, Debug)]
pub struct Unread {
    _guard: Arc<Guard>,
}

#[derive(Debug)]
enum Guard {
    Turn { _permit: OwnedSemaphorePermit },
    Bytes(Arc<Connection>, usize),
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Self::Bytes(connection, bytes) = self {
            connection.unread.fetch_sub(*bytes, Ordering::Relaxed);
        }
    }
}

impl Connection {
    pub(super) fn new(peer: SocketAddr, options: &ServeOptions, pool: &Arc<Pool>) -> Arc<Self> {
        pool.connections.fetch_add(1, Ordering::Relaxed);
        pool.held_max
            .store(options.held_bytes_max, Ordering::Relaxed);
        Arc::new(Self {
            peer,
            begun: Instant::now(),
            calls: AtomicUsize::new(0),
            ended_ms: AtomicU64::new(0),
            receiving: AtomicUsize::new(0),
            receiving_max: options.receiving_bytes_max,
            reads: Arc::new(Semaphore::new(options.reads_max)),
            reads_max: options.reads_max,
            is_shared: AtomicBool::new(false),
            unread: AtomicUsize::new(0),
            unread_max: options.unread_bytes_max,
            held: AtomicUsize::new(0),
            pool: pool.clone(),
            answered: Mutex::default(),
            answers: AtomicU64::new(0),
            heard: AtomicUsize::new(0),
            heard_ms: AtomicU64::new(0),
            attachment: OnceLock::new(),
            blocked_ms: AtomicU64::new(0),
        })
    }

    /// The address that it came from.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) fn begun(&self) -> Instant {
        self.begun
    }

    /// Returns the state that the listener's service keeps with the connection, which has one type.
    pub fn attachment<T: Any + Send + Sync>(&self, make: impl FnOnce() -> T) -> Arc<T> {
        let attachment = self.attachment.get_or_init(|| Arc::new(make())).clone();
        attachment.downcast().expect("a service attaches one type")
    }

    /// Completes once the client has sent nothing for this long, not even a response to a ping.
    pub async fn until_silent_for(&self, length: Duration) {
        let heard = || Duration::from_millis(self.heard_ms.load(Ordering::Relaxed));
        while self.begun.elapsed() < heard() + length {
            tokio::time::sleep_until(self.begun + heard() + length).await;
        }
    }

    /// Raises its limits, because its sender has applied them to each of its own clients.
    pub(super) fn mark_shared(&self) {
        if !self.is_shared.swap(true, Ordering::Relaxed) {
            self.reads.add_permits((SHARED_SCALE - 1) * self.reads_max);
        }
    }

    fn scaled(&self, limit: usize) -> usize {
        if self.is_shared.load(Ordering::Relaxed) {
            limit.saturating_mul(SHARED_SCALE)
        } else {
            limit
        }
    }

    /// Waits until the client has taken enough of its earlier answers. A client that asks for much and reads
    /// nothing waits here, before anything is read for it.
    pub async fn turn_to_read(&self) -> Option<Unread> {
        let permit = self.reads.clone().acquire_owned().await.ok()?;
        let guard = Arc::new(Guard::Turn { _permit: permit });
        Some(Unread { _guard: guard })
    }

    /// Counts an answer that is there; `None` when the client has left too many bytes untaken.
    pub fn hold(self: &Arc<Self>, bytes: usize) -> Option<Unread> {
        let before = self.unread.fetch_add(bytes, Ordering::Relaxed);
        let guard = Arc::new(Guard::Bytes(self.clone(), bytes));
        (before + bytes <= self.scaled(self.unread_max)).then_some(Unread { _guard: guard })
    }

    /// How long no call has been under way; `None` while one is.
    pub(super) fn idle(&self) -> Option<Duration> {
        if self.calls.load(Ordering::Acquire) > 0 {
            return None;
        }
        let ended = Duration::from_millis(self.ended_ms.load(Ordering::Acquire));
        Some(self.begun.elapsed().saturating_sub(ended))
    }

    pub(super) fn note_read(&self, bytes: usize) {
        self.heard.fetch_add(bytes, Ordering::Relaxed);
        self.heard_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    pub(super) fn note_write(&self, is_taken: bool) {
        let is_blocked = self.blocked_ms.load(Ordering::Relaxed) != 0;
        if is_taken == is_blocked {
            let since = match is_taken {
                true => 0,
                false => self.now_ms().max(1),
            };
            self.blocked_ms.store(since, Ordering::Relaxed);
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// How long the client has left an answer, or whatever else it is sent, unread.
    fn leaves_unread_for(&self) -> Duration {
        let answered = self.answered.lock().values().next().copied();
        let answer = answered.map_or(Duration::ZERO, |at| at.elapsed());
        match self.blocked_ms.load(Ordering::Relaxed) {
            0 => answer,
            since => answer.max(Duration::from_millis(self.now_ms().saturating_sub(since))),
        }
    }

    /// Returns, with the reason, when the client has to go: it never finished its greeting, does not read, or holds more than
    /// its share of too much.
    pub(super) async fn burden(&self, options: &ServeOptions) -> &'static str {
        let mut full = self.pool.is_full.subscribe();
        let (mut has_greeted, mut was_greedy) = (options.speaks_http1, false);
        loop {
            let is_full = *full.borrow_and_update();
            let pause = match () {
                () if is_full => GREEDY_FOR,
                () if has_greeted => options.unread_timeout / 4,
                () => options.handshake_timeout,
            };
            tokio::select! {
                biased;
                () = tokio::time::sleep(pause) => {}
                _ = full.changed(), if !is_full => {}
            }
            if !has_greeted && self.begun.elapsed() >= options.handshake_timeout {
                has_greeted = self.heard.load(Ordering::Relaxed) >= GREETING_BYTES;
                if !has_greeted {
                    return "silent";
                }
            }
            if self.leaves_unread_for() >= options.unread_timeout {
                return "unread";
            }
            let is_greedy = self.is_greedy();
            if is_greedy && was_greedy {
                return "greedy";
            }
            was_greedy = is_greedy;
        }
    }

    fn is_greedy(&self) -> bool {
        self.pool.is_full() && self.held.load(Ordering::Relaxed) > self.pool.share()
    }

    /// Refuses more of a client that holds too much already.
    pub(super) fn check_share(&self) -> Result<(), Status> {
        match self.is_greedy() {
            true => Err(Status::resource_exhausted(
                "the server's memory limit for incomplete requests and unread responses is reached, and this \
                 connection uses most of it",
            )),
            false => Ok(()),
        }
    }

    fn take(&self, bytes: usize) {
        self.held.fetch_add(bytes, Ordering::Relaxed);
        let before = self.pool.held.fetch_add(bytes, Ordering::Relaxed);
        self.pool.gauge.add(signed(bytes));
        self.pool.changed(before, before + bytes);
    }

    fn give_back(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Ordering::Relaxed);
        let before = self.pool.held.fetch_sub(bytes, Ordering::Relaxed);
        self.pool.gauge.sub(signed(bytes));
        self.pool.changed(before, before - bytes);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.pool.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

fn signed(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// A call under way on a connection.
pub(super) struct Call(Arc<Connection>);

impl Call {
    pub(super) fn begin(connection: &Arc<Connection>) -> Self {
        connection.calls.fetch_add(1, Ordering::AcqRel);
        Self(connection.clone())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.0.ended_ms.store(self.0.now_ms(), Ordering::Release);
        self.0.calls.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A request that is not whole yet.
pub(super) struct Half {
    connection: Arc<Connection>,
    bytes: usize,
    is_answered: Arc<AtomicBool>,
}

impl Half {
    /// `is_answered` is set when the answer begins.
    pub(super) fn begin(connection: &Arc<Connection>, is_answered: &Arc<AtomicBool>) -> Self {
        connection.take(REQUEST_BYTES);
        Self {
            connection: connection.clone(),
            bytes: 0,
            is_answered: is_answered.clone(),
        }
    }

    /// Counts a part that has come; an error when the connection's requests are too much.
    pub(super) fn add(&mut self, bytes: usize) -> Result<(), Status> {
        if self.is_answered.load(Ordering::Relaxed) {
            // A stream, whose messages are taken one by one.
            self.settle();
            return Ok(());
        }
        self.bytes += bytes;
        self.connection.take(bytes);
        let before = self
            .connection
            .receiving
            .fetch_add(bytes, Ordering::Relaxed);
        let limit = self.connection.scaled(self.connection.receiving_max);
        if before + bytes > limit {
            return Err(Status::resource_exhausted(format!(
                "incomplete requests on this connection exceed {limit} bytes"
            )));
        }
        self.connection.check_share()
    }

    fn settle(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        self.connection
            .receiving
            .fetch_sub(bytes, Ordering::Relaxed);
        self.connection.give_back(bytes);
    }
}

impl Drop for Half {
    fn drop(&mut self) {
        self.settle();
        self.connection.give_back(REQUEST_BYTES);
    }
}

/// Bytes of an answer, which count until the last of them has been written to the client.
struct Untaken {
    bytes: Bytes,
    connection: Arc<Connection>,
    /// Absent for later parts of a stream: whoever reads one may pause for as long as he likes.
    number: Option<u64>,
    _unread: Option<Unread>,
}

/// The same bytes, counted. `unread` is given back with them.
pub(super) fn untaken(
    bytes: Bytes,
    connection: &Arc<Connection>,
    is_first: bool,
    unread: Option<Unread>,
) -> Bytes {
    if bytes.len() < SMALL_BYTES && unread.is_none() {
        return bytes;
    }
    connection.take(bytes.len());
    let number = is_first.then(|| {
        let number = connection.answers.fetch_add(1, Ordering::Relaxed);
        connection.answered.lock().insert(number, Instant::now());
        number
    });
    Bytes::from_owner(Untaken {
        bytes,
        connection: connection.clone(),
        number,
        _unread: unread,
    })
}

impl AsRef<[u8]> for Untaken {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Untaken {
    fn drop(&mut self) {
        self.connection.give_back(self.bytes.len());
        if let Some(number) = self.number {
            self.connection.answered.lock().remove(&number);
        }
    }
}

#[cfg(test)]
mod tests;

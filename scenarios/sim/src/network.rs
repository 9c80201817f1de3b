//! The simulated network: everybody is at 127.0.0.1, and a port tells which process is meant. What is sent arrives
//! later, in order on a connection and in any order as datagrams.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use cluster_runtime::{
    CancellationToken, Random, SharedNetwork,
    network::{Datagrams, Listening, Network, Socket},
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::trace::Trace;

mod socket;

use socket::pair;

/// The least time that anything is on its way.
const LATENCY_MIN: Duration = Duration::from_micros(200);
/// What chance adds to it, at most.
const LATENCY_MORE: Duration = Duration::from_millis(2);
/// How long TCP waits for an acknowledgement beyond a round trip.
const SENT_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Ports that are given out; those of configuration files are below.
const FIRST_FREE_PORT: u64 = 40_000;

/// What one direction between two places does with what is sent on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Way {
    /// Nothing arrives until it is mended; what was sent meanwhile arrives then.
    pub is_cut: bool,
    /// What is sent arrives so much later.
    pub delay: Duration,
    /// What chance adds to it, at most. What follows on the same connection arrives behind it.
    pub jitter: Duration,
    /// Of a thousand pieces so many are lost, and sent again by TCP. Doubled and overtaken packets look no worse.
    pub lost_per_mille: u16,
    /// Of a thousand pieces so many arrive in part, and their connection ends: TLS does that to a damaged one.
    pub torn_per_mille: u16,
}

impl Way {
    /// How long a piece is on it. `chance` gives numbers from 0 to below 1, and is asked only for what is left to it.
    pub fn takes(&self, chance: impl Fn() -> f64) -> Duration {
        let mut takes = self.delay;
        if !self.jitter.is_zero() {
            takes += self.jitter.mul_f64(chance());
        }
        if strikes(self.lost_per_mille, &chance) {
            takes += SENT_AGAIN_AFTER + self.delay * 2;
        }
        takes
    }

    /// How many bytes of a piece arrive, if it is torn.
    pub fn tears(&self, bytes: usize, chance: impl Fn() -> f64) -> Option<usize> {
        strikes(self.torn_per_mille, &chance).then(|| (bytes as f64 * chance()) as usize)
    }
}

fn strikes(per_mille: u16, chance: impl Fn() -> f64) -> bool {
    per_mille > 0 && chance() * 1_000.0 < f64::from(per_mille)
}

/// The wires of a simulation.
pub(crate) struct Hub {
    random: Random,
    trace: Arc<Trace>,
    next_port: AtomicU64,
    doors: Mutex<BTreeMap<u16, Door>>,
    inboxes: Mutex<BTreeMap<u16, Inbox>>,
    links: Mutex<BTreeMap<u16, Arc<Wire>>>,
    connections: Mutex<Vec<Weak<Connection>>>,
}

/// A port where connections are accepted.
struct Door {
    host: Arc<Host>,
    knocking: mpsc::UnboundedSender<(Socket, SocketAddr)>,
    /// Tells apart who opened the same port one after the other.
    nth: u64,
}

/// A port where datagrams arrive.
struct Inbox {
    datagrams: mpsc::UnboundedSender<(Bytes, SocketAddr)>,
    nth: u64,
}

/// A process as the network knows it.
pub(crate) struct Host {
    hub: Arc<Hub>,
    name: String,
    /// Cancelled when it dies.
    life: CancellationToken,
    /// While it is stopped, nothing leaves it or arrives.
    is_paused: watch::Sender<bool>,
    /// The only ports that it can connect to, if it is confined.
    reachable: Mutex<Option<Vec<u16>>>,
}

/// A way from one cluster to another that can be cut, by an address of its own.
pub struct Link {
    /// Where the calling side connects to.
    pub address: SocketAddr,
    hub: Arc<Hub>,
    wire: Arc<Wire>,
}

struct Wire {
    target: u16,
    /// From the caller, and back to it.
    ways: [watch::Sender<Way>; 2],
    is_refusing: AtomicBool,
}

struct Connection {
    ends: [Arc<Host>; 2],
    wire: Option<Arc<Wire>>,
    broken: CancellationToken,
    /// Nothing arrives any more, not even its end.
    is_lost: AtomicBool,
}

impl Hub {
    pub(crate) fn new(random: Random, trace: Arc<Trace>) -> Arc<Self> {
        Arc::new(Self {
            random,
            trace,
            next_port: AtomicU64::new(FIRST_FREE_PORT),
            doors: Mutex::default(),
            inboxes: Mutex::default(),
            links: Mutex::default(),
            connections: Mutex::default(),
        })
    }

    pub(crate) fn host(self: &Arc<Self>, name: &str) -> Arc<Host> {
        Arc::new(Host {
            hub: self.clone(),
            name: name.to_owned(),
            life: CancellationToken::new(),
            is_paused: watch::Sender::new(false),
            reachable: Mutex::default(),
        })
    }

    pub(crate) fn free_port(&self) -> u16 {
        let port = self.next_port.fetch_add(1, Ordering::Relaxed);
        u16::try_from(port).expect("a simulation uses fewer ports than there are")
    }

    fn latency(&self) -> Duration {
        LATENCY_MIN + LATENCY_MORE.mul_f64(self.random.part())
    }

    /// How long a datagram is on its way: some get lost, some come twice, some late.
    fn ways_of_datagram(&self) -> Vec<Duration> {
        let chance = self.random.part();
        match chance {
            _ if chance < 0.01 => vec![],
            _ if chance < 0.02 => vec![self.latency(), self.latency() * 20],
            _ if chance < 0.05 => vec![self.latency() * 100],
            _ => vec![self.latency()],
        }
    }

    /// Ends the connections that the condition names.
    fn end(&self, is_meant: impl Fn(&Connection) -> bool) {
        let mut ended = Vec::new();
        self.connections.lock().retain(|connection| {
            let Some(connection) = connection.upgrade() else {
                return false;
            };
            if is_meant(&connection) {
                ended.push(connection.broken.clone());
            }
            true
        });
        // Wakes tasks, which may look for connections themselves.
        ended.iter().for_each(CancellationToken::cancel);
    }
}

impl Host {
    /// The network as this process sees it.
    pub(crate) fn network(self: &Arc<Self>) -> SharedNetwork {
        Arc::new(HostNetwork(self.clone()))
    }

    pub(crate) fn confine(&self, ports: Option<Vec<u16>>) {
        *self.reachable.lock() = ports;
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn count_store_call(&self) {
        self.hub.trace.activity.lock().store_calls += 1;
    }

    /// Notes something of this process in the trace.
    pub(crate) fn note(&self, what: std::fmt::Arguments<'_>) {
        self.hub.trace.note(format_args!("{} {what}", self.name));
    }

    /// Cancelled when it dies.
    pub(crate) fn life(&self) -> &CancellationToken {
        &self.life
    }

    /// Ends it: its ports close, its connections break, and nothing that is left of it reaches anybody.
    pub(crate) fn kill(self: &Arc<Self>) {
        self.note(format_args!("dies"));
        self.life.cancel();
        let mut doors = self.hub.doors.lock();
        doors.retain(|_, door| !Arc::ptr_eq(&door.host, self));
        drop(doors);
        self.hub
            .end(|connection| connection.ends.iter().any(|end| Arc::ptr_eq(end, self)));
    }

    /// Stops it as a signal does, or lets it go on.
    pub(crate) fn pause(&self, is_paused: bool) {
        self.is_paused.send_replace(is_paused);
    }

    /// Waits while it is stopped.
    pub(crate) async fn runs(&self) {
        let mut is_paused = self.is_paused.subscribe();
        // The sender is this host's own.
        let _ = is_paused.wait_for(|is_paused| !is_paused).await;
    }
}

impl Link {
    pub(crate) fn open(hub: &Arc<Hub>, target: SocketAddr) -> Self {
        let port = hub.free_port();
        let wire = Arc::new(Wire {
            target: target.port(),
            ways: Default::default(),
            is_refusing: AtomicBool::new(false),
        });
        hub.links.lock().insert(port, wire.clone());
        Self {
            address: at(port),
            hub: hub.clone(),
            wire,
        }
    }

    /// Sets what it does with what the caller sends, and with the answers.
    pub fn set(&self, there: Way, back: Way) {
        self.wire.ways[0].send_replace(there);
        self.wire.ways[1].send_replace(back);
    }

    /// Lets every handshake fail, as it does when a certificate is refused, or succeed again. Open connections go on.
    pub fn refuse(&self, is_refusing: bool) {
        self.wire.is_refusing.store(is_refusing, Ordering::Relaxed);
    }

    /// Silences the open connections for good, without a reset. New connections work.
    pub fn lose_connections(&self) {
        for connection in self.hub.connections.lock().iter().filter_map(Weak::upgrade) {
            if connection
                .wire
                .as_ref()
                .is_some_and(|wire| Arc::ptr_eq(wire, &self.wire))
            {
                connection.is_lost.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Breaks all connections once.
    pub fn break_connections(&self) {
        let is_mine = |wire: &Arc<Wire>| Arc::ptr_eq(wire, &self.wire);
        self.hub
            .end(|connection| connection.wire.as_ref().is_some_and(is_mine));
    }
}

fn at(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

struct HostNetwork(Arc<Host>);

impl Network for HostNetwork {
    fn listen(&self, wanted: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listening>>> {
        Box::pin(async move {
            let hub = &self.0.hub;
            let port = match wanted.port() {
                0 => hub.free_port(),
                port => port,
            };
            let (knocking, visitors) = mpsc::unbounded_channel();
            let mut doors = hub.doors.lock();
            if doors.contains_key(&port) {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            let nth = hub.random.number();
            let host = self.0.clone();
            doors.insert(
                port,
                Door {
                    host,
                    knocking,
                    nth,
                },
            );
            Ok(Box::new(OpenDoor {
                host: self.0.clone(),
                port,
                nth,
                visitors: tokio::sync::Mutex::new(visitors),
            }) as Box<dyn Listening>)
        })
    }

    fn connect<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Socket>> {
        Box::pin(async move {
            let port = to.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
            let mut port: u16 = port.ok_or(io::ErrorKind::InvalidInput)?;
            if (self.0.reachable.lock().as_ref()).is_some_and(|ports| !ports.contains(&port)) {
                return Err(io::ErrorKind::HostUnreachable.into());
            }
            let hub = &self.0.hub;
            let wire = hub.links.lock().get(&port).cloned();
            if let Some(wire) = &wire {
                port = wire.target;
                for way in &wire.ways {
                    let _ = way.subscribe().wait_for(|path| !path.is_cut).await;
                }
            }
            self.0.runs().await;
            tokio::time::sleep(hub.latency() * 2).await;
            if self.0.life.is_cancelled() {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            if (wire.as_ref()).is_some_and(|wire| wire.is_refusing.load(Ordering::Relaxed)) {
                // What rustls makes of the alert.
                let alert = "received fatal alert: BadCertificate";
                return Err(io::Error::new(io::ErrorKind::InvalidData, alert));
            }
            let doors = hub.doors.lock();
            let door = doors.get(&port).ok_or(io::ErrorKind::ConnectionRefused)?;
            let connection = Arc::new(Connection {
                ends: [self.0.clone(), door.host.clone()],
                wire,
                broken: CancellationToken::new(),
                is_lost: AtomicBool::new(false),
            });
            hub.connections.lock().push(Arc::downgrade(&connection));
            let (here, there) = pair(&connection);
            let from = at(hub.free_port_of_caller());
            match door.knocking.send((there, from)) {
                Ok(()) => Ok(here),
                Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
            }
        })
    }

    fn datagrams(&self, wanted: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>> {
        Box::pin(async move {
            let hub = &self.0.hub;
            let port = match wanted.port() {
                0 => hub.free_port(),
                port => port,
            };
            let (datagrams, arrived) = mpsc::unbounded_channel();
            let nth = hub.random.number();
            // A process that died may still hold the port.
            hub.inboxes.lock().insert(port, Inbox { datagrams, nth });
            Ok(Box::new(OpenInbox {
                host: self.0.clone(),
                port,
                nth,
                arrived: tokio::sync::Mutex::new(arrived),
            }) as Box<dyn Datagrams>)
        })
    }
}

impl Hub {
    /// Callers' ports mean nothing to anybody.
    fn free_port_of_caller(&self) -> u16 {
        1_024 + (self.random.number() % 10_000) as u16
    }
}

struct OpenDoor {
    host: Arc<Host>,
    port: u16,
    nth: u64,
    visitors: tokio::sync::Mutex<mpsc::UnboundedReceiver<(Socket, SocketAddr)>>,
}

impl Listening for OpenDoor {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(at(self.port))
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Socket, SocketAddr)>> {
        Box::pin(async move {
            match self.visitors.lock().await.recv().await {
                Some(visitor) => Ok(visitor),
                // The process is dead, and this is what is left of it.
                None => std::future::pending().await,
            }
        })
    }
}

impl Drop for OpenDoor {
    fn drop(&mut self) {
        let mut doors = self.host.hub.doors.lock();
        if doors.get(&self.port).is_some_and(|d| d.nth == self.nth) {
            doors.remove(&self.port);
        }
    }
}

struct OpenInbox {
    host: Arc<Host>,
    port: u16,
    nth: u64,
    arrived: tokio::sync::Mutex<mpsc::UnboundedReceiver<(Bytes, SocketAddr)>>,
}

impl Datagrams for OpenInbox {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(at(self.port))
    }

    fn receive<'a>(&'a self, into: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(async move {
            self.host.runs().await;
            let Some((datagram, from)) = self.arrived.lock().await.recv().await else {
                return std::future::pending().await;
            };
            let bytes = datagram.len().min(into.len());
            into[..bytes].copy_from_slice(&datagram[..bytes]);
            Ok((bytes, from))
        })
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        let hub = &self.host.hub;
        if self.host.life.is_cancelled() || *self.host.is_paused.borrow() {
            return Ok(());
        }
        hub.trace.activity.lock().messages += 1;
        let inbox = hub.inboxes.lock();
        let Some(inbox) = inbox.get(&to.port()).map(|inbox| inbox.datagrams.clone()) else {
            return Ok(());
        };
        let (datagram, from) = (Bytes::copy_from_slice(datagram), at(self.port));
        for latency in hub.ways_of_datagram() {
            let (inbox, datagram) = (inbox.clone(), datagram.clone());
            tokio::spawn(async move {
                tokio::time::sleep(latency).await;
                let _ = inbox.send((datagram, from));
            });
        }
        Ok(())
    }
}

impl Drop for OpenInbox {
    fn drop(&mut self) {
        let mut inboxes = self.host.hub.inboxes.lock();
        if inboxes.get(&self.port).is_some_and(|i| i.nth == self.nth) {
            inboxes.remove(&self.port);
        }
    }
}

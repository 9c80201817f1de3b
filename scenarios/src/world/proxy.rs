//! A link between two clusters: a TCP proxy the drill owns, which can pass, delay or swallow what goes
//! through. A cut link is silent, as a network that drops packets is: connections neither pass anything
//! nor break until the link is mended, when they break so that both ends start anew.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use anyhow::Context;
use bytes::{Bytes, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    task::JoinSet,
    time::Instant,
};

use super::machine::Machine;

/// The mode of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Passes it on.
    Pass,
    /// Passes it on later.
    Delay {
        /// At least so much.
        by: Duration,
        /// What chance adds, at most.
        jitter: Duration,
        /// See [`scenarios_sim::Way`].
        lost_per_mille: u16,
        /// The same.
        torn_per_mille: u16,
    },
    /// Swallows it.
    Cut,
}

impl Mode {
    fn way(self) -> scenarios_sim::Way {
        match self {
            Self::Delay {
                by,
                jitter,
                lost_per_mille,
                torn_per_mille,
            } => scenarios_sim::Way {
                is_cut: false,
                delay: by,
                jitter,
                lost_per_mille,
                torn_per_mille,
            },
            Self::Pass | Self::Cut => scenarios_sim::Way {
                is_cut: self == Self::Cut,
                ..Default::default()
            },
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    /// For what the caller sends, and for the answers.
    modes: [Mode; 2],
    /// Connections of an older generation end.
    generation: u64,
}

impl State {
    fn is_cut(&self) -> bool {
        self.modes.contains(&Mode::Cut)
    }
}

/// One direction of calling: from one cluster to a frontend of another. Bytes flow both ways through it.
pub(crate) struct Link {
    pub(crate) from: String,
    pub(crate) to: String,
    /// Where the calling cluster connects to.
    pub(crate) address: SocketAddr,
    body: Body,
}

enum Body {
    Proxy {
        state: watch::Sender<State>,
        _accepting: JoinSet<()>,
    },
    Simulated {
        link: scenarios_sim::Link,
        was_cut: AtomicBool,
    },
}

impl Link {
    /// Opens a passing link to `target`.
    pub(crate) async fn open(
        machine: &Machine,
        from: &str,
        to: &str,
        target: SocketAddr,
    ) -> anyhow::Result<Self> {
        let of = |address, body| Self {
            from: from.to_owned(),
            to: to.to_owned(),
            address,
            body,
        };
        if let Some(simulation) = machine.simulation() {
            let link = simulation.link(target);
            let was_cut = AtomicBool::new(false);
            return Ok(of(link.address, Body::Simulated { link, was_cut }));
        }
        let listener = TcpListener::bind("127.0.0.1:0")
            .await
            .context("cannot open a link between clusters")?;
        let address = listener.local_addr()?;
        let (state, seen) = watch::channel(State {
            modes: [Mode::Pass; 2],
            generation: 0,
        });
        let mut accepting = JoinSet::new();
        accepting.spawn(accept_forever(listener, target, seen));
        let _accepting = accepting;
        Ok(of(address, Body::Proxy { state, _accepting }))
    }

    /// Changes what the link does in both directions.
    pub(crate) fn set(&self, mode: Mode) {
        self.set_ways([mode; 2]);
    }

    /// Changes what it does with what the caller sends, and with the answers; mending a cut one breaks the connections
    /// that hung.
    pub(crate) fn set_ways(&self, modes: [Mode; 2]) {
        let is_cut = modes.contains(&Mode::Cut);
        let state = match &self.body {
            Body::Proxy { state, .. } => state,
            Body::Simulated { link, was_cut } => {
                link.set(modes[0].way(), modes[1].way());
                if was_cut.swap(is_cut, Ordering::Relaxed) && !is_cut {
                    link.break_connections();
                }
                return;
            }
        };
        state.send_modify(|state| {
            if state.is_cut() && !is_cut {
                state.generation += 1;
            }
            state.modes = modes;
        });
    }

    /// The simulated link that it is, if it is one and not cut.
    pub(crate) fn simulated_if_whole(&self) -> Option<&scenarios_sim::Link> {
        match &self.body {
            Body::Simulated { link, was_cut } => (!was_cut.load(Ordering::Relaxed)).then_some(link),
            Body::Proxy { .. } => None,
        }
    }

    /// Breaks all connections once.
    pub(crate) fn break_connections(&self) {
        match &self.body {
            Body::Proxy { state, .. } => state.send_modify(|state| state.generation += 1),
            Body::Simulated { link, .. } => link.break_connections(),
        }
    }
}

async fn accept_forever(listener: TcpListener, target: SocketAddr, state: watch::Receiver<State>) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((inbound, _)) => {
                connections.spawn(pass(inbound, target, state.clone()));
                while connections.try_join_next().is_some() {}
            }
            Err(error) => {
                tracing::warn!(%error, "a link could not accept a connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// One connection, until either end closes it or its generation is over.
async fn pass(inbound: TcpStream, target: SocketAddr, mut state: watch::Receiver<State>) {
    let born = state.borrow_and_update().generation;
    let mut watched = state.clone();
    let outdated = async move {
        let _ = watched.wait_for(|s| s.generation != born).await;
    };
    let connected = async move {
        let _ = state.wait_for(|s| !s.is_cut()).await;
        let Ok(outbound) = TcpStream::connect(target).await else {
            return;
        };
        let _ = (inbound.set_nodelay(true), outbound.set_nodelay(true));
        let (in_read, in_write) = inbound.into_split();
        let (out_read, out_write) = outbound.into_split();
        tokio::join!(
            pump(in_read, out_write, 0, state.clone()),
            pump(out_read, in_write, 1, state)
        );
    };
    tokio::select! {
        () = outdated => {}
        () = connected => {}
    }
}

/// Moves bytes one way, each chunk as late as the link's mode says.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    way: usize,
    mut state: watch::Receiver<State>,
) {
    let (send, mut receive) = mpsc::channel::<(Instant, Bytes)>(1024);
    let read = async move {
        let mut buffer = BytesMut::with_capacity(64 * 1024);
        while matches!(from.read_buf(&mut buffer).await, Ok(n) if n > 0) {
            if send
                .send((Instant::now(), buffer.split().freeze()))
                .await
                .is_err()
            {
                return;
            }
            buffer.reserve(64 * 1024);
        }
    };
    let write = async move {
        while let Some((read_at, chunk)) = receive.recv().await {
            let Ok(mode) = state
                .wait_for(|s| s.modes[way] != Mode::Cut)
                .await
                .map(|s| s.modes[way])
            else {
                return;
            };
            if let Mode::Delay { .. } = mode {
                tokio::time::sleep_until(read_at + mode.way().takes(rand::random)).await;
            }
            if let Some(kept) = mode.way().tears(chunk.len(), rand::random) {
                let _ = to.write_all(&chunk[..kept]).await;
                break;
            }
            if to.write_all(&chunk).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that sends back what it receives.
    async fn echo() -> (SocketAddr, JoinSet<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let address = listener.local_addr().expect("address");
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut open = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                open.spawn(async move {
                    let (mut read, mut write) = stream.into_split();
                    let _ = tokio::io::copy(&mut read, &mut write).await;
                });
            }
        });
        (address, tasks)
    }

    async fn round_trip(stream: &mut TcpStream) -> std::io::Result<Duration> {
        let begun = Instant::now();
        stream.write_all(b"ping").await?;
        let mut answer = [0; 4];
        stream.read_exact(&mut answer).await?;
        Ok(begun.elapsed())
    }

    #[tokio::test]
    async fn a_torn_piece_arrives_in_part_and_is_the_last() {
        let (target, _server) = echo().await;
        let machine = Machine::real().expect("this program");
        let link = Link::open(&machine, "west", "east", target)
            .await
            .expect("link");
        link.set(Mode::Delay {
            by: Duration::ZERO,
            jitter: Duration::ZERO,
            lost_per_mille: 0,
            torn_per_mille: 1_000,
        });
        let mut stream = TcpStream::connect(link.address).await.expect("connect");
        assert!(round_trip(&mut stream).await.is_err());
    }

    #[tokio::test]
    async fn a_cut_link_is_silent_and_breaks_when_mended() {
        let (target, _server) = echo().await;
        let machine = Machine::real().expect("this program");
        let link = Link::open(&machine, "west", "east", target)
            .await
            .expect("link");
        let mut stream = TcpStream::connect(link.address).await.expect("connect");
        round_trip(&mut stream).await.expect("passes");

        link.set(Mode::Delay {
            by: Duration::from_millis(40),
            jitter: Duration::ZERO,
            lost_per_mille: 0,
            torn_per_mille: 0,
        });
        let took = round_trip(&mut stream).await.expect("passes late");
        assert!(took >= Duration::from_millis(80), "{took:?}");

        link.set(Mode::Cut);
        let silent = tokio::time::timeout(Duration::from_millis(100), round_trip(&mut stream));
        assert!(silent.await.is_err(), "nothing passes and nothing breaks");
        let mut late = TcpStream::connect(link.address).await.expect("connects");
        let silent = tokio::time::timeout(Duration::from_millis(50), round_trip(&mut late));
        assert!(silent.await.is_err(), "a new connection is as silent");

        link.set(Mode::Pass);
        assert!(round_trip(&mut stream).await.is_err(), "broken");
        assert!(round_trip(&mut late).await.is_err(), "broken too");
        let mut fresh = TcpStream::connect(link.address).await.expect("connect");
        round_trip(&mut fresh).await.expect("passes again");
    }
}

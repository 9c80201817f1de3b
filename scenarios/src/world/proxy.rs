//! A drill's link between two clusters, real or simulated, which can delay traffic or be cut.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use scenarios_launcher::link::{self, Delivery, Flow};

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
    /// A real link delays and tears chunks by the simulator's rules.
    fn flow(self) -> Flow {
        match self {
            Self::Pass => Flow::Pass,
            Self::Cut => Flow::Cut,
            Self::Delay { .. } => Flow::Impaired(Arc::new(move |length| Delivery {
                delay: self.way().takes(rand::random),
                torn_after: self.way().tears(length, rand::random),
            })),
        }
    }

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

/// One direction of calling: from one cluster to a frontend of another. Bytes flow both ways through it.
pub(crate) struct Link {
    pub(crate) from: String,
    pub(crate) to: String,
    /// Where the calling cluster connects to.
    pub(crate) address: SocketAddr,
    body: Body,
}

enum Body {
    Proxy(link::Link),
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
        let link = link::Link::open(target).await?;
        Ok(of(link.address(), Body::Proxy(link)))
    }

    /// Changes what the link does in both directions.
    pub(crate) fn set(&self, mode: Mode) {
        self.set_ways([mode; 2]);
    }

    /// Changes what it does with what the caller sends, and with the answers; mending a cut one breaks the connections
    /// that hung.
    pub(crate) fn set_ways(&self, modes: [Mode; 2]) {
        let is_cut = modes.contains(&Mode::Cut);
        match &self.body {
            Body::Proxy(link) => link.set(modes.map(Mode::flow)),
            Body::Simulated { link, was_cut } => {
                link.set(modes[0].way(), modes[1].way());
                if was_cut.swap(is_cut, Ordering::Relaxed) && !is_cut {
                    link.break_connections();
                }
            }
        }
    }

    /// The simulated link that it is, if it is one and not cut.
    pub(crate) fn simulated_if_whole(&self) -> Option<&scenarios_sim::Link> {
        match &self.body {
            Body::Simulated { link, was_cut } => (!was_cut.load(Ordering::Relaxed)).then_some(link),
            Body::Proxy(_) => None,
        }
    }

    /// Breaks all connections once.
    pub(crate) fn break_connections(&self) {
        match &self.body {
            Body::Proxy(link) => link.break_connections(),
            Body::Simulated { link, .. } => link.break_connections(),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
        task::JoinSet,
        time::Instant,
    };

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

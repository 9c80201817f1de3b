//! A TCP proxy that can delay traffic or be cut.
//!
//! A cut link is silent, like a network that drops packets: its connections carry nothing, but stay
//! open. They break when the link is restored, so that both ends reconnect.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use bytes::{Bytes, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    task::JoinSet,
    time::Instant,
};

/// A proxy in front of one address. Dropping it closes its connections.
pub struct Link {
    address: SocketAddr,
    state: watch::Sender<State>,
    _accepting: JoinSet<()>,
}

/// How a link treats the bytes of one direction.
#[derive(Clone)]
pub enum Flow {
    /// Forwards them immediately.
    Pass,
    /// Forwards each chunk as the function decides, given the chunk's length.
    Impaired(Arc<dyn Fn(usize) -> Delivery + Send + Sync>),
    /// Forwards nothing.
    Cut,
}

/// How an impaired link forwards one chunk.
pub struct Delivery {
    /// The time from reading the chunk to writing it. Chunks keep their order.
    pub delay: Duration,
    /// If set, only this many of the chunk's bytes arrive, and the connection closes.
    pub torn_after: Option<usize>,
}

struct State {
    /// The flows of requests and of responses.
    flows: [Flow; 2],
    /// Connections of an older generation end.
    generation: u64,
}

impl Link {
    /// Opens a link that forwards everything to `target`.
    pub async fn open(target: SocketAddr) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")
            .await
            .context("cannot open a link between clusters")?;
        let address = listener.local_addr()?;
        let state = watch::Sender::new(State {
            flows: [Flow::Pass, Flow::Pass],
            generation: 0,
        });
        let mut accepting = JoinSet::new();
        accepting.spawn(accept_forever(listener, target, state.subscribe()));
        Ok(Self {
            address,
            state,
            _accepting: accepting,
        })
    }

    /// Returns the address that callers use instead of the target's.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the flows of requests and of responses. Restoring a cut link breaks its connections.
    pub fn set(&self, flows: [Flow; 2]) {
        self.state.send_modify(|state| {
            let was_cut = state.is_cut();
            state.flows = flows;
            if was_cut && !state.is_cut() {
                state.generation += 1;
            }
        });
    }

    /// Breaks the connections that are open now.
    pub fn break_connections(&self) {
        self.state.send_modify(|state| state.generation += 1);
    }
}

impl State {
    fn is_cut(&self) -> bool {
        self.flows.iter().any(|flow| matches!(flow, Flow::Cut))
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

/// Forwards one direction. It keeps reading while a chunk is delayed, so that delays do not add up.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    direction: usize,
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
            let Ok(flow) = state
                .wait_for(|s| !matches!(s.flows[direction], Flow::Cut))
                .await
                .map(|s| s.flows[direction].clone())
            else {
                return;
            };
            if let Flow::Impaired(decide) = flow {
                let delivery = decide(chunk.len());
                tokio::time::sleep_until(read_at + delivery.delay).await;
                if let Some(kept) = delivery.torn_after {
                    let _ = to.write_all(&chunk[..kept]).await;
                    break;
                }
            }
            if to.write_all(&chunk).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

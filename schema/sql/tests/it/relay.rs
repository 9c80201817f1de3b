//! One address for a database, like a DNS name or a load balancer.

use std::sync::{
    Arc,
    atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};

/// A TCP proxy. Its tasks end with the test's runtime.
pub(crate) struct Relay {
    pub(crate) port: u16,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    target: AtomicU16,
    opened: AtomicUsize,
    /// Connections with a lower number stay open but carry nothing.
    silent_below: AtomicUsize,
    requests: AtomicUsize,
}

impl Relay {
    pub(crate) async fn start(target: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let relay = Self {
            port: listener.local_addr().expect("address").port(),
            state: Arc::default(),
        };
        relay.redirect(target);
        let state = relay.state.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(("127.0.0.1", state.target.load(SeqCst)));
                let Ok(server) = server.await else { continue };
                let number = state.opened.fetch_add(1, SeqCst);
                let (client, server) = (client.into_split(), server.into_split());
                tokio::spawn(state.clone().carry(number, client.0, server.1, 1));
                tokio::spawn(state.clone().carry(number, server.0, client.1, 0));
            }
        });
        relay
    }

    /// Sends new connections to another port.
    pub(crate) fn redirect(&self, target: u16) {
        self.state.target.store(target, SeqCst);
    }

    pub(crate) fn silence_open_connections(&self) {
        self.state.silent_below.store(self.opened(), SeqCst);
    }

    pub(crate) fn opened(&self) -> usize {
        self.state.opened.load(SeqCst)
    }

    /// The number of reads from clients, which is that of round trips while requests are small.
    pub(crate) fn requests(&self) -> usize {
        self.state.requests.load(SeqCst)
    }
}

impl State {
    async fn carry(
        self: Arc<Self>,
        number: usize,
        mut from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
        requests_per_read: usize,
    ) {
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let length = from.read(&mut buffer).await.unwrap_or(0);
            if number < self.silent_below.load(SeqCst) {
                std::future::pending::<()>().await;
            }
            self.requests.fetch_add(requests_per_read, SeqCst);
            if length == 0 || to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }
}

//! The network as a dependency: listening, connecting and datagrams. The server's crates open no socket elsewhere,
//! so that a simulated network can carry them.

use std::{fmt, io, net::SocketAddr, sync::Arc};

use futures::future::BoxFuture;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream, UdpSocket},
};

mod staggered;

/// Bytes in both directions, each in order.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection over any network.
pub type Socket = Box<dyn Duplex>;

/// Opens ports and connections. Small writes are sent at once (`TCP_NODELAY`).
pub trait Network: Send + Sync + 'static {
    /// Opens a port for connections; 0 lets the system choose one.
    fn listen(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listening>>>;

    /// Connects to `host:port`. A name is looked up each time, and any of its addresses will do.
    fn connect<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Socket>>;

    /// Opens a port for datagrams; 0 lets the system choose one.
    fn datagrams(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>>;

    /// Returns the addresses of `host:port`. A network that has no names returns none.
    fn resolve<'a>(&'a self, _name: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// An open port for connections.
pub trait Listening: Send + Sync {
    /// The address that was bound.
    fn address(&self) -> io::Result<SocketAddr>;

    /// The next connection and where it comes from. Loses none when the future is dropped.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Socket, SocketAddr)>>;
}

/// An open port for datagrams, any of which may get lost.
pub trait Datagrams: Send + Sync {
    /// The address that was bound.
    fn address(&self) -> io::Result<SocketAddr>;

    /// The next datagram's length and sender. Loses none when the future is dropped.
    fn receive<'a>(&'a self, into: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>>;

    /// Sends without waiting; an error when there is no room for it now.
    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()>;
}

/// A network shared by every part of one process.
pub type SharedNetwork = Arc<dyn Network>;

/// The machine's network.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemNetwork;

impl SystemNetwork {
    /// The machine's network, ready to be shared.
    pub fn shared() -> SharedNetwork {
        Arc::new(Self)
    }
}

impl Network for SystemNetwork {
    fn listen(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listening>>> {
        Box::pin(async move {
            let listener = TcpListener::bind(at).await?;
            Ok(Box::new(listener) as Box<dyn Listening>)
        })
    }

    fn connect<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Socket>> {
        Box::pin(async move {
            let mut addresses = self.resolve(to).await?;
            rotate(&mut addresses, crate::random::of_thread().number() as usize);
            undelayed(staggered::first_success(addresses, TcpStream::connect).await?)
        })
    }

    fn resolve<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move { Ok(tokio::net::lookup_host(name).await?.collect()) })
    }

    fn datagrams(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>> {
        Box::pin(async move {
            let socket = UdpSocket::bind(at).await?;
            // Only then does the runtime know that it can send at once.
            socket.writable().await?;
            Ok(Box::new(socket) as Box<dyn Datagrams>)
        })
    }
}

/// Spreads connections over a name's addresses, which a resolver may always return in one order.
/// The resolver's preference for IPv4 or IPv6 stays.
fn rotate(addresses: &mut [SocketAddr], turn: usize) {
    let mut families = addresses.chunk_by_mut(|a, b| a.is_ipv4() == b.is_ipv4());
    if let Some(preferred) = families.next() {
        preferred.rotate_left(turn % preferred.len());
    }
}

fn undelayed(stream: TcpStream) -> io::Result<Socket> {
    stream.set_nodelay(true)?;
    // The kernel would queue megabytes. On a slow link a ping then waits behind them until it times
    // out, although the receiver reads all the time. Bytes in flight do not count.
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(&stream).set_tcp_notsent_lowat(32 << 10)?;
    Ok(Box::new(stream))
}

impl Listening for TcpListener {
    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Socket, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.accept().await?;
            Ok((undelayed(stream)?, from))
        })
    }
}

impl Datagrams for UdpSocket {
    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }

    fn receive<'a>(&'a self, into: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(self.recv_from(into))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.try_send_to(datagram, to).map(|_| ())
    }
}

impl fmt::Debug for dyn Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::{io::AsyncWriteExt, time::timeout};

    use super::*;

    #[test]
    fn each_address_of_the_preferred_family_gets_its_turn() {
        let all = ["10.0.0.1:1", "10.0.0.2:1", "[::1]:1"].map(|it| it.parse().unwrap());
        let first = |turn| {
            let mut addresses = all;
            rotate(&mut addresses, turn);
            addresses[0]
        };
        assert_eq!([0, 1, 2].map(first), [all[0], all[1], all[0]]);
    }

    #[tokio::test]
    async fn a_socket_queues_little_that_it_cannot_send() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        socket2::SockRef::from(&listener)
            .set_recv_buffer_size(16 << 10)
            .unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
        let mut socket = undelayed(stream.unwrap()).unwrap();
        let mut queued = 0;
        let patience = std::time::Duration::from_millis(200);
        while let Ok(written) = timeout(patience, socket.write(&[0; 4096])).await {
            queued += written.unwrap();
        }
        assert!(queued < 200_000, "{queued} bytes");
    }
}

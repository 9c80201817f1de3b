//! Both ends of a simulated connection.

use std::{
    io,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use cluster_runtime::network::Socket;
use futures::stream::{self, BoxStream, StreamExt};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_util::io::StreamReader;

use super::{Connection, Host, Way};

/// One end of a connection.
struct End {
    arriving: StreamReader<BoxStream<'static, io::Result<Bytes>>, Bytes>,
    /// `None` when this side has said all.
    leaving: Option<mpsc::UnboundedSender<Sent>>,
    /// What is written and not flushed yet: it goes on its way as one piece.
    written: BytesMut,
    /// In whose place this end is.
    host: Arc<Host>,
    connection: Arc<Connection>,
}

/// Both ends of a connection, the caller's first.
pub(super) fn pair(connection: &Arc<Connection>) -> (Socket, Socket) {
    let (to_server, at_server) = mpsc::unbounded_channel();
    let (to_client, at_client) = mpsc::unbounded_channel();
    let end = |nth: usize, leaving, arriving| -> Socket {
        Box::new(End {
            arriving: StreamReader::new(arrivals(connection.clone(), nth, arriving)),
            leaving: Some(leaving),
            written: BytesMut::new(),
            host: connection.ends[nth].clone(),
            connection: connection.clone(),
        })
    };
    (end(0, to_server, at_client), end(1, to_client, at_server))
}

/// A piece on its way, with the time at which it left.
type Sent = (Instant, Bytes);

/// What one end has yet to be given.
struct Arriving {
    connection: Arc<Connection>,
    sent: mpsc::UnboundedReceiver<Sent>,
    /// Taken already, but left later than the piece before.
    next: Option<Sent>,
    way: Option<watch::Receiver<Way>>,
    nth: usize,
}

/// What arrives at one end, when it does.
fn arrivals(
    connection: Arc<Connection>,
    nth: usize,
    sent: mpsc::UnboundedReceiver<Sent>,
) -> BoxStream<'static, io::Result<Bytes>> {
    let way = connection
        .wire
        .as_ref()
        .map(|wire| wire.ways[1 - nth].subscribe());
    let arriving = Arriving {
        connection,
        sent,
        next: None,
        way,
        nth,
    };
    stream::unfold(Some(arriving), |arriving| async {
        let mut arriving = arriving?;
        let connection = arriving.connection.clone();
        tokio::select! {
            biased;
            () = connection.broken.cancelled() => {
                Some((Err(io::ErrorKind::ConnectionReset.into()), None))
            }
            bytes = arriving.arrive_unless_lost() => Some((Ok(bytes?), Some(arriving))),
        }
    })
    .boxed()
}

impl Arriving {
    async fn arrive_unless_lost(&mut self) -> Option<Bytes> {
        let piece = self.arrive().await;
        if self.connection.is_lost.load(Ordering::Relaxed) {
            return std::future::pending().await;
        }
        piece
    }

    /// Waits for the next piece. Pieces that left at the same time arrive as one.
    async fn arrive(&mut self) -> Option<Bytes> {
        let (left, first) = match self.next.take() {
            Some(next) => next,
            None => self.sent.recv().await?,
        };
        let connection = self.connection.clone();
        let mut due = left + connection.ends[self.nth].hub.latency();
        let chance = || connection.ends[0].hub.random.part();
        let mut taken = Way::default();
        if let Some(way) = &mut self.way
            && let Ok(path) = way.wait_for(|path| !path.is_cut).await
        {
            taken = *path;
        }
        due += taken.takes(chance);
        for end in &self.connection.ends {
            end.runs().await;
        }
        tokio::time::sleep_until(due).await;
        let mut whole = None;
        while let Ok(more) = self.sent.try_recv() {
            if more.0 != left {
                self.next = Some(more);
                break;
            }
            let whole = whole.get_or_insert_with(|| BytesMut::from(first.as_ref()));
            whole.extend_from_slice(&more.1);
        }
        let mut piece = whole.map_or(first, BytesMut::freeze);
        if let Some(kept) = taken.tears(piece.len(), chance) {
            piece.truncate(kept);
            connection.broken.cancel();
        }
        Some(piece)
    }
}

impl End {
    fn check(&self) -> io::Result<()> {
        let is_gone = self.connection.broken.is_cancelled() || self.host.life.is_cancelled();
        match is_gone || self.leaving.is_none() {
            true => Err(io::ErrorKind::BrokenPipe.into()),
            false => Ok(()),
        }
    }

    /// Sends what is written.
    fn flush(&mut self) -> io::Result<()> {
        if self.written.is_empty() {
            return Ok(());
        }
        self.check()?;
        let bytes = self.written.split().freeze();
        let [caller, called] = &self.connection.ends;
        let (host, length) = (&self.host, bytes.len());
        host.hub.trace.activity.lock().messages += 1;
        host.hub.trace.note(format_args!(
            "{} of {}>{} sends {length}",
            host.name, caller.name, called.name
        ));
        let leaving = self.leaving.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        let sent = leaving.send((Instant::now(), bytes));
        if self.connection.is_lost.load(Ordering::Relaxed) {
            return Ok(());
        }
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.arriving).poll_read(cx, into)
    }
}

impl AsyncWrite for End {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        self.written.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        let before = self.written.len();
        for piece in pieces {
            self.written.extend_from_slice(piece);
        }
        Poll::Ready(Ok(self.written.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.flush())
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = self.flush();
        self.leaving = None;
        Poll::Ready(flushed)
    }
}

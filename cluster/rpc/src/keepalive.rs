//! Closes an HTTP/2 connection that is silent, and keeps one on which bytes move.
//!
//! hyper sends the pings, but its own timeout is not used: on a slow link, a ping waits behind a large
//! message for longer than any useful timeout. So the receiver of that message sends signs of life,
//! and the sender counts any byte as a response.

mod frames;
#[cfg(test)]
mod tests;

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep},
};

use frames::Frames;

/// The ping timeout for hyper on a [`KeepAlive`] socket, which never expires in practice.
pub(crate) const HYPER_PING_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// An empty frame of an unassigned type, which every peer must ignore (RFC 9113, section 4.1).
/// Unlike a ping, it needs no response and counts against no limit on pings.
const SIGN_OF_LIFE: &[u8] = &[0, 0, 0, 0xf0, 0, 0, 0, 0, 0];
/// A receiver sends it when it has read this much for this long, and has written nothing.
const SIGN_AFTER_BYTES: usize = 4096;
const SIGN_AFTER: Duration = Duration::from_millis(500);

/// When a connection is pinged, and how much longer it may then stay silent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PingTimes {
    pub(crate) every: Duration,
    pub(crate) timeout: Duration,
}

/// A socket below HTTP/2 and above TLS. It fails with `TimedOut` when the peer is silent.
pub(crate) struct KeepAlive<S> {
    socket: S,
    times: PingTimes,
    received: Frames,
    sent: Frames,
    last_read: Instant,
    /// When the unacknowledged ping was written.
    pinged: Option<Instant>,
    /// Since when the socket accepts no bytes, so that no ping can be written.
    blocked: Option<Instant>,
    unanswered: Option<Unanswered>,
    /// The rest of a sign of life, which must be written before anything else.
    sign: &'static [u8],
    timer: Pin<Box<Sleep>>,
}

/// What was read since the last write.
struct Unanswered {
    since: Instant,
    bytes: usize,
}

impl<S: AsyncWrite + Unpin> KeepAlive<S> {
    pub(crate) fn client(socket: S, times: PingTimes) -> Self {
        Self::new(socket, times, Frames::of_server(), Frames::of_client())
    }

    pub(crate) fn server(socket: S, times: PingTimes) -> Self {
        Self::new(socket, times, Frames::of_client(), Frames::of_server())
    }

    fn new(socket: S, times: PingTimes, received: Frames, sent: Frames) -> Self {
        Self {
            socket,
            times,
            received,
            sent,
            last_read: Instant::now(),
            pinged: None,
            blocked: None,
            unanswered: None,
            sign: &[],
            timer: Box::pin(sleep(Duration::ZERO)),
        }
    }

    /// Completes when the peer has been silent for too long.
    ///
    /// The wait starts with a ping or a blocked write, and not with the last read. So a pause of
    /// this process is not taken for a silent peer.
    fn poll_silence(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let ping_due = self.blocked.map(|since| since + self.times.every);
        let Some(since) = self.pinged.or(ping_due) else {
            return Poll::Pending;
        };
        let deadline = since.max(self.last_read) + self.times.timeout;
        if self.timer.deadline() != deadline {
            self.timer.as_mut().reset(deadline);
        }
        ready!(self.timer.as_mut().poll(cx));
        let text = "keep-alive timed out";
        Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, text))
    }

    fn record_read(&mut self, bytes: &[u8]) {
        let now = Instant::now();
        self.last_read = now;
        if self.received.advance(bytes).has_ping_ack {
            self.pinged = None;
        }
        let unanswered = self.unanswered.get_or_insert(Unanswered {
            since: now,
            bytes: 0,
        });
        unanswered.bytes += bytes.len();
        let is_due = SIGN_AFTER_BYTES <= unanswered.bytes && unanswered.since + SIGN_AFTER <= now;
        if is_due && self.sign.is_empty() && self.sent.allows_any_frame() {
            self.sign = SIGN_OF_LIFE;
            self.unanswered = None;
        }
    }

    fn record_write(&mut self, bytes: &[u8]) {
        self.unanswered = None;
        if self.sent.advance(bytes).has_ping {
            self.pinged.get_or_insert_with(Instant::now);
        }
    }

    fn poll_sign(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.sign.is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(cx, self.sign))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sign = &self.sign[written..],
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Runs a write or a flush after the pending sign of life, and watches how long it is blocked.
    fn poll_output<T>(
        &mut self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.poll_sign(cx)?.is_ready()
            && let Poll::Ready(result) = operation(Pin::new(&mut self.socket), cx)
        {
            self.blocked = None;
            return Poll::Ready(result);
        }
        self.blocked.get_or_insert_with(Instant::now);
        self.poll_silence(cx).map(Err)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for KeepAlive<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        if Pin::new(&mut self.socket)
            .poll_read(cx, buffer)?
            .is_pending()
        {
            return self.poll_silence(cx).map(Err);
        }
        // h2 flushes after it has read what has arrived, which sends a due sign of life.
        self.record_read(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for KeepAlive<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.poll_output(cx, |socket, cx| match parts {
            [part] => socket.poll_write(cx, part),
            _ => socket.poll_write_vectored(cx, parts),
        }))?;
        let mut rest = written;
        for part in parts {
            let taken = rest.min(part.len());
            self.record_write(&part[..taken]);
            rest -= taken;
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_output(cx, AsyncWrite::poll_flush))?;
        // Starts the timer for a ping that was just written, since no further read may follow.
        // Only a read that finds nothing may report the silence.
        if self.poll_silence(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(cx, AsyncWrite::poll_shutdown)
    }
}

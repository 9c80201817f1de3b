//! The state of one end of a link: an inbox for each call, and the frames that wait to be sent.
//!
//! Delivering a frame never waits, so one slow call cannot block the link. Credit bounds each inbox.

use std::{
    collections::{BTreeMap, VecDeque},
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use bytes::{Bytes, BytesMut};
use cluster_runtime::CancellationToken;
use futures::{Stream, future::AbortHandle};
use http::HeaderMap;
use parking_lot::Mutex;
use prost::Message;
use proto_replication::meridian::replication::v1::{Frame, FrameBatch, frame::Kind};
use tokio::sync::oneshot;
use tonic::Status;

use super::headers;
use crate::channel::INTERNAL_MESSAGE_BYTES_MAX;

/// The size limit of a batch with several frames. A larger frame goes alone.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// Leaves room for the rest of the frame, because an oversized batch would break the link.
const MESSAGE_BYTES_MAX: usize = INTERNAL_MESSAGE_BYTES_MAX - (1 << 20);
/// The credit that a message costs beyond its length.
const MESSAGE_OVERHEAD: i64 = 64;

#[derive(Default)]
pub(super) struct Link {
    state: Mutex<State>,
    is_client: bool,
    pub closed: CancellationToken,
}

#[derive(Default)]
struct State {
    calls: BTreeMap<u64, Inbox>,
    outbox: VecDeque<Batch>,
    writer: Option<Waker>,
    /// Only on a client: the link closes when its last call ends.
    is_draining: bool,
    /// Why the link closed.
    error: Option<Status>,
}

#[derive(Default)]
struct Batch {
    frames: BytesMut,
    /// Dropped when the writer takes the batch.
    waiters: Vec<oneshot::Sender<()>>,
}

#[derive(Default)]
struct Inbox {
    /// The headers with which the server accepted the stream.
    accepted: Option<Bytes>,
    messages: VecDeque<Bytes>,
    end: Option<End>,
    receiver: Option<Waker>,
    /// The credit that the peer gets at the start.
    window: u32,
    /// The cost of the messages that were received, and not yet credited again.
    received: i64,
    /// The part of `received` that was read.
    read: i64,
    /// What this end may still send. One message can overdraw it.
    credit: i64,
    sender: Option<Waker>,
    /// Only on a server: stops the call's handler.
    handler: Option<AbortHandle>,
}

#[derive(Clone)]
pub(super) struct End {
    pub headers: Bytes,
    pub message: Bytes,
}

/// One end of a call on a link. One task may send while another receives.
#[derive(Clone)]
pub struct Call {
    pub(super) link: Arc<Link>,
    pub(super) id: u64,
}

impl Link {
    pub fn client() -> Self {
        Self {
            is_client: true,
            ..Self::default()
        }
    }

    /// Creates the inbox of a call. `credit` is what this end may send.
    pub fn begin(
        self: &Arc<Self>,
        id: u64,
        credit: u32,
        handler: Option<AbortHandle>,
    ) -> Result<Call, Status> {
        let mut state = self.state.lock();
        if let Some(error) = &state.error {
            return Err(error.clone());
        }
        if state.calls.contains_key(&id) {
            return Err(violation("a call's number is in use"));
        }
        let inbox = Inbox {
            credit: credit.into(),
            handler,
            ..Inbox::default()
        };
        state.calls.insert(id, inbox);
        let link = self.clone();
        Ok(Call { link, id })
    }

    pub fn calls(&self) -> usize {
        self.state.lock().calls.len()
    }

    pub fn accepts_calls(&self) -> bool {
        let state = self.state.lock();
        !state.is_draining && state.error.is_none()
    }

    pub fn push(&self, frame: &Frame) {
        self.state.lock().push(frame);
    }

    /// Waits until the batches before the last one are taken, if there are more than `batches`.
    pub async fn wait_if_longer(&self, batches: usize) {
        let taken = {
            let mut state = self.state.lock();
            let length = state.outbox.len();
            if length <= batches.max(1) {
                return;
            }
            let (waiter, taken) = oneshot::channel();
            state.outbox[length - 2].waiters.push(waiter);
            taken
        };
        // The waiter is always dropped.
        let _ = taken.await;
    }

    /// Passes a frame to its call. Ignores it if the call has ended here.
    pub fn deliver(&self, frame: &Frame) -> Result<(), Status> {
        if frame.kind() == Kind::Drain && self.is_client {
            self.drain();
            return Ok(());
        }
        // Copies, because a slice that a cache keeps would keep the whole batch in memory.
        let message = Bytes::copy_from_slice(&frame.message);
        let headers = Bytes::copy_from_slice(&frame.headers);
        let mut state = self.state.lock();
        let Some(inbox) = state.calls.get_mut(&frame.call) else {
            return Ok(());
        };
        inbox.credit = inbox.credit.saturating_add(frame.credit.into());
        match frame.kind() {
            Kind::Open => inbox.accepted = Some(headers),
            Kind::Message if inbox.received < i64::from(inbox.window) => {
                inbox.received += cost(&message);
                inbox.messages.push_back(message);
            }
            Kind::Message => return Err(violation("a stream exceeded its credit")),
            Kind::End => inbox.end = Some(End { headers, message }),
            Kind::Cancel => inbox.handler.iter().for_each(AbortHandle::abort),
            Kind::Credit | Kind::Call | Kind::Drain | Kind::Unspecified => {}
        }
        inbox.wake();
        Ok(())
    }

    pub fn drain(&self) {
        let mut state = self.state.lock();
        state.is_draining = true;
        wake(&mut state.writer);
    }

    /// Fails all calls. Messages that were already delivered can still be read.
    pub fn close(&self, error: Status) {
        let mut state = self.state.lock();
        state.error.get_or_insert(error);
        state.outbox.clear();
        wake(&mut state.writer);
        for inbox in state.calls.values_mut() {
            inbox.handler.iter().for_each(AbortHandle::abort);
            inbox.wake();
        }
        drop(state);
        self.closed.cancel();
    }

    /// Returns the next message of the outer stream, or `None` when the link is closed.
    pub async fn next_batch(&self) -> Option<FrameBatch> {
        let has_frames = poll_fn(|context| {
            let mut state = self.state.lock();
            if !state.outbox.is_empty() {
                return Poll::Ready(true);
            }
            if state.is_draining && state.calls.is_empty() {
                // Under the same lock, so that no call begins in between.
                state.error.get_or_insert_with(closed);
            }
            if state.error.is_some() {
                return Poll::Ready(false);
            }
            state.writer = Some(context.waker().clone());
            Poll::Pending
        });
        if !has_frames.await {
            return None;
        }
        // The tasks that are ready now add their frames first. There is no timer.
        tokio::task::yield_now().await;
        let frames = self.state.lock().outbox.pop_front()?.frames.freeze();
        Some(FrameBatch { frames })
    }

    /// Returns the messages of the outer stream. The stream owns `guard`.
    pub fn batches<G>(self: Arc<Self>, guard: G) -> impl Stream<Item = FrameBatch> {
        futures::stream::unfold((self, guard), |(link, guard)| async move {
            Some((link.next_batch().await?, (link, guard)))
        })
    }
}

impl State {
    fn push(&mut self, frame: &Frame) {
        if self.error.is_some() {
            return;
        }
        let length = frame.encoded_len();
        let has_room = |batch: &Batch| batch.frames.len() + length <= BATCH_BYTES_MAX;
        if !self.outbox.back().is_some_and(has_room) {
            self.outbox.push_back(Batch::default());
        }
        if let Some(Batch { frames, .. }) = self.outbox.back_mut() {
            frames.reserve(prost::length_delimiter_len(length) + length);
            prost::encoding::encode_varint(length as u64, frames);
            frame.encode_raw(frames);
        }
        wake(&mut self.writer);
    }
}

impl Inbox {
    fn wake(&mut self) {
        wake(&mut self.receiver);
        wake(&mut self.sender);
    }
}

impl Call {
    /// Returns the next message, or `None` if the peer ended the stream without an error.
    /// Dropping the future loses nothing.
    pub async fn message(&self) -> Result<Option<Bytes>, Status> {
        let next = self.receive(|inbox| {
            let Some(message) = inbox.messages.pop_front() else {
                return inbox.end.clone().map(Err);
            };
            inbox.read += cost(&message);
            let is_due = i64::from(inbox.window) <= 2 * inbox.read;
            let credit = if is_due { inbox.read } else { 0 };
            (inbox.read, inbox.received) = (inbox.read - credit, inbox.received - credit);
            Some(Ok((message, credit)))
        });
        match next.await? {
            Ok((message, 0)) => Ok(Some(message)),
            Ok((message, credit)) => {
                self.link.push(&Frame {
                    credit: u32::try_from(credit).unwrap_or(u32::MAX),
                    ..self.frame(Kind::Credit)
                });
                Ok(Some(message))
            }
            Err(end) => headers::decode_result(&end.headers).map(|_| None),
        }
    }

    /// Sends a message once the peer has room for it.
    pub async fn send(&self, message: Bytes) -> Result<(), Status> {
        check_size(&message)?;
        let has_credit = poll_fn(|context| {
            let state = &mut *self.link.state.lock();
            let inbox = state.calls.get_mut(&self.id);
            let is_open = |inbox: &&mut Inbox| !self.link.is_client || inbox.end.is_none();
            let Some(inbox) = inbox.filter(is_open).filter(|_| state.error.is_none()) else {
                return Poll::Ready(Err(state.error.clone().unwrap_or_else(closed)));
            };
            if inbox.credit <= 0 {
                inbox.sender = Some(context.waker().clone());
                return Poll::Pending;
            }
            inbox.credit -= cost(&message);
            Poll::Ready(Ok(()))
        });
        has_credit.await?;
        self.link.push(&Frame {
            message,
            ..self.frame(Kind::Message)
        });
        // On a slow connection, the streams take turns.
        self.link.wait_if_longer(1).await;
        Ok(())
    }

    /// Opens or accepts the stream, and lets the peer send `window` bytes ahead.
    pub(crate) fn open(&self, path: &'static str, headers: &HeaderMap, window: u32) {
        if let Some(inbox) = self.link.state.lock().calls.get_mut(&self.id) {
            inbox.window = window;
        }
        self.link.push(&Frame {
            path: Bytes::from_static(path.as_bytes()),
            headers: headers::encode(headers),
            credit: window,
            ..self.frame(Kind::Open)
        });
    }

    /// Returns the headers with which the server accepted the stream.
    pub(super) async fn accepted(&self) -> Result<HeaderMap, Status> {
        let refused = |inbox: &Inbox| Some(inbox.end.clone()?.headers);
        let headers = self.receive(|inbox| inbox.accepted.take().or_else(|| refused(inbox)));
        headers::decode_result(&headers.await?)
    }

    /// Returns the server's last frame.
    pub(super) async fn end(&self) -> Result<End, Status> {
        self.receive(|inbox| inbox.end.clone()).await
    }

    /// Removes the inbox. Returns whether the peer had ended the call.
    pub(super) fn remove(&self) -> bool {
        let mut state = self.link.state.lock();
        if state.is_draining {
            wake(&mut state.writer);
        }
        let Some(mut inbox) = state.calls.remove(&self.id) else {
            return true;
        };
        inbox.wake();
        inbox.end.is_some()
    }

    pub(super) fn frame(&self, kind: Kind) -> Frame {
        Frame {
            kind: kind.into(),
            call: self.id,
            ..Frame::default()
        }
    }

    async fn receive<T>(&self, mut take: impl FnMut(&mut Inbox) -> Option<T>) -> Result<T, Status> {
        poll_fn(|context| {
            let state = &mut *self.link.state.lock();
            let Some(inbox) = state.calls.get_mut(&self.id) else {
                return Poll::Ready(Err(closed()));
            };
            match (take(inbox), &state.error) {
                (Some(taken), _) => Poll::Ready(Ok(taken)),
                (None, Some(error)) => Poll::Ready(Err(error.clone())),
                (None, None) => {
                    inbox.receiver = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }
}

/// Removes the first frame of a batch.
pub(super) fn next_frame(frames: &mut Bytes) -> Result<Option<Frame>, Status> {
    let frame = (!frames.is_empty()).then(|| Frame::decode_length_delimited(frames));
    (frame.transpose()).map_err(|error| violation(&error.to_string()))
}

pub(super) fn check_size(message: &Bytes) -> Result<(), Status> {
    match message.len() {
        0..=MESSAGE_BYTES_MAX => Ok(()),
        bytes => Err(Status::resource_exhausted(format!(
            "a message has {bytes} bytes; the limit is {MESSAGE_BYTES_MAX}"
        ))),
    }
}

pub(super) fn closed() -> Status {
    Status::unavailable("the multiplexed stream closed")
}

fn violation(reason: &str) -> Status {
    Status::invalid_argument(format!("invalid multiplexed stream: {reason}"))
}

fn cost(message: &Bytes) -> i64 {
    message.len() as i64 + MESSAGE_OVERHEAD
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

/// Starts a task that ends with its link, as the tasks of an HTTP/2 connection end with it.
pub(super) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    hyper::rt::Executor::execute(&hyper_util::rt::TokioExecutor::new(), task);
}

//! The server's end of a link. Each call has its own task.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_runtime::CancellationToken;
use futures::{
    Stream, TryStreamExt,
    future::{AbortHandle, Abortable},
};
use http::HeaderMap;
use proto_replication::meridian::replication::v1::{Frame, FrameBatch, frame::Kind};
use tonic::Status;

use super::{
    headers,
    link::{self, Call, Link},
};

/// As many as a connection between two hosts may have.
pub(super) const CALLS_MAX: usize = 100_000;
/// While more batches are unsent, the server reads no further call.
const UNSENT_BATCHES_MAX: usize = 512;
/// This long after a stop was announced, no new call of the client is in flight.
const CLIENT_DRAINS_WITHIN: Duration = Duration::from_secs(2);

/// The start of a call.
pub(crate) struct Opening {
    pub path: Bytes,
    pub headers: HeaderMap,
    /// The request of a unary call. `None` for a stream, which the handler accepts by [`Call::open`].
    pub message: Option<Bytes>,
}

/// The end of a call.
#[derive(Default)]
pub(crate) struct Reply {
    /// They may contain a gRPC status.
    pub headers: HeaderMap,
    /// The response of a unary call.
    pub message: Bytes,
}

/// Sends the last frame of a call, also if its handler panics.
struct Ending {
    call: Call,
    result: Option<Result<Reply, Status>>,
}

/// Serves the client's batches, and returns those of the server.
///
/// After `stop`, streams end and unary calls finish. The client then closes the link.
pub(crate) fn serve<F>(
    batches: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
    stop: CancellationToken,
    handler: impl Fn(Call, Opening) -> F + Send + Sync + 'static,
) -> impl Stream<Item = FrameBatch> + Send + 'static
where
    F: Future<Output = Result<Reply, Status>> + Send + 'static,
{
    let link = Arc::new(Link::default());
    let responses = link.clone().batches(link.closed.clone().drop_guard());
    link::spawn(async move {
        let announce_stop = async {
            stop.cancelled().await;
            link.push(&Frame {
                kind: Kind::Drain.into(),
                ..Frame::default()
            });
            // A client whose connection was lost silently would never close the link.
            tokio::time::sleep(CLIENT_DRAINS_WITHIN).await;
            link.drain();
            std::future::pending::<()>().await;
        };
        let error = tokio::select! {
            biased;
            read = read(&link, batches, &stop, &handler) => read.err(),
            () = link.closed.cancelled() => None,
            () = announce_stop => None,
        };
        if let Some(error) = &error {
            tracing::debug!(%error, "a multiplexed stream failed");
        }
        link.close(error.unwrap_or_else(link::closed));
    });
    responses
}

async fn read<F>(
    link: &Arc<Link>,
    batches: impl Stream<Item = Result<Bytes, Status>>,
    stop: &CancellationToken,
    handler: &impl Fn(Call, Opening) -> F,
) -> Result<(), Status>
where
    F: Future<Output = Result<Reply, Status>> + Send + 'static,
{
    let mut batches = pin!(batches);
    while let Some(mut frames) = batches.try_next().await? {
        while let Some(frame) = link::next_frame(&mut frames)? {
            if matches!(frame.kind(), Kind::Call | Kind::Open) {
                link.wait_if_longer(UNSENT_BATCHES_MAX).await;
                start(link, frame, stop, handler)?;
            } else {
                link.deliver(&frame)?;
            }
        }
    }
    Ok(())
}

fn start<F>(
    link: &Arc<Link>,
    frame: Frame,
    stop: &CancellationToken,
    handler: &impl Fn(Call, Opening) -> F,
) -> Result<(), Status>
where
    F: Future<Output = Result<Reply, Status>> + Send + 'static,
{
    let (abort, registration) = AbortHandle::new_pair();
    let call = link.begin(frame.call, frame.credit, Some(abort))?;
    let mut ending = Ending {
        call: call.clone(),
        result: None,
    };
    let is_unary = frame.kind() == Kind::Call;
    let headers = match link.calls() {
        0..=CALLS_MAX => headers::decode(&frame.headers),
        _ => Err(Status::resource_exhausted("too many multiplexed calls")),
    };
    let opening = match headers {
        Ok(headers) => Opening {
            path: Bytes::copy_from_slice(&frame.path),
            headers,
            message: is_unary.then_some(frame.message),
        },
        Err(status) => {
            ending.set(Err(status));
            return Ok(());
        }
    };
    // Boxed, so that the task does not have room for it twice.
    let handled = Abortable::new(Box::pin(handler(call, opening)), registration);
    let stop = (!is_unary).then(|| stop.clone());
    link::spawn(async move {
        let result = match stop {
            Some(stop) => stop.run_until_cancelled(handled).await,
            None => Some(handled.await),
        };
        ending.set(match result {
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(Status::cancelled("the caller cancelled the call")),
            None => Err(Status::unavailable("the server is stopping")),
        });
    });
    Ok(())
}

impl Ending {
    fn set(&mut self, result: Result<Reply, Status>) {
        let checked = |reply: Reply| link::check_size(&reply.message).map(|()| reply);
        self.result = Some(result.and_then(checked));
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        let failed = || Err(Status::internal("the handler failed; see the server log"));
        let result = self.result.take().unwrap_or_else(failed);
        let Reply { headers, message } = result.unwrap_or_else(|status| Reply {
            headers: headers::of_status(&status),
            ..Reply::default()
        });
        self.call.remove();
        self.call.link.push(&Frame {
            headers: headers::encode(&headers),
            message,
            ..self.call.frame(Kind::End)
        });
    }
}

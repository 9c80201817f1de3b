//! Both ends of a link, joined in memory.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use cluster_runtime::CancellationToken;
use futures::{
    StreamExt,
    future::{join_all, ready},
    stream,
};
use http::HeaderMap;
use prost::Message;
use proto_replication::meridian::replication::v1::{Frame, frame::Kind};
use proto_services::UnaryTransport;
use tokio::sync::Semaphore;
use tonic::{Code, Request, Status};

use super::{Call, Multiplexer, Opening, Reply, serve};

const WINDOW: u32 = 10_000;

/// A server whose paths name what it does.
struct Server {
    stop: CancellationToken,
    cut: CancellationToken,
    /// Each permit lets one call of `/wait` return.
    gate: Semaphore,
    /// Each running handler holds a reference.
    running: Arc<()>,
    batches_sent: AtomicUsize,
    messages_sent: AtomicUsize,
}

impl Server {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            stop: CancellationToken::new(),
            cut: CancellationToken::new(),
            gate: Semaphore::new(0),
            running: Arc::default(),
            batches_sent: AtomicUsize::new(0),
            messages_sent: AtomicUsize::new(0),
        })
    }

    fn connect(self: &Arc<Self>) -> Multiplexer {
        let (server, counter) = (self.clone(), self.clone());
        Multiplexer::over(move |batches| {
            let (stop, cut) = (server.stop.clone(), server.cut.clone());
            let handler = move |call, opening| server.clone().handle(call, opening);
            let batches = serve(batches.map(|batch| Ok(batch.frames)), stop, handler);
            let batches = batches.take_until(cut.cancelled_owned()).map(move |batch| {
                counter.batches_sent.fetch_add(1, Ordering::Relaxed);
                Ok(batch)
            });
            Box::pin(ready(Ok(batches.boxed())))
        })
    }

    async fn handle(self: Arc<Self>, call: Call, opening: Opening) -> Result<Reply, Status> {
        let _running = self.running.clone();
        match opening.path.as_ref() {
            b"/wait" => self.gate.acquire().await.unwrap().forget(),
            b"/fail" => return Err(crate::status::shard_ownership_lost("b", "a")),
            b"/panic" => panic!("as the test asked"),
            b"/flood" => {
                call.accept(&opening.headers);
                for n in 0_u64.. {
                    call.send(n.to_be_bytes().repeat(125).into()).await?;
                    self.messages_sent.fetch_add(1, Ordering::Relaxed);
                }
            }
            b"/deaf" => {
                call.accept(&opening.headers);
                std::future::pending::<()>().await;
            }
            _ => {}
        }
        Ok(Reply {
            headers: opening.headers,
            message: opening.message.unwrap_or_default(),
        })
    }

    fn running(&self) -> usize {
        Arc::strong_count(&self.running) - 1
    }
}

async fn call(client: &Multiplexer, path: &'static str, text: &str) -> Result<Bytes, Status> {
    let request = Request::new(Bytes::from(text.to_owned()));
    Ok(client.call(path, request).await?.into_inner())
}

/// Time is paused, so this returns once every task waits.
async fn settle() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_calls_share_batches_and_get_their_own_responses() {
    let server = Server::new();
    let client = server.connect();
    let texts: Vec<_> = (0..1_000).map(|n| n.to_string()).collect();
    let responses = join_all(texts.iter().map(|text| call(&client, "/echo", text))).await;
    let responses: Vec<_> = responses.into_iter().map(Result::unwrap).collect();
    assert_eq!(responses, texts);
    assert!(server.batches_sent.load(Ordering::Relaxed) < 50);
}

#[tokio::test(start_paused = true)]
async fn a_call_keeps_its_headers_and_the_details_of_its_error() {
    let client = Server::new().connect();
    let mut request = Request::new(Bytes::new());
    request.metadata_mut().insert("a", "b:c".parse().unwrap());
    let response = client.call("/echo", request).await.unwrap();
    assert_eq!(response.metadata().get("a").unwrap(), "b:c");
    let error = call(&client, "/fail", "").await.unwrap_err();
    assert!(crate::status::is_shard_ownership_lost(&error), "{error}");
    let error = call(&client, "/panic", "").await.unwrap_err();
    assert_eq!(error.code(), Code::Internal);
    assert_eq!(call(&client, "/echo", "next").await.unwrap(), "next");
}

#[tokio::test(start_paused = true)]
async fn an_expired_call_is_cancelled_at_the_server() {
    let server = Server::new();
    let client = server.connect();
    let mut request = Request::new(Bytes::new());
    request.set_timeout(Duration::from_secs(5));
    let (result, ()) = tokio::join!(client.call("/wait", request), async {
        settle().await;
        assert_eq!(server.running(), 1);
    });
    assert_eq!(result.unwrap_err().code(), Code::Cancelled);
    settle().await;
    assert_eq!(server.running(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_unread_stream_stops_at_its_window_and_delays_no_other() {
    let server = Server::new();
    let (client, headers) = (server.connect(), HeaderMap::new());
    let (_, unread) = client.open("/flood", &headers, WINDOW).await.unwrap();
    settle().await;
    assert_eq!(server.messages_sent.load(Ordering::Relaxed), 10);
    let (_, other) = client.open("/flood", &headers, WINDOW).await.unwrap();
    for stream in [other, unread] {
        for n in 0..100_u64 {
            let message = stream.message().await.unwrap().unwrap();
            assert_eq!(message[..8], n.to_be_bytes());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_fails_its_calls_and_stops_their_handlers() {
    let server = Server::new();
    let client = server.connect();
    let (result, ()) = tokio::join!(call(&client, "/wait", ""), async {
        settle().await;
        server.cut.cancel();
    });
    assert_eq!(result.unwrap_err().code(), Code::Unavailable);
    settle().await;
    assert_eq!((server.running(), client.accepts_calls()), (0, false));
}

#[tokio::test(start_paused = true)]
async fn a_stopping_server_ends_streams_and_finishes_calls() {
    let server = Server::new();
    let (client, headers) = (server.connect(), HeaderMap::new());
    let (_, stream) = client.open("/deaf", &headers, WINDOW).await.unwrap();
    let (result, ()) = tokio::join!(call(&client, "/wait", "done"), async {
        settle().await;
        server.stop.cancel();
        let ended = stream.message().await.unwrap_err();
        assert_eq!(ended.code(), Code::Unavailable);
        assert!(!client.accepts_calls());
        server.gate.add_permits(1);
    });
    assert_eq!(result.unwrap(), "done");
    drop(stream);
    settle().await;
    assert_eq!(Arc::strong_count(&server), 1, "the link is closed");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_breaks_the_protocol_loses_its_link() {
    let frame = |kind: Kind| Frame {
        kind: kind.into(),
        call: 1,
        path: "/deaf".into(),
        message: vec![0; 70_000].into(),
        ..Frame::default()
    };
    let encoded = |kind| Bytes::from(frame(kind).encode_length_delimited_to_vec());
    for (batches, is_closed) in [
        (vec![encoded(Kind::Message)], false),
        (vec![encoded(Kind::Message); 2], true),
        (vec![encoded(Kind::Open)], true),
        (vec![Bytes::from_static(&[9, 1])], true),
    ] {
        let server = Server::new();
        let all = stream::iter([encoded(Kind::Open)].into_iter().chain(batches));
        let paced = all.then(|batch| async {
            settle().await;
            Ok(batch)
        });
        let stop = server.stop.clone();
        let handler = move |call, opening| server.clone().handle(call, opening);
        let responses = serve(paced.chain(stream::pending()), stop, handler);
        let ended = tokio::time::timeout(Duration::from_secs(1), responses.count()).await;
        assert_eq!(ended.is_ok(), is_closed);
    }
}

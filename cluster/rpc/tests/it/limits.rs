//! What one client may hold of a listener: every limit at its value and one beyond.

use std::{net::SocketAddr, time::Duration};

use cluster_rpc::{ChannelOptions, Channels, Listener, Security, ServeOptions, tuned};
use cluster_runtime::{Metrics, Tasks, network::SystemNetwork};
use proto_messages::{
    meridian::history::v1::{DescribeWorkflowExecutionRequest, StartWorkflowExecutionRequest},
    temporal::api::{
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{DescribeWorkflowExecutionResponse, StartWorkflowExecutionResponse},
    },
};
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        StreamWorkflowReplicationMessagesRequest, StreamWorkflowReplicationMessagesResponse,
        stream_workflow_replication_messages_request::Attributes,
    },
    replication::v1::SyncReplicationState,
};
use proto_services::{
    meridian::history::v1::{
        history_service_client::HistoryServiceClient,
        history_service_server::{HistoryService, HistoryServiceServer},
    },
    temporal::server::api::adminservice::v1::{
        admin_service_client::AdminServiceClient,
        admin_service_server::{AdminService, AdminServiceServer},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    sync::mpsc,
};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Code, Request, Response, Status, Streaming, codegen::BoxStream, service::Routes};

/// The first bytes of an HTTP/2 client: the preface and empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

/// The large answers.
const ANSWER_BYTES: usize = 1 << 20;

struct Desk;

#[tonic::async_trait]
impl HistoryService for Desk {
    async fn start_workflow_execution(
        &self,
        _: Request<StartWorkflowExecutionRequest>,
    ) -> Result<Response<StartWorkflowExecutionResponse>, Status> {
        Ok(Response::new(Default::default()))
    }

    async fn describe_workflow_execution(
        &self,
        _: Request<DescribeWorkflowExecutionRequest>,
    ) -> Result<Response<DescribeWorkflowExecutionResponse>, Status> {
        let info = WorkflowExecutionInfo {
            task_queue: "q".repeat(ANSWER_BYTES),
            ..Default::default()
        };
        Ok(Response::new(DescribeWorkflowExecutionResponse {
            workflow_execution_info: Some(info),
            ..Default::default()
        }))
    }
}

struct Served {
    at: SocketAddr,
    metrics: Metrics,
    _tasks: Tasks,
}

async fn serve(options: ServeOptions) -> Served {
    let any = ([127, 0, 0, 1], 0).into();
    let metrics = Metrics::new();
    let listener = Listener::bind(&SystemNetwork::shared(), any, None, options)
        .await
        .unwrap();
    let listener = listener.counted(&metrics);
    let (at, tasks) = (listener.address(), Tasks::new("test"));
    let server = tuned!(HistoryServiceServer::new(Desk), 1 << 20);
    let routes = Routes::new(server).add_service(AdminServiceServer::new(Desk));
    listener.serve(&tasks, "test", routes);
    Served {
        at,
        metrics,
        _tasks: tasks,
    }
}

/// Answers each message of a stream.
#[tonic::async_trait]
impl AdminService for Desk {
    async fn stream_workflow_replication_messages(
        &self,
        request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
        let answers = request
            .into_inner()
            .map(|message| message.map(|_| Default::default()));
        Ok(Response::new(Box::pin(answers)))
    }
}

/// One frame's type and content; `None` when the server has closed the connection.
async fn frame(stream: &mut TcpStream) -> Option<(u8, Vec<u8>)> {
    let mut head = [0; 9];
    stream.read_exact(&mut head).await.ok()?;
    let length = usize::from(head[0]) << 16 | usize::from(head[1]) << 8 | usize::from(head[2]);
    let mut content = vec![0; length];
    stream.read_exact(&mut content).await.ok()?;
    Some((head[3], content))
}

async fn greet(at: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(at).await.unwrap();
    // A server that refuses may have closed already.
    let _ = stream.write_all(PREFACE).await;
    stream
}

/// Waits until a connection has ended for that reason.
async fn await_end(served: &Served, reason: &str) {
    let line =
        format!(r#"meridian_connections_ended_total{{listener="test",reason="{reason}"}} 1"#);
    while !served.metrics.text().contains(&line) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn all_frames(mut stream: TcpStream) -> Vec<u8> {
    let mut kinds = Vec::new();
    while let Some((kind, _)) = frame(&mut stream).await {
        kinds.push(kind);
    }
    kinds
}

#[tokio::test]
async fn a_client_that_says_nothing_is_disconnected() {
    let served = serve(ServeOptions {
        handshake_timeout: Duration::from_millis(50),
        ..ServeOptions::public()
    })
    .await;
    let mut silent = TcpStream::connect(served.at).await.unwrap();
    let mut greeted = greet(served.at).await;
    assert_eq!(frame(&mut greeted).await.unwrap().0, SETTINGS);
    assert_eq!(silent.read(&mut [0; 1]).await.unwrap(), 0, "closed");
    let told = served.metrics.text();
    assert!(
        told.contains(r#"meridian_connections_ended_total{listener="test",reason="silent"} 1"#),
        "{told}"
    );
    assert!(told.contains(r#"meridian_connections{listener="test"} 1"#));
}

#[tokio::test]
async fn a_connection_without_calls_and_an_old_one_are_asked_to_go() {
    let short = Duration::from_millis(50);
    let idle = ServeOptions {
        idle_max: Some(short),
        age_grace: short,
        ..ServeOptions::public()
    };
    let old = ServeOptions {
        idle_max: None,
        age_max: Some(short),
        age_grace: short,
        ..ServeOptions::public()
    };
    for (options, reason) in [(idle, "idle"), (old, "old")] {
        let served = serve(options).await;
        let frames = all_frames(greet(served.at).await).await;
        assert!(frames.contains(&GOAWAY), "{reason}: {frames:?}");
        await_end(&served, reason).await;
    }
}

#[tokio::test]
async fn connections_beyond_the_limit_are_closed_and_places_come_back() {
    let served = serve(ServeOptions {
        connections_max: 2,
        ..ServeOptions::public()
    })
    .await;
    let (mut first, mut second) = (greet(served.at).await, greet(served.at).await);
    assert_eq!(frame(&mut first).await.unwrap().0, SETTINGS);
    assert_eq!(frame(&mut second).await.unwrap().0, SETTINGS);
    let mut third = greet(served.at).await;
    assert!(frame(&mut third).await.is_none());
    assert!(served.metrics.text().contains(r#"reason="too_many"} 1"#));
    drop(first);
    // The server sees a little later that the place is free.
    while frame(&mut greet(served.at).await).await.is_none() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn clients_are_told_how_many_calls_one_connection_takes() {
    let served = serve(ServeOptions {
        streams_max: 7,
        ..ServeOptions::public()
    })
    .await;
    let (kind, settings) = frame(&mut greet(served.at).await).await.unwrap();
    assert_eq!(kind, SETTINGS);
    // MAX_CONCURRENT_STREAMS is setting 3.
    let told = settings.chunks(6).any(|s| s == [0, 3, 0, 0, 0, 7]);
    assert!(told, "{settings:?}");
}

#[tokio::test]
async fn a_request_beyond_the_bytes_of_its_connection_is_refused() {
    let request = |bytes: usize| StartWorkflowExecutionRequest {
        namespace_id: "n".repeat(bytes),
        ..Default::default()
    };
    // Five bytes of gRPC's, four of the field's.
    let served = serve(ServeOptions {
        receiving_bytes_max: 100_009,
        ..ServeOptions::public()
    })
    .await;
    let channels = Channels::new(
        SystemNetwork::shared(),
        Security::Plain,
        ChannelOptions::within_cluster(),
    );
    let mut client = HistoryServiceClient::new(channels.get(served.at).unwrap());
    for _ in 0..3 {
        let served = client.start_workflow_execution(request(100_000)).await;
        served.unwrap();
    }
    let refused = client.start_workflow_execution(request(100_001)).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
}

#[tokio::test]
async fn a_stream_may_receive_more_than_a_request() {
    let served = serve(ServeOptions {
        receiving_bytes_max: 100,
        ..ServeOptions::public()
    })
    .await;
    let channels = Channels::new(
        SystemNetwork::shared(),
        Security::Plain,
        ChannelOptions::within_cluster(),
    );
    let mut client = AdminServiceClient::new(channels.get(served.at).unwrap());
    let (send, messages) = mpsc::channel(1);
    let answers = client.stream_workflow_replication_messages(ReceiverStream::new(messages));
    let mut answers = answers.await.unwrap().into_inner();
    for watermark in 1_000_000..1_000_050 {
        let state = SyncReplicationState {
            inclusive_low_watermark: watermark,
            ..Default::default()
        };
        let message = StreamWorkflowReplicationMessagesRequest {
            attributes: Some(Attributes::SyncReplicationState(state)),
            ..Default::default()
        };
        send.send(message).await.unwrap();
        answers.message().await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_greeting_that_is_never_finished_ends_the_connection() {
    let served = serve(ServeOptions {
        handshake_timeout: Duration::from_millis(50),
        ..ServeOptions::public()
    })
    .await;
    let mut stream = TcpStream::connect(served.at).await.unwrap();
    stream
        .write_all(&PREFACE[..PREFACE.len() - 1])
        .await
        .unwrap();
    let mut rest = Vec::new();
    // What the server said before it gave up, and the end.
    let _ = stream.read_to_end(&mut rest).await;
    await_end(&served, "silent").await;
}

#[tokio::test]
async fn one_address_leaves_places_to_others() {
    let served = serve(ServeOptions {
        connections_of_address_max: 1,
        ..ServeOptions::public()
    })
    .await;
    let mut first = greet(served.at).await;
    assert_eq!(frame(&mut first).await.unwrap().0, SETTINGS);
    assert!(frame(&mut greet(served.at).await).await.is_none());
    let other = TcpSocket::new_v4().unwrap();
    other.bind(([127, 0, 0, 2], 0).into()).unwrap();
    let mut other = other.connect(served.at).await.unwrap();
    other.write_all(PREFACE).await.unwrap();
    assert_eq!(frame(&mut other).await.unwrap().0, SETTINGS);
}

/// A client that asks and reads nothing of the answers, with no window for them or with one that takes all.
async fn ask_and_leave_unread(at: SocketAddr, calls: u32, window: u32) -> TcpStream {
    let mut stream = greet(at).await;
    // INITIAL_WINDOW_SIZE is setting 4.
    let [a, b, c, d] = window.to_be_bytes();
    let mut sent = vec![0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, a, b, c, d];
    if window > 0 {
        // The same for the whole connection, which has 65,535 to begin with.
        let [a, b, c, d] = (window - 65_535).to_be_bytes();
        sent.extend([0, 0, 4, 8, 0, 0, 0, 0, 0, a, b, c, d]);
    }
    let path = "/meridian.history.v1.HistoryService/DescribeWorkflowExecution";
    // Literal fields without indexing, with names from the static table: method, scheme, path, then a new name.
    let mut headers = vec![0x83, 0x86, 0x04, u8::try_from(path.len()).unwrap()];
    headers.extend(path.as_bytes());
    headers.extend([0x0f, 0x10, 16]);
    headers.extend(b"application/grpc");
    let length = u8::try_from(headers.len()).unwrap();
    for call in 0..calls {
        let [e, f, g, h] = (2 * call + 1).to_be_bytes();
        sent.extend([0, 0, length, 1, 4, e, f, g, h]);
        sent.extend(&headers);
        sent.extend([0, 0, 5, 0, 1, e, f, g, h, 0, 0, 0, 0, 0]);
    }
    stream.write_all(&sent).await.unwrap();
    stream
}

#[tokio::test]
async fn a_client_that_does_not_read_its_answers_is_disconnected() {
    // Without a window, and with one that is larger than what the socket takes.
    for (calls, window) in [(1, 0), (64, u32::MAX >> 1)] {
        let served = serve(ServeOptions {
            // It is looked at for the first time when the greeting has to be there.
            handshake_timeout: Duration::from_millis(200),
            unread_timeout: Duration::from_millis(200),
            ..ServeOptions::public()
        })
        .await;
        let _stream = ask_and_leave_unread(served.at, calls, window).await;
        await_end(&served, "unread").await;
    }
}

#[tokio::test]
async fn who_holds_most_has_to_go_when_there_is_too_much() {
    let served = serve(ServeOptions {
        held_bytes_max: 4 * ANSWER_BYTES,
        ..ServeOptions::public()
    })
    .await;
    let mut modest = greet(served.at).await;
    let _greedy = ask_and_leave_unread(served.at, 6, 0).await;
    await_end(&served, "greedy").await;
    let told = served.metrics.text();
    assert!(
        told.contains(r#"meridian_connections{listener="test"} 1"#),
        "{told}"
    );
    assert!(
        told.contains(r#"meridian_connection_held_bytes{listener="test"} 0"#),
        "{told}"
    );
    assert_eq!(frame(&mut modest).await.unwrap().0, SETTINGS);
}

#[tokio::test]
async fn cancelled_calls_that_arrive_together_leave_the_connection_open() {
    let encode = |kind, flags, stream: u32, content: &[u8]| {
        let head = [0, 0, content.len() as u8, kind, flags];
        [&head[..], &stream.to_be_bytes(), content].concat()
    };
    let served = serve(ServeOptions::public()).await;
    let mut held = Vec::new();
    for stream in (1..400).step_by(2) {
        // POST, http and /, from the static table. The flag ends the headers, and 8 is CANCEL.
        held.extend(encode(HEADERS, 4, stream, &[0x83, 0x86, 0x84]));
        held.extend(encode(RST_STREAM, 0, stream, &8_u32.to_be_bytes()));
    }
    held.extend(encode(PING, 0, 0, b"the last"));
    let mut stream = greet(served.at).await;
    stream.write_all(&held).await.unwrap();
    while frame(&mut stream).await.expect("still open") != (PING, b"the last".to_vec()) {}
}

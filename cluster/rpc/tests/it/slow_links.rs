//! A real listener and channel over a slow link with deep buffers, in paused time.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use cluster_rpc::{ChannelOptions, Channels, Listener, Security, ServeOptions};
use cluster_runtime::{
    Tasks,
    network::{Datagrams, Listening, Network, SharedNetwork, Socket},
};
use futures::future::BoxFuture;
use proto_messages::{
    meridian::history::v1::StartWorkflowExecutionRequest,
    temporal::api::workflowservice::v1::StartWorkflowExecutionResponse,
};
use proto_services::meridian::history::v1::{
    history_service_client::HistoryServiceClient,
    history_service_server::{HistoryService, HistoryServiceServer},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex, split},
    sync::{Mutex, mpsc},
    time::{Instant, sleep},
};
use tonic::{Request, Response, Status, service::Routes};

const AT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7233);
/// 100 kB a second.
const BYTES_PER_TICK: usize = 1_000;
const TICK: Duration = Duration::from_millis(10);
const LARGE: usize = 1_500_000;

#[derive(Clone)]
struct Link {
    connect: mpsc::UnboundedSender<Socket>,
    accept: Arc<Mutex<mpsc::UnboundedReceiver<Socket>>>,
    /// From then on, no byte crosses.
    silent_at: Instant,
}

async fn carry(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, until: Instant) {
    let mut buffer = [0; BYTES_PER_TICK];
    while let Ok(read @ 1..) = from.read(&mut buffer).await {
        sleep(TICK).await;
        if until <= Instant::now() || to.write_all(&buffer[..read]).await.is_err() {
            break;
        }
    }
    std::future::pending().await
}

impl Network for Link {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listening>>> {
        Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn Listening>) })
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Socket>> {
        let (client, near) = duplex(4 * LARGE);
        let (far, server) = duplex(4 * LARGE);
        let (from_client, to_client) = split(near);
        let (from_server, to_server) = split(far);
        tokio::spawn(carry(from_client, to_server, self.silent_at));
        tokio::spawn(carry(from_server, to_client, self.silent_at));
        self.connect.send(Box::new(server)).unwrap();
        Box::pin(async { Ok(Box::new(client) as Socket) })
    }

    fn datagrams(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
}

impl Listening for Link {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(AT)
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Socket, SocketAddr)>> {
        Box::pin(async { Ok((self.accept.lock().await.recv().await.unwrap(), AT)) })
    }
}

struct Echo;

#[tonic::async_trait]
impl HistoryService for Echo {
    async fn start_workflow_execution(
        &self,
        request: Request<StartWorkflowExecutionRequest>,
    ) -> Result<Response<StartWorkflowExecutionResponse>, Status> {
        Ok(Response::new(StartWorkflowExecutionResponse {
            run_id: request.into_inner().namespace_id,
            ..Default::default()
        }))
    }
}

/// Sends a large message each way, and returns the size of the response.
async fn echo(silent_after: Duration) -> Result<usize, Status> {
    let (connect, accept) = mpsc::unbounded_channel();
    let network: SharedNetwork = Arc::new(Link {
        connect,
        accept: Arc::new(Mutex::new(accept)),
        silent_at: Instant::now() + silent_after,
    });
    let tasks = Tasks::new("test");
    let listener = Listener::bind(&network, AT, None, ServeOptions::internal());
    let routes = Routes::new(HistoryServiceServer::new(Echo));
    listener.await.unwrap().serve(&tasks, "test", routes);
    let channels = Channels::new(network, Security::Plain, ChannelOptions::within_cluster());
    let mut client = HistoryServiceClient::new(channels.watched().get(AT).unwrap());
    let request = StartWorkflowExecutionRequest {
        namespace_id: "n".repeat(LARGE),
        ..Default::default()
    };
    let response = client.start_workflow_execution(request).await?;
    Ok(response.into_inner().run_id.len())
}

#[tokio::test(start_paused = true)]
async fn neither_end_closes_a_connection_while_its_ping_waits_behind_a_message() {
    let began = Instant::now();
    assert_eq!(echo(Duration::from_secs(3_600)).await.unwrap(), LARGE);
    assert!(Duration::from_secs(30) < began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn silence_is_noticed_within_seconds_in_any_part_of_a_call() {
    for seconds in [0, 7, 22] {
        let silent_after = Duration::from_secs(seconds);
        let began = Instant::now();
        let error = echo(silent_after).await.unwrap_err();
        assert!(format!("{error:?}").contains("keep-alive timed out"));
        let noticed_in = began.elapsed() - silent_after;
        assert!(noticed_in <= Duration::from_millis(3_100), "{noticed_in:?}");
    }
}

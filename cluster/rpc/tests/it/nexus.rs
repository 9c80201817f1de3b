//! Nexus calls to a cluster that takes them over HTTP only.

use cluster_rpc::{
    Listener, ServeOptions,
    nexus::{NexusCall, Remote},
};
use cluster_runtime::{Tasks, network::SystemNetwork};
use proto_messages::meridian::nexus::v1::{
    CompleteNexusOperationRequest, DispatchNexusTaskRequest,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
};
use tonic::{metadata::MetadataMap, service::Routes};

use crate::serving::plain;

/// The head of the request that the call becomes.
async fn seen(call: impl NexusCall) -> String {
    let (tasks, at) = (Tasks::new("test"), ([127, 0, 0, 1], 0).into());
    let grpc = Listener::bind(&SystemNetwork::shared(), at, None, ServeOptions::public())
        .await
        .unwrap();
    let (web, channels) = (TcpListener::bind(at).await.unwrap(), plain());
    let remote = Remote {
        lease: channels
            .lease(grpc.address(), cluster_rpc::Traffic::Forwarded)
            .unwrap(),
        http_address: web.local_addr().unwrap().to_string(),
        channels,
    };
    grpc.serve(&tasks, "test", Routes::default());
    let one = |name, value: &str| {
        let mut headers = MetadataMap::new();
        headers.insert(name, value.parse().unwrap());
        headers
    };
    let read = async {
        let (mut socket, mut head) = (BufReader::new(web.accept().await.unwrap().0), String::new());
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(socket.read_line(&mut head).await.unwrap(), 0);
        }
        head
    };
    tokio::select! {
        head = read => head,
        answer = remote.call(call, one("told", "openly"), one("authorization", "secretly")) => panic!("{answer:?}"),
    }
}

#[tokio::test]
async fn the_token_of_a_cluster_goes_nowhere_that_a_worker_sees() {
    let head = seen(DispatchNexusTaskRequest::default()).await;
    assert!(
        head.contains("openly") && !head.contains("secretly"),
        "{head}"
    );
    let head = seen(CompleteNexusOperationRequest::default()).await;
    assert!(
        head.contains("openly") && head.contains("secretly"),
        "{head}"
    );
}

//! What works at a frontend, beside the workflow service.

use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use tonic_reflection::pb::v1::{
    ServerReflectionRequest, server_reflection_client::ServerReflectionClient,
    server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
};

use super::*;

fn channel(gateway: &Running) -> tonic::transport::Channel {
    cluster::channel(&gateway.ports.address.to_string(), Security::Plain)
}

#[tokio::test]
async fn health_follows_the_clusters_and_a_watch_ends_with_the_gateway() {
    let sites = Sites::start(|_| ()).await;
    let mut health = HealthClient::new(channel(&sites.gateway));
    let request = HealthCheckRequest {
        service: "temporal.api.workflowservice.v1.WorkflowService".into(),
    };
    let mut watch = health.watch(request.clone()).await.unwrap().into_inner();
    let mut next = async || watch.message().await.unwrap().map(|it| it.status());
    assert_eq!(next().await, Some(ServingStatus::Serving));
    sites.disconnect(&sites.to_west).await;
    sites.disconnect(&sites.to_east).await;
    let checked = health.check(within(request, 500)).await.unwrap();
    assert_eq!(checked.into_inner().status(), ServingStatus::NotServing);
    assert_eq!(next().await, Some(ServingStatus::NotServing));
    sites.to_east.refuse(false);
    assert_eq!(next().await, Some(ServingStatus::Serving));
    assert!(sites.gateway.tasks.shutdown(Duration::from_secs(5)).await);
    assert_eq!(
        [next().await, next().await],
        [Some(ServingStatus::NotServing), None]
    );
}

#[tokio::test]
async fn reflection_lists_what_the_gateway_serves() {
    simulate();
    let gateway = Running::start(&["127.0.0.1:1"], |_| ()).await;
    let request = ServerReflectionRequest {
        message_request: Some(MessageRequest::ListServices(String::new())),
        ..Default::default()
    };
    let mut client = ServerReflectionClient::new(channel(&gateway));
    let responses = client.server_reflection_info(tokio_stream::once(request));
    let response = responses
        .await
        .unwrap()
        .into_inner()
        .message()
        .await
        .unwrap();
    let Some(MessageResponse::ListServicesResponse(list)) = response.unwrap().message_response
    else {
        panic!("no list");
    };
    let has = |word: &str| list.service.iter().any(|it| it.name.ends_with(word));
    assert!(has(".WorkflowService") && !has(".AdminService"), "{list:?}");
}

#[tokio::test]
async fn the_largest_headers_pass_a_gateway_and_a_standby() {
    let sites = Sites::with_policy(RedirectionPolicy::AllApisForwarding, |_| ()).await;
    sites.disconnect(&sites.to_west).await;
    let mut request = within(start_request("b"), 5_000);
    let token = "x".repeat(65_000).parse().unwrap();
    request.metadata_mut().insert("token", token);
    sites
        .gateway
        .client()
        .start_workflow_execution(request)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_renewed_connection_fails_no_write_that_cannot_be_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("system.maxFormatLevel", "6"),
        ("frontend.keepAliveMaxConnectionAge", "1s"),
    ];
    let configure = |config: &mut NodeConfig| config.dynamic = settings(folder.path(), &values);
    let sites = Sites::configured(configure, |_| ()).await;
    let slow = || Way {
        delay: Duration::from_millis(3),
        jitter: Duration::from_millis(3),
        ..Way::default()
    };
    sites.to_west.set(slow(), slow());
    let mut sent = Vec::new();
    for _ in 0..600 {
        sent.push(sites.gateway.signal(""));
        tokio::time::sleep(Duration::from_millis(7)).await;
    }
    for signal in sent {
        signal.await.unwrap().unwrap();
    }
}

//! What one client or namespace can take from the others.

use futures::future::join_all;
use proto_messages::temporal::api::common::v1::{Payload, Payloads};
use tokio::time::sleep;

use super::*;

const MIB: usize = 1 << 20;

fn large_start(namespace: &str, id: &str) -> api::StartWorkflowExecutionRequest {
    let payload = Payload {
        data: vec![7; MIB].into(),
        ..Payload::default()
    };
    api::StartWorkflowExecutionRequest {
        namespace: namespace.into(),
        input: Some(Payloads {
            payloads: vec![payload],
        }),
        ..start_request(id)
    }
}

fn read_large(mut client: WorkflowServiceClient) -> JoinHandle<Result<(), Status>> {
    let mut request = history_request();
    request.execution.as_mut().unwrap().workflow_id = "large".into();
    request.wait_new_event = true;
    tokio::spawn(async move {
        let response = client.get_workflow_execution_history(within(request, 60_000));
        response.await.map(drop)
    })
}

#[tokio::test]
async fn a_slow_reader_stays_within_its_share_and_then_gets_every_response() {
    let sites = Sites::start(|options| options.call_bytes_max = 16 * MIB).await;
    let mut other = sites.gateway.client();
    other
        .start_workflow_execution(large_start("orders", "large"))
        .await
        .unwrap();
    let line = link(sites.gateway.ports.address);
    let slow =
        WorkflowServiceClient::new(cluster::channel(&line.address.to_string(), Security::Plain));
    read_large(slow.clone()).await.unwrap().unwrap();
    line.set(Way::default(), cut());
    let reads = Vec::from_iter((0..60).map(|_| read_large(slow.clone())));
    sleep(Duration::from_secs(3)).await;

    let used = sites.gateway.metric("memory_bytes").await as usize;
    assert!((4 * MIB..10 * MIB).contains(&used), "{used}");
    read_large(other).await.unwrap().unwrap();
    line.set(Way::default(), Way::default());
    for read in join_all(reads).await {
        read.unwrap().unwrap();
    }
}

#[tokio::test]
async fn held_calls_take_turns_to_probe_and_leave_room_for_a_healthy_namespace() {
    let policy = RedirectionPolicy::AllApisForwarding;
    let sites = Sites::with_policy(policy, |options| options.call_bytes_max = 16 * MIB).await;
    register(&sites.east, "payroll", &[]).await;
    sites.disconnect(&sites.to_west).await;
    sites.west.node.kill().await;
    let small = Vec::from_iter((0..50).map(|n| sites.gateway.signal(&n.to_string())));
    let client = sites.gateway.client();
    let start = |namespace, n: usize| {
        let (mut client, request) = (client.clone(), large_start(namespace, &n.to_string()));
        tokio::spawn(async move { client.start_workflow_execution(request).await })
    };
    let mut large = Vec::new();
    for n in 0..20 {
        large.push(start("orders", n));
        sleep(Duration::from_millis(200)).await;
    }

    let before = sites.gateway.metric("repeats_total").await;
    start("payroll", 0).await.unwrap().unwrap();
    sleep(Duration::from_secs(10)).await;
    let repeats = sites.gateway.metric("repeats_total").await - before;
    assert!((1.0..45.0).contains(&repeats), "{repeats}");

    sites.east.fail_over_to("east").await;
    for signal in join_all(small).await {
        signal.unwrap().unwrap();
    }
    let results = join_all(large).await.into_iter().map(Result::unwrap);
    let refusals = Vec::from_iter(results.filter_map(Result::err));
    assert!((10..20).contains(&refusals.len()), "{}", refusals.len());
    assert!(
        refusals
            .iter()
            .all(|it| it.code() == Code::ResourceExhausted)
    );
}

#[tokio::test]
async fn a_paused_client_keeps_its_connection_but_takes_no_task() {
    let sites = Sites::start(|_| ()).await;
    let line = link(sites.gateway.ports.address);
    let mut client =
        WorkflowServiceClient::new(cluster::channel(&line.address.to_string(), Security::Plain));
    let request = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
        ..Default::default()
    };
    let poll = tokio::spawn(async move {
        client
            .poll_activity_task_queue(within(request, 70_000))
            .await
    });
    sleep(Duration::from_secs(12)).await;
    assert_eq!(sites.gateway.metric("open_calls").await, 1.0);
    line.set(cut(), cut());
    sleep(Duration::from_secs(12)).await;
    assert_eq!(sites.gateway.metric("open_calls").await, 0.0);
    line.set(Way::default(), Way::default());
    assert!(
        poll.await
            .unwrap()
            .unwrap()
            .into_inner()
            .task_token
            .is_empty()
    );
}

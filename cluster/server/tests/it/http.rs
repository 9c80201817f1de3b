//! The HTTP API on a real port, as scripts use it.

use certs::issue::{Leaf, issue};
use cluster_rpc::{Security, web::WebClient};
use cluster_runtime::network::SystemNetwork;
use scenarios_sim::test_env::env;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tower::ServiceExt;

use crate::{
    authorization::{Issuer, options},
    cluster::{Cluster, channel, register, settings, start, stop},
    peers::{operators, secured, start_with},
};

/// The status and the body of a call.
async fn call(cluster: &Cluster, first_line: &str, headers: &str, body: &str) -> (u16, String) {
    call_at(
        cluster.node.http_address().unwrap(),
        first_line,
        headers,
        body,
    )
    .await
}

pub async fn call_at(
    at: std::net::SocketAddr,
    first_line: &str,
    headers: &str,
    body: &str,
) -> (u16, String) {
    let mut socket = env().network.connect(&at.to_string()).await.unwrap();
    let request = format!(
        "{first_line} HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    socket.flush().await.unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, body.to_owned())
}

pub async fn json_of(cluster: &Cluster, first_line: &str, body: &str) -> (u16, Value) {
    let (status, body) = call(cluster, first_line, "", body).await;
    (status, serde_json::from_str(&body).unwrap())
}

#[tokio::test]
async fn workflows_are_started_signalled_and_read_by_http() {
    let west = start("west", |_| ()).await;
    register(&west, "shop", &[]).await;
    let order = "/namespaces/shop/workflows/order%201";
    let start = r#"{ "workflowType": { "name": "order" }, "taskQueue": { "name": "orders" }, "input": ["tea", 2] }"#;
    let (status, started) = json_of(&west, &format!("POST {order}"), start).await;
    assert_eq!(
        (status, &started["started"]),
        (200, &json!(true)),
        "{started}"
    );
    let (status, again) = json_of(&west, &format!("POST {order}"), start).await;
    assert_eq!((status, &again["code"]), (409, &json!(6)));
    let detail = &again["details"][0];
    assert_eq!(detail["runId"], started["runId"], "{again}");
    assert!(
        detail["@type"]
            .as_str()
            .unwrap()
            .ends_with("WorkflowExecutionAlreadyStartedFailure")
    );

    let signal = format!("POST /api/v1{order}/signal/add");
    let (status, signaled) = json_of(&west, &signal, r#"{ "input": ["milk"] }"#).await;
    let event = &signaled["link"]["workflowEvent"];
    assert_eq!((status, &event["workflowId"]), (200, &json!("order 1")));
    let (status, history) = json_of(
        &west,
        &format!("GET {order}/history?maximumPageSize=10"),
        "",
    )
    .await;
    assert_eq!(status, 200);
    let events = history["history"]["events"].as_array().unwrap();
    let [first, .., last] = &events[..] else {
        panic!("{history}")
    };
    assert_eq!(first["eventType"], "EVENT_TYPE_WORKFLOW_EXECUTION_STARTED");
    assert_eq!(
        first["workflowExecutionStartedEventAttributes"]["input"],
        json!(["tea", 2])
    );
    assert_eq!(
        last["workflowExecutionSignaledEventAttributes"]["input"],
        json!(["milk"])
    );
    let (_, described) = json_of(&west, &format!("GET {order}?noPayloadShorthand"), "").await;
    assert_eq!(
        described["workflowExecutionInfo"]["status"],
        "WORKFLOW_EXECUTION_STATUS_RUNNING"
    );
    // Once each, and not once more for the way through the gateway.
    let counted =
        "namespace=\"shop\",operation=\"StartWorkflowExecution\",service_name=\"frontend\"";
    let metrics = west.node.metrics().text();
    let mut requests = metrics
        .lines()
        .filter(|l| l.starts_with("service_requests{"));
    let starts = requests.find(|line| line.contains(counted));
    assert!(
        starts.is_some_and(|line| line.ends_with(" 2")),
        "{starts:?}"
    );
    stop([west]).await;
}

#[tokio::test]
async fn what_is_wrong_is_said_as_a_status() {
    let west = start("west", |_| ()).await;
    for (line, body, status, code) in [
        ("GET /nothing", "", 404, 5),
        ("DELETE /system-info", "", 501, 12),
        ("GET /namespaces/none/workflows/w", "", 404, 5),
        ("POST /namespaces/none/workflows/w", "{", 400, 3),
        ("POST /cluster/namespaces", r#"{ "nam": 1 }"#, 400, 3),
        ("GET /namespaces/none/nexus-operations", "", 404, 5),
    ] {
        let (found, answer) = json_of(&west, line, body).await;
        assert_eq!(
            (found, &answer["code"]),
            (status, &json!(code)),
            "{line}: {answer}"
        );
    }
    let (status, _) = call(&west, "GET /system-info", "Accept: text/html\r\n", "").await;
    assert_eq!(status, 406);
    // What concerns the transport behind the gateway is not the caller's to say.
    let packed = "Grpc-Metadata-Grpc-Accept-Encoding: gzip\r\n";
    let (status, answer) = call(&west, "GET /system-info", packed, "").await;
    assert_eq!(status, 200, "{answer}");
    // A web page elsewhere can make a browser send this.
    let page = "Origin: https://news.example\r\nContent-Type: text/plain\r\n";
    let (status, answer) = call(&west, "POST /namespaces/none/workflows/w", page, "{}").await;
    assert!(status == 403 && answer.contains("\"code\":7"), "{answer}");
    let (status, described) = call(&west, "GET /openapi.yaml", "Accept: */*\r\n", "").await;
    assert!(status == 200 && described.contains("StartWorkflowExecution"));
    let (status, pretty) = call(&west, "GET /system-info?pretty", "", "").await;
    assert!(
        status == 200 && pretty.contains("\n  \"serverVersion\": "),
        "{pretty}"
    );
    stop([west]).await;
}

#[tokio::test]
async fn the_port_has_the_tls_and_the_authorization_of_the_frontend() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (mut group, _) = secured(folder.path(), "west");
    group.server.require_client_auth = false;
    let web = WebClient::new(SystemNetwork::shared()).trusting(&group.client.root_ca_files);
    let west = start("west", |config| {
        config.tls.frontend = Some(group);
        config.authorization = Some(options(&issuer, folder.path()));
    })
    .await;
    let port = west.node.http_address().unwrap().port();
    for (permission, status) in [("orders:admin", 403), ("temporal-system:read", 200)] {
        let request = ::http::Request::get(format!("https://localhost:{port}/api/v1/namespaces"));
        let request = request.header("authorization", issuer.with(&[permission]));
        let answer = web.call(request.body(Default::default()).unwrap()).await;
        assert_eq!(answer.unwrap().status(), status);
    }
    stop([west]).await;
}

#[tokio::test]
async fn answers_come_in_the_form_that_is_asked_for() {
    let west = start("west", |_| ()).await;
    register(&west, "orders", &[]).await;
    let order = "/namespaces/orders/workflows/a";
    let start = r#"{ "workflowType": { "name": "order" }, "taskQueue": { "name": "orders" }, "input": ["tea"] }"#;
    json_of(&west, &format!("POST {order}"), start).await;
    for (suffix, is_pretty, is_short) in [
        ("", false, true),
        ("+pretty", true, true),
        ("+no-payload-shorthand", false, false),
        ("+pretty+no-payload-shorthand", true, false),
    ] {
        let accept = format!("Accept: application/json{suffix}\r\n");
        let (_, history) = call(&west, &format!("GET {order}/history"), &accept, "").await;
        let form = [
            history.contains('\n'),
            history.contains("\"tea\""),
            !history.contains("InRlYSI="),
        ];
        assert_eq!(form, [is_pretty, is_short, is_short], "{history}");
    }
    json_of(&west, &format!("POST {order}/terminate"), "{}").await;
    // Enums by their numbers: the close event alone, and no query of a run that is not open.
    let last = format!("GET {order}/history?historyEventFilterType=2");
    let (_, history) = json_of(&west, &last, "").await;
    assert_eq!(
        history["history"]["events"][0]["eventType"],
        "EVENT_TYPE_WORKFLOW_EXECUTION_TERMINATED"
    );
    let query = format!("POST {order}/query/state");
    let (_, rejected) = json_of(&west, &query, r#"{ "queryRejectCondition": 2 }"#).await;
    assert_eq!(
        rejected["queryRejected"]["status"], "WORKFLOW_EXECUTION_STATUS_TERMINATED",
        "{rejected}"
    );

    let attributes = "GET /cluster/namespaces/orders/search-attributes";
    let (_, listed) = json_of(&west, attributes, "").await;
    assert_eq!(
        listed["systemAttributes"]["WorkflowId"], "INDEXED_VALUE_TYPE_KEYWORD",
        "{listed}"
    );
    let (status, described) = json_of(&west, "GET /swagger.json", "").await;
    assert!(status == 200 && described["paths"].is_object());
    stop([west]).await;
}

#[tokio::test]
async fn a_host_that_is_not_listed_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let only = [("frontend.httpAllowedHosts", "[api.example]")];
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &only)
    })
    .await;
    assert_eq!(
        json_of(&west, "GET /system-info", "").await,
        (403, json!({ "code": 7, "message": "Host not allowed" }))
    );
    stop([west]).await;
}

#[tokio::test]
async fn a_certificate_counts_over_http_and_plain_http_is_told_of_tls() {
    let folder = tempfile::tempdir().unwrap();
    let west = start_with(folder.path(), "west", Some(operators())).await;
    let at = west.node.http_address().unwrap().to_string();
    for (holder, status) in [("operator", 200), ("somebody", 403)] {
        let source = issue(folder.path(), &Leaf::new(holder)).unwrap().mutual();
        let security = Security::Tls {
            tls: certs::Store::open(source).await.unwrap().client(),
            server_name: None,
        };
        let request = ::http::Request::get("/api/v1/namespaces");
        let request = request.body(tonic::body::Body::empty()).unwrap();
        let answer = channel(&at, security).oneshot(request).await;
        assert_eq!(answer.unwrap().status(), status, "{holder}");
    }
    let (status, text) = call(&west, "GET /system-info", "", "").await;
    assert!(status == 400 && text.contains("https"), "{status} {text}");
    stop([west]).await;
}

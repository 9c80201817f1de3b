//! Tokens of several issuers, and the callers that history events record.

use std::{path::Path, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use cluster_authorization::{IssuerOptions, KeyOptions, Options, TokenRule};
use parking_lot::Mutex;
use prost::Message;
use proto_messages::temporal::api::{
    common::v1::{Principal, WorkflowExecution},
    enums::v1::EventType,
    workflowservice::v1 as api,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tonic::{Code, Request};

use crate::{
    authorization::{Issuer, call, es, now},
    cluster::{Cluster, poll_request, register, settings, start, start_request, stop, within},
    peers::operators,
};

const LIST: &str = "/temporal.api.workflowservice.v1.WorkflowService/ListNamespaces";
/// The default of every Kubernetes cluster.
const KUBERNETES: &str = "https://kubernetes.default.svc";

fn entry(name: &str, issuer: &str, source: &str, subject: &str) -> IssuerOptions {
    let claims = [("sub".to_owned(), subject.to_owned())];
    IssuerOptions {
        name: name.to_owned(),
        issuer: issuer.to_owned(),
        audience: "meridian".to_owned(),
        keys: KeyOptions {
            sources: vec![source.parse().unwrap()],
            ..Default::default()
        },
        rules: vec![TokenRule::new(claims, vec!["temporal-system:write".to_owned()]).unwrap()],
    }
}

fn key_file(signer: &Issuer, folder: &Path, name: &str) -> String {
    std::fs::write(folder.join(name), signer.keys().to_string()).unwrap();
    format!("file://{}", folder.join(name).display())
}

fn accepting(issuers: Vec<IssuerOptions>) -> Option<Options> {
    Some(Options {
        issuers,
        ..operators()
    })
}

/// Signs a valid token, after applying `changes`. A null removes its claim.
fn token(signer: &Issuer, subject: &str, changes: Value) -> String {
    let mut claims =
        json!({ "iss": KUBERNETES, "sub": subject, "aud": ["meridian"], "exp": now() + 600 });
    let all = claims.as_object_mut().unwrap();
    all.extend(changes.as_object().unwrap().clone());
    all.retain(|_, value| !value.is_null());
    signer.token(&es("es"), &claims)
}

async fn is_accepted(cluster: &Cluster, token: &str) -> bool {
    match call(&cluster.channel, LIST, Some(token), &[]).await.code() {
        Code::Ok => true,
        Code::PermissionDenied => false,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn each_issuer_has_its_own_keys_and_rules() {
    let folder = tempfile::tempdir().unwrap();
    let [first, second, staff] = [(); 3].map(|()| Issuer::new());
    let file = |signer, name| key_file(signer, folder.path(), name);
    // All three use the same key id.
    let issuers = vec![
        entry("first", KUBERNETES, &file(&first, "1"), "shop"),
        entry("second", KUBERNETES, &file(&second, "2"), "stock"),
        entry(
            "staff",
            "https://id.example",
            &file(&staff, "3"),
            "operator",
        ),
    ];
    let west = start("west", |config| config.authorization = accepting(issuers)).await;
    let of_staff = json!({ "iss": "https://id.example" });
    for (signer, subject, changes, expected) in [
        (&first, "shop", json!({}), true),
        (&second, "stock", json!({}), true),
        (&staff, "operator", of_staff.clone(), true),
        (&first, "stock", json!({}), false),
        (&first, "operator", of_staff, false),
        (&staff, "shop", json!({}), false),
        (
            &first,
            "other",
            json!({ "permissions": ["temporal-system:admin"] }),
            false,
        ),
        (&first, "shop", json!({ "aud": "another-service" }), false),
        (&first, "shop", json!({ "aud": null }), false),
        (&first, "shop", json!({ "iss": null }), false),
        (&first, "shop", json!({ "exp": null }), false),
        (&first, "shop", json!({ "exp": now() - 600 }), false),
    ] {
        let token = token(signer, subject, changes.clone());
        assert_eq!(
            is_accepted(&west, &token).await,
            expected,
            "{subject} {changes}"
        );
    }
    stop([west]).await;
}

/// Serves the keys, or an error while there are none.
async fn provide(listener: TcpListener, keys: Arc<Mutex<Option<Value>>>) {
    loop {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap().into());
        }
        let response = match &*keys.lock() {
            Some(keys) => format!("HTTP/1.1 200 OK\r\n\r\n{keys}"),
            None => "HTTP/1.1 503 Service Unavailable\r\n\r\n".to_owned(),
        };
        socket.write_all(response.as_bytes()).await.unwrap();
    }
}

#[tokio::test]
async fn a_frontend_that_starts_without_its_issuer_has_the_last_keys_and_no_earlier_ones() {
    let (old, new) = (Issuer::new(), Issuer::new());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let source = format!("http://{}/keys", listener.local_addr().unwrap());
    let served = Arc::new(Mutex::new(None));
    tokio::spawn(provide(listener, served.clone()));
    let options = accepting(vec![entry("west", KUBERNETES, &source, "shop")]);
    let mut west = start("west", |config| config.authorization = options.clone()).await;
    for (name, keys, expected) in [
        ("west", None, [false, false]),
        ("west", Some(&old), [true, false]),
        ("west", None, [true, false]),
        ("west", Some(&new), [false, true]),
        ("renamed", None, [false, true]),
    ] {
        let options = accepting(vec![entry(name, KUBERNETES, &source, "shop")]);
        *served.lock() = keys.map(Issuer::keys);
        west = west
            .restart(|config| config.authorization = options.clone())
            .await;
        for (signer, expected) in [&old, &new].into_iter().zip(expected) {
            let token = token(signer, "shop", json!({}));
            assert_eq!(is_accepted(&west, &token).await, expected);
        }
    }
    stop([west]).await;
}

/// Runs a workflow with a call of each subject, and returns its events with their principals.
async fn principals(is_enabled: &str) -> Vec<(EventType, String)> {
    let folder = tempfile::tempdir().unwrap();
    let signer = Issuer::new();
    let issuers = vec![entry(
        "apps",
        KUBERNETES,
        &key_file(&signer, folder.path(), "1"),
        ".*",
    )];
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let west = west
        .restart(|config| {
            config.authorization = accepting(issuers);
            config.dynamic = settings(
                folder.path(),
                &[("frontend.enablePrincipalPropagation", is_enabled)],
            );
        })
        .await;
    fn by<T>(signer: &Issuer, subject: &str, message: T) -> Request<T> {
        let forged = Principal {
            r#type: "jwt".into(),
            name: "forged".into(),
        };
        let mut headers = http::HeaderMap::new();
        headers.insert(
            "authorization",
            token(signer, subject, json!({})).parse().unwrap(),
        );
        let forged = BASE64_STANDARD_NO_PAD.encode(forged.encode_to_vec());
        headers.insert("meridian-principal-bin", forged.parse().unwrap());
        let mut request = within(message, 30_000);
        let all = request.metadata().clone().into_headers().into_iter();
        headers.extend(all);
        *request.metadata_mut() = tonic::metadata::MetadataMap::from_headers(headers);
        request
    }
    let mut client = west.workflows();
    let execution = Some(WorkflowExecution {
        workflow_id: "a".into(),
        ..Default::default()
    });
    client
        .start_workflow_execution(by(&signer, "starter", start_request("a")))
        .await
        .unwrap();
    let task = client
        .poll_workflow_task_queue(by(&signer, "worker", poll_request()))
        .await;
    let signal = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution.clone(),
        signal_name: "pay".into(),
        ..Default::default()
    };
    client
        .signal_workflow_execution(by(&signer, "zoë", signal))
        .await
        .unwrap();
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.unwrap().into_inner().task_token,
        ..Default::default()
    };
    client
        .respond_workflow_task_completed(by(&signer, "worker", completion))
        .await
        .unwrap();
    let termination = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution.clone(),
        ..Default::default()
    };
    client
        .terminate_workflow_execution(by(&signer, "operator", termination))
        .await
        .unwrap();
    let read = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution,
        ..Default::default()
    };
    let history = client
        .get_workflow_execution_history(by(&signer, "reader", read))
        .await;
    stop([west]).await;
    let events = history.unwrap().into_inner().history.unwrap().events;
    let named = events.into_iter().filter_map(|event| {
        let principal = event.principal.as_ref()?;
        Some((
            event.event_type(),
            format!("{} {}", principal.r#type, principal.name),
        ))
    });
    named.collect()
}

#[tokio::test]
async fn an_event_names_the_caller_that_caused_it_also_if_it_was_buffered() {
    use EventType::*;
    let expected = [
        (WorkflowExecutionStarted, "jwt apps/starter"),
        (WorkflowTaskScheduled, "jwt apps/starter"),
        (WorkflowTaskCompleted, "jwt apps/worker"),
        (WorkflowExecutionSignaled, "jwt apps/zoë"),
        (WorkflowTaskScheduled, "jwt apps/worker"),
        (WorkflowExecutionTerminated, "jwt apps/operator"),
    ];
    assert_eq!(
        principals("true").await,
        expected.map(|(kind, name)| (kind, name.to_owned()))
    );
    assert_eq!(principals("false").await, []);
}

//! A company's own authorizer, a key server of its own, and clusters that know each other by tokens: each a real server.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use certs::issue::{Issued, Leaf, issue};
use cluster_authorization::{ExternalOptions, Options};
use cluster_server::config::{ANY, ClusterTokenConfig, TlsClient, TlsGroup, TlsServer};
use parking_lot::Mutex;
use proto_messages::{
    meridian::authorization::v1::{CheckAuthorizationRequest, CheckAuthorizationResponse},
    temporal::api::{operatorservice::v1 as operator, workflowservice::v1 as api},
};
use proto_services::{
    meridian::authorization::v1::authorizer_service_server::{
        AuthorizerService, AuthorizerServiceServer,
    },
    temporal::api::{
        operatorservice::v1::operator_service_client::OperatorServiceClient,
        workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinSet,
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, metadata::MetadataMap};

use crate::{
    authorization::{Issuer, call, options},
    cluster::{Cluster, start, start_request, start_with_worker, stop},
};

/// How the authorizer behaves.
#[derive(Clone, Copy)]
enum Mood {
    Allows,
    Denies,
    Hangs,
}

struct Rules {
    mood: Mutex<Mood>,
    asked: Mutex<Vec<CheckAuthorizationRequest>>,
}

#[tonic::async_trait]
impl AuthorizerService for Rules {
    async fn check_authorization(
        &self,
        request: Request<CheckAuthorizationRequest>,
    ) -> Result<Response<CheckAuthorizationResponse>, Status> {
        self.asked.lock().push(request.into_inner());
        let mood = *self.mood.lock();
        if let Mood::Hangs = mood {
            std::future::pending::<()>().await;
        }
        Ok(Response::new(CheckAuthorizationResponse {
            allowed: matches!(mood, Mood::Allows),
            reason: "not on Sundays".into(),
        }))
    }
}

async fn start_workflow(cluster: &Cluster, id: &str) -> Result<(), Status> {
    let mut client = cluster.workflows();
    let started = client.start_workflow_execution(start_request(id)).await;
    started.map(|_| ())
}

#[tokio::test]
async fn an_external_authorizer_decides_and_nobody_gets_in_without_it() {
    let rules = Arc::new(Rules {
        mood: Mutex::new(Mood::Allows),
        asked: Mutex::default(),
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut serving = JoinSet::new();
    let service = AuthorizerServiceServer::from_arc(rules.clone());
    serving.spawn(
        tonic::transport::Server::builder()
            .add_service(service)
            .serve_with_incoming(TcpListenerStream::new(listener)),
    );
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let authorization = Options {
        external: Some(ExternalOptions {
            address,
            timeout: Duration::from_millis(300),
            remember: Duration::from_secs(60),
        }),
        ..options(&issuer, folder.path())
    };
    let west = start("west", |config| config.authorization = Some(authorization)).await;

    // It knows who asks for what, and is asked once.
    let workflows = "/temporal.api.workflowservice.v1.WorkflowService";
    let list = format!("{workflows}/ListNamespaces");
    let token = issuer.with(&["temporal-system:read"]);
    for _ in 0..3 {
        assert_eq!(
            call(&west.channel, &list, Some(&token), &[]).await.code(),
            Code::Ok
        );
    }
    let asked = std::mem::take(&mut *rules.asked.lock());
    let [question] = &asked[..] else {
        panic!("{asked:#?}");
    };
    assert_eq!(
        (question.subject.as_str(), question.rpc.as_str()),
        ("ann", "ListNamespaces")
    );
    assert!(question.permitted_by_roles && question.claims.contains("temporal-system:read"));
    let register = api::RegisterNamespaceRequest {
        namespace: "orders".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        ..Default::default()
    };
    west.workflows().register_namespace(register).await.unwrap();
    start_workflow(&west, "a").await.unwrap();
    let last = rules.asked.lock().last().cloned().unwrap();
    assert_eq!(
        (last.namespace.as_str(), last.permitted_by_roles),
        ("orders", false)
    );

    // Another question each time: answers count for a minute.
    *rules.mood.lock() = Mood::Denies;
    let signal = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let denied = west.workflows().signal_workflow_execution(signal).await;
    assert_eq!(denied.unwrap_err().code(), Code::PermissionDenied);
    *rules.mood.lock() = Mood::Hangs;
    let away = call(
        &west.channel,
        &format!("{workflows}/GetClusterInfo"),
        None,
        &[],
    )
    .await;
    assert_eq!(away.code(), Code::Unavailable, "{away:?}");
    serving.shutdown().await;
    let away = call(
        &west.channel,
        &format!("{workflows}/GetClusterInfo"),
        None,
        &[],
    )
    .await;
    assert_eq!(away.code(), Code::Unavailable, "{away:?}");
    let metrics = west.node.metrics().text();
    for reason in ["external_denied", "external_away"] {
        assert!(
            metrics.contains(&format!("reason=\"{reason}\"")),
            "{reason}"
        );
    }
    stop([west]).await;
}

/// A web server with a certificate of its own CA, which answers everything with one document.
async fn web_server(
    issued: &Issued,
    document: String,
    asked: Arc<AtomicUsize>,
) -> (String, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let source = certs::Source {
        protocols: certs::Protocols::Web,
        client_auth: certs::ClientAuth::None,
        ..issued.mutual()
    };
    let tls = certs::Store::open(source).await.unwrap().server();
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let acceptor = tokio_rustls::TlsAcceptor::from(tls.config().unwrap());
            // A client that does not trust the certificate leaves.
            let Ok(mut socket) = acceptor.accept(socket).await else {
                continue;
            };
            let mut request = [0; 4_096];
            if socket.read(&mut request).await.is_ok_and(|read| read > 0) {
                asked.fetch_add(1, Ordering::Relaxed);
                let answer = format!(
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{document}",
                    document.len()
                );
                socket.write_all(answer.as_bytes()).await.unwrap();
                let _ = socket.shutdown().await;
            }
        }
    });
    (
        format!("https://localhost:{}/keys", address.port()),
        serving,
    )
}

#[tokio::test]
async fn keys_come_from_a_server_whose_ca_is_named() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let issued = issue(folder.path(), &Leaf::new("id").hosts(["localhost"])).unwrap();
    let asked = Arc::new(AtomicUsize::new(0));
    let (source, _serving) = web_server(&issued, issuer.keys().to_string(), asked.clone()).await;
    for (trust, code) in [
        (vec![issued.ca.clone()], Code::Ok),
        (Vec::new(), Code::PermissionDenied),
    ] {
        let authorization = Options {
            key_sources: vec![source.parse().unwrap()],
            key_trust: trust,
            // Not the usual header.
            header: "x-shop-token".to_owned(),
            ..options(&issuer, folder.path())
        };
        let west = start("west", |config| config.authorization = Some(authorization)).await;
        let mut headers = MetadataMap::new();
        let token = issuer.with(&["temporal-system:read"]);
        headers.insert("x-shop-token", token.parse().unwrap());
        let mut client = WorkflowServiceClient::new(west.channel.clone()).metadata(headers);
        let listed = client
            .list_namespaces(api::ListNamespacesRequest::default())
            .await;
        assert_eq!(
            listed.map_or_else(|refused| refused.code(), |_| Code::Ok),
            code
        );
        stop([west]).await;
    }
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}

/// A cluster on a port that asks for tokens, and for no certificates.
async fn with_token(dir: &Path, name: &'static str, issuer: &Issuer) -> Cluster {
    let issued = issue(dir, &Leaf::new(name)).unwrap();
    let authorization = options(issuer, dir);
    let token = dir.join(format!("{name}.token"));
    let group = TlsGroup {
        client: TlsClient {
            root_ca_files: vec![issued.ca.clone()],
            ..Default::default()
        },
        server: TlsServer {
            cert_file: issued.certificate.clone(),
            key_file: issued.key.clone(),
            ..Default::default()
        },
        ..Default::default()
    };
    let dial = TlsGroup {
        client: group.client.clone(),
        ..Default::default()
    };
    let mut cluster = start_with_worker(name, |config| {
        config.authorization = Some(authorization);
        config.tls.frontend = Some(group);
        config.tls.remotes = [(ANY.to_owned(), dial)].into();
        config.cluster_token = Some(ClusterTokenConfig {
            file: token,
            header: "authorization".to_owned(),
            is_required: true,
        });
    })
    .await;
    let source = certs::Source {
        identity: None,
        ..issued.mutual()
    };
    let security = cluster_rpc::Security::Tls {
        tls: certs::Store::open(source).await.unwrap().client(),
        server_name: None,
    };
    cluster.channel = crate::cluster::channel(&cluster.address, security);
    cluster
}

#[tokio::test]
async fn clusters_replicate_by_tokens_instead_of_certificates() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let dir = folder.path();
    let west = with_token(dir, "west", &issuer).await;
    let east = with_token(dir, "east", &issuer).await;
    let admin = issuer.with(&["temporal-system:admin"]);
    let mut headers = MetadataMap::new();
    headers.insert("authorization", admin.parse().unwrap());
    let connect = async |from: &Cluster, to: &Cluster| {
        let request = operator::AddOrUpdateRemoteClusterRequest {
            frontend_address: to.address.clone(),
            enable_remote_cluster_connection: true,
            enable_replication: true,
            ..Default::default()
        };
        let client = OperatorServiceClient::new(from.channel.clone());
        let mut client = client.metadata(headers.clone());
        client
            .add_or_update_remote_cluster(request)
            .await
            .map(|_| ())
    };
    // There is no token yet.
    let refused = connect(&west, &east).await.unwrap_err();
    assert!(
        refused.message().contains("a token is required"),
        "{refused}"
    );
    for name in ["west", "east"] {
        let token = issuer
            .with(&[&format!("{name}:replicate")])
            .replace("Bearer ", "");
        std::fs::write(dir.join(format!("{name}.token")), token).unwrap();
    }
    connect(&west, &east).await.unwrap();
    connect(&east, &west).await.unwrap();

    let clusters = ["west", "east"].map(|name| {
        proto_messages::temporal::api::replication::v1::ClusterReplicationConfig {
            cluster_name: name.into(),
            ..Default::default()
        }
    });
    let register = api::RegisterNamespaceRequest {
        namespace: "orders".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        is_global_namespace: true,
        clusters: clusters.into(),
        ..Default::default()
    };
    let client = WorkflowServiceClient::new(west.channel.clone());
    let mut client = client.metadata(headers.clone());
    client.register_namespace(register).await.unwrap();
    client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap();
    let arrives = async {
        while east.runs().await.is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let arrived = tokio::time::timeout(Duration::from_secs(20), arrives).await;
    arrived.expect("the workflow comes over the stream");
    stop([west, east]).await;
}

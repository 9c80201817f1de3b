//! Who may call what over mutual TLS: a certificate is asked for, and the cluster it names may call about what that
//! cluster shares.

use std::path::Path;

use certs::{
    Source, Store,
    issue::{Leaf, issue},
};
use cluster_authorization::{CertificateRule, Options};
use cluster_rpc::Security;
use cluster_runtime::Random;
use cluster_server::config::{ANY, TlsClient, TlsGroup, TlsServer};
use proto_messages::temporal::api::workflowservice::v1 as api;
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceReplicationMessagesRequest, StreamWorkflowReplicationMessagesRequest,
};
use proto_services::temporal::{
    api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    server::api::adminservice::v1::admin_service_client::AdminServiceClient,
};
use proto_services::{Caller, REPLICATION_STREAM_PATH};
use tonic::{Code, Request, Status, transport::Channel};

use crate::cluster::{self, Cluster, register, start_request, stop, within};

/// A cluster that is called, and calls others, with a certificate only.
async fn start_secured(dir: &Path, name: &'static str) -> Cluster {
    start_with(dir, name, None).await
}

/// Mutual TLS with a certificate of this cluster, for both directions.
pub fn secured(dir: &Path, name: &str) -> (TlsGroup, Source) {
    let issued = issue(dir, &Leaf::new(name)).unwrap();
    let group = TlsGroup {
        client: TlsClient {
            root_ca_files: vec![issued.ca.clone()],
            ..Default::default()
        },
        server: TlsServer {
            cert_file: issued.certificate.clone(),
            key_file: issued.key.clone(),
            client_ca_files: vec![issued.ca.clone()],
            require_client_auth: true,
            ..Default::default()
        },
        ..Default::default()
    };
    (group, issued.mutual())
}

/// The holder of the certificate `operator` may do everything.
pub fn operators() -> Options {
    Options {
        key_sources: Vec::new(),
        key_trust: Vec::new(),
        external: None,
        refresh_interval: None,
        permissions_claim: String::new(),
        permissions_pattern: None,
        audience: None,
        issuer: None,
        cluster_issuer: None,
        issuers: Vec::new(),
        header: "authorization".to_owned(),
        certificates: vec![CertificateRule::new(
            "operator".parse().unwrap(),
            vec!["temporal-system:admin".to_owned()],
        )],
    }
}

/// A cluster with mutual TLS, called with its own certificate.
pub async fn start_with(dir: &Path, name: &'static str, authorization: Option<Options>) -> Cluster {
    let (group, own) = secured(dir, name);
    let mut cluster = cluster::start(name, |config| {
        config.authorization = authorization;
        config.tls.frontend = Some(group.clone());
        config.tls.remotes = [(ANY.to_owned(), group)].into();
    })
    .await;
    cluster.channel = channel(own, &cluster).await;
    cluster
}

/// Connections to a cluster with a certificate, or none.
pub async fn channel(source: Source, to: &Cluster) -> Channel {
    let security = Security::Tls {
        tls: Store::open(source).await.unwrap().client(),
        server_name: None,
    };
    cluster::channel(&to.address, security)
}

pub async fn start(channel: &Channel, namespace: &str) -> Result<(), Status> {
    let request = api::StartWorkflowExecutionRequest {
        namespace: namespace.into(),
        ..start_request(&Random::system().uuid().to_string())
    };
    let mut client = WorkflowServiceClient::new(channel.clone());
    let answer = client.start_workflow_execution(within(request, 10_000));
    answer.await.map(|_| ())
}

/// Asks for namespaces, claiming to be a cluster.
pub async fn pull(channel: &Channel, cluster: &str) -> Result<(), Status> {
    let request = GetNamespaceReplicationMessagesRequest {
        last_retrieved_message_id: -1,
        last_processed_message_id: -1,
        cluster_name: cluster.into(),
    };
    let mut client = AdminServiceClient::new(channel.clone());
    let answer = client.get_namespace_replication_messages(within(request, 10_000));
    answer.await.map(|_| ())
}

/// Opens a stream, claiming to be the cluster of a number.
async fn stream(channel: &Channel, number: i64) -> Result<(), Status> {
    let nothing = tokio_stream::iter(Vec::<StreamWorkflowReplicationMessagesRequest>::new());
    let mut request = Request::new(nothing);
    for (key, value) in [
        ("temporal-client-cluster-id", number),
        ("temporal-client-shard-id", 1),
        ("temporal-server-cluster-id", 1),
        ("temporal-server-shard-id", 1),
    ] {
        let value = value.to_string().parse().unwrap();
        request.metadata_mut().insert(key, value);
    }
    let mut client = AdminServiceClient::new(channel.clone());
    let opened = client.stream_workflow_replication_messages(request).await;
    opened.map(|_| ())
}

/// Opens a link that names no cluster, and on it a stream that claims to be the cluster of a number.
async fn stream_on_link(channel: &Channel, number: i32) -> Result<(), Status> {
    let mut link = tonic::metadata::MetadataMap::new();
    link.insert(cluster_rpc::multiplex::HEADER, 1.into());
    let (caller, path) = (Caller::new(channel.clone()), REPLICATION_STREAM_PATH);
    let link = cluster_rpc::multiplex::Multiplexer::connect(caller, path, link);
    let mut headers = http::HeaderMap::new();
    headers.insert("temporal-client-cluster-id", number.into());
    headers.insert("temporal-client-shard-id", 1.into());
    headers.insert("temporal-server-cluster-id", 1.into());
    headers.insert("temporal-server-shard-id", 1.into());
    link.open(path, &headers, 1_000).await.map(|_| ())
}

#[track_caller]
pub fn denied(refused: Result<(), Status>, words: &[&str]) {
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
    for word in words {
        assert!(refused.message().contains(word), "{word}: {refused}");
    }
}

#[tokio::test]
async fn a_certificate_opens_what_its_cluster_shares_and_no_more() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let west = start_secured(dir, "west").await;
    let east = start_secured(dir, "east").await;
    let north = start_secured(dir, "north").await;
    west.connect(&east).await;
    west.connect(&north).await;
    register(&west, "orders", &["west", "east"]).await;
    register(&west, "mine", &[]).await;

    let holder =
        async |name: &str| channel(issue(dir, &Leaf::new(name)).unwrap().mutual(), &west).await;
    let (as_west, as_east) = (holder("west").await, holder("east").await);
    let (as_north, as_app) = (holder("north").await, holder("app").await);
    for who in [&as_west, &as_east, &as_app] {
        start(who, "orders").await.unwrap();
    }
    for who in [&as_west, &as_app] {
        start(who, "mine").await.unwrap();
    }
    denied(
        start(&as_north, "orders").await,
        &["cluster north", "orders"],
    );
    denied(start(&as_east, "mine").await, &["cluster east", "mine"]);

    // What a call claims to be is what its certificate says.
    pull(&as_east, "east").await.unwrap();
    denied(pull(&as_north, "east").await, &["cluster east", "north"]);
    denied(pull(&as_app, "east").await, &["cluster east", "app"]);
    stream(&as_east, 2).await.unwrap();
    denied(stream(&as_north, 2).await, &["cluster east", "north"]);
    stream_on_link(&as_east, 2).await.unwrap();
    denied(
        stream_on_link(&as_north, 2).await,
        &["cluster east", "north"],
    );

    // Nobody gets in without a certificate, or with one that somebody else issued.
    let mut nameless = issue(dir, &Leaf::new("app")).unwrap().mutual();
    nameless.identity = None;
    let elsewhere = tempfile::tempdir().unwrap();
    let mut foreign = issue(elsewhere.path(), &Leaf::new("east"))
        .unwrap()
        .mutual();
    foreign.trust = nameless.trust.clone();
    for source in [nameless, foreign] {
        let channel = channel(source, &west).await;
        let refused = start(&channel, "orders").await.unwrap_err();
        let of_transport = std::error::Error::source(&refused).is_some();
        assert!(of_transport, "{refused}");
    }
    assert_eq!(west.runs().await.len(), 5);
    stop([west, east, north]).await;
}

/// Two clusters that authorize their callers get to know each other, and have no more permissions than replication needs.
#[tokio::test]
async fn clusters_with_authorization_replicate_and_are_no_clients() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let operator = issue(dir, &Leaf::new("operator")).unwrap().mutual();
    let mut west = start_with(dir, "west", Some(operators())).await;
    let mut east = start_with(dir, "east", Some(operators())).await;
    west.channel = channel(operator.clone(), &west).await;
    east.channel = channel(operator, &east).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    start(&west.channel, "orders").await.unwrap();

    let holder =
        async |name: &str| channel(issue(dir, &Leaf::new(name)).unwrap().mutual(), &west).await;
    let (as_east, as_app) = (holder("east").await, holder("app").await);
    pull(&as_east, "east").await.unwrap();
    stream(&as_east, 2).await.unwrap();
    denied(start(&as_east, "orders").await, &[]);
    denied(start(&as_app, "orders").await, &[]);
    denied(pull(&as_app, "app").await, &[]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_host_override_that_asks_for_no_certificate_opens_nothing_of_operators() {
    let folder = tempfile::tempdir().unwrap();
    let ((mut group, own), (shop, _)) = (
        secured(folder.path(), "west"),
        secured(folder.path(), "shop"),
    );
    let open = TlsServer {
        require_client_auth: false,
        client_ca_files: Vec::new(),
        ..shop.server
    };
    group.host_overrides.insert("shop".to_owned(), open);
    let west = cluster::start("west", |config| {
        config.tls.frontend = Some(group);
        let frontend = config.roles.get_mut(&cluster_server::Role::Frontend);
        frontend.unwrap().grpc.set_ip([0, 0, 0, 0].into());
    })
    .await;
    let anybody = Security::Tls {
        tls: Store::open(Source {
            identity: None,
            ..own
        })
        .await
        .unwrap()
        .client(),
        server_name: Some("shop".to_owned()),
    };
    let to = cluster::channel(&west.address, anybody);
    assert_eq!(start(&to, "none").await.unwrap_err().code(), Code::NotFound);
    assert_eq!(
        pull(&to, "east").await.unwrap_err().code(),
        Code::PermissionDenied
    );
    stop([west]).await;
}

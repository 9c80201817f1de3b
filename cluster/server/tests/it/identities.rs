//! A certificate's rights follow from its issuer, and a peer's from its registration.

use std::path::Path;

use certs::{Leaf, Peer, Source, issue::issue};
use cluster_authorization::{CertificateRule, Options};
use cluster_server::config::ANY;
use proto_messages::temporal::api::{operatorservice::v1 as operator, workflowservice::v1 as api};
use proto_services::temporal::api::{
    operatorservice::v1::operator_service_client::OperatorServiceClient,
    workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tonic::{Status, transport::Channel};

use crate::{
    cluster::{self, Cluster, register, stop},
    peers::{channel, denied, operators, pull, secured, start, start_with},
};

/// West trusts the CAs in `clusters` and `clients`, with rules like those of `pair init`.
async fn west_and_east(dir: &Path) -> (Cluster, Cluster) {
    let clusters = dir.join("clusters");
    let (mut group, _) = secured(&clusters, "west");
    let shop = issue(&dir.join("clients"), &Leaf::client("shop")).unwrap();
    group.server.client_ca_files.push(shop.ca);
    let ca = CertificateDer::from_pem_file(clusters.join("ca.pem")).unwrap();
    let issuer = Some(Peer::of(&ca).unwrap().subject.parse().unwrap());
    let rule = |name: &str, permission: &str| {
        CertificateRule::new(name.parse().unwrap(), vec![permission.to_owned()])
    };
    let options = Options {
        certificates: vec![
            CertificateRule {
                issuer: issuer.clone(),
                ..rule("operator", "temporal-system:admin")
            },
            CertificateRule {
                issuer: issuer.clone(),
                is_for_peer: true,
                ..rule("east", "temporal-system:admin")
            },
            rule("shop", "orders:write"),
        ],
        cluster_issuer: issuer,
        ..operators()
    };
    let mut west = cluster::start("west", |config| {
        config.authorization = Some(options);
        config.tls.frontend = Some(group.clone());
        config.tls.remotes = [(ANY.to_owned(), group)].into();
    })
    .await;
    west.channel = holder(dir, "clusters", &Leaf::new("operator"), &west).await;
    let east = start_with(&clusters, "east", None).await;
    west.connect(&east).await;
    register(&west, "payroll", &[]).await;
    (west, east)
}

async fn holder(dir: &Path, ca: &str, leaf: &Leaf, to: &Cluster) -> Channel {
    let source = Source {
        trust: vec![dir.join("clusters/ca.pem").into()],
        ..issue(&dir.join(ca), leaf).unwrap().mutual()
    };
    channel(source, to).await
}

async fn list_clusters(channel: &Channel) -> Result<(), Status> {
    let mut client = OperatorServiceClient::new(channel.clone());
    let listed = client.list_clusters(operator::ListClustersRequest::default());
    listed.await.map(drop)
}

#[tokio::test]
async fn the_clients_ca_issues_neither_an_operator_nor_a_peer() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let (west, east) = west_and_east(dir).await;
    register(&west, "orders", &["west", "east"]).await;

    let shop = holder(dir, "clients", &Leaf::client("shop"), &west).await;
    start(&shop, "orders").await.unwrap();
    list_clusters(&west.channel).await.unwrap();
    let peer = holder(dir, "clusters", &Leaf::new("east"), &west).await;
    pull(&peer, "east").await.unwrap();

    let operator = holder(dir, "clients", &Leaf::new("operator"), &west).await;
    denied(list_clusters(&operator).await, &[]);
    let impostor = holder(dir, "clients", &Leaf::new("east"), &west).await;
    denied(pull(&impostor, "east").await, &[]);
    denied(start(&impostor, "orders").await, &[]);
    stop([west, east]).await;
}

#[tokio::test]
async fn no_role_shows_a_peer_an_unshared_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let (west, east) = west_and_east(folder.path()).await;
    register(&west, "orders", &["west", "east"]).await;
    let peer = holder(folder.path(), "clusters", &Leaf::new("east"), &west).await;
    let mut peer = WorkflowServiceClient::new(peer);

    let payroll = west.node.registry().by_name(&"payroll".into()).unwrap();
    for (namespace, id) in [("payroll", ""), ("", payroll.id.as_str())] {
        let request = api::DescribeNamespaceRequest {
            namespace: namespace.into(),
            id: id.into(),
            ..Default::default()
        };
        let described = peer.describe_namespace(request).await;
        denied(described.map(drop), &["not replicated"]);
    }
    let update = api::UpdateNamespaceRequest {
        namespace: "payroll".into(),
        ..Default::default()
    };
    denied(
        peer.update_namespace(update).await.map(drop),
        &["not replicated"],
    );
    let listed = peer.list_namespaces(api::ListNamespacesRequest::default());
    let listed = listed.await.unwrap().into_inner().namespaces.into_iter();
    let names = Vec::from_iter(listed.map(|n| n.namespace_info.unwrap().name));
    assert_eq!(names, ["orders"]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_peers_rule_ends_with_its_registration() {
    let folder = tempfile::tempdir().unwrap();
    let (west, east) = west_and_east(folder.path()).await;
    let peer = holder(folder.path(), "clusters", &Leaf::new("east"), &west).await;
    list_clusters(&peer).await.unwrap();

    let remove = operator::RemoveRemoteClusterRequest {
        cluster_name: "east".into(),
    };
    west.operator().remove_remote_cluster(remove).await.unwrap();
    denied(list_clusters(&peer).await, &[]);
    denied(start(&peer, "payroll").await, &[]);
    stop([west, east]).await;
}

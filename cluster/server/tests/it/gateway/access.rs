//! A gateway passes on its clients' credentials, and adds no permission of its own.

use std::path::Path;

use base64::{Engine, prelude::BASE64_STANDARD};
use certs::{Leaf, Source, Store, issue::issue};
use cluster_authorization::CertificateRule;
use cluster_rpc::ClusterToken;
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterRequest;
use proto_services::temporal::server::api::adminservice::v1::admin_service_client::AdminServiceClient;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tonic::transport::Channel;

use super::*;
use crate::{
    authorization::{Issuer, authorized, call},
    peers::{self, denied, operators, start, start_with},
};

const LIST_NAMESPACES: &str = "/temporal.api.workflowservice.v1.WorkflowService/ListNamespaces";

fn credentials(dir: &Path, name: &str) -> Source {
    issue(dir, &Leaf::new(name)).unwrap().mutual()
}

async fn security(source: Source) -> Security {
    Security::Tls {
        tls: Store::open(source).await.unwrap().client(),
        server_name: None,
    }
}

/// The gateway's own certificate is an administrator's too, which must not help its clients.
async fn west_with_rules(dir: &Path) -> Cluster {
    let mut options = operators();
    for (name, permission) in [
        ("west|gateway", "temporal-system:admin"),
        ("gateway", "temporal-system:gateway"),
        ("shop", "orders:write"),
    ] {
        options.certificates.push(CertificateRule::new(
            name.parse().unwrap(),
            vec![permission.into()],
        ));
    }
    let west = start_with(dir, "west", Some(options)).await;
    register(&west, "orders", &[]).await;
    register(&west, "payroll", &[]).await;
    west
}

/// Connects through a new gateway: in plaintext, or as `shop` with a certificate from `client_ca`.
async fn through_gateway(dir: &Path, west: &Cluster, client_ca: Option<&Path>) -> Channel {
    let to_west = security(credentials(dir, "gateway")).await;
    let mut tls = None;
    let mut to_gateway = Security::Plain;
    if let Some(ca) = client_ca {
        tls = Some(
            Store::open(credentials(ca, "gateway"))
                .await
                .unwrap()
                .server(),
        );
        to_gateway = security(credentials(ca, "shop")).await;
    }
    let gateway = Running::start(&[&west.address], |options| {
        options.security = to_west;
        options.grpc.tls = tls;
    })
    .await;
    cluster::channel(&gateway.ports.address.to_string(), to_gateway)
}

fn as_operator<T>(dir: &Path, message: T) -> tonic::Request<T> {
    let operator = issue(dir, &Leaf::new("operator")).unwrap().certificate;
    let chain = BASE64_STANDARD.encode(CertificateDer::from_pem_file(operator).unwrap());
    let mut request = tonic::Request::new(message);
    request
        .metadata_mut()
        .insert("meridian-gateway", "door".parse().unwrap());
    request
        .metadata_mut()
        .insert("meridian-client-certificates", chain.parse().unwrap());
    request
}

async fn start_as_operator(dir: &Path, channel: &Channel) -> Result<(), Status> {
    let request = api::StartWorkflowExecutionRequest {
        namespace: "payroll".into(),
        ..start_request("a")
    };
    WorkflowServiceClient::new(channel.clone())
        .start_workflow_execution(as_operator(dir, request))
        .await
        .map(drop)
}

#[tokio::test]
async fn a_client_has_the_permissions_of_its_own_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let west = west_with_rules(dir).await;

    let shop = through_gateway(dir, &west, Some(dir)).await;
    start(&shop, "orders").await.unwrap();
    denied(start(&shop, "payroll").await, &[]);
    let anonymous = through_gateway(dir, &west, None).await;
    denied(start(&anonymous, "orders").await, &[]);
    let foreign = through_gateway(dir, &west, Some(&dir.join("foreign"))).await;
    denied(start(&foreign, "orders").await, &["does not trust"]);

    let direct = peers::channel(credentials(dir, "shop"), &west).await;
    for channel in [&shop, &anonymous, &direct] {
        denied(start_as_operator(dir, channel).await, &[]);
    }
    let trusted = peers::channel(credentials(dir, "gateway"), &west).await;
    start_as_operator(dir, &trusted).await.unwrap();

    let mut admin = AdminServiceClient::new(trusted);
    let request = as_operator(dir, DescribeClusterRequest::default());
    denied(
        admin.describe_cluster(request).await.map(drop),
        &["a gateway cannot call"],
    );
}

#[tokio::test]
async fn without_an_authorizer_a_client_still_needs_a_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let west = start_with(dir, "west", None).await;
    register(&west, "orders", &[]).await;
    denied(
        start(&through_gateway(dir, &west, None).await, "orders").await,
        &["--client-ca"],
    );
    let shop = through_gateway(dir, &west, Some(dir)).await;
    start(&shop, "orders").await.unwrap();
    denied(peers::pull(&shop, "east").await, &["connect to a cluster"]);
}

#[tokio::test]
async fn tokens_pass_through_and_the_gateways_own_only_reads_the_routes() {
    let folder = tempfile::tempdir().unwrap();
    let issuer = Issuer::new();
    let west = authorized(&issuer, folder.path()).await;
    let (_, text) = Running::start(&[&west.address], |_| ())
        .await
        .readiness()
        .await;
    assert!(text.contains("temporal-system:gateway"), "{text}");

    let file = folder.path().join("token");
    let own = issuer.with(&["temporal-system:gateway", "temporal-system:admin"]);
    std::fs::write(&file, own.trim_start_matches("Bearer ")).unwrap();
    let token = ClusterToken::from_file(file, "authorization".parse().unwrap(), true);
    let gateway = Running::start(&[&west.address], |options| options.token = token).await;
    let channel = cluster::channel(&gateway.ports.address.to_string(), Security::Plain);
    assert_eq!(
        call(&channel, LIST_NAMESPACES, None, &[]).await.code(),
        Code::PermissionDenied
    );
    let reader = issuer.with(&["temporal-system:read"]);
    assert_eq!(
        call(&channel, LIST_NAMESPACES, Some(&reader), &[])
            .await
            .code(),
        Code::Ok
    );
}

#[tokio::test]
async fn a_change_of_the_clusters_cas_applies_to_the_gateways_open_connection() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let (mut group, own) = peers::secured(dir, "west");
    let further_ca = dir.join("further.pem");
    std::fs::copy(dir.join("ca.pem"), &further_ca).unwrap();
    group.server.client_ca_files.push(further_ca.clone());
    let mut west = cluster::start("west", |config| {
        config.tls.frontend = Some(group);
        config.tls.refresh = Some(Duration::from_millis(50));
    })
    .await;
    west.channel = peers::channel(own, &west).await;
    register(&west, "orders", &[]).await;
    let shop = through_gateway(dir, &west, Some(&dir.join("next"))).await;
    denied(start(&shop, "orders").await, &["does not trust"]);

    for (ca, is_accepted) in [("next/ca.pem", true), ("ca.pem", false)] {
        std::fs::copy(dir.join(ca), &further_ca).unwrap();
        until(ca, async || {
            start(&shop, "orders").await.is_ok() == is_accepted
        })
        .await;
    }
}

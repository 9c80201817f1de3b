//! What a cluster may read under its own certificate, for an operator who has no token to forward.

use std::path::Path;

use certs::issue::{Leaf, issue};
use cluster_authorization::CertificateRule;
use proto_replication::meridian::replication::v1::{
    CheckCompletenessRequest, GetReplicationStatusRequest, ListUnreplicatedRequest, VerifyRequest,
};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient as Client;
use tonic::{Code, Request, Status, transport::Channel};

use crate::{
    cluster::{Cluster, register, stop},
    peers::{self, operators},
};

const DENIED: Code = Code::PermissionDenied;

async fn channel(dir: &Path, holder: &str, to: &Cluster) -> Channel {
    peers::channel(issue(dir, &Leaf::new(holder)).unwrap().mutual(), to).await
}

/// West shares `orders` with east, and `secret` with north. East has the role of a generated peer.
async fn three_clusters(dir: &Path) -> [Cluster; 3] {
    let mut options = operators();
    for (holder, permission) in [
        ("east", "temporal-system:write"),
        ("client", "orders:write"),
    ] {
        options.certificates.push(CertificateRule::new(
            holder.parse().unwrap(),
            vec![permission.to_owned()],
        ));
    }
    let start = async |name| {
        let mut cluster = peers::start_with(dir, name, Some(options.clone())).await;
        cluster.channel = channel(dir, "operator", &cluster).await;
        cluster
    };
    let clusters = [
        start("west").await,
        start("east").await,
        start("north").await,
    ];
    let [west, east, north] = &clusters;
    for (namespace, name, peer) in [("orders", "east", east), ("secret", "north", north)] {
        west.connect(peer).await;
        peer.connect(west).await;
        register(west, namespace, &["west", name]).await;
        peers::start(&west.channel, namespace).await.unwrap();
    }
    clusters
}

async fn id_of(cluster: &Cluster, name: &str) -> String {
    let namespace = cluster.node.manager().get(&name.into()).await;
    namespace.unwrap().id.to_string()
}

fn code<T>(response: Result<T, Status>) -> Code {
    response.map_or_else(|status| status.code(), |_| Code::Ok)
}

fn status(receivers: &[&str]) -> Request<GetReplicationStatusRequest> {
    let mut request = Request::new(GetReplicationStatusRequest {
        remote_clusters: receivers.iter().map(ToString::to_string).collect(),
        by_namespace: true,
        include_peers: true,
        ..Default::default()
    });
    request
        .metadata_mut()
        .insert("meridian-include-writes", 1.into());
    request
}

#[tokio::test]
async fn the_status_of_a_peer_covers_only_its_own_link() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east, north] = three_clusters(folder.path()).await;
    let call = async |holder, to, receivers| {
        let mut client = Client::new(channel(folder.path(), holder, to).await);
        client.get_replication_status(status(receivers)).await
    };
    let forwarded = call("operator", &east, &[]).await.unwrap().into_inner();
    assert_eq!(forwarded.peers[0].error, "");
    assert!(!forwarded.peers[0].shards.is_empty());

    let whole = format!("{:?}", call("operator", &west, &[]).await.unwrap());
    let own = format!("{:?}", call("east", &west, &["east"]).await.unwrap());
    assert!(own.contains(&id_of(&west, "orders").await), "{own}");
    for hidden in ["north", &id_of(&west, "secret").await] {
        assert!(whole.contains(hidden) && !own.contains(hidden), "{own}");
    }
    assert_eq!(code(call("east", &west, &[]).await), DENIED);
    assert_eq!(code(call("east", &west, &["east", "north"]).await), DENIED);
    assert_eq!(code(call("north", &west, &["north"]).await), DENIED);
    assert_eq!(code(call("client", &east, &[]).await), DENIED);
    stop([west, east, north]).await;
}

#[tokio::test]
async fn a_peer_with_a_role_compares_only_its_own_copies() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east, north] = three_clusters(folder.path()).await;
    for (holder, name, to, reading, verifying) in [
        ("east", "orders", "east", Code::Ok, Code::Ok),
        ("east", "orders", "north", DENIED, Code::Ok),
        ("east", "secret", "east", DENIED, DENIED),
        ("north", "secret", "north", DENIED, DENIED),
        ("client", "orders", "east", DENIED, DENIED),
    ] {
        let case = format!("{holder}: {name} to {to}");
        let mut client = Client::new(channel(folder.path(), holder, &west).await);
        let list = ListUnreplicatedRequest {
            namespace_id: id_of(&west, name).await,
            remote_cluster: to.into(),
            here: false,
        };
        let all = ListUnreplicatedRequest {
            namespace_id: String::new(),
            ..list.clone()
        };
        assert_eq!(
            code(client.list_unreplicated(list).await),
            reading,
            "{case}"
        );
        assert_ne!(
            code(client.list_unreplicated(all).await),
            Code::Ok,
            "{case}"
        );
        for (send_again, expected) in [(false, reading), (true, DENIED)] {
            let compare = CheckCompletenessRequest {
                namespace: name.into(),
                to_cluster: to.into(),
                send_again,
                ..Default::default()
            };
            assert_eq!(
                code(client.check_completeness(compare).await),
                expected,
                "{case}"
            );
        }
        let verify = VerifyRequest {
            namespace: name.into(),
            local_only: true,
        };
        assert_eq!(code(client.verify(verify).await), verifying, "{case}");
    }

    // West does not forward a cluster's request under its own certificate.
    let mut client = Client::new(channel(folder.path(), "east", &west).await);
    let onward = CheckCompletenessRequest {
        namespace: "orders".into(),
        from_cluster: "east".into(),
        to_cluster: "east".into(),
        send_again: false,
    };
    assert_eq!(
        code(client.check_completeness(onward).await),
        Code::FailedPrecondition
    );
    stop([west, east, north]).await;
}

//! Who may change the active cluster of a namespace.

use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, replication::v1::NamespaceReplicationConfig,
    workflowservice::v1::UpdateNamespaceRequest,
};
use tonic::Code;

use crate::{
    authorization::{Issuer, options},
    cluster::{pair, settings, stop},
    nexus_access::by,
};

#[tokio::test]
async fn a_setting_reserves_failovers_for_cluster_admins() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (mut west, east) = pair(|_| {}).await;
    let failover = |to: &str| UpdateNamespaceRequest {
        namespace: "orders".into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: to.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let description = UpdateNamespaceRequest {
        namespace: "orders".into(),
        update_info: Some(UpdateNamespaceInfo {
            description: "new".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let default = vec![("orders:admin", failover("east"), Ok("east"))];
    let reserved = vec![
        (
            "orders:admin",
            failover("west"),
            Err(Code::PermissionDenied),
        ),
        ("orders:admin", description, Ok("east")),
        ("temporal-system:admin", failover("west"), Ok("west")),
    ];
    let setting = [("frontend.failoverRequiresClusterAdmin", "true")];
    for (values, calls) in [(&[][..], default), (&setting[..], reserved)] {
        west = west
            .restart(|config| {
                config.authorization = Some(options(&issuer, folder.path()));
                config.dynamic = settings(folder.path(), values);
            })
            .await;
        for (role, request, expected) in calls {
            let request = by(&issuer.with(&[role]), request);
            let updated = west.workflows().update_namespace(request).await;
            let active = updated.map(|r| {
                r.into_inner()
                    .replication_config
                    .unwrap()
                    .active_cluster_name
            });
            let active = active.as_deref().map_err(tonic::Status::code);
            assert_eq!(active, expected, "{role} {values:?}");
        }
    }
    stop([west, east]).await;
}

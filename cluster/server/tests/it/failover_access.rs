//! Who may change the active cluster of a namespace, or pause its replication.

use std::time::{Duration, SystemTime};

use proto_failover::meridian::failover::v1::PreflightRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo,
    replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    workflowservice::v1::{RegisterNamespaceRequest, UpdateNamespaceRequest},
};
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use proto_services::{
    WARNING_HEADER,
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
};
use tonic::Code;

use crate::{
    authorization::{Issuer, options},
    cluster::{pair, settings, stop, until},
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

#[tokio::test]
async fn a_pause_needs_a_cluster_admin_and_is_reported() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (west, east) = pair(|_| {}).await;
    let east = east
        .restart(|config| config.authorization = Some(options(&issuer, folder.path())))
        .await;
    let end = prost_types::Timestamp::from(SystemTime::now() + Duration::from_secs(500));
    let data = || {
        [(
            namespaces::REPLICATION_PAUSE_KEY.to_owned(),
            end.to_string(),
        )]
        .into()
    };
    let register = RegisterNamespaceRequest {
        namespace: "new".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        data: data(),
        ..Default::default()
    };
    let register = by(&issuer.with(&["new:admin"]), register);
    let refused = east.workflows().register_namespace(register).await;
    assert_eq!(refused.unwrap_err().code(), Code::PermissionDenied);
    let pause = UpdateNamespaceRequest {
        namespace: "orders".into(),
        update_info: Some(UpdateNamespaceInfo {
            data: data(),
            ..Default::default()
        }),
        ..Default::default()
    };
    for (role, expected) in [
        ("orders:admin", Err(Code::PermissionDenied)),
        ("temporal-system:admin", Ok(())),
        // The value is unchanged.
        ("orders:admin", Ok(())),
    ] {
        let request = by(&issuer.with(&[role]), pause.clone());
        let updated = east.workflows().update_namespace(request).await;
        assert_eq!(updated.map(drop).map_err(|s| s.code()), expected, "{role}");
    }

    let reader = issuer.with(&["temporal-system:read"]);
    let expected = format!("orders is paused until {end}");
    let mut extension = ReplicationExtensionServiceClient::new(east.channel.clone());
    let status =
        extension.get_replication_status(by(&reader, GetReplicationStatusRequest::default()));
    let status = status.await.unwrap();
    let mut warnings = status.metadata().get_all(WARNING_HEADER).iter();
    assert!(warnings.any(|line| line.to_str().unwrap().contains(&expected)));
    let preflight = PreflightRequest {
        namespace: "orders".into(),
        target_cluster: "east".into(),
        ..Default::default()
    };
    let mut failover = FailoverServiceClient::new(east.channel.clone());
    let report = format!(
        "{:?}",
        failover.preflight(by(&reader, preflight)).await.unwrap()
    );
    assert!(report.contains(&expected), "{report}");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_worker_reconnect_timeout_needs_a_cluster_admin() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (west, east) = pair(|_| {}).await;
    let east = east
        .restart(|config| config.authorization = Some(options(&issuer, folder.path())))
        .await;
    let request = UpdateNamespaceRequest {
        namespace: "orders".into(),
        update_info: Some(UpdateNamespaceInfo {
            data: [(namespaces::RECONNECT_TIMEOUT_KEY.into(), "off".into())].into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    for (role, expected) in [
        ("orders:admin", Err(Code::PermissionDenied)),
        ("temporal-system:admin", Ok(())),
    ] {
        let request = by(&issuer.with(&[role]), request.clone());
        let updated = east.workflows().update_namespace(request).await;
        assert_eq!(updated.map(drop).map_err(|e| e.code()), expected, "{role}");
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_tenant_can_neither_announce_a_failover_nor_undo_synchronous_replication() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (west, east) = pair(|_| {}).await;
    let update = |durability: &str, clusters: &[&str], active: &str| UpdateNamespaceRequest {
        namespace: "orders".into(),
        update_info: Some(UpdateNamespaceInfo {
            data: [(namespaces::DURABILITY_KEY.into(), durability.into())].into(),
            ..Default::default()
        }),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: active.into(),
            clusters: Vec::from_iter(clusters.iter().map(|name| ClusterReplicationConfig {
                cluster_name: (*name).into(),
                ..Default::default()
            })),
            ..Default::default()
        }),
        ..Default::default()
    };
    // Without its standby, the namespace stays in the phase in which no write waits.
    until("west knows the release of east", async || {
        let east = west.node.clusters().get(&"east".into());
        east.is_some_and(|east| east.release.is_some())
    })
    .await;
    stop([east]).await;
    let sync = update("sync", &[], "");
    west.workflows().update_namespace(sync).await.unwrap();
    let west = west
        .restart(|config| config.authorization = Some(options(&issuer, folder.path())))
        .await;

    let tenant = issuer.with(&["orders:admin"]);
    let mut announcement = by(&tenant, update("sync:west,east", &[], "east"));
    let headers = announcement.metadata_mut();
    headers.insert(cluster_rpc::origin::ANNOUNCED_VERSION_HEADER, 2.into());
    let denied = Err(Code::PermissionDenied);
    for (request, expected) in [
        (announcement, denied),
        (by(&tenant, update("async", &[], "")), denied),
        (by(&tenant, update("sync:west,east", &["west"], "")), denied),
        (
            by(&tenant, update("sync:west,east", &["west", "east"], "")),
            Ok(()),
        ),
    ] {
        let text = format!("{:?}", request.get_ref());
        let updated = west.workflows().update_namespace(request).await;
        assert_eq!(updated.map(drop).map_err(|e| e.code()), expected, "{text}");
    }
    stop([west]).await;
}

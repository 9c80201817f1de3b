//! The audit log, as an operator reads it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cluster_audit_entry::{Chain, Entry, Proof};
use futures::future::BoxFuture;
use proto_messages::{
    meridian::audit::v1::ListAuditEntriesRequest,
    temporal::api::{
        operatorservice::v1 as operator, replication::v1::NamespaceReplicationConfig,
        workflowservice::v1::UpdateNamespaceRequest,
    },
};
use proto_replication::{
    meridian::replication::v1::SwitchoverRequest,
    temporal::server::api::adminservice::v1::PurgeDlqMessagesRequest,
};
use proto_services::meridian::{
    audit::v1::audit_service_client::AuditServiceClient,
    replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
};
use scenarios_sim::test_env::simulate;
use schema_store::{
    Store,
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tonic::{Code, Request};

use crate::{
    authorization::{Issuer, authorized, call},
    cluster::{Cluster, pair, register, start, start_on, start_with_worker, stop, until},
};

/// Who asks, and why.
fn asked<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let headers = request.metadata_mut();
    headers.insert("meridian-identity", "ann@desk".parse().unwrap());
    headers.insert("meridian-reason", "west burns".parse().unwrap());
    request
}

/// All entries; a log that is not whole is no log.
pub async fn entries(cluster: &Cluster) -> Vec<Entry> {
    let mut client = AuditServiceClient::new(cluster.channel.clone());
    let read = client.list_audit_entries(ListAuditEntriesRequest::default());
    checked(&read.await.unwrap().into_inner().entries)
}

/// The same without a server.
pub async fn stored(store: &Store) -> Vec<Entry> {
    let records = store.audit.audit_read(0, usize::MAX).await.unwrap();
    let lines = records
        .iter()
        .map(|r| String::from_utf8(r.data.to_vec()).unwrap());
    checked(&lines.collect::<Vec<_>>())
}

fn checked(lines: &[String]) -> Vec<Entry> {
    let mut chain = Chain::default();
    let entries = lines.iter().map(|line| chain.add(line).unwrap()).collect();
    chain.end().unwrap();
    entries
}

fn only<'a>(entries: &'a [Entry], what: &str) -> (&'a Entry, &'a Entry) {
    let mut begun = entries.iter().filter(|e| e.what == what);
    let (Some(begun), None) = (begun.next(), begun.next()) else {
        panic!("{what}: {entries:#?}");
    };
    let ended = entries.iter().find(|e| e.ends == begun.id);
    (
        begun,
        ended.unwrap_or_else(|| panic!("{what}: {entries:#?}")),
    )
}

#[tokio::test]
async fn a_failover_is_told_in_both_clusters() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let to_east = UpdateNamespaceRequest {
        namespace: "orders".into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: "east".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let moved = west.workflows().update_namespace(asked(to_east)).await;
    moved.unwrap();
    east.pull(&west).await;

    let told = entries(&west).await;
    let (begun, ended) = only(&told, "UpdateNamespace");
    assert_eq!(
        (begun.who.as_str(), begun.proof, begun.why.as_str()),
        ("ann@desk", Proof::None, "west burns")
    );
    assert!(begun.from.starts_with("127.0.0.1:"), "{begun:?}");
    assert_eq!(begun.target, "orders");
    assert!(begun.before.starts_with("active in west of"), "{begun:?}");
    assert!(ended.after.starts_with("active in east of"), "{ended:?}");
    assert_eq!(ended.result, "done");
    only(&told, "RegisterNamespace");
    let (begun, ended) = only(&told, "AddOrUpdateRemoteCluster");
    assert_eq!(begun.target, east.address);
    assert!(ended.after.starts_with("east at"), "{ended:?}");

    // What it took over from the other one.
    let told = entries(&east).await;
    let taken: Vec<_> = told
        .iter()
        .filter(|e| e.what == "ReplicateNamespace")
        .collect();
    let [registered, moved] = taken[..] else {
        panic!("{told:#?}");
    };
    assert_eq!(
        (registered.proof, registered.before.as_str()),
        (Proof::Server, "")
    );
    assert_eq!(moved.why, "replicated from cluster west");
    assert!(moved.before.starts_with("active in west of"), "{moved:?}");
    stop([west, east]).await;
}

#[tokio::test]
async fn what_is_refused_changes_nothing_and_is_told() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let delete = operator::DeleteNamespaceRequest {
        namespace: "none".into(),
        ..Default::default()
    };
    let refused = west.operator().delete_namespace(delete).await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    let purge = PurgeDlqMessagesRequest {
        r#type: 2,
        ..Default::default()
    };
    west.admin().purge_dlq_messages(asked(purge)).await.unwrap();
    let told = entries(&west).await;
    let (_, refused) = only(&told, "DeleteNamespace");
    assert_eq!(
        refused.result,
        "InvalidArgument: namespace none is not found"
    );
    only(&told, "PurgeDLQMessages");
    stop([west]).await;
}

/// A store that takes no entries, as long as told.
struct NoEntries(AtomicBool);

impl Observer for NoEntries {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let is_refused = operation == "AppendAuditEntry" && self.0.load(Ordering::Relaxed);
        is_refused.then(|| -> BoxFuture<'static, Fate> { Box::pin(async { Fate::Refused }) })
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn without_its_entry_nothing_is_done() {
    simulate();
    let trouble = Arc::new(NoEntries(AtomicBool::new(false)));
    let store = observed(MemoryStore::new().store(), trouble.clone());
    let west = start_on("west", store).await;
    register(&west, "orders", &[]).await;
    trouble.0.store(true, Ordering::Relaxed);
    let delete = operator::DeleteNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let refused = west.operator().delete_namespace(delete.clone()).await;
    assert_eq!(refused.unwrap_err().code(), Code::Unavailable);
    let there = west.node.manager().get(&"orders".into()).await.unwrap();
    assert!(!there.is_deleted());
    trouble.0.store(false, Ordering::Relaxed);
    west.operator().delete_namespace(delete).await.unwrap();
    only(&entries(&west).await, "DeleteNamespace");
    stop([west]).await;
}

/// A store that never gets to a change of a namespace.
struct Hangs(tokio::sync::Notify);

impl Observer for Hangs {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        (operation == "UpdateNamespace").then(|| -> BoxFuture<'static, Fate> {
            self.0.notify_one();
            Box::pin(std::future::pending())
        })
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn a_kill_between_entry_and_action_leaves_the_entry_and_a_whole_log() {
    simulate();
    let (store, hangs) = (
        MemoryStore::new().store(),
        Arc::new(Hangs(Default::default())),
    );
    let west = start_on("west", observed(store.clone(), hangs.clone())).await;
    register(&west, "orders", &[]).await;
    let delete = operator::DeleteNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let mut operator = west.operator();
    tokio::select! {
        answer = operator.delete_namespace(asked(delete.clone())) => panic!("{answer:?}"),
        () = hangs.0.notified() => west.node.kill().await,
    }
    let west = start_on("west", store).await;
    west.operator().delete_namespace(delete).await.unwrap();
    let told = entries(&west).await;
    let deletions = told.iter().filter(|e| e.what == "DeleteNamespace");
    let ended =
        deletions.map(|begun| (begun.who.as_str(), told.iter().any(|e| e.ends == begun.id)));
    assert_eq!(ended.collect::<Vec<_>>(), [("ann@desk", false), ("", true)]);
    stop([west]).await;
}

#[tokio::test]
async fn the_log_outlives_its_cluster_as_far_as_others_may_know_it() {
    simulate();
    let west = start_with_worker("west", |_| {}).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "private", &[]).await;
    register(&west, "orders", &["west", "east"]).await;
    let switchover = SwitchoverRequest {
        namespace: "orders".into(),
        to_cluster: "east".into(),
        ..Default::default()
    };
    let mut extension = ReplicationExtensionServiceClient::new(west.channel.clone());
    let mut progress = extension
        .switchover(asked(switchover))
        .await
        .unwrap()
        .into_inner();
    while progress.message().await.unwrap().is_some() {}
    let copy = async || {
        let request = ListAuditEntriesRequest {
            copy_of: "west".into(),
            ..Default::default()
        };
        let page = AuditServiceClient::new(east.channel.clone())
            .list_audit_entries(request)
            .await;
        let lines = page.unwrap().into_inner().entries;
        lines
            .iter()
            .map(|line| Entry::parse(line).unwrap())
            .collect::<Vec<_>>()
    };
    until("the end of the switchover is copied", async || {
        let copy = copy().await;
        let begun = copy.iter().find(|e| e.what == "Switchover");
        begun.is_some_and(|begun| copy.iter().any(|e| e.ends == begun.id))
    })
    .await;
    let mut log = entries(&west).await;
    west.node.kill().await;
    log.retain(|entry| !entry.line().contains("private"));
    let copy = copy().await;
    assert_eq!(copy, log[..copy.len()]);
    assert_eq!(only(&copy, "Switchover").0.who, "ann@desk");
    stop([east]).await;
}

/// A refusal by the authorizer is counted, and told when the call would have administered something.
#[tokio::test]
async fn callers_without_permission_are_counted_and_told() {
    simulate();
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    let admin = "/temporal.server.api.adminservice.v1.AdminService";
    let workflows = "/temporal.api.workflowservice.v1.WorkflowService";
    let token = issuer.with(&["orders:write"]);
    for (path, token) in [
        (format!("{admin}/ListQueues"), Some(token.as_str())),
        (format!("{workflows}/ListNamespaces"), Some("Bearer none")),
        (format!("{workflows}/ListNamespaces"), None),
    ] {
        let refused = call(&west.channel, &path, token, &[]).await;
        assert_eq!(refused.code(), Code::PermissionDenied);
    }
    let metrics = west.node.metrics().text();
    for labels in [
        r#"{access="admin",reason="no_permission",scope="cluster""#,
        r#"{access="read",reason="bad_token",scope="cluster""#,
        r#"{access="read",reason="no_permission",scope="cluster""#,
    ] {
        let line = format!("service_errors_unauthorized{labels}");
        let counted = metrics.lines().find(|l| l.starts_with(&line));
        assert!(counted.is_some_and(|l| l.ends_with(" 1")), "{line}");
    }
    // The log is for administrators, and written in the background.
    let list = "/meridian.audit.v1.AuditService/ListAuditEntries";
    let refused = call(&west.channel, list, Some(&token), &[]).await;
    assert_eq!(refused.code(), Code::PermissionDenied);
    until("all is told", async || stored(&west.store).await.len() >= 4).await;
    let told = stored(&west.store).await;
    let told: Vec<_> = told
        .iter()
        .map(|e| (e.who.as_str(), e.proof, e.what.as_str()))
        .collect();
    assert_eq!(
        told,
        [
            ("server", Proof::Server, "ConfigureAuthorization"),
            ("server", Proof::Server, "ChangeTokenKeys"),
            ("ann", Proof::Token, "ListQueues"),
            ("ann", Proof::Token, "ListAuditEntries")
        ]
    );
    stop([west]).await;
}

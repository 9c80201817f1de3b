//! Conflicts between replicated and local Nexus endpoints, and the replication of callback keys.

use proto_ids::{FormatLevel, Release};

use namespaces::{KeyRequest, KeyRoles};

use super::*;

/// `orders` is shared by west and east, `billing` by west and north; `payroll` is local to west.
async fn three_clusters() -> [Cluster; 3] {
    let all = [
        start("west", 1).await,
        start("east", 2).await,
        start("north", 3).await,
    ];
    let [west, east, north] = &all;
    for (one, other) in [(west, east), (west, north), (east, north)] {
        one.clusters.upsert(described(other)).await.unwrap();
        other.clusters.upsert(described(one)).await.unwrap();
    }
    let billing = Registration {
        name: "billing".into(),
        clusters: vec!["west".into(), "north".into()],
        ..orders()
    };
    let payroll = Registration {
        name: "payroll".into(),
        is_global: false,
        clusters: Vec::new(),
        ..orders()
    };
    for namespace in [orders(), billing, payroll] {
        west.manager.register(namespace).await.unwrap();
    }
    pull(west, east, 0).await;
    pull(west, north, 0).await;
    all
}

fn spec(name: &str, namespace: &str) -> EndpointSpec {
    let worker = Worker {
        namespace: namespace.into(),
        task_queue: "q".into(),
    };
    EndpointSpec {
        name: name.into(),
        description: None,
        target: Some(EndpointTarget {
            variant: Some(Variant::Worker(worker)),
        }),
    }
}

impl Cluster {
    /// Creates or updates an endpoint.
    async fn put(&self, id: &str, name: &str, namespace: &str) {
        let wanted = match self.version(id).await {
            Some(version) => EndpointChange::Update(version, spec(name, namespace)),
            None => EndpointChange::Create(spec(name, namespace)),
        };
        self.manager.change_endpoint(id, &wanted).await.unwrap();
    }

    async fn delete(&self, id: &str) {
        let wanted = EndpointChange::Delete(self.version(id).await.unwrap());
        self.manager.change_endpoint(id, &wanted).await.unwrap();
    }

    async fn version(&self, id: &str) -> Option<i64> {
        let endpoints = self.manager.endpoints().await.unwrap();
        endpoints
            .all()
            .get(id)
            .map(|endpoint| endpoint.kept.version)
    }

    /// The namespace that gets the calls, as a newly started process resolves it.
    async fn target(&self, id: &str, name: &str) -> Option<String> {
        self.manager.settle_endpoints().await.unwrap();
        let registry = Registry::start(&self.store, Settings::new(), &self.tasks)
            .await
            .unwrap();
        let found = registry
            .endpoint(&self.clusters.current_name(), id, name)
            .await;
        match found.unwrap()?.1.target?.variant? {
            Variant::Worker(worker) => Some(worker.namespace),
            Variant::External(external) => Some(external.url),
        }
    }

    async fn stored(&self, name: &str) -> std::sync::Arc<namespaces::Namespace> {
        self.manager.get(&name.into()).await.unwrap()
    }

    async fn upgrade(&self) {
        self.upgrade_to(FormatLevel::V3).await;
    }

    async fn upgrade_to(&self, level: FormatLevel) {
        let raised = self.clusters.raise_format_level(async { Some(level) });
        raised.await.unwrap();
    }

    async fn change_keys(&self, request: KeyRequest) -> Result<(), Refusal> {
        let update = Update {
            data: request.to_data(),
            ..Default::default()
        };
        self.manager
            .update(&"orders".into(), update)
            .await
            .map(drop)
    }

    async fn learn_of_upgrade(&self, peer: &str) {
        let release = Some(Release::unannounced(FormatLevel::V3));
        self.clusters
            .record_release(&peer.into(), release)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_replicated_endpoint_does_not_take_the_name_of_an_unshared_one() {
    for home in ["payroll", "billing"] {
        let [west, east, _north] = three_clusters().await;
        west.put("9", "bank", home).await;
        east.put("1", "other", "orders").await;
        // Created with the name, updated, renamed away, and another one renamed to it.
        for (id, name) in [("2", "bank"), ("2", "bank"), ("2", "free"), ("1", "bank")] {
            east.put(id, name, "orders").await;
            pull(&east, &west, 0).await;
            assert_eq!(west.target("", "bank").await.unwrap(), home, "{id} {name}");
        }
        assert_eq!(west.target("", "free").await.unwrap(), "orders");
        // An operation that east scheduled keeps its endpoint after a failover.
        assert_eq!(west.target("1", "bank").await.unwrap(), "orders");
        assert_eq!(
            west.stored("orders").await.nexus_endpoints,
            east.stored("orders").await.nexus_endpoints
        );

        // The name does not fall to the peer while the operator replaces the endpoint.
        west.delete("9").await;
        east.put("1", "bank", "orders").await;
        pull(&east, &west, 0).await;
        assert_eq!(west.target("9", "bank").await, None);
        west.put("8", "bank", home).await;
        west.put("1", "bank", "orders").await;
        assert_eq!(west.target("", "bank").await.unwrap(), home);

        west.delete("8").await;
        west.put("1", "bank", "orders").await;
        assert_eq!(west.target("", "bank").await.unwrap(), "orders");
    }
}

#[tokio::test]
async fn a_peer_does_not_take_back_an_endpoint_that_moved_to_an_unshared_namespace() {
    for home in ["payroll", "billing"] {
        let [west, east, _north] = three_clusters().await;
        west.put("1", "bank", "orders").await;
        pull(&west, &east, 0).await;
        west.put("1", "bank", home).await;
        for _ in 0..2 {
            east.put("1", "bank", "orders").await;
            pull(&east, &west, 0).await;
            assert_eq!(west.target("1", "").await.unwrap(), home);
            assert_eq!(west.target("", "bank").await.unwrap(), home);
        }
        pull(&west, &east, 0).await;
        assert_eq!(
            west.stored("orders").await.nexus_endpoints,
            east.stored("orders").await.nexus_endpoints
        );
        if home == "payroll" {
            west.delete("1").await;
            east.put("1", "bank", "orders").await;
            pull(&east, &west, 0).await;
            assert_eq!(west.target("1", "bank").await, None);
        }
    }
}

#[tokio::test]
async fn concurrently_created_shared_endpoints_resolve_alike_in_both_clusters() {
    let [west, east, _north] = three_clusters().await;
    west.put("2", "bank", "orders").await;
    east.put("1", "bank", "orders").await;
    pull(&east, &west, 0).await;
    pull(&west, &east, 0).await;
    for cluster in [&west, &east] {
        let endpoints = cluster.manager.endpoints().await.unwrap();
        assert_eq!(endpoints.find("", "bank").unwrap().0, "1");
    }
}

#[tokio::test]
async fn callback_keys_appear_after_an_upgrade_and_reach_only_the_clusters_of_their_namespace() {
    let [west, east, north] = three_clusters().await;
    west.upgrade().await;
    west.manager.create_missing_callback_keys().await.unwrap();
    assert!(!west.stored("payroll").await.callback_keys.is_empty());
    assert!(
        west.stored("orders").await.callback_keys.is_empty(),
        "east does not sign yet"
    );

    // East drops this key, because it is still at level 2 when the message arrives.
    west.learn_of_upgrade("east").await;
    west.manager.create_missing_callback_keys().await.unwrap();
    let position = pull(&west, &east, 0).await;
    assert!(east.stored("orders").await.callback_keys.is_empty());
    east.upgrade().await;
    east.learn_of_upgrade("west").await;
    super::deletion::take_over(&east).await;
    east.manager.create_missing_callback_keys().await.unwrap();
    pull(&east, &west, 0).await;
    pull(&west, &east, position).await;
    let keys = west.stored("orders").await.callback_keys.clone();
    assert_eq!(keys.as_slice().len(), 2);
    assert_eq!(east.stored("orders").await.callback_keys, keys);

    let name = north.clusters.current_name();
    let pulled = west.outbox.pull(&name, None, 0, -1).await.unwrap();
    assert!(!pulled.replication_tasks.is_empty());
    for task in pulled.replication_tasks {
        let Some(Attributes::NamespaceTaskAttributes(namespace)) = task.attributes else {
            panic!("not a namespace message");
        };
        assert!(namespace.nexus_endpoints.unwrap().callback_keys.is_empty());
    }
}

#[tokio::test]
async fn rotations_in_both_clusters_converge_and_keep_both_keys_valid() {
    let [west, east, _north] = three_clusters().await;
    west.upgrade_to(FormatLevel::V6).await;
    east.upgrade_to(FormatLevel::V6).await;
    let refusal = west.change_keys(KeyRequest::Rotate).await.unwrap_err();
    assert!(refusal.to_string().contains("cluster east"), "{refusal}");
    for (cluster, peer) in [(&west, "east"), (&east, "west")] {
        let release = Some(Release::unannounced(FormatLevel::V6));
        let peer = peer.into();
        cluster
            .clusters
            .record_release(&peer, release)
            .await
            .unwrap();
    }
    let refusal = east.change_keys(KeyRequest::Rotate).await.unwrap_err();
    assert!(refusal.to_string().contains("active cluster"), "{refusal}");

    super::deletion::take_over(&east).await;
    for cluster in [&west, &east] {
        cluster.change_keys(KeyRequest::Rotate).await.unwrap();
    }
    for _ in 0..2 {
        pull(&west, &east, 0).await;
        pull(&east, &west, 0).await;
    }
    let (theirs, ours) = (west.stored("orders").await, east.stored("orders").await);
    assert_eq!(ours.callback_keys.as_slice().len(), 2);
    assert_eq!(ours.callback_keys, theirs.callback_keys);
    assert_eq!(ours.signing_key(), theirs.signing_key());
    assert!(KeyRoles::read(&ours.data).retired.is_empty());

    east.change_keys(KeyRequest::Retire).await.unwrap();
    pull(&east, &west, 0).await;
    assert_eq!(
        KeyRoles::read(&west.stored("orders").await.data)
            .retired
            .len(),
        1
    );
}

#[tokio::test]
async fn an_upgrade_does_not_revive_a_namespace_that_was_deleted_at_level_2() {
    let [west, east, _north] = three_clusters().await;
    let id = west.stored("orders").await.id.clone();
    west.manager.delete(&id, Duration::ZERO).await.unwrap();
    west.manager.remove(&id).await.unwrap();
    west.upgrade().await;
    east.upgrade().await;
    east.learn_of_upgrade("west").await;
    east.manager.create_missing_callback_keys().await.unwrap();
    pull(&east, &west, 0).await;
    assert!(west.manager.get(&"orders".into()).await.is_err());
}

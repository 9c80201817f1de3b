//! Two memory stores and one shard, in paused time. The tests act as the shard's owner.

use std::{sync::Arc, time::Duration};

use cluster_runtime::{Metrics, Settings, settings::Value};
use proto_ids::ShardId;
use schema_dual::{DualVisibility, NamedStore, OwnedStore, Owner};
use schema_store::{
    StoreError,
    memory::MemoryStore,
    namespace::NamespaceRecord,
    visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite},
};

const SHARD: ShardId = ShardId::new(1);

#[derive(Default)]
struct Cluster {
    main: MemoryStore,
    old: MemoryStore,
    new: MemoryStore,
}

impl Cluster {
    async fn with_row(run: &str) -> Self {
        let cluster = Self::default();
        put(&cluster.old, run).await;
        cluster.old.visibility_set_complete(SHARD).await.unwrap();
        cluster
    }

    /// A host that prefers to read from the secondary. An empty mode configures no secondary.
    async fn host(&self, mode: &str) -> DualVisibility {
        let named = |name: &str, store: &MemoryStore| NamedStore {
            name: name.into(),
            store: store.store().visibility,
        };
        let settings = Settings::of([
            (
                "system.secondaryVisibilityWritingMode",
                Value::Text(mode.into()),
            ),
            (
                "system.enableReadFromSecondaryVisibility",
                Value::Bool(true),
            ),
        ]);
        let secondary = (!mode.is_empty()).then(|| named("new", &self.new));
        DualVisibility::open(
            self.main.store(),
            named("old", &self.old),
            secondary,
            1,
            settings,
            &Metrics::new(),
        )
        .await
        .unwrap()
    }
}

async fn put(store: &dyn VisibilityStore, run: &str) {
    let record = VisibilityRecord {
        namespace_id: "ns".into(),
        run_id: run.into(),
        ..Default::default()
    };
    store
        .visibility_write(vec![VisibilityWrite::Put(record.into())])
        .await
        .unwrap();
}

async fn runs(store: &dyn VisibilityStore) -> String {
    let page = store
        .visibility_list(&"ns".into(), &Default::default(), 9, None)
        .await
        .unwrap();
    page.records.iter().map(|row| row.run_id.as_str()).collect()
}

async fn begins_fill(host: &DualVisibility) -> bool {
    let wait = tokio::time::timeout(Duration::from_secs(60), host.visibility_await_refill(SHARD));
    wait.await.map(Result::unwrap).is_ok()
}

async fn fill(host: &DualVisibility) {
    assert!(begins_fill(host).await);
    host.visibility_set_complete(SHARD).await.unwrap();
    assert!(!begins_fill(host).await);
}

#[tokio::test(start_paused = true)]
async fn the_only_complete_store_is_read_and_written_whatever_the_settings() {
    let cluster = Cluster::with_row("a").await;
    let host = cluster.host("on").await;
    put(&host, "b").await;
    assert_eq!(runs(&host).await, "ab");
    fill(&host).await;
    put(&host, "c").await;
    assert_eq!([runs(&host).await, runs(&cluster.old).await], ["bc", "ab"]);

    let host = cluster.host("off").await;
    put(&host, "d").await;
    assert_eq!(runs(&host).await, "bcd");
    fill(&host).await;
    assert_eq!(runs(&host).await, "abd");
}

#[tokio::test(start_paused = true)]
async fn a_fill_does_not_count_if_any_host_omitted_a_write() {
    for mode in ["off", ""] {
        let cluster = Cluster::with_row("a").await;
        let (host, other) = (cluster.host("dual").await, cluster.host(mode).await);
        assert!(begins_fill(&host).await);
        assert!(!begins_fill(&other).await);
        put(&other, "b").await;
        host.visibility_set_complete(SHARD).await.unwrap();
        assert_eq!(runs(&host).await, "ab", "{mode}");
        assert!(begins_fill(&host).await, "{mode}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_emptied_store_is_filled_again() {
    let mut cluster = Cluster::with_row("a").await;
    fill(&cluster.host("dual").await).await;
    cluster.new = MemoryStore::new();
    let host = cluster.host("dual").await;
    assert!(begins_fill(&host).await);
    assert_eq!(runs(&host).await, "a");
}

async fn with_namespace(cluster: Cluster) -> Cluster {
    let namespaces = cluster.main.store().namespace;
    let version = namespaces.namespace_version().await.unwrap();
    let record = NamespaceRecord {
        id: "ns".into(),
        name: "orders".into(),
        data: Default::default(),
        notification_version: version,
    };
    namespaces
        .namespace_create(record, version, None)
        .await
        .unwrap();
    cluster
}

#[tokio::test(start_paused = true)]
async fn the_rows_of_runs_that_a_rollback_lost_are_removed() {
    let cluster = with_namespace(Cluster::with_row("lost").await).await;
    let host = cluster.host("").await;
    let rollback = async {
        tokio::task::yield_now().await;
        assert_eq!(runs(&host).await, "lost");
        host.visibility_note_lost_runs().await.unwrap();
    };
    assert!(!tokio::join!(begins_fill(&host), rollback).0);
    assert_eq!(runs(&host).await, "");
}

#[tokio::test]
async fn a_store_serves_only_the_database_that_claimed_it() {
    let (index, west_database) = (MemoryStore::new(), MemoryStore::new());
    let open = async |database: &MemoryStore, cluster, id| {
        let owner = Owner::load(database, cluster, id).await.unwrap();
        OwnedStore::new(index.store().visibility, owner)
    };
    put(&open(&west_database, "west", "1").await, "a").await;
    let restored = open(&west_database, "west", "2").await;
    assert_eq!(runs(&restored).await, "a");

    let east = open(&MemoryStore::new(), "east", "3").await;
    let emptied = open(&MemoryStore::new(), "west", "4").await;
    for other in [&east, &emptied] {
        assert!(matches!(other.claim().await, Err(StoreError::Invalid(_))));
        let written = other.visibility_write(Vec::new()).await;
        assert!(matches!(written, Err(StoreError::Unavailable(text)) if text.contains("west")));
    }
    east.visibility_clear().await.unwrap_err();
    assert_eq!(runs(&index).await, "a");
    emptied.visibility_clear().await.unwrap();
    assert_eq!(runs(&emptied).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_stale_store_loses_the_rows_of_deleted_runs() {
    let cluster = with_namespace(Cluster::with_row("a").await).await;
    let host = cluster.host("dual").await;
    put(&host, "deleted").await;
    fill(&host).await;
    put(&cluster.host("off").await, "b").await;
    assert_eq!(runs(&cluster.new).await, "deleted");
    fill(&host).await;
    assert_eq!(runs(&host).await, "");
}

#[tokio::test]
async fn conforms() {
    schema_conformance::run_visibility(async || {
        let main = MemoryStore::new().store();
        let only = NamedStore {
            name: "only".into(),
            store: main.visibility.clone(),
        };
        Arc::new(
            DualVisibility::open(main, only, None, 4, Settings::new(), &Metrics::new())
                .await
                .unwrap(),
        ) as _
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_store_that_was_replaced_without_a_secondary_is_filled_on_its_return() {
    for was_recorded in [false, true] {
        let cluster = Cluster::with_row("a").await;
        if was_recorded {
            assert!(!begins_fill(&cluster.host("").await).await);
        }
        let new = NamedStore {
            name: "new".into(),
            store: cluster.new.store().visibility,
        };
        let host = DualVisibility::open(
            cluster.main.store(),
            new,
            None,
            1,
            Settings::new(),
            &Metrics::new(),
        )
        .await;
        fill(&host.unwrap()).await;
        fill(&cluster.host("").await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_emptied_beside_a_running_host_is_filled_again() {
    let cluster = Cluster::with_row("a").await;
    let host = cluster.host("dual").await;
    fill(&host).await;
    let empty = async { cluster.new.roll_back_to(&MemoryStore::new()) };
    assert!(tokio::join!(biased; begins_fill(&host), empty).0);
    assert_eq!(runs(&host).await, "a");
}

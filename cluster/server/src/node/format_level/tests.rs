//! Hosts of different levels on one store, in paused time.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use cluster_membership::{Member, Role, StoreContacts};
use cluster_runtime::{Env, Metrics};
use namespaces::rules::OwnCluster;
use proto_ids::{ClusterName, Release, Timestamp};
use schema_store::{
    Store, StoreError,
    cluster::{ClusterRecord, ClusterStore, MemberRecord},
    memory::MemoryStore,
};

use super::*;

struct Host {
    follower: Follower,
    contacts: Arc<StoreContacts>,
    member: Member,
}

fn level(number: u32) -> FormatLevel {
    FormatLevel::new(number).unwrap()
}

fn member(id: &str) -> Member {
    let address = ([127, 0, 0, 1], 1).into();
    Member {
        id: id.to_owned(),
        gossip: address,
        roles: vec![(Role::History, address)],
        incarnation: 1,
    }
}

/// A host that has read the directory but not announced itself. A new cluster starts at level 3.
async fn host(store: &Store, id: &str, supported: u32, settings: Settings) -> Host {
    let env = Env::system().with_release(Release {
        format_level: level(supported),
        ..Release::current("")
    });
    let own = OwnCluster {
        name: "west".into(),
        initial_failover_version: 1,
        failover_version_increment: 10,
        shard_count: 1,
        format_level: Some(level(3)),
        ..Default::default()
    };
    let (directory, tasks) = (store.cluster.clone(), Tasks::new(id));
    let clusters = Clusters::start(&own, directory, settings.clone(), &env.random, &tasks).await;
    let contacts = Arc::new(StoreContacts::new(store.cluster.clone(), env.clone()));
    let membership = Membership::alone(member(id));
    let follower = Follower {
        clusters: clusters.unwrap(),
        roster: Roster::new(membership, env.release, Some(contacts.clone())),
        settings,
        supported: level(supported),
        gauge: Metrics::new().gauge("level", "The level."),
    };
    Host {
        follower,
        contacts,
        member: member(id),
    }
}

async fn admitted(store: &Store, id: &str, supported: u32) -> Host {
    let host = host(store, id, supported, Settings::new()).await;
    host.admit().await.unwrap();
    host
}

impl Host {
    async fn admit(&self) -> Result<(), namespaces::Refusal> {
        let rank = Membership::alone(self.member.clone()).rank(&[]);
        self.contacts.announce(&self.member, rank).await.unwrap();
        let follower = &self.follower;
        follower.clusters.admit_host(follower.supported).await
    }

    /// Follows the level for `time`, and returns it.
    async fn level_after(&self, time: Duration) -> u32 {
        let followed = tokio::time::timeout(time, self.follower.follow()).await;
        followed.expect_err("the host keeps running");
        self.follower.clusters.format_level().get()
    }
}

#[tokio::test(start_paused = true)]
async fn level_rises_after_the_last_old_host_has_drained() {
    let store = MemoryStore::new().store();
    let old = admitted(&store, "old", 3).await;
    let new = admitted(&store, "new", 4).await;
    assert_eq!(new.level_after(RAISE_AFTER * 10).await, 3);
    // Until the level rises, a rollback is possible.
    let rolled_back = admitted(&store, "rolled-back", 3).await;
    for host in [old, rolled_back] {
        host.contacts.withdraw(&host.member).await.unwrap();
    }
    assert_eq!(new.level_after(STOP_WITHIN).await, 3);
    assert_eq!(new.level_after(RAISE_AFTER * 2).await, 4);
    assert_eq!(new.follower.gauge.get(), 4);

    let late = host(&store, "late", 3, Settings::new()).await;
    let refusal = late.admit().await.unwrap_err().to_string();
    assert!(refusal.contains("is at format level 4"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn host_without_an_announcement_blocks_the_raise() {
    let store = MemoryStore::new().store();
    let new = admitted(&store, "new", 4).await;
    let row = MemberRecord {
        id: "0.2.0".to_owned(),
        data: member("0.2.0").encode(),
        seen_at: Timestamp::MAX,
    };
    store.cluster.member_put(row).await.unwrap();
    assert_eq!(new.level_after(RAISE_AFTER * 10).await, 3);
}

#[tokio::test(start_paused = true)]
async fn setting_limits_the_raise_and_never_lowers_the_level() {
    for (limit, expected) in [(1, 3), (3, 3), (4, 4), (9, 5), (0, 5)] {
        let store = MemoryStore::new().store();
        let settings = Settings::of([("system.maxFormatLevel", limit)]);
        let new = host(&store, "new", 5, settings).await;
        new.admit().await.unwrap();
        assert_eq!(new.level_after(RAISE_AFTER * 2).await, expected, "{limit}");
    }
}

#[tokio::test(start_paused = true)]
async fn old_host_that_starts_during_a_raise_cancels_it() {
    let store = MemoryStore::new().store();
    let new = admitted(&store, "new", 4).await;
    let old = host(&store, "old", 3, Settings::new()).await;
    let outdated = async {
        let next = new.follower.next_level().await;
        assert_eq!(next, Some(level(4)));
        old.admit().await.unwrap();
        next
    };
    let clusters = &new.follower.clusters;
    clusters.raise_format_level(outdated).await.unwrap();
    assert_eq!(clusters.format_level(), level(3));
}

#[tokio::test(start_paused = true)]
async fn host_that_the_level_has_passed_stops() {
    let store = MemoryStore::new().store();
    let frozen = admitted(&store, "frozen", 3).await;
    let new = admitted(&store, "new", 4).await;
    store.cluster.member_delete("frozen").await.unwrap();
    assert_eq!(new.level_after(RAISE_AFTER * 2).await, 4);
    let stopped = tokio::time::timeout(RAISE_AFTER, frozen.follower.follow()).await;
    let refusal = stopped.expect("the host stops").to_string();
    assert!(refusal.contains("supports levels up to 3"), "{refusal}");
}

/// A store whose next member read and next cluster write never return, as on a silent connection.
struct HangsOnce {
    inner: Arc<dyn ClusterStore>,
    read: AtomicBool,
    write: AtomicBool,
}

async fn hang_if(is_armed: &AtomicBool) {
    if is_armed.swap(false, Ordering::SeqCst) {
        std::future::pending::<()>().await;
    }
}

#[async_trait::async_trait]
impl ClusterStore for HangsOnce {
    async fn cluster_list(&self) -> Result<Vec<ClusterRecord>, StoreError> {
        self.inner.cluster_list().await
    }

    async fn cluster_put(&self, record: ClusterRecord) -> Result<(), StoreError> {
        hang_if(&self.write).await;
        self.inner.cluster_put(record).await
    }

    async fn cluster_delete(&self, name: &ClusterName) -> Result<(), StoreError> {
        self.inner.cluster_delete(name).await
    }

    async fn member_put(&self, record: MemberRecord) -> Result<(), StoreError> {
        self.inner.member_put(record).await
    }

    async fn member_list(&self, since: Timestamp) -> Result<Vec<MemberRecord>, StoreError> {
        hang_if(&self.read).await;
        self.inner.member_list(since).await
    }

    async fn member_delete(&self, id: &str) -> Result<(), StoreError> {
        self.inner.member_delete(id).await
    }
}

#[tokio::test(start_paused = true)]
async fn level_rises_after_store_calls_that_never_return() {
    let mut store = MemoryStore::new().store();
    let hangs = Arc::new(HangsOnce {
        inner: store.cluster.clone(),
        read: AtomicBool::new(false),
        write: AtomicBool::new(false),
    });
    store.cluster = hangs.clone();
    let new = admitted(&store, "new", 4).await;
    hangs.read.store(true, Ordering::SeqCst);
    hangs.write.store(true, Ordering::SeqCst);
    assert_eq!(new.level_after(RAISE_AFTER * 4).await, 4);
}

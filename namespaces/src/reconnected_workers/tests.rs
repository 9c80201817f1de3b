use cluster_runtime::clock::ManualClock;
use schema_store::memory::MemoryStore;

use super::*;
use crate::ReconnectTimeout;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The store and the clock of one cluster.
struct World {
    store: Arc<dyn RecordStore>,
    clock: Arc<ManualClock>,
}

/// A host with its view of the namespace.
struct Host {
    workers: ReconnectedWorkers,
    namespace: Namespace,
    window: ReconnectWindow,
}

impl World {
    fn new() -> Self {
        Self {
            store: MemoryStore::new().store().record,
            clock: ManualClock::new(1_000_000_000_000),
        }
    }

    fn host(&self, failover_version: i64) -> Host {
        Host {
            workers: ReconnectedWorkers::new(self.store.clone(), self.clock.clone()),
            namespace: Namespace {
                id: "orders".into(),
                notification_version: failover_version,
                ..Default::default()
            },
            window: ReconnectWindow {
                failover_version: failover_version.into(),
                timeout: ReconnectTimeout {
                    duration: TIMEOUT,
                    revision: 0,
                },
            },
        }
    }
}

impl Host {
    async fn add(&self, identity: &str) -> Result<(), StoreError> {
        self.workers
            .add(&self.namespace, self.window, identity)
            .await
    }

    async fn state(&self, identity: &str) -> WorkerState {
        let state = (self.workers).state(&self.namespace, self.window, identity, Timestamp::ZERO);
        state.await.unwrap()
    }
}

#[tokio::test]
async fn a_worker_is_lost_only_if_no_frontend_recorded_it_before_the_deadline() {
    let world = World::new();
    let history = world.host(2);
    assert_eq!(history.state("late").await, WorkerState::Awaited(TIMEOUT));
    world.host(2).add("early").await.unwrap();
    world.clock.advance(TIMEOUT - Duration::from_nanos(1));
    world.host(2).add("late").await.unwrap();
    assert!(matches!(
        history.state("dead").await,
        WorkerState::Awaited(_)
    ));

    world.clock.advance(Duration::from_nanos(1));
    for host in [history, world.host(2)] {
        assert_eq!(host.state("early").await, WorkerState::Reconnected);
        assert_eq!(host.state("late").await, WorkerState::Reconnected);
        assert_eq!(host.state("dead").await, WorkerState::Lost);
    }
}

#[tokio::test]
async fn a_frontend_that_starts_after_the_window_writes_nothing() {
    let world = World::new();
    world.host(2).add("early").await.unwrap();
    let before = world.store.record_get(COLLECTION, "orders").await.unwrap();
    world.clock.advance(TIMEOUT + CLOCK_SKEW_MAX * 2);
    world.host(2).add("deployed-later").await.unwrap();
    let after = world.store.record_get(COLLECTION, "orders").await.unwrap();
    assert_eq!(after, before);
}

#[tokio::test]
async fn the_next_takeover_starts_empty_and_an_outdated_host_cannot_undo_it() {
    let world = World::new();
    world.host(2).add("first").await.unwrap();
    world.host(12).add("second").await.unwrap();
    assert!(world.host(2).add("outdated").await.is_err());
    world.clock.advance(TIMEOUT);
    assert_eq!(world.host(12).state("first").await, WorkerState::Lost);
    assert_eq!(
        world.host(12).state("second").await,
        WorkerState::Reconnected
    );
}

#[tokio::test]
async fn a_full_record_loses_no_worker() {
    for (count, expected) in [
        (IDENTITIES_MAX - 1, WorkerState::Lost),
        (IDENTITIES_MAX + 1, WorkerState::Reconnected),
    ] {
        let world = World::new();
        let host = world.host(2);
        let identities = (0..count as u64).collect();
        let merged = (host.workers).merge(&host.namespace, host.window, &identities);
        assert!(merged.await.unwrap().identities.len() <= IDENTITIES_MAX);
        world.clock.advance(TIMEOUT);
        assert_eq!(host.state("unlisted").await, expected);
    }
}

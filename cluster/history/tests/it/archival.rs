//! Archival in simulated time, with a failure or a crash at each call to the object store.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_archive::{
    ArchiveError, ArchivedHistory, Archives, Backlog, HistoryPage, HistoryWriter, Listing,
    Location, ObjectStore, Order, Policy, Providers, VisibilityArchive,
};
use parking_lot::Mutex;
use proto_ids::RunKey;
use proto_messages::{
    Wire,
    temporal::api::history::v1::{History, HistoryEvent},
};
use tokio::{sync::Notify, time::sleep};

use crate::world::*;

const RETENTION: Duration = Duration::from_secs(60);
const URIS: [&str; 2] = ["s3://bucket/a", "gs://bucket/a"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Refused,
    ResponseLost,
    Hangs,
    /// Acknowledges writes and stores nothing.
    Forgets,
}

#[derive(Default)]
struct Bucket {
    objects: Mutex<BTreeMap<String, Bytes>>,
    /// The fault, and the number of calls that succeed before it.
    fault: Mutex<Option<(Fault, usize)>>,
    failed: Notify,
    read_latency: Mutex<Option<Duration>>,
    /// The number of slow reads in flight, and its maximum.
    reads: Mutex<(usize, usize)>,
}

impl Bucket {
    async fn call<T>(
        &self,
        effect: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T,
    ) -> Result<T, ArchiveError> {
        let fault = self.fault.lock().as_mut().and_then(|(fault, left)| {
            (std::mem::replace(left, left.saturating_sub(1)) == 0).then_some(*fault)
        });
        let Some(fault) = fault else {
            return Ok(effect(&mut self.objects.lock()));
        };
        self.failed.notify_one();
        match fault {
            Fault::Refused => {}
            Fault::ResponseLost => drop(effect(&mut self.objects.lock())),
            Fault::Hangs => std::future::pending().await,
            Fault::Forgets => return Ok(effect(&mut BTreeMap::new())),
        }
        Err(ArchiveError::Unavailable("injected".into()))
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put(&self, _: &str, key: &str, data: Bytes) -> Result<(), ArchiveError> {
        self.call(|objects| drop(objects.insert(key.into(), data)))
            .await
    }

    async fn get(&self, _: &str, key: &str) -> Result<Option<Bytes>, ArchiveError> {
        let latency = *self.read_latency.lock();
        if let Some(latency) = latency {
            {
                let (in_flight, peak) = &mut *self.reads.lock();
                *in_flight += 1;
                *peak = (*peak).max(*in_flight);
            }
            sleep(latency).await;
            self.reads.lock().0 -= 1;
        }
        self.call(|objects| objects.get(key).cloned()).await
    }

    async fn delete(&self, _: &str, key: &str) -> Result<(), ArchiveError> {
        self.call(|objects| drop(objects.remove(key))).await
    }

    async fn list(
        &self,
        _: &str,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Listing, ArchiveError> {
        let mut names: Vec<_> = self
            .call(|objects| objects.keys().cloned().collect())
            .await?;
        names.retain(|key| key.starts_with(prefix) && after < Some(key.as_str()));
        // Short pages make every reader continue.
        let is_truncated = 1 < names.len();
        names.truncate(1);
        Ok(Listing {
            names,
            is_truncated,
        })
    }
}

/// A host with one run that has just closed.
struct Case {
    world: World,
    bucket: Arc<Bucket>,
    location: Location,
    run: RunKey,
    events: Vec<HistoryEvent>,
}

impl Case {
    /// An input of this size fills a part.
    const TWO_PARTS: usize = 1_600_000;

    async fn new(uri: &str, input_bytes: usize, fault: Option<(Fault, usize)>) -> Self {
        let bucket = Arc::new(Bucket {
            fault: fault.into(),
            ..Bucket::default()
        });
        let providers = Providers {
            file: None,
            s3: Some(Ok(bucket.clone())),
            gcs: Some(Ok(bucket.clone())),
        };
        let location = providers.open(uri).unwrap();
        let policy = Policy {
            is_enabled: true,
            is_readable: true,
            is_default: true,
            default_uri: uri.into(),
            providers,
            ..Policy::default()
        };
        let world = World::archiving(Archives {
            history: policy.clone(),
            visibility: policy,
        })
        .await;
        world.retain_for(RETENTION);
        let mut request = start_request("w");
        request.input = payloads(&"x".repeat(input_bytes));
        let run_id = world.start_with(request).await.unwrap().run_id;
        world
            .complete(&world.poll().await, complete_workflow("done"))
            .await
            .unwrap();
        let events = world.events("w", &run_id).await;
        Self {
            world,
            bucket,
            location,
            run: RunKey::new(NS, "w", run_id),
            events,
        }
    }

    async fn is_in_database(&self) -> bool {
        let shard = self
            .world
            .shards
            .for_workflow(&self.run.namespace_id, &self.run.workflow_id)
            .await
            .unwrap();
        shard.runs(None, 10).await.unwrap().contains(&self.run)
    }

    fn backlog(&self) -> Backlog {
        Backlog::new(self.world.store.store().record)
    }

    async fn archived_events(&self, order: Order) -> Result<Vec<HistoryEvent>, ArchiveError> {
        let (mut events, mut token) = (Vec::new(), Bytes::new());
        loop {
            let page = HistoryPage::read(&self.location, &self.run, order, 2, &token)
                .await?
                .unwrap_or_default();
            events.extend(page.events);
            token = page.next_page_token;
            if token.is_empty() {
                return Ok(events);
            }
        }
    }

    /// Ends the fault, and expects the run to move from the database to the archive.
    async fn expect_moved(&self) {
        *self.bucket.fault.lock() = None;
        sleep(2 * RETENTION).await;
        assert!(!self.is_in_database().await);
        assert!(self.archived_events(Order::Forward).await.unwrap() == self.events);
        let visibility = VisibilityArchive {
            location: &self.location,
            namespace: &self.world.namespace(),
        };
        assert_eq!(visibility.list("", 10, &[]).await.unwrap().records.len(), 1);
        assert!(self.backlog().namespaces().await.unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_at_any_call_loses_no_history() {
    for (fault, uri, input_bytes) in [
        (Fault::Refused, URIS[0], 1),
        (Fault::ResponseLost, URIS[0], 1),
        (Fault::Hangs, URIS[1], Case::TWO_PARTS),
    ] {
        for step in 0.. {
            let mut case = Case::new(uri, input_bytes, Some((fault, step))).await;
            if tokio::time::timeout(2 * RETENTION, case.bucket.failed.notified())
                .await
                .is_err()
            {
                assert!(5 < step, "only {step} calls");
                break;
            }
            sleep(2 * RETENTION).await;
            assert!(case.is_in_database().await, "{fault:?} at call {step}");
            if fault == Fault::Hangs {
                case.world = case.world.crash().await;
            }
            case.expect_moved().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_archive_is_refused_by_readers_and_rewritten_before_the_deletion() {
    for (uri, last_part) in URIS.into_iter().zip(["/1/1", "_1_1.history"]) {
        let case = Case::new(uri, Case::TWO_PARTS, None).await;
        sleep(RETENTION / 2).await;
        assert!(
            case.archived_events(Order::Reverse)
                .await
                .unwrap()
                .iter()
                .rev()
                .eq(&case.events)
        );
        case.bucket
            .objects
            .lock()
            .retain(|key, _| !key.ends_with(last_part));
        assert!(matches!(
            case.archived_events(Order::Forward).await,
            Err(ArchiveError::Damaged(_))
        ));
        case.expect_moved().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_history_that_another_database_has_archived_is_kept_when_it_is_replaced() {
    let case = Case::new(URIS[0], 1, None).await;
    sleep(RETENTION / 2).await;
    let mut other_end = case.events.clone();
    other_end
        .last_mut()
        .unwrap()
        .event_time
        .as_mut()
        .unwrap()
        .seconds += 1;
    let history = ArchivedHistory::find(&case.location, &case.run).await;
    let mut writer = HistoryWriter::new(history.unwrap().unwrap(), "orders");
    writer
        .push(History { events: other_end }.to_wire())
        .await
        .unwrap();
    writer.finish().await.unwrap();
    let objects = case.bucket.objects.lock().clone();

    case.expect_moved().await;

    let kept = case.bucket.objects.lock().clone();
    assert!(
        objects
            .values()
            .all(|data| kept.values().any(|it| it == data))
    );
}

#[tokio::test(start_paused = true)]
async fn a_standby_keeps_a_run_whose_archive_cannot_be_read_back() {
    let case = Case::new(URIS[0], 1, Some((Fault::Forgets, 0))).await;
    case.world.fail_over("there", 2);
    sleep(2 * RETENTION).await;
    assert!(case.is_in_database().await);
    let (_, error) = case
        .backlog()
        .first_failure(&NS.into())
        .await
        .unwrap()
        .unwrap();
    assert!(error.contains("read back"), "{error}");
    case.expect_moved().await;
}

#[tokio::test(start_paused = true)]
async fn disabling_archival_releases_expired_runs() {
    let case = Case::new(URIS[0], 1, Some((Fault::Refused, 0))).await;
    sleep(2 * RETENTION).await;
    case.world.set_archival(Default::default());
    sleep(RETENTION).await;
    assert!(!case.is_in_database().await);
    assert!(case.backlog().namespaces().await.unwrap().is_empty());
}

/// A deletion removes the events first, so a crash can leave a run without them.
#[tokio::test(start_paused = true)]
async fn an_archived_run_is_deleted_without_reading_its_events() {
    let mut case = Case::new(URIS[0], 1, None).await;
    sleep(RETENTION / 2).await;
    case.world = case.world.crash().await;
    case.world.reads.hold(true);
    case.expect_moved().await;
}

#[tokio::test(start_paused = true)]
async fn an_unconfigured_cluster_keeps_runs_that_need_archiving() {
    let configured = Case::new(URIS[0], 1, None).await;
    let world = World::in_paused_time().await;
    world.set_archival(configured.world.namespace().archival);
    world.retain_for(RETENTION);
    world.start("w").await;
    world
        .complete(&world.poll().await, complete_workflow(""))
        .await
        .unwrap();
    sleep(2 * RETENTION).await;
    world.describe("w").await.unwrap();
    let backlog = Backlog::new(world.store.store().record);
    let (_, cause) = backlog.first_failure(&NS.into()).await.unwrap().unwrap();
    assert!(cause.contains("not configured"), "{cause}");

    world.set_archival(Default::default());
    sleep(RETENTION).await;
    world.describe("w").await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_damaged_record_does_not_hide_the_others() {
    let case = Case::new(URIS[0], 1, None).await;
    case.expect_moved().await;
    let objects = case.bucket.objects.lock().clone();
    let other_run = |name: String| name.replace(case.run.run_id.as_str(), NS);
    let damaged = objects
        .into_keys()
        .map(|name| (other_run(name), "{".into()));
    case.bucket.objects.lock().extend(damaged);
    case.expect_moved().await;
}

#[tokio::test(start_paused = true)]
async fn concurrency_is_limited_by_the_setting_by_memory_and_during_an_outage() {
    let outage = Some((Fault::Refused, 0));
    for (runs, input_bytes, fault, expected) in [
        (400, 1, None, 128..=128),
        (400, 1, outage, 64..=64),
        // 64 MiB hold 41 of them, and the case's own small run may be in flight too.
        (50, Case::TWO_PARTS, outage, 41..=42),
    ] {
        let case = Case::new(URIS[0], 1, outage).await;
        let world = &case.world;
        for number in 0..runs {
            let mut request = start_request(&format!("w{number}"));
            request.input = payloads(&"x".repeat(input_bytes));
            world.start_with(request).await.unwrap();
            let task = world.poll().await;
            world.complete(&task, complete_workflow("")).await.unwrap();
        }
        *case.bucket.read_latency.lock() = Some(Duration::from_millis(50));
        *case.bucket.fault.lock() = fault;
        sleep(RETENTION / 2).await;
        let peak = case.bucket.reads.lock().1;
        assert!(expected.contains(&peak), "{peak} of {runs}, {fault:?}");
        let is_drained = case.backlog().namespaces().await.unwrap().is_empty();
        assert_eq!(is_drained, fault.is_none());
    }
}

use cluster_runtime::ManualClock;
use proto_messages::temporal::api::{
    enums::v1::RateLimitSource,
    taskqueue::v1::{RateLimit, RateLimitConfig},
};

use super::*;

fn queue(sticky: bool) -> Arc<Queue> {
    queue_at(ManualClock::new(1_000_000_000), sticky)
}

fn queue_at(clock: Arc<ManualClock>, sticky: bool) -> Arc<Queue> {
    let key = TaskQueueKey {
        namespace_id: "ns".into(),
        name: "q".into(),
        kind: 1,
    };
    let overload = Overload::default();
    Arc::new(Queue::new(
        key,
        if sticky { Part::Sticky } else { Part::Root },
        clock,
        &overload,
        "q",
        Default::default(),
    ))
}

fn volatile() -> Waiting {
    Waiting::new(Default::default(), Origin::Volatile)
}

#[tokio::test(start_paused = true)]
async fn waiting_for_a_rate_takes_one_timer_however_many_wait() {
    let queue = queue(false);
    let _first = queue.poll("", "", "worker", Some(0.001));
    queue.offer_volatile(volatile());
    let timers = || {
        tokio::runtime::Handle::current()
            .metrics()
            .num_alive_tasks()
    };
    let before = timers();
    let mut parked = Vec::new();
    for _ in 0..100 {
        queue.offer_volatile(volatile());
        parked.push(queue.poll("", "", "worker", Some(0.001)));
    }
    assert!(timers() <= before + 1, "{} timers", timers() - before);
    // The worker that polled last says how fast they go.
    let _last = queue.poll("", "", "worker", None);
    assert_eq!(queue.effective_limit().1, RateLimitSource::System);
    assert!(!queue.offer_volatile(volatile()), "all are handed out");
}

#[tokio::test]
async fn what_operators_configure_goes_before_what_workers_want() {
    let queue = queue(false);
    let config = |requests_per_second| TaskQueueConfig {
        queue_rate_limit: Some(RateLimitConfig {
            rate_limit: Some(RateLimit {
                requests_per_second,
            }),
            metadata: None,
        }),
        ..Default::default()
    };
    queue.configure(Some(config(0.0)));
    let (_, mut task) = queue.poll("", "", "worker", Some(1_000.0));
    assert!(queue.offer_volatile(volatile()), "nothing passes");
    assert_eq!(queue.effective_limit(), (0.0, RateLimitSource::Api));
    assert!(task.try_recv().is_err());
    queue.configure(None);
    assert!(task.try_recv().is_ok());
    assert_eq!(queue.effective_limit(), (1_000.0, RateLimitSource::Worker));
}

/// Which is why its rate holds however many partitions there are.
#[tokio::test]
async fn a_queue_with_a_rate_asks_for_no_partitions() {
    let queue = queue(false);
    let _free = queue.poll("", "", "worker", None);
    assert!(queue.flows_freely(0.0));
    let _limited = queue.poll("", "", "worker", Some(10.0));
    assert!(!queue.flows_freely(0.0));
}

#[test]
fn a_sticky_queue_takes_no_more_than_its_limit() {
    let queue = queue(true);
    for _ in 0..VOLATILE_LIMIT {
        assert!(!queue.is_full());
        queue.offer_volatile(volatile());
    }
    assert!(queue.is_full());
}

/// Tasks that wait ask for more polls, and a poll that waited for less; a task that was taken at once, for nothing.
#[tokio::test]
async fn a_distant_poll_gets_a_task_only_if_no_near_poll_waits() {
    let queue = queue_at(ManualClock::new(1_000_000_000), false);
    let distant = Worker {
        is_distant: true,
        ..Worker::from("distant")
    };
    let (_, mut distant) = queue.poll("", "", distant, None);
    let (_, mut near) = queue.poll("", "", "near", None);
    queue.offer_volatile(volatile());
    near.try_recv().unwrap().done();
    assert!(distant.try_recv().is_err());
    queue.offer_volatile(volatile());
    distant.try_recv().unwrap().done();
}

#[tokio::test]
async fn a_poll_learns_whether_more_or_fewer_are_needed() {
    let clock = ManualClock::new(1_000_000_000);
    let queue = queue_at(clock.clone(), false);
    let settings = cluster_runtime::Settings::new();
    let add = || {
        let mut task = volatile();
        let now = Timestamp::from_nanos(cluster_runtime::Clock::now_nanos(&*clock));
        task.request.created_time = Some(proto_messages::time::to_proto(now));
        queue.offer_volatile(task);
    };
    let poll = || queue.poll("", "", "worker", None).1;
    let advised = async |task: oneshot::Receiver<Assigned>| {
        let task = task.await.expect("a task");
        let advice = task.advice(&settings);
        task.done();
        advice.map(|advice| advice.poll_request_delta_suggestion)
    };
    let waits = poll();
    add();
    assert_eq!(advised(waits).await, None);
    let waits = poll();
    clock.advance(Duration::from_secs(2));
    add();
    assert_eq!(advised(waits).await, Some(-1));
    add();
    add();
    clock.advance(Duration::from_millis(300));
    assert_eq!(advised(poll()).await, Some(1));
}

/// Its caller knows it by its first place in the line, and would wait for the next poll, which a standby never has.
#[tokio::test]
async fn a_held_task_whose_poll_goes_away_returns_to_its_caller() {
    let queue = queue(false);
    let poll = queue.poll("", "", "worker", None);
    let (caller, mut fate) = oneshot::channel();
    queue
        .offer(Waiting::new(Default::default(), Origin::Held(caller)))
        .unwrap();
    drop(poll);
    assert!(matches!(fate.try_recv(), Ok(Fate::Again(_))));
    assert_eq!(queue.backlog_count(), 0);
}

pub(super) fn root_with(range: RangeId) -> Arc<Queue> {
    let key = queue(false).key.clone();
    let clock = ManualClock::new(1_000_000_000);
    Arc::new(Queue::new(
        key,
        Part::Root,
        clock,
        &Overload::default(),
        "q",
        range,
    ))
}

#[tokio::test]
async fn a_backlog_is_trimmed_only_when_it_had_tasks() {
    let store = schema_store::memory::MemoryStore::new().store().task_queue;
    let queue = root_with(RangeId::new(2));
    assert!(queue.wants_read(), "an earlier owner may have left some");
    queue.refill(store.as_ref()).await.unwrap();
    let deleted = queue.delete_finished(store.as_ref()).await;
    deleted.expect("the store, which would refuse this range, is not called");
    assert!(!queue.is_at_rest(), "it was never counted");
    assert_eq!(queue.count_anew(), (0, 0));
    assert!(queue.is_at_rest());

    let position = queue.take_position(&Default::default(), None).unwrap();
    queue.appended(position, Default::default());
    assert_eq!(queue.count_anew(), (0, 1));
    let (_, task) = queue.poll("", "", "worker", None);
    task.await.expect("the task").done();
    assert_eq!(queue.count_anew(), (1, 0));
    queue.delete_finished(store.as_ref()).await.unwrap_err();
    assert!(!queue.is_at_rest());
    for _ in 0..2 {
        store
            .task_queue_acquire(&[queue.key.clone()].into())
            .await
            .unwrap();
    }
    queue.delete_finished(store.as_ref()).await.unwrap();
    assert!(queue.is_at_rest());
}

#[tokio::test]
async fn a_new_worker_rate_replaces_the_wait_of_the_old_one() {
    let clock = ManualClock::new(1_000_000_000);
    let queue = queue_at(clock.clone(), false);
    let _first = queue.poll("", "", "slow", Some(0.01));
    queue.offer_volatile(volatile());
    queue.offer_volatile(volatile());
    let (_, mut task) = queue.poll("", "", "fast", Some(100.0));
    assert!(task.try_recv().is_err(), "the new rate applies");
    clock.advance(Duration::from_millis(10));
    queue.offer_volatile(volatile());
    assert!(task.try_recv().is_ok());
}

//! What survives the death of a process, and what a new owner finds again from rows alone (invariant 5).

use std::{sync::Arc, time::Duration};

use cluster_core::{TaskKind, component::signal::Signal};
use futures::future::join_all;
use proto_ids::{EventId, RunKey, ShardId, TaskId};
use schema_conformance::faults::Fault;
use schema_store::observed::{Failure, Observer, Part, observed};

use crate::world::{NS, World, at_once, key, stays_pending, until};

/// Dead before the commit: nothing happened, and nobody was told. Dead after it, before the answer: it
/// happened, and asking again finds it.
#[tokio::test]
async fn a_crash_loses_only_what_was_not_answered() {
    let world = World::new();
    world.start("w").await.unwrap();
    world.signal("w", "answered").await.unwrap();
    world.faults.commits.close();
    let mut unanswered = Box::pin(world.signal("w", "unanswered"));
    stays_pending(&mut unanswered).await;
    drop(unanswered);
    let world = world.crash().await;
    assert_eq!(world.signals("w").await, 1);
    let again = world.signal("w", "answered").await.unwrap();
    assert!(crate::world::is_duplicate(&again));
    let current = world
        .shard("w")
        .await
        .current(&NS.into(), &"w".into())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(current.run_id, key("w").run_id);
}

/// Tasks that were stored but not executed are executed by the next owner, and those that were are not.
#[tokio::test]
async fn obligations_are_found_again() {
    let world = World::new();
    *world.seen.outcome.lock() = Some(cluster_shard::Outcome::Retry(Duration::from_secs(3600)));
    world.start("w").await.unwrap();
    until("dispatched", || world.seen.dispatched("w") == 1).await;
    let world = world.crash().await;
    until("dispatched again by the new owner", || {
        world.seen.dispatched("w") == 1
    })
    .await;
    until("the outbox is trimmed", || outbox_is_empty(&world)).await;
    let world = world.crash().await;
    world.start("x").await.unwrap();
    until("new work is dispatched", || world.seen.dispatched("x") == 1).await;
    assert_eq!(world.seen.dispatched("w"), 0, "what was done stays done");
}

/// A started workflow task is visible at once without a commit, stored soon after, and if the process dies
/// before that, the task goes out again.
#[tokio::test]
async fn started_is_written_behind() {
    let mut options = crate::world::quick();
    // Gives the task's timeout a row, which outlasts the outbox.
    options.near_timer = Duration::from_secs(5);
    options.write_behind_after = Duration::from_secs(3600);
    let world = World::with(options, crate::world::namespace(), false);
    world.start("w").await.unwrap();
    until("dispatched", || world.seen.dispatched("w") == 1).await;
    let commits = world.faults.commits.passed();
    let taken = world.take_task("w", "poll").await.unwrap();
    assert_eq!(taken.next_event_id, EventId::new(4));
    assert_eq!(world.faults.commits.passed(), commits);
    let page = world.shard("w").await;
    let run = RunKey::new(NS, "w", "");
    let page = page
        .history(&run, None, EventId::new(1), EventId::new(4), 10)
        .await
        .unwrap();
    assert_eq!(
        page.batches.last().unwrap().next,
        EventId::new(4),
        "the worker sees its own start"
    );
    let mut world = world;
    world.options.write_behind_after = Duration::from_millis(20);
    let world = world.crash().await;
    until("dispatched again", || world.seen.dispatched("w") == 1).await;
    world.take_task("w", "another poll").await.unwrap();
    until("stored behind", || stored_next_event(&world) == 4).await;
    until("the outbox is trimmed", || outbox_is_empty(&world)).await;
    let world = world.crash().await;
    let shard = world.shard("w").await;
    let started = shard
        .read(&run, |w| w.execution_info.workflow_task.clone())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(started.request_id, "another poll");
    // Its start-to-close timeout was stored with it.
    let rows = world.store.execution.timer_read(
        shard.id(),
        Default::default(),
        proto_ids::Timestamp::MAX,
        10,
    );
    assert_eq!(rows.await.unwrap().len(), 1);
}

/// The same over a real database: what was answered is there, what was owed is done, a timer fires.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_keeps_what_was_answered() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = crate::world::quick();
    options.near_timer = Duration::from_millis(50);
    options.lanes = 2;
    let sqlite = schema_sql::Sqlite {
        path: folder.path().join("store.db"),
        ephemeral: false,
        readers: 2,
    };
    let store = schema_sql::open(schema_sql::Options {
        plugin: schema_sql::Plugin::Sqlite(sqlite),
        auto_setup: true,
        stats: Default::default(),
    });
    let world = World::over(
        store.await.unwrap(),
        options,
        crate::world::namespace(),
        false,
    );
    let ids: Vec<_> = (0..20).map(|n| format!("w{n}")).collect();
    let all = ids.iter().map(|id| async {
        world.start(id).await.unwrap();
        world.signal(id, "1").await.unwrap();
        world.signal(id, "2").await.unwrap();
    });
    join_all(all).await;
    world.start_timer("w0", Duration::from_millis(400)).await;
    let unanswered = world.signal("w1", "3");
    drop(unanswered);
    let world = world.crash().await;
    for id in &ids {
        assert_eq!(world.signals(id).await, 2, "{id}");
    }
    let is_timer = |kind: &TaskKind| matches!(kind, TaskKind::UserTimer { .. });
    until("the timer fires", || world.seen.count(is_timer) == 1).await;
    let end = world.signal("w0", "3").await.unwrap().next_event_id;
    let shard = world.shard("w0").await;
    let run = RunKey::new(NS, "w0", "");
    let (all, none) = (EventId::new(i64::MAX), EventId::new(1));
    let forward = shard
        .history(&run, None, none, all, 100)
        .await
        .unwrap()
        .batches;
    let mut reverse = shard
        .history_reverse(&run, None, none, all, 100)
        .await
        .unwrap()
        .batches;
    reverse.reverse();
    assert_eq!(forward, reverse);
    assert_eq!(forward.last().unwrap().next, end);
}

struct Unheard;

impl Observer for Unheard {
    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// The file that holds visibility is deleted: it is filled from the runs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_visibility_file_is_filled_from_the_runs() {
    let folder = tempfile::tempdir().unwrap();
    let open = |name: &str| {
        let sqlite = schema_sql::Sqlite {
            path: folder.path().join(name),
            ephemeral: false,
            readers: 2,
        };
        schema_sql::open(schema_sql::Options {
            plugin: schema_sql::Plugin::Sqlite(sqlite),
            auto_setup: true,
            stats: Default::default(),
        })
    };
    // A server that has metrics looks through this.
    let over = |store| {
        World::over(
            observed(store, Arc::new(Unheard)),
            crate::world::quick(),
            crate::world::namespace(),
            false,
        )
    };
    let world = over(open("store.db").await.unwrap());
    world.start("w").await.unwrap();
    let listed = async |world: &World| {
        let (ns, run_id) = (NS.into(), key("w").run_id);
        let row = world.base.visibility.visibility_get(&ns, &run_id);
        row.await.unwrap().is_some()
    };
    while !listed(&world).await {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    world.shards.drain().await;
    assert!(world.tasks.shutdown(Duration::from_secs(5)).await);
    // A copy without it: tasks that were left in memory keep the first store open, and locked, until the process ends.
    for end in ["", "-wal"] {
        let file = |name: &str| folder.path().join(format!("{name}{end}"));
        std::fs::copy(file("store.db"), file("copy.db")).unwrap();
    }
    let world = over(open("copy.db").await.unwrap());
    while !listed(&world).await {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// When state that was written behind is dropped with a write that failed, what had been done on the ground
/// of it is pending again: the started task goes out once more, without a crash.
#[tokio::test]
async fn what_is_dropped_is_owed_again() {
    let mut options = crate::world::quick();
    options.write_behind_after = Duration::from_secs(3600);
    let world = World::with(options, crate::world::namespace(), false);
    world.start("w").await.unwrap();
    until("dispatched", || world.seen.dispatched("w") == 1).await;
    world.take_task("w", "poll").await.unwrap();
    world.faults.inject(Fault::Conflict("w"));
    assert!(world.signal("w", "1").await.is_err());
    until("dispatched again", || world.seen.dispatched("w") == 2).await;
    world.take_task("w", "another poll").await.unwrap();
    world.signal("w", "1").await.unwrap();
    let shard = world.shard("w").await;
    let run = RunKey::new(NS, "w", "");
    let task = shard
        .read(&run, |w| w.execution_info.workflow_task.clone())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(task.request_id, "another poll");
}

/// A transaction that is cancelled half-way changes nothing.
#[tokio::test]
async fn a_cancelled_transaction_leaves_nothing() {
    let world = World::new();
    world.start("w").await.unwrap();
    let shard = world.shard("w").await;
    let run_id = key("w").run_id;
    let half_way = async |txn: &mut cluster_shard::Txn| {
        let context = txn.decision_context();
        let run = txn.run(&run_id).await.unwrap().unwrap();
        run.handle(Signal::default(), &context.borrowed()).unwrap();
        std::future::pending::<Result<(), ()>>().await
    };
    let (ns, wid) = (NS.into(), "w".into());
    let mut cancelled = Box::pin(shard.transact(&ns, &wid, half_way));
    stays_pending(&mut cancelled).await;
    drop(cancelled);
    assert_eq!(world.signals("w").await, 0);
}

/// A graceful stop stores what was behind.
#[tokio::test]
async fn drain_stores_what_was_behind() {
    let mut options = crate::world::quick();
    options.write_behind_after = Duration::from_secs(3600);
    let world = World::with(options, crate::world::namespace(), false);
    world.start("w").await.unwrap();
    world.take_task("w", "poll").await.unwrap();
    world.shards.drain().await;
    assert_eq!(stored_next_event(&world), 4);
    assert!(world.shards.owned().is_empty());
    assert!(world.shards.shard(ShardId::new(1)).await.is_err());
    assert!(
        world.tasks.shutdown(Duration::from_secs(5)).await,
        "stops in order"
    );
}

/// The ids of a range end; the lane takes the next range and goes on.
#[tokio::test]
#[ignore = "slow: it allocates a million ids"]
async fn a_used_up_range_is_renewed() {
    let world = World::new();
    world.start("w").await.unwrap();
    let shard = world.shard("w").await;
    let range = shard.range();
    let task = cluster_core::Task {
        version: Default::default(),
        fire_at: None,
        kind: TaskKind::SyncWorkflowState,
    };
    let run_id = key("w").run_id;
    for _ in 0..2 {
        let tasks = vec![task.clone(); (1 << 19) + 1];
        let many = async |txn: &mut cluster_shard::Txn| {
            txn.run(&run_id).await?;
            txn.add_tasks(&run_id, tasks)
        };
        shard.transact(&NS.into(), &"w".into(), many).await.unwrap();
    }
    assert_eq!(shard.range(), range.next());
    world.signal("w", "1").await.unwrap();
    assert_eq!(world.signals("w").await, 1);
}

/// A far timer is a row; a new owner arms it, however often owners change, and it fires once it is due.
#[tokio::test]
async fn timers_survive_their_owner() {
    let mut options = crate::world::quick();
    options.near_timer = Duration::from_millis(50);
    options.timer_window = Duration::from_millis(200);
    let world = World::with(options, crate::world::namespace(), false);
    world.start("w").await.unwrap();
    let begun = std::time::Instant::now();
    world.start_timer("w", Duration::from_millis(600)).await;
    let is_timer = |kind: &TaskKind| matches!(kind, TaskKind::UserTimer { .. });
    let world = world.crash().await;
    let world = world.crash().await;
    until("the timer fires", || world.seen.count(is_timer) == 1).await;
    assert!(
        begun.elapsed() >= Duration::from_millis(600),
        "not before its time"
    );
    world.signal("w", "1").await.unwrap();
    until("its row is trimmed", || {
        let rows = world.store.execution.timer_read(
            ShardId::for_workflow(&NS.into(), &"w".into(), 4),
            Default::default(),
            proto_ids::Timestamp::MAX,
            10,
        );
        at_once(rows).unwrap().iter().all(|r| r.fire_at > now())
    })
    .await;
}

fn now() -> proto_ids::Timestamp {
    use cluster_runtime::Clock;
    proto_ids::Timestamp::from_nanos(cluster_runtime::SystemClock.now_nanos())
}

fn outbox_is_empty(world: &World) -> bool {
    (1..=4).all(|n| {
        let rows = world
            .store
            .execution
            .outbox_read(ShardId::new(n), TaskId::default(), 10);
        at_once(rows).unwrap().is_empty()
    })
}

fn stored_next_event(world: &World) -> i64 {
    let shard = ShardId::for_workflow(&NS.into(), &"w".into(), 4);
    let run = at_once(world.store.execution.run_load(shard, &key("w")));
    // Field 3 of the execution info is the next event id; reading it through the public surface would be the
    // cache's word, and what is stored is the question.
    let hot = run.unwrap().unwrap().hot;
    let mut rest = hot.as_ref();
    while !rest.is_empty() {
        let (tag, wire) = prost::encoding::decode_key(&mut rest).unwrap();
        if tag == 3 {
            return prost::encoding::decode_varint(&mut rest).unwrap() as i64;
        }
        prost::encoding::skip_field(wire, tag, &mut rest, Default::default()).unwrap();
    }
    0
}

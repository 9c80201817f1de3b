use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use cluster_core::{Task, TaskKind};
use cluster_shard_state::{
    AckRefused, EndOfRun, QueuedTask, Reader, Remote, ReplicationQueue, TailLimit, reader_name,
};
use proto_ids::{RunKey, ShardId, TaskId, Timestamp};

use crate::check;

fn show(reader: &Reader) -> String {
    let resync = match reader.needs_resync {
        true => ", needs a resync",
        false => "",
    };
    format!(
        "store {}, acknowledged below {}, complete since {}{resync}",
        reader.incarnation, reader.acked, reader.complete_since
    )
}

#[test]
fn rows_stay_until_every_store_has_them() {
    let began = Instant::now();
    let at = |seconds: u64| began + Duration::from_secs(seconds);
    let mut end = TaskId::new(10);
    let mut queue = ReplicationQueue::new(end, TaskId::default(), Default::default(), 2);
    check("replication", |command| {
        let name = |n| reader_name(command.word(n), ShardId::new(1));
        match command.name {
            "commit" => {
                for id in command.words() {
                    let id = TaskId::new(id.parse().unwrap());
                    queue.open(id, Timestamp::ZERO, 1);
                    end = id.next();
                }
                String::new()
            }
            "open" => {
                let now = at(command.number("at").unwrap_or(0));
                show(&queue.enter(&name(0), command.pair("store").unwrap_or_default(), now))
            }
            "acknowledge" => {
                let below = TaskId::new(command.number("below").unwrap());
                let store = command.pair("store").unwrap_or_default();
                match queue.acknowledge(&name(0), store, below, end) {
                    Ok(true) => "rises".to_owned(),
                    Ok(false) => "no higher than before".to_owned(),
                    Err(AckRefused::NotWritten { .. }) => "refused: not written yet".to_owned(),
                    Err(AckRefused::Replaced { incarnation }) if incarnation.is_empty() => {
                        "refused: nobody reads".to_owned()
                    }
                    Err(AckRefused::Replaced { incarnation }) => {
                        format!("refused: store {incarnation} reads")
                    }
                }
            }
            "shorten" => {
                let limit = TailLimit {
                    bytes: usize::MAX,
                    tasks: command.number("to").unwrap(),
                    age: Duration::MAX,
                };
                let gone = queue.shorten(
                    limit,
                    [],
                    Timestamp::ZERO,
                    at(command.number("at").unwrap()),
                );
                format!("{gone} tasks go")
            }
            "level" => {
                let remote = |name: &str| Remote {
                    name: name.into(),
                    shard_count: 1,
                };
                let remotes: Vec<_> = command.words().map(remote).collect();
                let committed = TaskId::new(end.get() - 1);
                let level = queue.level(ShardId::new(1), 1, committed, &remotes);
                format!("{level}, trimmed up to {}", queue.dropped())
            }
            "compared" => {
                let since = at(command.number("since").unwrap());
                let needed = ["ns".into(), "other".into()];
                let (cluster, namespace) = (command.word(0).into(), command.word(1).into());
                match queue.complete(&cluster, &namespace, &needed, since) {
                    true => "lacks nothing".to_owned(),
                    false => "no news".to_owned(),
                }
            }
            _ => command.unknown(),
        }
    });
}

#[test]
fn tasks_go_by_their_age_after_one_warning() {
    let (at, now) = (Timestamp::from_millis, Instant::now());
    let mut queue = ReplicationQueue::new(1.into(), 0.into(), Default::default(), 8);
    queue.enter("east/1", "store", now);
    queue.open(1.into(), at(0), 1);
    queue.open(2.into(), at(30), 1);
    let limit = TailLimit {
        bytes: usize::MAX,
        tasks: 10,
        age: Duration::from_millis(100),
    };
    assert_eq!(
        [50, 51, 52].map(|ms| queue.comes_near(limit, at(ms))),
        [false, true, false]
    );
    assert_eq!(
        [100, 101, 131].map(|ms| queue.shorten(limit, [], at(ms), now)),
        [0, 1, 1]
    );
    assert!(queue.readers()["east/1"].needs_resync);
}

#[test]
fn a_reader_that_has_never_come_needs_a_resync_once_its_tasks_are_given_up() {
    let (today, now) = (Timestamp::ZERO, Instant::now());
    let mut queue = ReplicationQueue::new(1.into(), 0.into(), Default::default(), 8);
    let limit = TailLimit {
        tasks: 1,
        bytes: usize::MAX,
        age: Duration::MAX,
    };
    for (id, gone) in [(1, 0), (2, 1)] {
        queue.open(id.into(), today, 1);
        assert_eq!(
            queue.shorten(limit, ["east/1".to_owned()], today, now),
            gone
        );
        assert_eq!(queue.readers().len(), gone);
    }
    assert!(queue.enter("east/1", "store", now).needs_resync);
}

#[test]
fn tasks_go_by_their_bytes_after_one_warning() {
    let (today, now) = (Timestamp::ZERO, Instant::now());
    let mut queue = ReplicationQueue::new(1.into(), 0.into(), Default::default(), 8);
    let limit = TailLimit {
        tasks: 10,
        bytes: 100,
        age: Duration::MAX,
    };
    queue.open(9.into(), today, 500);
    queue.close(9.into());
    let seen = [(1, 40), (1, 40), (2, 20), (3, 40), (4, 50), (5, 10)].map(|(id, bytes)| {
        queue.open(id.into(), today, bytes);
        (
            queue.comes_near(limit, today),
            queue.shorten(limit, [], today, now),
        )
    });
    assert_eq!(
        seen,
        [
            (false, 0),
            (false, 0),
            (true, 0),
            (false, 0),
            (false, 2),
            (false, 0)
        ]
    );
}

#[test]
fn the_end_of_a_run_is_owed_to_a_reader_that_may_have_its_beginning() {
    let (at, now) = (
        |hours: i64| Timestamp::from_millis(hours * 3_600_000),
        Instant::now(),
    );
    let mut queue = ReplicationQueue::new(1.into(), 0.into(), Default::default(), 8);
    queue.enter("east/1", "store", now);
    // Runs that ended before the reader went away, that were open then, and that began afterwards.
    let ends = |queue: &ReplicationQueue| {
        [(1, 2), (1, 6), (6, 7)].map(|(started, closed)| queue.end_of(at(started), at(closed)))
    };
    assert_eq!(ends(&queue), [EndOfRun::NotOwed; 3]);
    for hour in [5, 6, 7] {
        queue.open(hour.into(), at(hour), 1);
    }
    assert_eq!(
        ends(&queue),
        [EndOfRun::NotOwed, EndOfRun::Waits, EndOfRun::NotOwed]
    );
    for tasks in [2, 1] {
        let limit = TailLimit {
            bytes: usize::MAX,
            tasks,
            age: Duration::MAX,
        };
        assert_eq!(queue.shorten(limit, [], at(8), now), 1);
        assert_eq!(ends(&queue)[1], EndOfRun::GivenUp);
        assert_ne!(ends(&queue)[2], EndOfRun::GivenUp);
    }
    let next_owner = ReplicationQueue::new(8.into(), queue.dropped(), queue.readers().clone(), 8);
    assert_eq!(
        ends(&next_owner),
        [EndOfRun::GivenUp; 3],
        "it cannot know since when"
    );
}

#[test]
fn a_task_leaves_memory_when_every_cluster_has_acknowledged_it() {
    let mut queue = ReplicationQueue::new(1.into(), 0.into(), Default::default(), 8);
    let end = TaskId::new(5);
    for task_id in (1..5).map(TaskId::new) {
        queue.open(task_id, Timestamp::ZERO, 1);
        queue.push(Arc::new(QueuedTask {
            task_id,
            run: RunKey::new("n", "w", "r"),
            task: Task {
                version: 1.into(),
                fire_at: None,
                kind: TaskKind::ReplicateDelete,
            },
            at: Timestamp::ZERO,
        }));
    }
    let remotes = [("east", 5), ("north", 3)].map(|(name, below)| {
        let reader = reader_name(name, ShardId::new(1));
        queue.enter(&reader, "store", Instant::now());
        queue
            .acknowledge(&reader, "store", below.into(), end)
            .unwrap();
        Remote {
            name: name.into(),
            shard_count: 1,
        }
    });
    queue.level(ShardId::new(1), 1, 4.into(), &remotes);
    let in_memory = |from: i64| queue.read(from.into(), end, 10).map(|tasks| tasks.len());
    assert_eq!([2, 3, 5].map(in_memory), [None, Some(2), Some(0)]);
}

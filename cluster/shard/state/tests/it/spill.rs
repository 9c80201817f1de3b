use std::{sync::Arc, time::Duration};

use cluster_core::{Task, TaskKind};
use cluster_shard_state::{
    AckLevels, Attempts, PAGE_TASKS, Placement, QueueState, QueuedTask, SpillKey, SpillKind,
    SpilledTask,
};
use proto_ids::{RunKey, TaskId, Timestamp};

fn key(namespace: &str, kind: SpillKind) -> SpillKey {
    let namespace_id = namespace.into();
    SpillKey { namespace_id, kind }
}

fn task(id: i64) -> SpilledTask {
    let task = QueuedTask {
        task_id: TaskId::new(id),
        run: RunKey::new("a", "w", "r"),
        task: Task {
            version: 1.into(),
            fire_at: None,
            kind: TaskKind::Close,
        },
        at: Timestamp::ZERO,
    };
    SpilledTask {
        task: Arc::new(task),
        attempts: Attempts::new(3),
    }
}

fn state() -> QueueState {
    let (levels, edge) = (AckLevels::default(), Timestamp::ZERO);
    let log = crate::change_log::unused_log();
    let mut state = QueueState::new(
        (1.into(), 1),
        1_000.into(),
        levels,
        log,
        edge,
        Duration::ZERO,
        1,
    );
    state.spill.load([]);
    state.recovered();
    state
}

#[test]
fn a_task_is_always_held_by_a_stored_row() {
    let mut state = state();
    let (due, delayed) = (
        key("a", SpillKind::Transfer),
        key("a", SpillKind::Delayed(0)),
    );
    let advance = |state: &mut QueueState| {
        (state.advance(&[])).map(|advance| (advance.levels.transfer.get(), advance.trim_spill))
    };
    state.open(&task(7).task, Placement::Outbox);
    assert!(state.spill.push(due.clone(), task(7)));
    let page = state.spill.next_write().remove(0);
    assert_eq!(advance(&mut state), Some((6, vec![])));
    assert!(state.spilled(&page));
    assert_eq!(advance(&mut state), Some((999, vec![])));

    assert_eq!(state.unspill(page), [task(7)]);
    state.spill.push(delayed, task(7));
    let page = state.spill.next_write().remove(0);
    assert_eq!(advance(&mut state), Some((999, vec![(due.clone(), 0)])));
    state.spilled(&page);
    assert_eq!(advance(&mut state), Some((999, vec![(due, 1)])));
}

#[test]
fn a_late_trim_does_not_reach_a_queue_that_was_created_again() {
    let (mut state, key) = (state(), key("a", SpillKind::Transfer));
    state.spill.push(key.clone(), task(1));
    let page = state.spill.next_write().remove(0);
    state.spilled(&page);
    state.unspill(page);
    assert_eq!(state.spill.next_read(&key), None);
    state.done(&task(1).task);
    assert!(!state.spill.may_have(|_| true));
    let trim = state.advance(&[]).unwrap().trim_spill[0].1;
    state.spill.push(key, task(2));
    assert!(trim < state.spill.next_write()[0].last);
}

#[test]
fn a_release_covers_unwritten_tasks_and_no_later_ones() {
    let (mut state, key) = (state(), key("a", SpillKind::Delayed(3)));
    state.spill.push(key.clone(), task(1));
    assert_eq!(state.spill.release(|_| true), []);
    let page = state.spill.next_write().remove(0);
    state.spilled(&page);
    assert!(!state.spill.sleep(&key, page.last, Timestamp::MAX));
    assert_eq!(state.unspill(page)[0].attempts, Attempts::default());

    state.spill.push(key.clone(), task(2));
    let page = state.spill.next_write().remove(0);
    state.spilled(&page);
    assert!(state.spill.sleep(&key, page.last, Timestamp::MAX));
    assert_eq!(state.spill.release(|_| true), std::slice::from_ref(&key));
    assert!(!state.spill.wake(&key, Timestamp::MAX), "a second reader");
}

#[test]
fn a_write_is_bounded_and_serves_every_queue() {
    let mut state = state();
    for id in 0..10_000 {
        state.spill.push(key("a", SpillKind::Transfer), task(id));
    }
    state.spill.push(key("b", SpillKind::Timer), task(10_000));
    let pages = state.spill.next_write();
    assert_eq!(pages[1].tasks, [task(10_000)]);
    assert!(pages.len() < 20 && pages.iter().all(|page| page.tasks.len() <= PAGE_TASKS));
}

#[test]
fn stored_names_and_delays_are_stable() {
    let unit = Duration::from_secs(10);
    for (age, name, delay) in [
        (0, "delayed-0/a", 10),
        (10, "delayed-1/a", 80),
        (80, "delayed-2/a", 640),
        (999_999, "delayed-3/a", 5_120),
    ] {
        let key = key("a", SpillKind::parked(Duration::from_secs(age), unit));
        assert_eq!(
            (key.name().as_str(), key.kind.delay(unit).as_secs()),
            (name, delay)
        );
        assert_eq!(SpillKey::parse(name), Some(key));
    }
    for name in [
        "transfer/a",
        "timer/a",
        "outbound/a",
        "retention/a",
        "visibility/a",
        "ledger/a",
        "delayed-ledger/a",
    ] {
        assert_eq!(SpillKey::parse(name).unwrap().name(), name);
    }
    assert_eq!(SpillKey::parse("delayed-4/a"), None);
}

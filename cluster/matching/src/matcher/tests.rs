use super::*;

const T0: Timestamp = Timestamp::from_millis(1_000);

fn limited<'a>(task: &'a &'static str) -> Terms<'a> {
    match *task {
        "query" => Terms::Free,
        task => Terms::Limited {
            key: task,
            weight: 1.0,
        },
    }
}

#[test]
fn each_fairness_key_has_a_rate_scaled_by_its_weight() {
    let mut m = Matcher::default();
    m.pace
        .lock()
        .keys
        .limit(Some(1.0), [("big".to_owned(), 10.0)].into());
    for task in ["big", "big", "small", "small"] {
        m.add_task(3, task, limited);
        m.add_poller_by((), |_| ());
    }
    assert_eq!(m.step(T0, limited), Step::Pair((), "big"));
    assert_eq!(m.step(T0, limited), Step::Pair((), "small"));
    let due = Timestamp::from_millis(1_100);
    assert_eq!(m.step(T0, limited), Step::Wait(due));
    assert_eq!(m.step(due, limited), Step::Pair((), "big"));
    assert_eq!(
        m.step(due, limited),
        Step::Wait(Timestamp::from_millis(2_000))
    );
    m.pace.lock().keys.limit(Some(0.0), Default::default());
    assert_eq!(m.step(due, limited), Step::Idle);
    m.pace.lock().keys.limit(None, Default::default());
    assert_eq!(m.step(due, limited), Step::Pair((), "small"));
}

#[test]
fn a_dispatch_does_not_pass_the_tasks_of_rate_limited_keys() {
    let mut m = Matcher::default();
    m.pace.lock().keys.limit(Some(1.0), Default::default());
    for task in ["a", "b"].repeat(500) {
        m.add_task(3, task, limited);
        m.add_poller_by((), |_| ());
    }
    let visits = std::cell::Cell::new(0);
    for second in 1..=100 {
        let mut step = || {
            m.step(Timestamp::from_millis(1_000 * second), |task| {
                visits.set(visits.get() + 1);
                limited(task)
            })
        };
        assert_eq!(step(), Step::Pair((), "a"));
        assert_eq!(step(), Step::Pair((), "b"));
        assert!(matches!(step(), Step::Wait(_)));
    }
    assert!(visits.get() < 2_000, "{visits:?}");
}

#[test]
fn order_is_priority_then_arrival_and_returned_tasks_go_first() {
    let mut m = Matcher::default();
    for (priority, task) in [(3, "a"), (3, "b"), (1, "urgent")] {
        m.add_task(priority, task, limited);
    }
    m.return_task(3, "returned", limited);
    for poller in 0..5 {
        m.add_poller_by(poller, |_| ());
    }
    let mut served = Vec::new();
    while let Step::Pair(p, t) = m.step(T0, limited) {
        served.push((p, t));
    }
    assert_eq!(served, [(0, "urgent"), (1, "returned"), (2, "a"), (3, "b")]);
    assert_eq!((m.pollers(), m.tasks()), (1, 0));
}

#[test]
fn fairness_keys_take_turns_by_their_weights() {
    let mut m = Matcher {
        turns: Some(Turns::default()),
        ..Matcher::default()
    };
    m.pace
        .lock()
        .keys
        .limit(None, [("b".to_owned(), 2.0)].into());
    for task in ["a", "a", "a", "a", "b", "b", "b", "b"] {
        m.add_task(3, task, limited);
        m.add_poller_by((), |_| ());
    }
    let go = |m: &mut Matcher<(), &'static str>, tasks: usize| {
        let mut served = String::new();
        while served.len() < tasks
            && let Step::Pair((), task) = m.step(T0, limited)
        {
            served.push_str(task);
        }
        served
    };
    assert_eq!(go(&mut m, 5), "abbab");
    // Who comes now does not wait for those who have a backlog, and gets nothing for the time before.
    for task in ["c", "c", "c"] {
        m.add_task(3, task, limited);
        m.add_poller_by((), |_| ());
    }
    assert_eq!(go(&mut m, 6), "cbacac");
}

#[test]
fn a_rate_spaces_tasks_but_not_queries() {
    let mut m = Matcher::default();
    m.limit(Some(10.0));
    m.add_task(3, "first", limited);
    m.add_task(3, "second", limited);
    for poller in 0..3 {
        m.add_poller_by(poller, |_| ());
    }
    assert_eq!(m.step(T0, limited), Step::Pair(0, "first"));
    let due = Timestamp::from_millis(1_100);
    assert_eq!(m.step(T0, limited), Step::Wait(due));
    m.add_task(0, "query", limited);
    assert_eq!(m.step(T0, limited), Step::Pair(1, "query"));
    assert_eq!(m.step(due, limited), Step::Pair(2, "second"));
}

#[test]
fn the_tighter_of_two_rates_counts_and_is_active_once_it_is_reached() {
    for (of_queue, of_key) in [(1.0, 10.0), (10.0, 1.0)] {
        let mut m = Matcher::default();
        m.limit(Some(of_queue));
        m.pace.lock().keys.limit(Some(of_key), Default::default());
        for _ in 0..2 {
            m.add_task(3, "a", limited);
            m.add_poller_by((), |_| ());
        }
        assert_eq!(m.step(T0, limited), Step::Pair((), "a"));
        assert!(!m.holds_back(T0));
        let [early, due, late] = [1_500, 2_000, 32_000].map(Timestamp::from_millis);
        assert_eq!(m.step(early, limited), Step::Wait(due));
        assert_eq!(m.step(due, limited), Step::Pair((), "a"));
        assert!(m.holds_back(due) && !m.holds_back(late));
    }
}

#[test]
fn versions_share_a_rate_and_take_turns() {
    let pace = Arc::default();
    let mut versions = ["a", "b", "c"].map(|task| {
        let mut m = Matcher {
            pace: Arc::clone(&pace),
            ..Matcher::default()
        };
        m.limit(Some(10.0));
        for _ in 0..9 {
            m.add_task(3, task, limited);
            m.add_poller_by((), |_| ());
        }
        m
    });
    let mut served = String::new();
    for now in (1_000..1_850).map(Timestamp::from_millis) {
        for m in &mut versions {
            while let Step::Pair((), task) = m.step(now, limited) {
                served.push_str(task);
            }
        }
    }
    assert_eq!(served, "abcabcabc");
}

#[test]
fn a_poller_that_left_is_not_served() {
    let mut m = Matcher::default();
    let left = m.add_poller_by("left", |_| ());
    m.add_poller_by("stays", |_| ());
    assert_eq!(m.remove_poller(left), Some("left"));
    m.add_task(3, (), |()| Terms::Free);
    assert_eq!(m.step(T0, |()| Terms::Free), Step::Pair("stays", ()));
    assert_eq!(m.remove_poller(left), None);
}

#[test]
fn late_timers_do_not_lower_a_rate_and_idle_time_earns_no_burst() {
    for (of_queue, of_key) in [(Some(250.0), None), (None, Some(250.0))] {
        let mut m = Matcher::default();
        m.limit(of_queue);
        m.pace.lock().keys.limit(of_key, Default::default());
        for _ in 0..500 {
            m.add_task(3, "a", limited);
            m.add_poller_by((), |_| ());
        }
        let mut dispatch_at = |millis| {
            let mut count = 0;
            while let Step::Pair(..) = m.step(Timestamp::from_millis(millis), limited) {
                count += 1;
            }
            count
        };
        assert_eq!(dispatch_at(1_000), 1);
        // A task is due every 4 ms, but the timer fires every 10 ms.
        let in_a_second: i32 = (1_010..=2_000).step_by(10).map(&mut dispatch_at).sum();
        assert_eq!(in_a_second, 250);
        assert_eq!(dispatch_at(5_000), 1);
    }
}

impl<P, T> Matcher<P, T> {
    fn add_task(&mut self, priority: i32, task: T, terms: impl Fn(&T) -> Terms<'_>) {
        let turn = self.give_turn(priority, terms(&task)).unwrap_or_default();
        self.add_task_at(priority, turn, task, terms);
    }
}

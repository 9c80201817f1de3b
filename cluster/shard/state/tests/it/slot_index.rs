//! The slot log lists every holder, and stays short, whatever starts and ends.

use std::collections::{BTreeMap, BTreeSet};

use cluster_shard_state::{LogChange, SlotEvent, SlotIndex, StartedAttempt};
use proto_ids::{EventId, RunKey};

#[derive(Default)]
struct Shard {
    index: SlotIndex,
    log: BTreeMap<i64, (Vec<RunKey>, Option<BTreeSet<String>>)>,
    last_position: i64,
}

fn names(all: &[&str]) -> BTreeSet<String> {
    all.iter().map(|name| name.to_string()).collect()
}

fn run(number: u64) -> RunKey {
    RunKey::new("ns", number.to_string(), "run")
}

fn attempt(task_queue: &str) -> StartedAttempt {
    StartedAttempt {
        task_queue: task_queue.into(),
        scheduled_event_id: EventId::new(5),
        fairness_key: String::new(),
        activity_id: String::new(),
        is_paused: false,
    }
}

impl Shard {
    fn counted() -> Self {
        let mut shard = Self::default();
        shard.index.follow(&names(&["q"]));
        shard.index.finish_load(Vec::new(), &names(&[]));
        shard.index.finish_scan();
        shard
    }

    fn commit(&mut self, writes: Vec<(RunKey, Vec<StartedAttempt>)>) -> Vec<SlotEvent> {
        let change = self.index.plan(&writes);
        self.last_position += 1;
        match &change {
            Some(LogChange::Append(append)) => {
                let page = (append.runs.clone(), append.complete.clone());
                self.log.insert(self.last_position, page);
                self.log.retain(|position, _| append.trim < Some(*position));
            }
            Some(LogChange::Clear) => self.log.clear(),
            None => {}
        }
        let change = change.map(|change| (self.last_position, change));
        self.index.commit(writes, change)
    }

    fn listed(&self) -> Vec<&RunKey> {
        self.log.values().flat_map(|(runs, _)| runs).collect()
    }

    fn logged_complete(&self) -> Option<BTreeSet<String>> {
        self.log.values().rev().find_map(|(_, it)| it.clone())
    }
}

#[test]
fn the_log_lists_every_holder_and_stays_short() {
    let mut shard = Shard::counted();
    let mut holders = BTreeSet::new();
    let mut seed = 1_u64;
    // Many holders at once, and then few, beside one that never ends.
    shard.commit(vec![(run(u64::MAX), vec![attempt("q")])]);
    holders.insert(run(u64::MAX));
    for (range, starts_of_4) in [(600, 3), (600, 0), (10, 2)] {
        for _ in 0..4_000 {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let run = run((seed >> 33) % range);
            if (seed >> 20) % 4 < starts_of_4 {
                shard.commit(vec![(run.clone(), vec![attempt("q")])]);
                holders.insert(run);
            } else {
                shard.commit(vec![(run.clone(), Vec::new())]);
                holders.remove(&run);
            }
            let listed = shard.listed();
            assert!(listed.len() <= 2 * holders.len() + 20, "{}", listed.len());
            let listed = BTreeSet::from_iter(listed);
            assert!(holders.iter().all(|run| listed.contains(run)));
            assert_eq!(shard.logged_complete(), Some(names(&["q"])));
        }
        assert_eq!(shard.index.holders("q").unwrap().len(), holders.len());
    }
}

#[test]
fn a_holder_is_logged_and_reported_once() {
    let mut shard = Shard::counted();
    let holding = || vec![(run(1), vec![attempt("q")])];
    assert_eq!(
        shard.commit(holding()),
        [SlotEvent::Taken(run(1), attempt("q"))]
    );
    assert_eq!(shard.index.plan(&holding()), None);
    assert_eq!(shard.commit(holding()), []);
    let ended = shard.commit(vec![(run(1), Vec::new())]);
    assert_eq!(ended, [SlotEvent::Freed(run(1), attempt("q"))]);
}

#[test]
fn a_new_owner_trusts_the_log_only_for_queues_that_it_followed_from_the_start() {
    let mut shard = Shard {
        index: SlotIndex::at_acquisition(&names(&["kept", "new"])),
        ..Default::default()
    };
    shard.index.follow(&names(&["kept", "new", "late"]));
    for number in 0..100 {
        shard.commit(vec![(run(number), vec![attempt("kept")])]);
        shard.commit(vec![(run(number), Vec::new())]);
    }
    assert_eq!(shard.listed().len(), 100, "trimmed before the load");
    assert_eq!(shard.index.holders("kept"), None);

    shard
        .index
        .finish_load(Vec::new(), &names(&["kept", "late"]));
    let complete = ["kept", "new", "late"].map(|name| shard.index.is_complete(name));
    assert_eq!(complete, [true, false, false]);
    shard.commit(Vec::new());
    assert_eq!(shard.logged_complete(), Some(names(&["kept"])));
}

#[test]
fn a_limit_that_returns_is_counted_again() {
    let mut shard = Shard::counted();
    shard.commit(vec![(run(1), vec![attempt("q")])]);
    assert_eq!(shard.index.follow(&names(&[])), ["q"]);
    shard.commit(Vec::new());
    assert!(shard.log.is_empty());
    shard.index.follow(&names(&["q"]));
    assert!(shard.index.needs_scan());
    assert_eq!(shard.index.holders("q"), Some(Vec::new()));
}

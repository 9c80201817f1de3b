use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use cluster_shard_state::{
    ChangeLog, LogCheckpoint, LogPage, LogPosition, LogRead, LoggedNamespaces, RunCount,
};
use proto_ids::{NamespaceId, RunKey};

const ID: u64 = 7;

struct Fixture {
    log: ChangeLog,
    start: Instant,
    read: LogRead,
}

impl Fixture {
    fn new(capacity: usize) -> Self {
        let start = Instant::now();
        let mut fixture = Self {
            log: ChangeLog::new(ID, start),
            start,
            read: LogRead {
                namespaces: namespaces(&["ns"]),
                limit: 10,
                capacity,
                ..LogRead::default()
            },
        };
        assert!(fixture.read(0).is_lost);
        fixture
    }

    fn change(&mut self, run: &str, second: u64) {
        let now = self.start + Duration::from_secs(second);
        self.log.append_run(&RunKey::new("ns", "wf", run), now);
    }

    /// Reads on from the previous page, which the reader has stored.
    fn read(&mut self, second: u64) -> LogPage {
        let page = self
            .log
            .read(&self.read, self.start + Duration::from_secs(second));
        (self.read.after, self.read.stored) = (page.through, page.through);
        page
    }

    fn runs(&mut self, second: u64) -> Vec<String> {
        let page = self.read(second);
        assert!(!page.is_lost);
        page.runs.iter().map(|key| key.run_id.to_string()).collect()
    }

    fn changes_after(&self, log_id: u64, position: u64) -> Option<usize> {
        let changes = self
            .log
            .changes_after(&"ns".into(), LogPosition { log_id, position });
        changes.map(|(runs, _)| runs.len())
    }
}

fn namespaces(ids: &[&str]) -> LoggedNamespaces {
    LoggedNamespaces {
        ids: Arc::new(ids.iter().map(NamespaceId::new).collect()),
        fingerprint: ids.concat().len() as u64,
    }
}

#[test]
fn a_short_workflow_is_read_once_after_it_is_quiet() {
    let mut log = Fixture::new(100);
    for second in 1..=3 {
        log.change("a", second);
    }
    let early = log.read(4);
    assert_eq!(
        (early.runs.len(), early.unread_age),
        (0, Duration::from_secs(3))
    );
    assert_eq!(log.changes_after(ID, 0), Some(1));
    assert_eq!(log.runs(6), ["a"]);
    assert_eq!(log.runs(8), [""; 0]);
}

#[test]
fn a_run_that_never_rests_is_still_read() {
    let mut log = Fixture::new(100);
    let mut read_at = Vec::new();
    for second in 1..=40 {
        log.change("busy", second);
        read_at.extend(log.runs(second).iter().map(|_| second));
    }
    assert_eq!(read_at, [18, 33]);
}

#[test]
fn a_position_of_another_log_or_before_dropped_entries_is_lost() {
    let mut log = Fixture::new(2);
    log.change("a", 1);
    log.change("b", 1);
    assert_eq!(
        (log.changes_after(ID, 0), log.changes_after(ID + 1, 0)),
        (Some(2), None)
    );
    log.change("c", 1);
    assert_eq!(
        (log.changes_after(ID, 0), log.changes_after(ID, 1)),
        (None, Some(2))
    );
    assert!(log.read(10).is_lost);
    log.change("d", 11);
    assert_eq!(log.runs(20), ["d"]);
}

#[test]
fn only_stored_entries_are_trimmed() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    assert_eq!(log.runs(5), ["a"]);
    log.read.stored.position = 0;
    log.read(100);
    assert_eq!(log.changes_after(ID, 0), Some(1));
    log.read(101);
    assert_eq!(
        (log.changes_after(ID, 0), log.changes_after(ID, 1)),
        (None, Some(0))
    );
}

#[test]
fn pages_and_counts_add_up() {
    let mut log = Fixture::new(100);
    let created = RunCount {
        runs: 1,
        closed_runs: 0,
    };
    for run in ["a", "b"] {
        log.change(run, 0);
        log.log.append_count(&"ns".into(), created, log.start);
    }
    log.read.limit = 3;
    let (first, second) = (log.read(5), log.read(5));
    assert_eq!(
        (first.runs.len(), first.more, second.more),
        (2, true, false)
    );
    for page in [first, second] {
        assert_eq!(Vec::from_iter(page.counts.into_values()), [created]);
    }
}

#[test]
fn a_reader_with_an_outdated_list_does_not_stop_the_logging_of_a_namespace() {
    let mut log = Fixture::new(100);
    log.read.namespaces = namespaces(&["other"]);
    log.read(1);
    let covered = ["ns", "other", "local"].map(|id| log.log.covers(&id.into()));
    assert_eq!(covered, [true, true, false]);
}

impl Fixture {
    fn checkpoint(&mut self) -> Option<LogCheckpoint> {
        std::mem::replace(&mut self.log, ChangeLog::new(1, self.start)).into_checkpoint()
    }

    fn change_owner(&mut self, id: u64) {
        self.log = ChangeLog::resume(id, self.checkpoint().unwrap(), self.start);
    }

    fn receive(&mut self, run: &str, second: u64) {
        let now = self.start + Duration::from_secs(second);
        self.log.append_received(&RunKey::new("ns", "wf", run), now);
    }
}

#[test]
fn the_next_owners_continue_after_the_stored_position() {
    let mut log = Fixture::new(100);
    log.change("compared", 1);
    assert_eq!(log.runs(5), ["compared"]);
    log.change("unread", 6);
    assert_eq!(log.runs(7), [""; 0]);
    log.change_owner(8);
    log.change_owner(9);
    log.change("new", 0);
    assert_eq!(
        (log.changes_after(ID, 0), log.changes_after(ID, 1)),
        (None, Some(2))
    );
    assert_eq!(log.runs(0), ["unread"]);
    assert_eq!(log.runs(3), ["new"]);
}

#[test]
fn an_unread_entry_of_an_earlier_owner_may_have_any_age() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    log.change_owner(8);
    log.change("a", 0);
    log.read.limit = 0;
    let year = Duration::from_secs(365 * 86_400);
    assert!(log.read(1).unread_age > year);
}

#[test]
fn a_checkpoint_that_is_restored_does_not_continue_the_lost_owners_log() {
    let mut log = Fixture::new(100);
    let backup = log.checkpoint().unwrap();
    log.log = ChangeLog::resume(8, backup.clone(), log.start);
    log.change("lost", 0);
    assert_eq!(log.runs(5), ["lost"]);
    log.log = ChangeLog::resume(9, backup, log.start);
    log.change("same number", 6);
    assert!(log.read(10).is_lost);
}

#[test]
fn a_checkpoint_has_at_most_20_000_entries() {
    for (entries, fits) in [(20_000, true), (20_001, false)] {
        let mut log = Fixture::new(30_000);
        (0..entries).for_each(|n| log.change(&n.to_string(), 1));
        assert_eq!(log.checkpoint().is_some(), fits);
    }
}

#[test]
fn received_changes_are_read_only_on_request_and_hide_no_local_change() {
    let mut log = Fixture::new(100);
    log.receive("skipped", 1);
    log.change("local", 1);
    log.receive("local", 2);
    assert_eq!(log.changes_after(ID, 0), Some(2));
    assert_eq!(log.runs(5), ["local"]);

    log.receive("rechecked", 6);
    log.read.recheck_received = true;
    assert_eq!(log.runs(6), [""; 0]);
    log.read.recheck_received = false;
    log.receive("rechecked", 7);
    assert_eq!(log.runs(10), ["rechecked"]);
}

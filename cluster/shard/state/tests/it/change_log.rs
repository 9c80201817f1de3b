use std::time::{Duration, Instant};

use cluster_shard_state::{
    AckLevels, ChangeLog, ChangeSource, LogPage, LogPosition, LogRead, RunChange, RunCount,
    StoredChange, StoredLog, backup_reader,
};
use proto_ids::{RunKey, TaskId};

const RANGE: u64 = 1 << 20;
const CREATED: RunCount = RunCount {
    runs: 1,
    closed_runs: 0,
};

pub fn unused_log() -> ChangeLog {
    ChangeLog::new(1, 0, TaskId::default(), None, Instant::now())
}

/// What a shard has in its database.
#[derive(Clone, Default)]
struct Database {
    epoch: i64,
    range: u64,
    state: Option<StoredLog>,
    outbox: Vec<(u64, RunKey, StoredChange)>,
}

/// A shard's owner, and one reader.
struct Fixture {
    log: ChangeLog,
    database: Database,
    owners: u64,
    next: u64,
    start: Instant,
    read: LogRead,
}

impl Fixture {
    fn new(capacity: usize) -> Self {
        let mut fixture = Self {
            log: unused_log(),
            database: Database::default(),
            owners: 0,
            next: 0,
            start: Instant::now(),
            read: LogRead {
                cluster: "east".into(),
                namespaces: ["ns".into()].into(),
                limit: 10,
                capacity,
                ..LogRead::default()
            },
        };
        fixture.crash(0);
        fixture.log.begin_storing();
        assert!(fixture.read(0).is_lost);
        fixture.flush(0);
        fixture
    }

    fn at(&self, second: u64) -> Instant {
        self.start + Duration::from_secs(second)
    }

    /// A new owner acquires the shard, and has only the database.
    fn crash(&mut self, second: u64) {
        self.owners += 1;
        self.database.range += 1;
        self.next = self.database.range * RANGE;
        let (first, now) = (TaskId::new(self.next.cast_signed()), self.at(second));
        let Database { epoch, state, .. } = self.database.clone();
        self.log = ChangeLog::new(self.owners, epoch, first, state, now);
        let after = self.log.unloaded_after().unwrap_or(u64::MAX);
        for (position, key, mark) in self.database.outbox.iter().filter(|row| after < row.0) {
            self.log.load(*position, key, *mark, now);
        }
        self.log.finish_loading();
    }

    /// Stores the state and trims the outbox, as if all tasks were done.
    fn flush(&mut self, second: u64) {
        self.log.expire_readers(self.at(second));
        let done = TaskId::new(i64::MAX);
        let levels = AckLevels {
            transfer: done,
            timer: done,
            visibility: done,
            replication: done,
            change_log: self.log.next_stored(true),
            ..AckLevels::default()
        };
        let trim = levels.trim().get().unsigned_abs();
        self.database.outbox.retain(|row| trim < row.0);
        self.database.state = levels.change_log;
    }

    fn commit(&mut self, key: RunKey, source: ChangeSource, count: RunCount, second: u64) {
        let (source, position) = (Some(source), self.next);
        let change = RunChange { source, count };
        self.next += 1;
        let mark = self.log.mark(position, &change);
        (self.database.outbox).extend(mark.map(|mark| (position, key.clone(), mark)));
        self.log.append(position, &key, change, self.at(second));
    }

    fn change(&mut self, run: &str, second: u64) {
        self.commit(key(run), ChangeSource::Local, RunCount::default(), second);
    }

    fn receive(&mut self, run: &str, from: &str, second: u64) {
        let source = ChangeSource::Received(from.into());
        self.commit(key(run), source, RunCount::default(), second);
    }

    /// Reads on from the previous page, which the reader has stored.
    fn read(&mut self, second: u64) -> LogPage {
        let page = self.log.read(&self.read, self.at(second)).unwrap();
        (self.read.after, self.read.stored) = (page.through, page.through);
        page
    }

    fn runs(&mut self, second: u64) -> Vec<String> {
        let page = self.read(second);
        assert!(!page.is_lost);
        page.runs.iter().map(|key| key.run_id.to_string()).collect()
    }

    fn changes_after(&self, after: LogPosition) -> Option<usize> {
        let changes = self.log.changes_after(&"ns".into(), after);
        changes.map(|(runs, _)| runs.len())
    }

    /// Whether a cluster whose result rests on `instance` can keep it.
    fn has_kept(&self, instance: LogPosition) -> bool {
        let mut ends = self.log.earlier_instances().unwrap().into_iter();
        ends.any(|end| end.log_id == instance.log_id && instance.position <= end.position)
    }
}

fn key(run: &str) -> RunKey {
    RunKey::new("ns", "wf", run)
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
    assert_eq!(log.changes_after(early.through), Some(1));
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
    let start = log.read.after;
    log.change("a", 1);
    log.change("b", 1);
    let other = LogPosition {
        log_id: 77,
        ..start
    };
    assert_eq!(
        (log.changes_after(start), log.changes_after(other)),
        (Some(2), None)
    );
    log.change("c", 1);
    assert_eq!(log.changes_after(start), None);
    assert!(log.read(10).is_lost);
    log.change("d", 11);
    assert_eq!(log.runs(20), ["d"]);
}

#[test]
fn entries_and_rows_are_trimmed_only_when_every_reader_has_stored_a_later_position() {
    let mut log = Fixture::new(100);
    let start = log.read.after;
    let mut north = LogRead {
        cluster: "north".into(),
        ..log.read.clone()
    };
    log.log.read(&north, log.at(0));
    log.change("a", 1);
    assert_eq!(log.runs(5), ["a"]);
    north.after = log.read(100).through;
    log.log.read(&north, log.at(100));
    log.flush(100);
    let kept = |log: &Fixture| (log.changes_after(start), log.database.outbox.len());
    assert_eq!(kept(&log), (Some(1), 1));
    north.stored = north.after;
    log.log.read(&north, log.at(101));
    log.flush(101);
    assert_eq!(kept(&log), (None, 0));
}

#[test]
fn an_absent_reader_keeps_rows_for_five_minutes_and_entries_for_ten() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    let kept = [299, 300, 599, 600].map(|second| {
        log.flush(second);
        (log.database.outbox.len(), log.changes_after(log.read.after))
    });
    assert_eq!(kept, [(1, Some(1)), (0, Some(1)), (0, Some(1)), (0, None)]);
}

#[test]
fn a_reader_whose_rows_were_released_is_lost_after_a_crash() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    log.flush(300);
    log.log.read(&log.read, log.at(301));
    log.flush(301);
    log.crash(302);
    assert!(log.read(302).is_lost);
}

#[test]
fn each_count_is_read_once() {
    let mut log = Fixture::new(100);
    for run in ["a", "b"] {
        log.commit(key(run), ChangeSource::Local, CREATED, 0);
    }
    log.read.limit = 1;
    let first = log.read(5);
    log.change("a", 6);
    log.crash(6);
    log.read.limit = 10;
    let second = log.read(6);
    assert_eq!((first.more, second.more), (true, false));
    assert_eq!(second.runs, [key("b"), key("a")]);
    for page in [first, second] {
        assert_eq!(Vec::from_iter(page.counts.into_values()), [CREATED]);
    }
}

#[test]
fn a_busy_run_of_another_namespace_delays_nothing() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    log.commit(
        RunKey::new("local", "wf", "b"),
        ChangeSource::Local,
        CREATED,
        5,
    );
    let page = log.read(5);
    assert_eq!(
        (page.runs, page.unread_age),
        (vec![key("a")], Duration::ZERO)
    );
}

#[test]
fn owners_that_crash_continue_after_the_stored_position() {
    let mut log = Fixture::new(100);
    log.change("compared", 1);
    assert_eq!(log.runs(5), ["compared"]);
    log.change("unread", 6);
    assert_eq!(log.runs(7), [""; 0]);
    log.flush(7);
    log.change("after the flush", 7);
    let instance = log.log.instance();
    log.crash(7);
    log.change("of an owner that stored nothing", 7);
    log.crash(7);
    log.flush(7);
    log.crash(7);
    log.change("new", 7);
    assert!(log.has_kept(instance));
    let inherited = [
        "unread",
        "after the flush",
        "of an owner that stored nothing",
    ];
    assert_eq!(log.runs(7), inherited);
    assert_eq!(log.runs(10), ["new"]);
}

#[test]
fn an_unread_entry_of_an_earlier_owner_may_have_any_age() {
    let mut log = Fixture::new(100);
    log.change("a", 1);
    log.crash(1);
    log.change("a", 1);
    log.read.limit = 0;
    let year = Duration::from_secs(365 * 86_400);
    assert!(log.read(2).unread_age > year);
}

#[test]
fn a_restored_database_does_not_have_the_later_positions() {
    let mut log = Fixture::new(100);
    log.change("kept", 1);
    let (backup, at_backup) = (log.database.clone(), log.log.instance());
    log.change("lost", 1);
    let later = log.log.instance();
    assert_eq!(log.runs(5), ["kept", "lost"]);
    log.database = backup;
    log.crash(6);
    // Its rows have higher positions than the lost one, and it never stores its id.
    log.change("of the next owner", 6);
    log.crash(6);
    assert_eq!(
        (log.has_kept(at_backup), log.has_kept(later)),
        (true, false)
    );
    assert!(log.read(10).is_lost);
}

#[test]
fn a_recorded_rollback_invalidates_all_positions() {
    let mut log = Fixture::new(100);
    let instance = log.log.instance();
    log.database.epoch += 1;
    log.crash(1);
    assert!(!log.has_kept(instance) && log.read(1).is_lost);
}

#[test]
fn a_crash_ends_the_instance_ids_unless_every_removal_is_known_to_be_harmless() {
    for (finish, is_flushed, has_kept) in [
        (Some(None), true, true),
        (Some(None), false, false),
        (Some(Some(77)), true, false),
        (Some(Some(77)), false, false),
        (None, true, false),
        (None, false, false),
    ] {
        let mut log = Fixture::new(100);
        let instance = log.log.instance();
        log.log.begin_removal();
        log.change("a", 1);
        if let Some(new_id) = finish {
            log.log.finish_removal(new_id);
        }
        if is_flushed {
            log.flush(1);
        }
        log.crash(1);
        assert_eq!(log.has_kept(instance), has_kept, "{finish:?} {is_flushed}");
        assert_eq!(log.runs(1), ["a"]);
    }
}

#[test]
fn changes_from_before_the_log_was_stored_are_lost_in_a_crash() {
    let mut log = Fixture::new(100);
    log.database = Database::default();
    log.crash(0);
    assert!(log.read(0).is_lost);
    log.change("unmarked", 1);
    log.log.begin_storing();
    log.flush(1);
    assert_eq!(log.changes_after(log.read.after), Some(1));
    log.crash(1);
    assert!(log.read(1).is_lost);
}

#[test]
fn received_changes_are_read_only_on_request_and_hide_no_local_change() {
    let mut log = Fixture::new(100);
    log.receive("skipped", "east", 1);
    log.receive("third", "north", 1);
    log.change("local", 1);
    log.receive("local", "east", 2);
    assert_eq!(log.changes_after(log.read.after), Some(3));
    assert_eq!(log.runs(5), ["third", "local"]);

    log.receive("rechecked", "east", 6);
    log.read.recheck_received = true;
    assert_eq!(log.runs(6), [""; 0]);
    log.read.recheck_received = false;
    log.receive("rechecked", "east", 7);
    assert_eq!(log.runs(10), ["rechecked"]);
}

#[test]
fn a_backup_that_has_stopped_here_keeps_no_rows_although_the_shard_keeps_moving() {
    for (is_running, rows) in [(true, 1), (false, 0)] {
        let mut log = Fixture::new(100);
        let backup = LogRead {
            cluster: backup_reader(&"ns".into()),
            ..log.read.clone()
        };
        log.log.read(&backup, log.at(0));
        log.change("a", 0);
        log.flush(0);
        for second in [200, 400] {
            log.crash(second);
            log.read(second + 20);
            log.read(second + 40);
            log.log.expire_backups(|_| is_running, log.at(second + 40));
            log.flush(second + 40);
        }
        assert_eq!(log.database.outbox.len(), rows);
    }
}

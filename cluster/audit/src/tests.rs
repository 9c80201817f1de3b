use std::time::Duration;

use cluster_audit_entry::Chain;
use cluster_runtime::ManualClock;
use schema_store::memory::MemoryStore;

use super::*;

fn action(what: &str) -> Action {
    Action {
        what: what.into(),
        ..Default::default()
    }
}

/// The entries, checked as a whole.
async fn checked(log: &AuditLog) -> Vec<Entry> {
    let (lines, newest) = log.read(0, usize::MAX).await.unwrap();
    let mut chain = Chain::default();
    let entries = lines.iter().map(|line| chain.add(line).unwrap()).collect();
    assert_eq!(chain.end().unwrap().id, newest);
    entries
}

/// Several frontends, each with its own idea of the newest entry.
#[tokio::test]
async fn processes_that_append_at_once_make_one_chain() {
    let store = MemoryStore::new().store().audit;
    let clock = ManualClock::new(0);
    let open = |_| AuditLog::new(store.clone(), "west", clock.clone(), Settings::new());
    let logs: Vec<_> = (0..4).map(open).collect();
    for _ in 0..10 {
        let mut running = tokio::task::JoinSet::new();
        for log in logs.clone() {
            running.spawn(async move {
                let begun = log.begin(&Actor::default(), action("a")).await.unwrap();
                log.end(begun, None, String::new()).await;
            });
        }
        running.join_all().await;
    }
    let entries = checked(&logs[0]).await;
    assert_eq!(entries.len(), 80);
    let ended: Vec<_> = entries.iter().filter(|e| e.ends > 0).collect();
    assert_eq!(ended.len(), 40);
}

#[tokio::test]
async fn a_log_is_bounded_by_age_and_number_and_stays_whole() {
    let store = MemoryStore::new().store().audit;
    let clock = ManualClock::new(0);
    let settings = Settings::of([("system.auditLogMaxEntries", 4)]);
    let log = AuditLog::new(store, "west", clock.clone(), settings);
    log.trim().await.unwrap();
    for what in ["a", "b", "c", "d", "e", "f"] {
        let _ = log.begin(&Actor::default(), action(what)).await.unwrap();
    }
    log.trim().await.unwrap();
    assert_eq!(checked(&log).await.len(), 6, "a flood pushes nothing out");
    clock.advance(Duration::from_secs(31 * 86_400));
    log.trim().await.unwrap();
    let named = |entries: Vec<Entry>| entries.into_iter().map(|e| e.what).collect::<Vec<_>>();
    let left = named(checked(&log).await);
    assert_eq!(left, ["c", "d", "e", "f", "TrimAuditLog"]);
    clock.advance(Duration::from_secs(366 * 86_400));
    let _ = log.begin(&Actor::default(), action("g")).await.unwrap();
    log.trim().await.unwrap();
    assert_eq!(named(checked(&log).await), ["g", "TrimAuditLog"]);
    let why = "é".repeat(5_000);
    let actor = Actor::server(why);
    let _ = log.begin(&actor, action("h")).await.unwrap();
    let entries = checked(&log).await;
    assert_eq!(entries.last().unwrap().why.chars().count(), TEXT_MAX + 1);
}

#[tokio::test]
async fn a_copy_goes_on_with_a_log_that_began_anew() {
    let log_of = async |whats: &[&str]| {
        let store = MemoryStore::new().store().audit;
        let log = AuditLog::new(store, "west", ManualClock::new(0), Settings::new());
        for what in whats {
            let _ = log.begin(&Actor::default(), action(what)).await.unwrap();
        }
        log
    };
    let copies = Copies::new(MemoryStore::new().store().queue, Settings::new());
    // The same log twice, then a shorter one and a longer one in its place.
    for whats in [&["a", "b"][..], &["a", "b"], &["c"], &["d", "e"]] {
        let after = copies.newest("west").await.unwrap();
        let (lines, _) = log_of(whats)
            .await
            .read_for_copy(&after, |_| true)
            .await
            .unwrap();
        copies.add("west", lines).await.unwrap();
    }
    let (lines, _) = copies.read("west", 0, 99).await.unwrap();
    let whats: String = lines
        .iter()
        .map(|line| Entry::parse(line).unwrap().what)
        .collect();
    assert_eq!(whats, "abcde");
    assert!(
        copies.add("east", lines).await.is_err(),
        "east speaks for west"
    );
}

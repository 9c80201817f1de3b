//! The audit log.

use super::blob;
use schema_store::{Store, audit::AuditRecord, error::StoreError};

pub(super) const AREA: crate::Area = crate::Area::Audit;

fn line(id: i64, text: &str) -> AuditRecord {
    AuditRecord {
        id,
        data: blob(text),
    }
}

pub(super) async fn lines_follow_one_another(store: Store) {
    let log = &store.audit;
    assert_eq!(log.audit_last().await.expect("last"), None);
    assert_eq!(log.audit_read(0, 9).await.expect("read"), []);
    for id in [0, 2] {
        let refused = log.audit_append(line(id, "x")).await;
        assert!(
            matches!(refused, Err(StoreError::Conflict(_))),
            "{refused:?}"
        );
    }
    // Of many who have seen the same newest line, one appends the next.
    for id in 1..=5 {
        let appends = (0..8).map(|_| log.audit_append(line(id, "x")));
        let appends = futures::future::join_all(appends).await;
        let lost = |r: &&Result<(), StoreError>| matches!(r, Err(StoreError::Conflict(_)));
        assert_eq!(appends.iter().filter(|r| r.is_ok()).count(), 1);
        assert_eq!(appends.iter().filter(lost).count(), 7, "{appends:?}");
    }
    let all: Vec<_> = (1..=5).map(|id| line(id, "x")).collect();
    assert_eq!(log.audit_read(0, 9).await.expect("read"), all);
    assert_eq!(log.audit_read(1, 2).await.expect("read"), all[1..3]);
}

pub(super) async fn the_newest_line_is_never_trimmed(store: Store) {
    let log = &store.audit;
    log.audit_trim(9).await.expect("trim nothing");
    for id in 1..=4 {
        log.audit_append(line(id, "x")).await.expect("append");
    }
    for (through, first) in [(2, 3), (1, 3), (99, 4)] {
        log.audit_trim(through).await.expect("trim");
        let left = log.audit_read(0, 9).await.expect("read");
        assert_eq!(left.first().map(|r| r.id), Some(first));
        assert_eq!(log.audit_last().await.expect("last"), Some(line(4, "x")));
    }
    log.audit_append(line(5, "y"))
        .await
        .expect("numbers go on after a trim");
}

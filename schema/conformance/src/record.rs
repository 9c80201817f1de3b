//! Keyed records.

use futures::future::join_all;
use schema_store::{
    Store, StoreError,
    record::{COLLECTION_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX},
};

use super::blob;

pub(super) const AREA: crate::Area = crate::Area::Records;

/// Returns false if the condition failed.
fn is_applied(outcome: Result<(), StoreError>) -> bool {
    match outcome {
        Ok(()) => true,
        Err(StoreError::Conflict(_)) => false,
        Err(error) => panic!("{error}"),
    }
}

async fn set(store: &Store, key: &str, expected: Option<&str>, value: &str) -> bool {
    let expected = expected.map(str::as_bytes);
    is_applied(
        store
            .record
            .record_set("c", key, expected, blob(value))
            .await,
    )
}

pub(super) async fn writes_are_conditional(store: Store) {
    let get = async || store.record.record_get("c", "k").await.expect("get");
    let delete = async |value: &[u8]| is_applied(store.record.record_delete("c", "k", value).await);
    assert!(!set(&store, "k", Some(""), "a").await);
    assert_eq!(get().await, None);
    assert!(set(&store, "k", None, "").await);
    assert!(!set(&store, "k", None, "").await);
    assert_eq!(get().await, Some(blob("")));
    assert!(set(&store, "k", Some(""), "a").await);
    assert!(set(&store, "k", Some("a"), "a").await);
    assert!(!set(&store, "k", Some("A"), "b").await);
    assert!(!delete(b"a ").await);
    assert_eq!(get().await, Some(blob("a")));
    assert!(delete(b"a").await);
    assert!(!delete(b"a").await);
    assert_eq!(get().await, None);
    assert!(set(&store, "k", None, "b").await);
    assert!(!set(&store, "k", Some("a"), "c").await);
}

pub(super) async fn one_concurrent_writer_wins(store: Store) {
    let mut stored: Option<String> = None;
    for round in 0..4 {
        let values: Vec<_> = (0..8).map(|writer| format!("{round}/{writer}")).collect();
        let applied = join_all(
            values
                .iter()
                .map(|value| set(&store, "k", stored.as_deref(), value)),
        )
        .await;
        assert_eq!(applied.iter().filter(|won| **won).count(), 1);
        stored = values
            .into_iter()
            .zip(applied)
            .find_map(|(value, won)| won.then_some(value));
        let read = store.record.record_get("c", "k").await.expect("get");
        assert_eq!(read, stored.as_deref().map(blob));
    }
}

pub(super) async fn lists_follow_byte_order(store: Store) {
    let keys = [
        "",
        "A",
        "a",
        "a\0",
        "a ",
        "a%",
        "a_",
        "ab",
        "a\u{10ffff}",
        "b",
        "é",
    ];
    for key in keys.into_iter().rev() {
        assert!(set(&store, key, None, key).await, "{key:?}");
    }
    for other in ["C", "c ", "ca"] {
        let written = store.record.record_set(other, "a", None, blob("other"));
        written.await.expect("set in another collection");
    }
    for prefix in ["", "a", "a%", "a_", "z"] {
        for after in keys.map(Some).into_iter().chain([None]) {
            let page = store
                .record
                .record_list("c", prefix, after, 4)
                .await
                .expect("list");
            assert!(page.iter().all(|record| record.value == record.key));
            let listed: Vec<_> = page.iter().map(|record| record.key.as_str()).collect();
            let selected = keys
                .into_iter()
                .filter(|key| key.starts_with(prefix) && after < Some(*key));
            let expected: Vec<_> = selected.take(4).collect();
            assert_eq!(listed, expected, "prefix {prefix:?}, after {after:?}");
        }
    }
}

pub(super) async fn sizes_are_limited(store: Store) {
    for excess in [[1, 0, 0], [0, 1, 0], [0, 0, 1], [0, 0, 0]] {
        let collection = "c".repeat(COLLECTION_BYTES_MAX + excess[0]);
        let key = "k".repeat(KEY_BYTES_MAX + excess[1]);
        let value = blob(&"v".repeat(VALUE_BYTES_MAX + excess[2]));
        let written = store
            .record
            .record_set(&collection, &key, None, value.clone())
            .await;
        let fits = excess == [0; 3];
        assert_eq!(matches!(written, Err(StoreError::Invalid(_))), !fits);
        let read = store
            .record
            .record_get(&collection, &key)
            .await
            .expect("get");
        assert!(read == fits.then_some(value), "{excess:?}: {written:?}");
    }
}

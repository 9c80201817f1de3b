//! Tests against the real server at `ELASTICSEARCH_URL`. They leave their indices behind.

mod differential;
mod index;

use std::sync::Arc;

use cluster_runtime::{Env, ManualClock};
use schema_store::{
    StoreError,
    visibility::{DELETE_KEPT, VisibilityRecord, VisibilityStore, VisibilityWrite},
};

use crate::index::Index;

fn put(run: &str) -> Vec<VisibilityWrite> {
    let record = VisibilityRecord {
        namespace_id: "ns".into(),
        run_id: run.into(),
        version: 1,
        ..Default::default()
    };
    vec![VisibilityWrite::Put(record.into())]
}

fn deletions(prefix: &str, count: usize) -> Vec<VisibilityWrite> {
    let delete = |n| VisibilityWrite::Delete {
        namespace_id: "ns".into(),
        run_id: format!("{prefix}{n}").into(),
        version: 1,
    };
    (0..count).map(delete).collect()
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn conforms() {
    schema_conformance::run_visibility(async || Arc::new(Index::create(&Env::system()).await) as _)
        .await;
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn tombstones_block_late_writes_until_they_expire() {
    let clock = ManualClock::new(1 << 60);
    let index = Index::create(&Env::system().with_clock(clock.clone())).await;
    index
        .admin("PUT", "/_settings", r#"{"index.gc_deletes":"0s"}"#)
        .await;
    for (writes, documents) in [(deletions("a", 300), 300), (put("a7"), 300)] {
        index.visibility_write(writes).await.unwrap();
        assert_eq!(index.admin("GET", "/_count", "").await["count"], documents);
    }
    assert_eq!(
        index
            .visibility_get(&"ns".into(), &"a7".into())
            .await
            .unwrap(),
        None
    );
    for prefix in ["b", "c"] {
        clock.advance(DELETE_KEPT);
        index
            .visibility_write(deletions(prefix, 300))
            .await
            .unwrap();
        assert_eq!(index.admin("GET", "/_count", "").await["count"], 600);
    }
}

#[tokio::test]
#[ignore = "needs a server; see scenarios/visibility/run.py"]
async fn an_unusable_index_is_an_outage_and_is_not_created_by_a_write() {
    let block = r#"{"index.blocks.read_only_allow_delete":true}"#;
    for (method, path, body, cause, version) in [
        ("PUT", "/_settings", block, "TOO_MANY_REQUESTS", 1),
        ("POST", "/_close", "", "closed", 1),
        ("DELETE", "", "", "schema upgrade", 0),
    ] {
        let index = Index::create(&Env::system()).await;
        index.admin(method, path, body).await;
        let error = index.visibility_write(put("a")).await.unwrap_err();
        assert!(
            matches!(&error, StoreError::Unavailable(text) if text.contains(cause)),
            "{error}"
        );
        assert_eq!(index.store.mapping_version().await.unwrap(), version);
    }
}

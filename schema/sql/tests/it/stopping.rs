//! What an orderly stop leaves for the next start on SQLite.

use schema_sql::Options;

/// Reference cycles keep a server's store alive until the process exits, so it is never dropped.
#[tokio::test]
async fn the_final_checkpoint_marks_the_stop_as_clean_and_keeps_the_lock() {
    let folder = tempfile::tempdir().expect("folder");
    let options = || Options::sqlite(folder.path().join("west.db"));
    let owner = || std::fs::read_to_string(folder.path().join("west.db.lock")).expect("lock");
    let _store = schema_sql::open(options()).await.expect("open");
    assert_eq!(owner().trim(), std::process::id().to_string());

    schema_sql::checkpoint(&options())
        .await
        .expect("checkpoint");
    assert_eq!(owner(), "");
    assert!(schema_sql::open(options()).await.is_err());
}

//! `meridian schema upgrade` beside other sessions of the database.

use std::{collections::BTreeSet, time::Duration};

use sqlx::{Connection, Executor, PgConnection};

use crate::{postgres, process::run_in, roles::create_cluster};

/// How long two attempts may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_names_the_session_that_it_waits_for() {
    let Some(postgres) = postgres::start().await else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    create_cluster(dir.path(), &postgres, &[]).await;
    let mut dump = PgConnection::connect(&postgres.url("meridian"))
        .await
        .unwrap();
    // Step 18 can be repeated. Like every step, it writes the locked table.
    let lock = "DELETE FROM schema_version WHERE version >= 18; COMMIT;
        SET application_name = 'nightly dump'; BEGIN; LOCK schema_version_level IN SHARE MODE";
    dump.execute(lock).await.unwrap();
    let end_after_a_retry = async {
        let mut observer = PgConnection::connect(&postgres.url("meridian"))
            .await
            .unwrap();
        let waiting = "SELECT xact_start::TEXT FROM pg_stat_activity WHERE wait_event = 'relation'";
        let mut attempts = BTreeSet::<String>::new();
        while attempts.len() < 2 {
            let found: Vec<String> = sqlx::query_scalar(waiting)
                .fetch_all(&mut observer)
                .await
                .unwrap();
            attempts.extend(found);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        dump.close().await.unwrap();
    };
    let upgrade = run_in(dir.path(), &["schema", "upgrade", "--config", "west.yaml"]);
    let both = tokio::time::timeout(PATIENCE, async { tokio::join!(upgrade, end_after_a_retry) });
    let ((is_done, _, errors), ()) = both.await.expect("the upgrade retries");
    assert!(is_done && errors.contains("nightly dump"), "{errors}");
}

//! A host whose database is emptied while it runs.

use std::time::Duration;

use tokio::time::timeout;

use crate::{start, start_on};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn a_host_fails_once_its_database_is_another_one() {
    for has_new_host in [false, true] {
        let old = start("west", 1).await;
        let id = old.clusters.current().cluster_id.clone();
        assert!(timeout(MINUTE, old.tasks.failed()).await.is_err());

        let name = "west".into();
        old.store.cluster.cluster_delete(&name).await.unwrap();
        if has_new_host {
            start_on(old.store.clone(), "west", 1).await;
        }

        let failure = timeout(MINUTE, old.tasks.failed()).await.unwrap();
        assert!(failure.to_string().contains("restart"), "{failure}");
        assert_eq!(old.clusters.current().cluster_id, id);
    }
}

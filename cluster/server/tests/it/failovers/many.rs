//! Many switchovers at the same time, and a store that fails during one.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use Fate::*;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, NamespaceName};
use scenarios_sim::test_env::simulate;
use schema_store::{
    StoreError,
    memory::MemoryStore,
    namespace::{NamespaceRecord, NamespaceStore, QueueMessage},
};

use super::*;
use crate::cluster::{start_with_worker_on, stop};

#[derive(Clone, Copy)]
enum Fate {
    Works,
    Fails,
    LosesRequest,
    LosesResponse,
}

/// A store whose updates take time, so that concurrent ones overlap.
struct SlowUpdates {
    store: Arc<dyn NamespaceStore>,
    /// What happens to each of the next updates.
    failures: Mutex<VecDeque<Fate>>,
}

#[tonic::async_trait]
impl NamespaceStore for SlowUpdates {
    async fn namespace_update(
        &self,
        record: NamespaceRecord,
        version: i64,
        message: Option<QueueMessage>,
    ) -> Result<(), StoreError> {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let fate = self.failures.lock().pop_front().unwrap_or(Works);
        if matches!(fate, Works | LosesResponse) {
            self.store
                .namespace_update(record, version, message)
                .await?;
        }
        match fate {
            Works => Ok(()),
            Fails => Err(StoreError::Unavailable("injected".into())),
            LosesRequest | LosesResponse => Err(StoreError::Unknown("injected".into())),
        }
    }

    async fn namespace_version(&self) -> Result<i64, StoreError> {
        self.store.namespace_version().await
    }

    async fn namespace_create(
        &self,
        record: NamespaceRecord,
        version: i64,
        message: Option<QueueMessage>,
    ) -> Result<(), StoreError> {
        self.store.namespace_create(record, version, message).await
    }

    async fn namespace_get(&self, id: &NamespaceId) -> Result<Option<NamespaceRecord>, StoreError> {
        self.store.namespace_get(id).await
    }

    async fn namespace_get_by_name(
        &self,
        name: &NamespaceName,
    ) -> Result<Option<NamespaceRecord>, StoreError> {
        self.store.namespace_get_by_name(name).await
    }

    async fn namespace_list(
        &self,
        after: Option<NamespaceName>,
        limit: usize,
    ) -> Result<Vec<NamespaceRecord>, StoreError> {
        self.store.namespace_list(after, limit).await
    }

    async fn namespace_delete(&self, id: &NamespaceId) -> Result<(), StoreError> {
        self.store.namespace_delete(id).await
    }
}

/// Starts west and east with `count` namespaces that are ready to move, and a local one.
async fn pair(count: usize) -> (Cluster, Cluster, Arc<SlowUpdates>) {
    let mut store = MemoryStore::new().store();
    let slow = Arc::new(SlowUpdates {
        store: store.namespace.clone(),
        failures: Mutex::default(),
    });
    store.namespace = slow.clone();
    let west = start_with_worker_on("west", store).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "west-only", &["west"]).await;
    for n in 0..count {
        register(&west, &format!("ns-{n:02}"), &["west", "east"]).await;
    }
    until("every dry run passes", async || {
        evacuate(&west, "--to east --dry-run").await.0 == 0
    })
    .await;
    (west, east, slow)
}

/// Returns the exit code, the JSON output or the error text, and the progress lines.
async fn evacuate(cluster: &Cluster, options: &str) -> (u8, Value, Vec<String>) {
    let (code, mut lines) = printed(cluster, &format!("cluster evacuate {options}")).await;
    let last = lines.pop().unwrap();
    let output = serde_json::from_str(&last).unwrap_or(last.into());
    (code, output, lines)
}

/// Runs a `plan` command on the plan of an evacuation.
async fn plan_of(cluster: &Cluster, verb: &str, evacuation: &Value) -> Value {
    let name = evacuation["plan"].as_str().unwrap();
    let (code, lines) = printed(cluster, &format!("plan {verb} {name}")).await;
    assert_eq!(code, 0, "{lines:?}");
    serde_json::from_str(lines.last().unwrap()).unwrap()
}

async fn assert_refusal_is_stored(cluster: &Cluster, evacuation: &Value) {
    let id = evacuation["namespaces"][0]["operation_id"].as_str();
    let line = format!("failover show {} --namespace ns-00", id.expect("an id"));
    let (_, lines) = printed(cluster, &line).await;
    let shown: Value = serde_json::from_str(lines.last().unwrap()).unwrap();
    assert_eq!(shown["outcome"], "refused", "{shown:#}");
}

fn outcomes(evacuation: &Value) -> Vec<&str> {
    let steps = evacuation["namespaces"].as_array().unwrap().iter();
    steps
        .map(|step| step["outcome"].as_str().unwrap())
        .collect()
}

#[tokio::test]
async fn seventy_concurrent_switchovers_all_succeed() {
    let (west, east, _) = pair(70).await;
    let (code, done, progress) =
        evacuate(&west, "--to east --concurrency 70 --max-pause 25s").await;
    assert_eq!((code, outcomes(&done)), (0, vec!["moved"; 70]), "{done:#}");
    assert_eq!(done["not_replicated"], serde_json::json!(["west-only"]));
    assert!(progress[70].starts_with("[70/70] ns-"), "{progress:?}");
    for namespace in east.node.registry().all() {
        assert_eq!(namespace.active_cluster.as_str(), "east", "{namespace:?}");
    }
    let (code, again, _) = evacuate(&east, "--from west --to east").await;
    assert_eq!((code, outcomes(&again).len()), (0, 0));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_rollback_retries_until_writes_resume_and_the_evacuation_continues() {
    simulate();
    let (west, east, store) = pair(2).await;
    // The handover is stored. The change of active cluster and two rollbacks fail.
    let mut failures = vec![Works, Fails, Fails, Fails, Works];
    // The change also fails in each of the plan's three retries.
    failures.extend([Works, Fails, Works].repeat(3));
    *store.failures.lock() = failures.into();
    let (code, first, _) = evacuate(&west, "--to east --concurrency 1 --max-pause 25s").await;
    assert_eq!((code, outcomes(&first)), (2, vec!["rolled_back", "moved"]));
    assert!(west.node.registry().all().iter().all(|n| !n.pause.is_on()));
    assert_eq!(plan_of(&west, "status", &first).await["state"], "aborted");

    let (code, rest, _) = evacuate(&west, "--to east").await;
    assert_eq!((code, outcomes(&rest)), (0, vec!["moved"]));
    assert_eq!(rest["namespaces"][0]["namespace"], "ns-00");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_repeated_evacuation_continues_the_unfinished_plan() {
    simulate();
    let (west, east, store) = pair(1).await;
    // The change of active cluster fails in all four attempts, so the plan pauses.
    *store.failures.lock() = [Works, Fails, Works].repeat(4).into();
    let plans = async || -> Vec<Value> {
        serde_json::from_str(printed(&west, "plan list").await.1.last().unwrap()).unwrap()
    };
    let has_state = async |state: &str| plans().await.iter().any(|plan| plan["state"] == state);
    let options = "--to east --max-pause 25s";
    tokio::select! {
        ended = evacuate(&west, options) => panic!("ended before its interruption: {ended:?}"),
        _ = until("the plan runs", async || has_state("running").await) => {}
    }
    let name = plans().await[0]["name"].as_str().unwrap().to_owned();
    let (code, text, _) = evacuate(&west, "--to east --max-pause 24s").await;
    assert!(code == 1 && text.to_string().contains(&name), "{text}");

    until("the plan pauses", async || has_state("paused").await).await;
    let (code, done, _) = evacuate(&west, options).await;
    assert_eq!((code, outcomes(&done)), (0, vec!["moved"]), "{done:#}");
    assert_eq!(done["plan"], name);
    assert_eq!(plans().await.len(), 1);
    stop([west, east]).await;
}

/// Returns the outcome of a switchover whose writes have these fates, and the row in west afterwards.
async fn switch_over_with(fates: &[Fate]) -> (Value, Arc<namespaces::Namespace>) {
    simulate();
    let (west, east, store) = pair(1).await;
    store.failures.lock().extend(fates);
    printed(
        &west,
        "namespace switchover -n ns-00 --to east --max-pause 1s",
    )
    .await;
    let stored = west.node.manager().get(&"ns-00".into()).await.unwrap();
    let (_, lines) = printed(&west, "failover list -n ns-00").await;
    let operations: Value = serde_json::from_str(lines.last().unwrap()).unwrap();
    stop([west, east]).await;
    (operations[0]["outcome"].clone(), stored)
}

#[tokio::test]
async fn an_activation_that_commits_without_a_response_is_not_reported_as_a_rollback() {
    let (outcome, stored) = switch_over_with(&[Works, LosesResponse]).await;
    assert_eq!(stored.active_cluster.as_str(), "east");
    assert_eq!(outcome, "done");
}

#[tokio::test]
async fn an_activation_that_never_arrived_is_rolled_back() {
    let (outcome, stored) = switch_over_with(&[Works, LosesRequest]).await;
    assert!(stored.active_cluster.as_str() == "west" && !stored.pause.is_on());
    assert_eq!(outcome, "rolled_back");
}

#[tokio::test]
async fn an_activation_that_can_still_commit_is_reported_as_interrupted() {
    let fates = [&[Works, LosesRequest][..], &[Fails; 500]].concat();
    assert_eq!(switch_over_with(&fates).await.0, "interrupted");
}

#[tokio::test]
async fn a_pause_that_commits_without_a_response_does_not_outlast_the_switchover() {
    let (outcome, stored) = switch_over_with(&[LosesResponse]).await;
    assert!(!stored.pause.is_on());
    assert_eq!(outcome, "rolled_back");
}

#[tokio::test]
async fn an_update_that_may_have_moved_the_namespace_has_a_record() {
    use proto_messages::temporal::api::{
        replication::v1::NamespaceReplicationConfig, workflowservice::v1::UpdateNamespaceRequest,
    };
    simulate();
    let (west, east, store) = pair(1).await;
    store.failures.lock().push_back(LosesResponse);
    let request = UpdateNamespaceRequest {
        namespace: "ns-00".into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: "east".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    west.workflows()
        .update_namespace(request)
        .await
        .unwrap_err();
    let (_, lines) = printed(&west, "failover list -n ns-00").await;
    assert!(lines.last().unwrap().contains("interrupted"), "{lines:?}");
    stop([west, east]).await;
}

#[tokio::test]
async fn an_evacuation_does_not_resume_an_operators_plan_of_the_same_shape() {
    simulate();
    let (west, east, store) = pair(1).await;
    *store.failures.lock() = [Works, Fails, Works].repeat(4).into();
    let create = "plan create --all --from west --to east --continue-on-failure";
    let plan: Value = serde_json::from_str(printed(&west, create).await.1.last().unwrap()).unwrap();
    let name = plan["name"].as_str().unwrap();
    let (_, lines) = printed(&west, &format!("plan run {name}")).await;
    assert!(lines.last().unwrap().contains("paused"), "{lines:?}");

    let (code, done, _) = evacuate(&west, "--to east").await;
    assert_eq!(code, 0, "{done:#}");
    assert_ne!(done["plan"], name);
    stop([west, east]).await;
}

#[tokio::test]
async fn an_evacuation_needs_two_different_known_clusters() {
    simulate();
    let (west, east, _) = pair(0).await;
    for (options, error) in [
        ("--to west", "--from"),
        ("--to eats", "eats is unknown"),
        ("--from wets --to east", "wets is unknown"),
    ] {
        let (code, text, _) = evacuate(&west, options).await;
        assert!(code == 1 && text.to_string().contains(error), "{text}");
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn an_evacuation_is_a_plan_that_the_source_or_the_target_runs_and_undoes() {
    simulate();
    let (west, east, _) = pair(2).await;
    for cluster in [&west, &east] {
        let (code, done, _) = evacuate(cluster, "--from west --to east --max-pause 25s").await;
        assert_eq!((code, outcomes(&done)), (0, vec!["moved"; 2]), "{done:#}");
        assert_eq!(plan_of(cluster, "undo", &done).await["moved"], 2);
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn an_evacuation_that_the_server_rejects_as_a_plan_uses_single_switchovers() {
    simulate();
    let (west, east, _) = pair(2).await;
    // The reason is too long for a plan.
    let reason = "x".repeat(1_001);
    let options = format!("--to east --max-pause 25s --concurrency 1 --reason {reason}");
    let (code, done, _) = evacuate(&west, &options).await;
    assert_eq!((code, outcomes(&done)), (0, vec!["moved"; 2]), "{done:#}");
    assert!(done["plan"].is_null());
    stop([west, east]).await;
}

#[tokio::test]
async fn an_evacuation_distinguishes_a_refusal_from_an_unreachable_source() {
    simulate();
    let (west, east, _) = pair(1).await;
    let (code, ended, _) = evacuate(&west, "--to east --max-pause 1ms").await;
    assert_eq!((code, outcomes(&ended)), (1, vec!["refused"]), "{ended:#}");
    assert_refusal_is_stored(&west, &ended).await;
    let (code, ended, progress) = evacuate(&west, "--to east --max-pause 99s").await;
    assert_eq!((code, outcomes(&ended)), (1, vec!["refused"]), "{ended:#}");
    assert!(
        progress[0].starts_with("invalid --max-pause"),
        "{progress:?}"
    );
    stop([west]).await;
    let (code, ended, _) = evacuate(&east, "--from west --to east").await;
    assert_eq!((code, outcomes(&ended)), (4, vec!["interrupted"]));
    assert_refusal_is_stored(&east, &ended).await;
    assert_eq!(plan_of(&east, "status", &ended).await["state"], "aborted");
    stop([east]).await;
}

#[tokio::test]
async fn a_plan_for_all_namespaces_names_those_that_stay_behind() {
    simulate();
    let (west, east, _) = pair(1).await;
    for (cluster, flag, code, expected) in [
        (&west, "--dry-run", 0, "still in west: west-only"),
        (&east, "--dry-run", 0, "exist only in west, and they stay"),
        (&west, "--force-if-down", 1, "the target runs the plan"),
    ] {
        let line = format!("plan create --all --from west --to east {flag}");
        let (exit_code, lines) = printed_as(cluster, &line).await;
        let text = lines.concat();
        assert!(exit_code == code && text.contains(expected), "{text}");
    }
    stop([west, east]).await;
}

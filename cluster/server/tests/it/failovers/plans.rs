//! Plans, from their creation to their undoing.

use proto_messages::temporal::api::workflowservice::v1::UpdateNamespaceRequest;
use scenarios_sim::test_env::simulate;
use serde_json::json;

use super::*;
use crate::cluster::stop;

/// Starts a pair with `orders` and the namespaces `a`, `b` and `c`, all active in west.
async fn fleet() -> (Cluster, Cluster, [TempDir; 2]) {
    let (west, east, folders) = replicating_pair(&[]).await;
    for name in ["a", "b", "c"] {
        register(&west, name, &["west", "east"]).await;
        let preflight = format!("preflight --to east -n {name}");
        until("east is ready", async || {
            printed(&east, &preflight).await.0 == 0
        })
        .await;
    }
    (west, east, folders)
}

/// Runs a `plan` command. Returns its JSON output or its error text.
async fn plan(cluster: &Cluster, expected: u8, line: &str) -> Value {
    let (code, mut lines) = printed(cluster, &format!("plan {line}")).await;
    assert_eq!(code, expected, "{line}: {lines:#?}");
    let last = lines.pop().unwrap();
    serde_json::from_str(&last).unwrap_or(last.into())
}

/// Each step as "WAVE NAMESPACE STATE".
fn steps(plan: &Value) -> Vec<String> {
    let steps = plan["steps"].as_array().unwrap().iter();
    steps
        .map(|s| format!("{} {} {}", s["wave"], s["namespace"], s["state"]).replace('"', ""))
        .collect()
}

/// The active cluster and the failover version of `a`, `b`, `c` and `orders`.
fn roles(cluster: &Cluster) -> [String; 4] {
    ["a", "b", "c", "orders"].map(|name| {
        let namespace = cluster.node.registry().by_name(&name.into()).unwrap();
        format!(
            "{} {}",
            namespace.active_cluster, namespace.failover_version
        )
    })
}

async fn operate(cluster: &Cluster, line: &str) {
    let (code, lines) = printed(cluster, line).await;
    assert_eq!(code, 0, "{line}: {lines:#?}");
}

#[tokio::test]
async fn a_plan_moves_its_waves_and_undo_skips_a_namespace_that_moved_since() {
    simulate();
    let (west, east, folders) = fleet().await;
    let mut update = UpdateNamespaceRequest {
        namespace: "c".into(),
        ..Default::default()
    };
    let data = &mut update.update_info.get_or_insert_default().data;
    data.insert("tier".into(), "1".into());
    west.workflows().update_namespace(update).await.unwrap();
    until("east has the data", async || {
        printed(&east, "plan create --dry-run --to east --select tier=1")
            .await
            .0
            == 0
    })
    .await;
    let file = folders[0].path().join("plan.toml");
    let text = "name = 'p'\nto = 'east'\nmax_pause = '25s'\n[[wave]]\nselect = { tier = '1' }\n\
                [[wave]]\nall = true\nsize = 1\n[[wave]]\nnamespaces = ['a']";
    std::fs::write(&file, text).unwrap();
    let created = plan(&east, 0, &format!("create -f {}", file.display())).await;
    assert_eq!(
        steps(&created),
        [
            "1 c pending",
            "2 b pending",
            "3 orders pending",
            "4 a pending"
        ]
    );
    assert_eq!(roles(&west), ["west 1"; 4]);

    let mut done = plan(&east, 0, "run p --reason CHG-1").await;
    let forecast = done["forecast"].take();
    assert_eq!(forecast["namespaces"].as_array().unwrap().len(), 4);
    assert_eq!(forecast["stranded"], 0);
    assert_eq!(
        (&done["state"], &done["moved"]),
        (&json!("done"), &json!(4))
    );
    assert_eq!(roles(&east), ["east 2"; 4]);
    assert_eq!(plan(&east, 0, "run p").await, done);
    let operations = expect(&east, 0, "failover list").await;
    assert_eq!(operations[0]["id"], done["steps"][2]["operation_id"]);
    assert_eq!(
        [&operations[0]["actor"], &operations[0]["reason"]],
        ["ann", "plan p: CHG-1"]
    );

    operate(&east, "namespace switchover -n b --to west --max-pause 25s").await;
    operate(&west, "namespace switchover -n b --to east --max-pause 25s").await;
    let moved_again = roles(&east)[1].clone();
    let undone = plan(&east, 0, "undo p").await;
    assert_eq!(
        steps(&undone),
        ["1 a moved", "2 orders moved", "3 b skipped", "4 c moved"]
    );
    assert_eq!(plan(&east, 0, "undo p").await, undone);
    assert_eq!(roles(&west)[1], moved_again);
    assert_eq!(
        roles(&west).map(|role| role.starts_with("west")),
        [true, false, true, true]
    );
    assert_eq!(plan(&east, 0, "list").await[1]["undoes"], "p");
    stop([west, east]).await;
}

#[tokio::test]
async fn an_invalid_plan_is_rejected_whole_with_every_line() {
    simulate();
    let (west, east, folders) = fleet().await;
    let file = folders[0].path().join("plan.toml");
    let text = "to = 'east'\nmax_pause = '1m'\n[[wave]]\nnamespaces = ['a',\n'x',\n'a']\n\
                [[wave]]\nselect = { teir = '1' }\n[[wave]]\nsize = 3";
    std::fs::write(&file, text).unwrap();
    let create = format!("create -f {}", file.display());
    let error = plan(&east, 1, &create).await.to_string();
    for expected in [
        "line 2: max_pause: the range is 0 to 29s",
        "line 5: east has no namespace x",
        "line 6: namespace a is listed twice",
        "line 7: no replicated namespace has the data",
        "line 9: a wave needs exactly one",
    ] {
        assert!(error.contains(expected), "{expected}: {error}");
    }
    let error = plan(&west, 1, &create).await.to_string();
    assert!(
        error.contains("line 1: the target runs the plan"),
        "{error}"
    );
    assert_eq!(plan(&east, 0, "list").await, json!([]));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_plan_can_be_paused_resumed_and_aborted_between_waves() {
    simulate();
    let (west, east, _folders) = fleet().await;
    let options = "--to east --all --wave-size 2 --wait-between-waves 1h --max-pause 25s";
    plan(&east, 0, &format!("create p {options}")).await;
    plan(&east, 1, &format!("create p {options}")).await;
    plan(&east, 0, "run p --no-wait").await;
    until("wave 1 has moved", async || {
        plan(&east, 0, "status p").await["moved"] == 2
    })
    .await;
    plan(&east, 1, "undo p").await;
    assert_eq!(plan(&east, 0, "pause p").await["state"], "paused");
    plan(&east, 1, "run p").await;
    assert_eq!(
        plan(&east, 0, "resume p --no-wait").await["state"],
        "running"
    );
    assert_eq!(plan(&east, 0, "abort p").await["state"], "aborted");
    plan(&east, 1, "resume p").await;
    assert_eq!(roles(&east), ["east 2", "east 2", "west 1", "west 1"]);
    assert_eq!(
        steps(&plan(&east, 0, "undo p").await),
        ["1 b moved", "1 a moved"]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_dead_source_pauses_a_plan_unless_it_may_force() {
    simulate();
    let (west, east, _folders) = fleet().await;
    plan(&east, 0, "create planned --to east --all --wave-size 2").await;
    plan(&east, 0, "create forced --to east --all --force-if-down").await;
    stop([west]).await;
    let paused = plan(&east, 1, "run planned").await;
    assert_eq!(paused["state"], "paused");
    assert!(
        paused["steps"]
            .to_string()
            .contains("west does not respond"),
        "{paused:#}"
    );
    assert_eq!(roles(&east), ["west 1"; 4]);

    let forced = plan(&east, 0, "run forced").await;
    assert!(
        forced["steps"]
            .as_array()
            .unwrap()
            .iter()
            .all(|step| step["forced"] == true)
    );
    assert_eq!(roles(&east), ["east 2"; 4]);
    let rest = plan(&east, 0, "resume planned").await;
    assert_eq!((&rest["moved"], &rest["skipped"]), (&json!(0), &json!(4)));
    assert_eq!(roles(&east), ["east 2"; 4]);
    stop([east]).await;
}

#[tokio::test]
async fn overlapping_plans_each_claim_only_their_own_moves() {
    simulate();
    let (west, east, _folders) = fleet().await;
    for name in ["p", "q"] {
        plan(
            &east,
            0,
            &format!("create {name} --to east --all --max-pause 25s"),
        )
        .await;
    }
    let (p, q) = tokio::join!(plan(&east, 0, "run p"), plan(&east, 0, "run q"));
    let moved = |plan: &Value| plan["moved"].as_u64().unwrap();
    assert_eq!(moved(&p) + moved(&q), 4, "{p:#}\n{q:#}");
    assert_eq!(plan(&east, 0, "undo q").await["total"], moved(&q));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_namespace_that_another_failover_left_in_the_source_pauses_the_plan() {
    simulate();
    let (west, east, _folders) = fleet().await;
    plan(
        &east,
        0,
        "create p --to east --all --wave-size 3 --wait-between-waves 2s --max-pause 25s",
    )
    .await;
    plan(&east, 0, "run p --no-wait").await;
    plan(&east, 0, "pause p").await;
    operate(
        &west,
        "namespace switchover -n orders --to east --max-pause 25s",
    )
    .await;
    operate(
        &east,
        "namespace switchover -n orders --to west --max-pause 25s",
    )
    .await;
    assert_eq!(
        steps(&plan(&east, 1, "resume p").await)[3],
        "2 orders failed"
    );
    assert_eq!(plan(&east, 0, "resume p").await["moved"], 4);
    stop([west, east]).await;
}

//! A live drill stops when the user's own namespaces suffer.

use super::*;

/// Returns a drill whose load runs until something stops it.
async fn steady_load(pair: &Pair, workload: &str) -> LiveDrill {
    let text = format!(
        "name = 'steady'\ntitle = 't'\nsummary = 's'\nlimits = {{}}\nworkload = {{ {workload} }}\n\
         steps = [{{ do = 'run', for = '2m' }}]"
    );
    std::fs::write(pair.dir.path().join("steady.toml"), text).expect("write the drill");
    let mut drill = pair.drill("steady.toml --profile west --also-profile east");
    drill.wait_for("step 1 of").await;
    drill
}

async fn assert_stopped(drill: LiveDrill, evidence: &str) {
    let report = drill.report(2).await;
    let reason = report["reason"].as_str().expect("a reason");
    assert!(
        reason.starts_with("stopped to protect your traffic"),
        "{reason}"
    );
    assert!(reason.contains(evidence), "{reason}");
    assert_eq!(report["live"]["left_behind"], Value::Null);
    let checks = report["judgements"].to_string();
    assert!(
        checks.contains("the canary leaves no dead letters"),
        "{checks}"
    );
}

#[tokio::test]
async fn a_drill_stops_and_cleans_up_when_it_exhausts_a_shared_limit() {
    let pair = Pair::start().await;
    let drill = steady_load(&pair, "").await;
    let settings = "system.overloadDelay: [{ value: 0s }]\nfrontend.rps: [{ value: 5 }]";
    std::fs::write(pair.dir.path().join("settings.yaml"), settings).expect("write the settings");
    assert_stopped(drill, "that all namespaces share").await;
}

#[tokio::test]
async fn a_drill_stops_when_another_namespace_loses_its_guarantee() {
    let pair = Pair::start().await;
    let update = "namespace update -n orders --profile west --durability";
    pair.succeed(&format!("{update} sync")).await;
    // A busy machine rejects starts once a queue has a backlog, which would also stop the drill.
    let light = "orders_per_second = 1.0, cart_signals_per_second = 1.0";
    let drill = steady_load(&pair, light).await;
    pair.succeed(&format!("{update} async")).await;
    assert_stopped(drill, "namespace orders has lost").await;
    pair.assert_no_canary().await;
}

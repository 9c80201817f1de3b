//! Commands on a standby whose active cluster is frozen or dead.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    process::{Process, code_of, wait_for_namespace},
    processes::{STEP, ports},
};

async fn run(port: u16, line: &str) -> (Option<i32>, String) {
    let line = format!("{line} --address 127.0.0.1:{port}");
    let (code, output, _) = code_of(Path::new("."), &[], &Vec::from_iter(line.split(' '))).await;
    (code, output)
}

async fn json(port: u16, line: &str) -> (Option<i32>, Value) {
    let (code, output) = run(port, &format!("{line} --output json")).await;
    (code, serde_json::from_str(&output).unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standby_reports_an_unreachable_active_cluster_with_the_last_contact() {
    let dir = tempfile::tempdir().expect("folder");
    let base = ports();
    let standby = base + STEP;
    let (port, data) = (base.to_string(), dir.path().to_string_lossy().into_owned());
    let up = ["up", "--port-base", &port, "--data", &data];
    let only = async |name: &str| {
        Process::up_with(&[&up[..], &["--only", name]].concat())
            .await
            .0
    };
    Process::up_with(&up).await.0.interrupt().await;
    let (west, east) = (only("west").await, only("east").await);
    wait_for_namespace(&[base, standby]).await;

    let started = Instant::now();
    let healthy = loop {
        let (code, status) = json(standby, "replication status").await;
        if code == Some(0) && status["incoming"][0]["progress"]["connected_shards"] == 4 {
            break status;
        }
        assert!(started.elapsed() < Duration::from_secs(60), "{status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(healthy["incoming"][0]["cluster"], "west");
    let last_seen = healthy["incoming"][0]["last_contact"]["time"].as_str();
    assert!(last_seen.is_some(), "{healthy}");

    west.freeze().await;
    let (code, text) = run(standby, "replication status").await;
    assert_eq!(code, Some(1), "{text}");
    assert!(
        text.contains("The active cluster west is UNREACHABLE"),
        "{text}"
    );
    assert!(text.contains("no response within 3 s"), "{text}");
    assert!(!text.contains("0 ms"), "{text}");
    let (_, frozen) = json(standby, "replication status").await;
    let contact = &frozen["unreachable_active_clusters"][0]["last_contact"];
    assert!(contact["time"].as_str() >= last_seen, "{frozen}");
    assert!(contact["age_ms"].as_u64() >= Some(3_000), "{frozen}");

    west.kill().await;
    east.kill().await;
    let _east = only("east").await;
    wait_for_namespace(&[standby]).await;
    let (code, restarted) = json(standby, "replication status").await;
    assert_eq!(code, Some(1), "{restarted}");
    let unreachable = &restarted["unreachable_active_clusters"][0];
    assert_eq!(unreachable["namespaces"][0], "default", "{restarted}");
    assert_eq!(unreachable["last_contact"]["time"], contact["time"]);

    let (code, forecast) = json(standby, "namespace failover --to east --dry-run").await;
    assert_eq!(code, Some(3), "{forecast}");
    assert_eq!(forecast["last_contact"]["time"], contact["time"]);
    assert_eq!(forecast["tail"].get("workflows"), Some(&Value::Null));
    let (code, _) = run(standby, "replication status --streams-only").await;
    assert_eq!(code, Some(0));
}
